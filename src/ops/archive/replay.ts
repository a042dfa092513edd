/** Follows an archive from an image through its records, and builds the data directory of one cut. */
import {
  CLUSTER_KEY_FILE,
  HOME_GROUP,
  IDENTITY_FILE,
  parseIdentity,
  saveHostedReplicas,
  saveIdentity,
} from '../../cluster/member/index.ts'
import type { Identity } from '../../cluster/member/index.ts'
import { invariant, memberId, SkeinError, type GroupId } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { ArchivedCut, ArchivedFile, ArchivedLog, ArchiveManifest } from '../../protocol/wire/index.ts'
import { decodeEntries } from '../../storage/wal/index.ts'
import { removeFiles } from './data-directory.ts'
import { chunkDirectory, listChunks, listNames } from './local-chunks.ts'
import { METADATA_FILES } from './record-sender.ts'
import {
  CHUNK_PATH,
  isDamage,
  type Head,
  type ImageName,
  type ServerArchive,
  type StoredRecord,
} from './server-archive.ts'
import type { StoreBuilder } from './store-builder.ts'
import type { ClockStep, Moment } from './timeline.ts'
import { inOrder, inParallel, resultOf } from './waits.ts'

const PARALLEL_PIECES = 3
const PARALLEL_CHUNKS = 8

/** `done` and `total` count pieces of the image, records, or chunks. The other steps have none. */
export type RestoreProgress = {
  readonly step: 'image' | 'log' | 'objects' | 'takeover' | 'standby'
  readonly done: number
  readonly total: number
}

export type ReplayRequest = {
  readonly archive: ServerArchive
  readonly builder: StoreBuilder
  readonly dataDirectory: string
  readonly image: ImageName
  readonly manifest: ArchiveManifest
  /** Whether the directory itself is the image, with its chunks. */
  readonly isLocal: boolean
  /** No later cut is applied. */
  readonly moment: Moment
  readonly onProgress: (progress: RestoreProgress) => void
}

export class Replay {
  /** Why no further record is applied: the next cut is too late, or does not continue the logs. */
  end: 'time' | 'break' | undefined
  atMs: number
  isAlone: boolean
  /** Whether the requested time is in a hole. */
  isInHole: boolean = false
  readonly counts: { records: number; entries: number } = { records: 0, entries: 0 }
  /** The last record that was added, or else that of the image. */
  last: Omit<Head, 'state'>
  readonly #request: ReplayRequest
  /** The labels of chunks that the target lacks, or has damaged. */
  readonly #lost = new Map<string, number>()
  readonly #logs: Map<GroupId, ArchivedLog>
  #files: readonly ArchivedFile[]
  #chunks = new Map<string, number>()
  /** The chunks on disk, with their label if this restore has fetched them. */
  #fetched = new Map<string, number | undefined>()

  constructor(request: ReplayRequest) {
    const { state, files } = request.manifest
    this.#request = request
    this.last = { number: request.image.number, checksum: request.manifest.record }
    this.atMs = state.atMs
    this.isAlone = state.isAlone
    this.#logs = new Map(state.logs.map((log) => [log.group, log]))
    this.#files = files
  }

  get chunkCount(): number {
    return this.#chunks.size
  }

  get lostChunkCount(): number {
    return [...this.#lost].filter(([path, label]) => this.#chunks.get(path) === label).length
  }

  /** Whether the current cut is at the requested time, so that later records do not matter. */
  get isAtMoment(): boolean {
    const { after, untilMs } = this.#request.moment
    return this.last.number >= (after?.number ?? 0) && this.atMs >= untilMs
  }

  get hasClusterKey(): boolean {
    return this.#files.some(({ name }) => name === CLUSTER_KEY_FILE)
  }

  identity(): Identity {
    const { archive } = this.#request
    const path = `${archive.files.of.location}/${IDENTITY_FILE}`
    const { content = new Uint8Array() } = this.#files.find(({ name }) => name === IDENTITY_FILE) ?? {}
    const identity = parseIdentity(this.#world, content, path)
    if (!identity.ok) throw new SkeinError(identity.error)
    return identity.value
  }

  async loadImage(): Promise<void> {
    const { archive, builder, dataDirectory, manifest, isLocal, onProgress } = this.#request
    const { pieces, inventory, state } = manifest
    let done = 0
    for await (const piece of inOrder(pieces, PARALLEL_PIECES, async (name) => archive.piece(name))) {
      if (!(await builder.addPairs(piece))) this.#damaged(`has a malformed piece ${pieces[done]}`)
      onProgress({ step: 'image', done: ++done, total: pieces.length })
    }
    await builder.endImage(state.logs)
    const onDisk = await listChunks(this.#world, dataDirectory)
    this.#chunks = isLocal ? new Map(onDisk.map((path) => [path, 0])) : await archive.inventory(inventory)
    this.#fetched = new Map(onDisk.map((path) => [path, undefined]))
  }

  /** Applies the next record, up to the requested time. */
  async add(record: StoredRecord): Promise<void> {
    const { image, moment } = this.#request
    const { untilMs, after, before } = moment
    if (this.end !== undefined) return
    invariant(record.number > this.last.number, 'replay-is-in-order', () => `${record.number}, ${this.last.number}`)
    const indexOf = ({ number, atMs }: ClockStep): number =>
      record.number < number ? Infinity : record.number > number ? 0 : record.cuts.findIndex((cut) => cut.atMs === atMs)
    const [eraStart, eraEnd] = [after ? indexOf(after) : 0, before ? indexOf(before) : Infinity]
    if (eraStart < Infinity)
      this.isInHole ||= record.holes.some(({ fromMs, toMs }) => fromMs <= untilMs && untilMs < toMs)
    if (record.state.lastBreak > image.number) {
      this.end = 'break'
      // The break's own image would have been chosen, had it been early enough and complete.
      this.isInHole ||= eraStart === Infinity || record.holes.some(({ fromMs }) => fromMs <= untilMs)
      return
    }
    this.last = record
    const tooLate = record.cuts.findIndex(({ atMs }, at) => at >= eraEnd || (at >= eraStart && atMs > untilMs))
    if (tooLate >= 0) this.end = 'time'
    const cuts = tooLate < 0 ? record.cuts : record.cuts.slice(0, tooLate)
    if (cuts.length === 0) return
    for (const cut of cuts) await this.#addCut(cut)
    this.#files = record.files ?? this.#files
    // This throws `data-newer` before an entry of a later release is applied.
    if (record.files !== undefined) this.identity()
    await this.#addEntries(record)
    this.isAlone = record.state.isAlone
    this.counts.records++
  }

  /** Makes the directory that of the current cut, so that a start has little left to do. */
  async catchUp(): Promise<void> {
    await this.#fetchChunks()
    await this.#request.builder.apply()
  }

  async #fetchChunks(): Promise<void> {
    const { archive, dataDirectory, image, onProgress } = this.#request
    const { disk } = this.#world
    const root = chunkDirectory(dataDirectory)
    const obsolete = [...this.#fetched.keys()].filter((path) => !this.#chunks.has(path))
    await removeFiles(this.#world, root, obsolete)
    for (const path of obsolete) this.#fetched.delete(path)
    // A chunk's content never changes, except by a repair, which gives it a new label.
    const missing = [...this.#chunks].filter(
      ([path, label]) =>
        this.#lost.get(path) !== label && (!this.#fetched.has(path) || (this.#fetched.get(path) ?? label) !== label),
    )
    for (const [path] of missing) if (!CHUNK_PATH.test(path)) this.#damaged(`names the chunk ${JSON.stringify(path)}`)
    for (const folder of new Set(missing.map(([path]) => path.slice(0, path.lastIndexOf('/')))))
      await resultOf((done) => disk.makeDirectory(`${root}/${folder}`, done))
    let done = 0
    let damage: SkeinError | undefined
    await inParallel(missing, PARALLEL_CHUNKS, async ([path, label]) => {
      const bytes = await archive.files.getExisting(archive.pathOfChunk({ path, label })).catch((error: unknown) => {
        if (!isDamage(error)) throw error
        damage = error
      })
      if (bytes === undefined) return void this.#lost.set(path, label)
      await resultOf((saved) => disk.replace(`${root}/${path}`, [bytes], saved))
      this.#fetched.set(path, label)
      onProgress({ step: 'objects', done: ++done, total: missing.length })
      return undefined
    })
    // A prune deletes an image before its chunks, and a restore from a later image needs none of them.
    if (damage !== undefined && !(await archive.images()).some(({ number }) => number <= image.number)) throw damage
  }

  /** Writes the small files. The identity goes last, because until then no server starts on the directory. */
  async writeFiles(world: World, changes: Partial<Identity>): Promise<void> {
    const { dataDirectory } = this.#request
    const present = await listNames(world, dataDirectory)
    for (const { name, content } of this.#files) {
      // A key that the operator has put there stays.
      const isWanted = METADATA_FILES.includes(name) || (name === CLUSTER_KEY_FILE && !present.includes(name))
      if (isWanted) await resultOf((done) => world.disk.replace(`${dataDirectory}/${name}`, [content], done))
    }
    const hosted = [...this.#logs.values()]
      .filter(({ group }) => group !== HOME_GROUP)
      .map(({ group, replica }) => ({ space: group, copy: memberId(replica), isLeaving: false }))
    await resultOf<void>((done) => saveHostedReplicas(world, dataDirectory, hosted, done))
    const identity = { ...this.identity(), founded: this.#logs.has(HOME_GROUP), ...changes }
    await resultOf<void>((done) => saveIdentity(world, dataDirectory, identity, done))
  }

  get #world(): World {
    return this.#request.archive.files.world
  }

  #damaged(why: string): never {
    const { archive } = this.#request
    return archive.files.damaged(`servers/${archive.name}`, why)
  }

  async #addCut({ atMs, logs, removedGroups, inventory, addedChunks, removedChunks }: ArchivedCut): Promise<void> {
    const { archive, builder } = this.#request
    this.atMs = atMs
    for (const group of removedGroups) {
      this.#logs.delete(group)
      await builder.removeGroup(group)
    }
    for (const log of logs) this.#logs.set(log.group, log)
    if (inventory !== undefined) this.#chunks = await archive.inventory(inventory)
    for (const { path, label } of addedChunks) this.#chunks.set(path, label)
    for (const path of removedChunks) this.#chunks.delete(path)
  }

  async #addEntries({ number, spilled, entries: inline }: StoredRecord): Promise<void> {
    const { archive, builder } = this.#request
    const add = async (bytes: Uint8Array): Promise<void> => {
      for (const { group, entries } of decodeEntries(bytes) ??
        this.#damaged(`has malformed entries in record ${number}`)) {
        const through = this.#logs.get(group)?.index ?? 0
        const needed = entries.filter(({ index }) => index <= through)
        if (needed.length > 0 && needed[0]?.index !== builder.lastIndex(group) + 1)
          this.#damaged(`lacks entries of group ${group} before record ${number}`)
        await builder.addEntries({ group, entries: needed })
        this.counts.entries += needed.length
      }
    }
    for await (const piece of inOrder(spilled, PARALLEL_PIECES, async (name) => archive.piece(name))) await add(piece)
    await add(inline)
    for (const { group, index } of this.#logs.values())
      if (builder.lastIndex(group) !== index) this.#damaged(`lacks entries of group ${group} in record ${number}`)
  }
}
