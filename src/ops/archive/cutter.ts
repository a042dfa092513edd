/**
 * Takes cuts: the applied index of every local replica, read in one turn. A write is applied before it is acknowledged,
 * so a cut is a causally consistent prefix across all spaces. So are the durable entries of a single server, which it
 * never truncates: a cut for `ack-gate.ts` has those, and is ahead of what is applied.
 */
import type { ArchiveSource } from '../../cluster/member/index.ts'
import type { GroupId } from '../../platform/base/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import type { ArchivedLog } from '../../protocol/wire/index.ts'
import type { LocalChunks } from './local-chunks.ts'
import type { LogTap } from './log-tap.ts'
import { PendingCuts, type Cut } from './pending-cuts.ts'

export const CUT_EVERY_MS = 100
const RECOVERY_POLL_MS = 10

export type CutterHost = {
  readonly world: World
  readonly source: ArchiveSource
  readonly tap: LogTap
  readonly chunks: LocalChunks
  /** False while a second member is being added. */
  readonly isAlone: () => boolean
  readonly onCut: () => void
}

/** What a cut must have. `applied` has nothing more, for an image. The others also keep what the last cut has. */
export type CutKind = 'changes' | 'forced' | 'durable' | 'applied'

export class Cutter {
  readonly pending: PendingCuts = new PendingCuts()
  /** That of the last cut, or 0. */
  serial: number = 0
  /** The highest revision that any cut has seen. */
  revision: number = 0
  readonly #host: CutterHost
  /** The last index of each recovered log that has yet to be replayed. */
  readonly #replaying: Map<GroupId, number>
  #logs: ReadonlyMap<GroupId, ArchivedLog> = new Map()
  #wasAlone: boolean | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(host: CutterHost) {
    this.#host = host
    this.#replaying = new Map(host.tap.log.recovered.map(({ group, lastIndex }) => [group, lastIndex]))
  }

  /** The logs of the last cut. */
  get logs(): ReadonlyMap<GroupId, ArchivedLog> {
    return this.#logs
  }

  /**
   * After a start each group replays at its own pace, so their indexes are no cut until all have finished. A cluster's
   * member may never commit its logs, and promises no common instant.
   */
  unreplayedEntries(): number {
    const { source } = this.#host
    if (this.#replaying.size === 0) return 0
    const hosted = new Set(source.isAlone() ? source.replicas().map(({ group }) => group) : [])
    let entries = 0
    for (const [group, lastIndex] of this.#replaying) {
      const left = hosted.has(group) ? lastIndex - source.engine.appliedIndex(group) : 0
      if (left > 0) entries += left
      else this.#replaying.delete(group)
    }
    return entries
  }

  /** Takes cuts until all that is wanted has one. */
  wake(): void {
    if (this.#timer !== undefined || this.#isClosed) return
    const delayMs = this.serial === 0 ? RECOVERY_POLL_MS : CUT_EVERY_MS
    this.#timer = this.#host.world.clock.setTimer(delayMs, () => {
      this.#timer = undefined
      this.take()
      if (this.serial === 0 || this.#awaitsApply()) this.wake()
    })
  }

  /** Whether the engine lacks entries of the last cut. */
  get isAhead(): boolean {
    const { engine } = this.#host.source
    return Array.from(this.#logs).some(([group, { index }]) => engine.appliedIndex(group) < index)
  }

  /** `changes` takes none unless more than timekeeping has changed. Returns false during recovery. */
  take(kind: CutKind = 'changes'): boolean {
    const isForced = kind !== 'changes'
    const { world, source, tap, chunks, onCut } = this.#host
    if (this.unreplayedEntries() > 0) return false
    const logs = this.#currentLogs(kind)
    if (this.serial === 0 && logs.size === 0 && !isForced && source.isAlone()) return false
    const changes = this.#changesTo(logs)
    const isAlone = this.#host.isAlone()
    const hasWork = Array.from(changes).some(([group, log]) => this.#isWork(group, log))
    if (!isForced && !hasWork && !chunks.hasChanges && !this.pending.needsCut && isAlone === this.#wasAlone) return true
    this.#logs = logs
    this.#wasAlone = isAlone
    this.revision = Math.max(this.revision, source.revision())
    this.pending.push({
      serial: ++this.serial,
      atMs: Math.max(0, Math.floor(world.clock.wallMs())),
      sinceMs: world.clock.monotonicMs(),
      holeFromMs: undefined,
      logs: changes,
      chunks: chunks.takeChanges(),
      isAlone,
      appendedBytes: tap.appendedBytes,
    })
    onCut()
    return true
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #currentLogs(kind: CutKind): ReadonlyMap<GroupId, ArchivedLog> {
    const { source, tap } = this.#host
    const logs = new Map<GroupId, ArchivedLog>()
    for (const { group, replica } of source.replicas()) {
      const before = this.#logs.get(group)
      const kept = kind !== 'applied' && before?.replica === replica ? before.index : 0
      const durable = kind === 'durable' ? (tap.ends.get(group)?.durable ?? 0) : 0
      const index = Math.max(source.engine.appliedIndex(group), kept, durable)
      if (index >= tap.firstCompleteIndex(group)) logs.set(group, { group, replica, index })
    }
    return logs
  }

  #changesTo(logs: ReadonlyMap<GroupId, ArchivedLog>): Cut['logs'] {
    const changes: Cut['logs'] = new Map()
    for (const group of this.#logs.keys()) if (!logs.has(group)) changes.set(group, undefined)
    for (const [group, log] of logs) {
      const before = this.#logs.get(group)
      if (before?.index !== log.index || before.replica !== log.replica) changes.set(group, log)
    }
    return changes
  }

  #isWork(group: GroupId, log: ArchivedLog | undefined): boolean {
    const before = this.#logs.get(group)
    if (log === undefined || before === undefined || before.replica !== log.replica) return true
    return (this.#host.tap.wanted.get(group) ?? 0) > before.index
  }

  #awaitsApply(): boolean {
    for (const [group, index] of this.#host.tap.wanted) if (index > (this.#logs.get(group)?.index ?? 0)) return true
    return false
  }
}
