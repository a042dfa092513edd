/**
 * Writes an engine and a WAL as a crash at a cut would have left them. It applies the Raft groups' entries as they come, so
 * the WAL stays small and the start is quick. The server's ordinary recovery replays the rest.
 */
import { HOME_GROUP, LIMITS } from '../../cluster/member/index.ts'
import { failure, logIndex, SkeinError, spaceId, term, type GroupId, type Term } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { ArchivedLog } from '../../protocol/wire/index.ts'
import { encodeConfig, type Config } from '../../raft/index.ts'
import { openLogReplay, readPosition, restoredInterval, type LogReplay } from '../../replication/replica/index.ts'
import { openEngine, type Engine, type EngineKind } from '../../storage/engine/index.ts'
import { openLog, type GroupEntries, type LogWrite, type WriteAheadLog } from '../../storage/wal/index.ts'
import { readPairs } from './pieces.ts'
import { skipEntry } from './skip.ts'
import { resultOf } from './waits.ts'

const NO_CONFIG: Config = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
/** After this many bytes of entries, they are applied, and the WAL is compacted. */
const SLICE_BYTES = 8 * 1024 * 1024
/** Only whole segments are deleted, and the disk may have little more room than the data needs. */
const SEGMENT_BYTES = SLICE_BYTES / 4
const ENTRY_OVERHEAD_BYTES = 100

/** The end of a group's log. An available space's log has no Raft state. */
type LogEnd = { index: number; term: Term; isRaft: boolean }

export class StoreBuilder {
  readonly #world: World
  readonly #engine: Engine
  readonly #log: WriteAheadLog
  /** Rejects once the WAL finds the disk full. It would wait for room. */
  readonly #onFull: Promise<never>
  readonly #ends = new Map<GroupId, LogEnd>()
  #checkpoint: Promise<void> = Promise.resolve()
  readonly #replays = new Map<GroupId, LogReplay>()
  #uncompactedBytes = 0

  private constructor(world: World, engine: Engine, log: WriteAheadLog, onFull: Promise<never>) {
    this.#world = world
    this.#engine = engine
    this.#log = log
    this.#onFull = onFull
  }

  static async open(world: World, directory: string, kind: EngineKind): Promise<StoreBuilder> {
    const { checkpointBytes, checkpointDelayMs, maxOverlayBytes, markerDelayMs, fullRetryMs } = LIMITS
    const ignore = (): void => undefined
    const engineOptions = { checkpointBytes, checkpointDelayMs, maxOverlayBytes, onPressure: ignore, onDurable: ignore }
    const engine = await resultOf<Engine>((done) =>
      openEngine(kind, world, { ...engineOptions, directory: `${directory}/engine` }, done),
    )
    let onFull = ignore
    const full = new Promise<never>((_, reject) => {
      onFull = () => reject(new SkeinError(failure('disk-full', `the disk of ${directory} is full`)))
    })
    full.catch(ignore)
    const logOptions = {
      directory: `${directory}/log`,
      segmentBytes: SEGMENT_BYTES,
      markerDelayMs,
      fullRetryMs,
      onFull: () => onFull(),
    }
    try {
      return new StoreBuilder(world, engine, await resultOf((done) => openLog(world, logOptions, done)), full)
    } catch (error) {
      await new Promise((done) => engine.close(done))
      throw error
    }
  }

  /** Resolves with false if the piece is malformed. One piece is written while the next is added. */
  async addPairs(piece: Uint8Array): Promise<boolean> {
    let isValid = false
    this.#engine.applyBatch(HOME_GROUP, logIndex(0), (writer) => {
      isValid = readPairs(piece, (key, value) => writer.put(key, value))
    })
    await this.#checkpoint
    this.#checkpoint = resultOf((done) => this.#engine.checkpoint(done))
    this.#checkpoint.catch(() => undefined)
    return isValid
  }

  /** Starts the logs at the image's cut. */
  async endImage(logs: readonly ArchivedLog[]): Promise<void> {
    await this.#checkpoint
    for (const { group, index } of logs) {
      this.#engine.applyBatch(group, logIndex(index), () => undefined)
      this.#beginLog(group, index)
    }
    await resultOf((done) => this.#engine.checkpoint(done))
  }

  lastIndex(group: GroupId): number {
    return this.#ends.get(group)?.index ?? 0
  }

  /** The entries must continue the group's log. A group that is not in the image starts with its first. */
  async addEntries({ group, entries }: GroupEntries): Promise<void> {
    const last = entries.at(-1)
    if (last === undefined) return
    const end = this.#ends.get(group) ?? this.#beginLog(group, 0)
    Object.assign(end, { index: last.index, term: last.term, isRaft: end.isRaft || entries[0]?.type === 'config' })
    this.#append({ group, entries })
    for (const { data } of entries) this.#uncompactedBytes += data.length + ENTRY_OVERHEAD_BYTES
    if (this.#uncompactedBytes > SLICE_BYTES) await this.#compact()
  }

  /** Whether the engine, which a server has left, is exactly at this cut. */
  isAt(logs: readonly ArchivedLog[]): boolean {
    return logs.every(({ group, index }) => this.#engine.appliedIndex(group) === index)
  }

  /** Applies the entries so far. A space needs the catalogue, so the home group goes first. */
  async apply(): Promise<void> {
    const isBehind = ([group, { index, isRaft }]: readonly [GroupId, LogEnd]): boolean =>
      isRaft && this.#engine.appliedIndex(group) < index
    const behind = [...this.#ends].filter(isBehind).toSorted(([one], [other]) => one - other)
    if (behind.length === 0) return
    await this.#sync()
    for (const [group, { index }] of behind) {
      const replay = this.#replayOf(group)
      if (replay !== undefined) await resultOf<void>((done) => replay.applyThrough(logIndex(index), done))
    }
  }

  async removeGroup(group: GroupId): Promise<void> {
    if (!this.#ends.delete(group)) return
    this.#replays.get(group)?.close()
    this.#replays.delete(group)
    const { start, end } = restoredInterval(spaceId(group))
    await this.#unlessFull((done) => this.#engine.erase(group, start, end, () => this.#log.removeGroup(group, done)))
  }

  /** Commits all entries. With a `revision`, each Raft group then skips to it. */
  async commit(revision: number | undefined): Promise<void> {
    for (const [group, end] of this.#ends) {
      if (!end.isRaft) continue
      const entries = revision === undefined ? [] : [skipEntry(group, end, revision)]
      const hardState = { term: end.term, vote: undefined, commit: logIndex(end.index + entries.length) }
      this.#append({ group, entries, hardState })
    }
    await this.#sync()
    await resultOf((done) => this.#engine.checkpoint(done))
  }

  async close(): Promise<void> {
    for (const replay of this.#replays.values()) replay.close()
    await new Promise<void>((done) => this.#log.close(done))
    await resultOf((done) => this.#engine.close(done))
  }

  /** Undefined for a space that no applied catalogue lists, as on a data server. */
  #replayOf(group: GroupId): LogReplay | undefined {
    const known = this.#replays.get(group)
    if (known !== undefined || !this.#ends.has(HOME_GROUP)) return known
    const home = group === HOME_GROUP ? undefined : this.#replayOf(HOME_GROUP)?.catalogue
    if (home?.spaces.some(({ number }) => number === group) === false) return undefined
    const replay = openLogReplay(this.#world, { engine: this.#engine, log: this.#log }, group, home)
    this.#replays.set(group, replay)
    return replay
  }

  async #compact(): Promise<void> {
    this.#uncompactedBytes = 0
    await this.#sync()
    await this.apply()
    await resultOf((done) => this.#engine.checkpoint(done))
    for (const group of this.#replays.keys()) {
      const [index, position] = [this.#engine.durableIndex(group), readPosition(this.#engine, spaceId(group))]
      if (position === undefined || index !== this.#engine.appliedIndex(group)) continue
      this.#log.compact(group, { index, term: position.term, config: encodeConfig(position.config) })
    }
  }

  #beginLog(group: GroupId, index: number): LogEnd {
    const position = index === 0 ? undefined : readPosition(this.#engine, spaceId(group))
    const end = { index, term: position?.term ?? term(Math.min(1, index)), isRaft: position !== undefined }
    this.#ends.set(group, end)
    this.#append({
      group,
      base: { index: logIndex(index), term: end.term, config: encodeConfig(position?.config ?? NO_CONFIG) },
    })
    return end
  }

  #append(write: LogWrite): void {
    this.#log.append([write], () => undefined)
  }

  async #sync(): Promise<void> {
    await this.#unlessFull((done) => this.#log.append([], done))
  }

  async #unlessFull(call: (done: () => void) => void): Promise<void> {
    await Promise.race([this.#onFull, new Promise<void>(call)])
  }
}
