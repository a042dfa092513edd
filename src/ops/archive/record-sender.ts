/** Turns cuts into a record: uploads their chunks, reads their entries from the WAL, and appends the record last. */
import { CLUSTER_KEY_FILE, IDENTITY_FILE, type ArchiveSource } from '../../cluster/member/index.ts'
import { equalBytes, invariant, logIndex, SkeinError, toHex, utf8, type GroupId } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { isTimekeeping } from '../../protocol/wire/index.ts'
import type { ArchivedChunk, ArchivedCut, ArchivedFile, ArchivedLog, ArchiveHole } from '../../protocol/wire/index.ts'
import { encodeEntries, type GroupEntries, type LogEntry } from '../../storage/wal/index.ts'
import type { ImageContent } from './image.ts'
import { isUnreadable, type LocalChunks } from './local-chunks.ts'
import type { LogTap } from './log-tap.ts'
import type { Cut, Losses } from './pending-cuts.ts'
import { PIECE_BYTES, PieceUpload, sendInventory } from './pieces.ts'
import type { RecordLog } from './record-log.ts'
import { pieceName, type ServerArchive } from './server-archive.ts'
import { clockStepHole } from './timeline.ts'
import { inParallel, resultOf, unlessMissing } from './waits.ts'

/** A record stays small, because it is also the answer to another server's request. */
const MAX_INLINE_BYTES = 1024 * 1024
const READ_BYTES = 256 * 1024
/** A request that hangs holds its place for seconds, and a backlog must still shrink while objects are written. */
const PARALLEL_CHUNKS = 8
const MAX_FILE_BYTES = 256 * 1024 * 1024
/** A data server keeps its view of the cluster in these. */
export const METADATA_FILES: readonly string[] = ['metadata', 'metadata-delta']

export type SenderHost = {
  readonly world: World
  readonly dataDirectory: string
  readonly archive: ServerArchive
  readonly source: ArchiveSource
  readonly tap: LogTap
  readonly chunks: LocalChunks
  readonly records: RecordLog
  readonly nextCount: () => number
  readonly revision: () => number
  /** Whether a log was reset, so that what has been read may be of two histories. */
  readonly needsBreak: () => boolean
  readonly onUnreadable: (path: string, error: SkeinError) => void
}

/** `incomplete`: some cuts need what is lost. `broken`: the logs do not continue the archive's. */
export type SendOutcome = 'sent' | 'incomplete' | 'broken'

type Logs = Map<GroupId, ArchivedLog>
type Entries = { readonly spilled: readonly string[]; readonly inline: Uint8Array; readonly spilledBytes: number }

export class RecordSender implements Losses {
  readonly #host: SenderHost
  /** The logs and chunks at the last archived cut. A member's archive may be ahead of what it has replayed. */
  #logs: Logs = new Map()
  #archivedLogs: Logs
  readonly #chunks = new Map<string, number>()
  /** The labels of chunks that are in the target, and in no record of this process yet. */
  readonly #uploaded: Map<string, number>
  /** The labels of chunks that were uploaded ahead of their cut, since the last image. */
  #early = new Map<string, number>()
  /** The pieces that this process's records name. */
  #pieces: { readonly number: number; readonly name: string }[] = []
  #files: readonly ArchivedFile[] = []
  #isFirst = true
  /** Whether the last process has applied writes without a cut. */
  #hasFoundUncut = false

  constructor(host: SenderHost, uploaded: Map<string, number>) {
    this.#host = host
    this.#uploaded = uploaded
    this.#archivedLogs = new Map(host.records.head.state.logs.map((log) => [log.group, log]))
  }

  readonly isChunkLost = (path: string): boolean => !this.#uploaded.has(path) && !this.#host.chunks.isReadable(path)
  readonly isLogLost = ({ group, index }: ArchivedLog): boolean =>
    this.#host.tap.isRemoved(group) && index > this.archivedIndex(group)

  archivedIndex(group: GroupId): number {
    return this.#archivedLogs.get(group)?.index ?? 0
  }

  /** Whether the archive needs the chunk with this label now, or is about to. */
  isLive({ path, label }: ArchivedChunk): boolean {
    return this.#chunks.get(path) === label || this.#uploaded.get(path) === label || this.#early.get(path) === label
  }

  /** The chunks that this process takes to be in the target. */
  sentChunks(): readonly ArchivedChunk[] {
    return [this.#chunks, this.#uploaded, this.#early].flatMap(inventoryOf)
  }

  /** Call it between two records. The next cut adds the chunk, with a new label. */
  sendAgain(path: string): void {
    this.#uploaded.delete(path)
    this.#early.delete(path)
    this.#host.chunks.add(path)
  }

  /** The pieces of the records after an image. Earlier ones are forgotten. */
  piecesAfter(image: number): readonly string[] {
    this.#pieces = this.#pieces.filter(({ number }) => number > image)
    return this.#pieces.map(({ name }) => name)
  }

  imageContent(): ImageContent {
    // A prune takes a chunk with an older label for garbage, unless the image lists it.
    this.#early = new Map()
    return { head: this.#host.records.head, files: this.#files, chunks: inventoryOf(this.#chunks) }
  }

  /** Uploads a chunk that no cut has yet, so that no record waits for it. */
  async uploadEarly(path: string): Promise<void> {
    const { archive, chunks, records } = this.#host
    const [early, label] = [this.#early, records.head.number + 1]
    const bytes = await chunks.read(path)
    if (bytes === undefined) return
    await archive.files.put(archive.pathOfChunk({ path, label }), bytes)
    early.set(path, label)
  }

  /** Resolves with false if one of their chunks is gone. */
  async uploadChunks(cuts: readonly Cut[]): Promise<boolean> {
    const paths = new Set<string>()
    for (const { chunks } of cuts) for (const [path, exists] of chunks) if (exists) paths.add(path)
    let isComplete = true
    await inParallel(paths, PARALLEL_CHUNKS, async (path) => {
      if (!(await this.#uploadChunk(path))) isComplete = false
    })
    return isComplete
  }

  /** A break has one cut, and no entries. */
  async send(cuts: readonly Cut[], isBreak: boolean): Promise<SendOutcome> {
    const { records, revision, needsBreak } = this.#host
    const last = cuts.at(-1) as Cut
    if (!(await this.uploadChunks(cuts))) return 'incomplete'
    const plan = this.#planLogs(cuts, isBreak)
    if (plan === undefined) return 'broken'
    const entries = await this.#sendEntries(plan.reads)
    if (typeof entries === 'string') return entries
    if (!isBreak && needsBreak()) return 'broken'
    const files = await this.#readFiles()
    const described = await this.#describeChunks(cuts)
    const holes = this.#holesOf(cuts, isBreak)
    invariant(!isBreak || cuts.length === 1, 'break-has-one-cut', () => String(cuts.length))
    const head = await records.append((number, { state }) => ({
      holes,
      cuts: cuts.map(({ atMs }, at) => ({ atMs, ...plan.cuts[at], ...described[at] }) as ArchivedCut),
      files: isSame(files, this.#files) ? undefined : files,
      spilled: entries.spilled,
      entries: entries.inline,
      state: {
        ...state,
        isAlone: last.isAlone,
        atMs: last.atMs,
        logs: [...plan.archived.values()],
        revision: Math.max(state.revision, revision()),
        lastBreak: isBreak ? number : state.lastBreak,
        lastHoles: holes.length > 0 ? number : state.lastHoles,
        replayBytes: state.replayBytes + entries.spilledBytes + entries.inline.length,
      },
    }))
    for (const name of [...entries.spilled, ...(described[0]?.inventory ?? [])])
      this.#pieces.push({ number: head.number, name })
    this.#logs = plan.logs
    this.#archivedLogs = plan.archived
    this.#files = files
    this.#isFirst = false
    this.#commitChunks(cuts)
    return 'sent'
  }

  async #uploadChunk(path: string): Promise<boolean> {
    const { archive, chunks, records, onUnreadable } = this.#host
    const earlyLabel = this.#early.get(path)
    if (earlyLabel !== undefined) this.#uploaded.set(path, earlyLabel)
    this.#early.delete(path)
    if (this.#uploaded.has(path)) {
      chunks.markSent(path)
      return true
    }
    archive.files.throwIfClosed()
    const bytes = await chunks.read(path).catch((error: unknown) => {
      if (!isUnreadable(error)) throw error
      chunks.noteUnreadable(path)
      onUnreadable(path, error)
    })
    if (bytes === undefined) {
      chunks.giveUp(path)
      return false
    }
    const label = records.head.number + 1
    await archive.files.put(archive.pathOfChunk({ path, label }), bytes)
    this.#uploaded.set(path, label)
    chunks.markSent(path)
    return true
  }

  /** Undefined if another replica has taken a group's place. `reads` has the ranges of entries that the cuts add. */
  #planLogs(cuts: readonly Cut[], isBreak: boolean): LogPlan | undefined {
    const logs = new Map(this.#logs)
    const archived = new Map(this.#archivedLogs)
    const reads: LogPlan['reads'] = new Map()
    const planned: LogPlan['cuts'][number][] = []
    for (const cut of cuts) {
      for (const [group, log] of cut.logs) {
        if (log === undefined) logs.delete(group)
        else logs.set(group, log)
      }
      if (isBreak)
        return { logs, archived: new Map(logs), reads, cuts: [{ logs: [...logs.values()], removedGroups: [] }] }
      const removedGroups = [...archived.keys()].filter((group) => !logs.has(group))
      for (const group of removedGroups) archived.delete(group)
      const grown: ArchivedLog[] = []
      for (const log of cut.logs.values()) {
        if (log === undefined) continue
        const { replica = log.replica, index = 0 } = archived.get(log.group) ?? {}
        if (replica !== log.replica || (index === 0 && reads.has(log.group))) return undefined
        if (log.index <= index) continue
        reads.set(log.group, { after: reads.get(log.group)?.after ?? index, through: log.index })
        archived.set(log.group, log)
        grown.push(log)
      }
      planned.push({ logs: grown, removedGroups })
    }
    return { logs, archived, reads, cuts: planned }
  }

  async #sendEntries(reads: LogPlan['reads']): Promise<Entries | 'incomplete' | 'broken'> {
    const { tap } = this.#host
    const upload = this.#pieceUpload()
    let batch: GroupEntries[] = []
    let batchBytes = 0
    for (const [group, { after, through }] of reads)
      for (let from = after + 1; from <= through;) {
        const entries = await this.#read(group, from, through)
        if (entries === undefined) return tap.isRemoved(group) ? 'incomplete' : 'broken'
        if (this.#isFirst) this.#noteUncut(group, entries)
        batch.push({ group, entries })
        from += entries.length
        for (const { data } of entries) batchBytes += data.length + ENTRY_OVERHEAD_BYTES
        if (batchBytes < PIECE_BYTES) continue
        await upload.add(encodeEntries(batch))
        batch = []
        batchBytes = 0
      }
    if (batchBytes > MAX_INLINE_BYTES) await upload.add(encodeEntries(batch.splice(0)))
    return { spilled: await upload.finish(), inline: encodeEntries(batch), spilledBytes: upload.sizeBytes }
  }

  /** Undefined if the WAL no longer has the entries. An image does not need them. */
  async #read(group: GroupId, from: number, through: number): Promise<readonly LogEntry[] | undefined> {
    const { archive, tap } = this.#host
    archive.files.throwIfClosed()
    return resultOf<readonly LogEntry[]>((done) =>
      tap.log.read(group, logIndex(from), logIndex(through), READ_BYTES, done),
    ).catch((error: unknown) => {
      if (!(error instanceof SkeinError) || !['compacted', 'log-damaged'].includes(error.code)) throw error
      return undefined
    })
  }

  #noteUncut(group: GroupId, entries: readonly LogEntry[]): void {
    const lastIndex = this.#host.tap.log.recovered.find((recovered) => recovered.group === group)?.lastIndex ?? 0
    this.#hasFoundUncut ||= entries.some(({ index, data }) => index <= lastIndex && !isTimekeeping(group, data))
  }

  #holesOf(cuts: readonly Cut[], isBreak: boolean): readonly ArchiveHole[] {
    const archivedMs = this.#host.records.head.state.atMs
    return cuts.flatMap(({ atMs, holeFromMs }, at) => {
      const previousMs = cuts[at - 1]?.atMs ?? archivedMs
      if (atMs < previousMs) return [clockStepHole(previousMs, atMs)]
      const followsLostCuts = at === 0 && this.#isFirst && (isBreak || this.#hasFoundUncut)
      const fromMs = followsLostCuts ? archivedMs + 1 : (holeFromMs ?? (isBreak ? atMs : undefined))
      // Merged cuts may hide a clock step, whose moments are lost anyway.
      return fromMs === undefined ? [] : [{ fromMs: fromMs > atMs + 1 ? previousMs + 1 : fromMs, toMs: atMs }]
    })
  }

  async #describeChunks(cuts: readonly Cut[]): Promise<readonly Partial<ArchivedCut>[]> {
    const described: Partial<ArchivedCut>[] = []
    for (const cut of cuts) {
      const added: ArchivedChunk[] = []
      const removed: string[] = []
      for (const [path, exists] of cut.chunks) {
        const label = this.#uploaded.get(path)
        invariant(!exists || label !== undefined, 'chunk-precedes-its-record', path)
        if (exists) added.push({ path, label: label as number })
        else removed.push(path)
      }
      // The first cut of a process adds all chunks.
      const isFull = this.#isFirst && cut === cuts[0]
      const inventory = isFull ? await sendInventory(this.#pieceUpload(), added) : undefined
      described.push({ inventory, addedChunks: isFull ? [] : added, removedChunks: isFull ? [] : removed })
    }
    return described
  }

  #commitChunks(cuts: readonly Cut[]): void {
    for (const { chunks } of cuts)
      for (const [path, exists] of chunks) {
        if (exists) this.#chunks.set(path, this.#uploaded.get(path) as number)
        else this.#chunks.delete(path)
      }
    // A chunk that is added again, by a repair, is uploaded again.
    for (const { chunks } of cuts)
      for (const [path, exists] of chunks) {
        this.#uploaded.delete(path)
        if (!exists) this.#early.delete(path)
      }
  }

  #pieceUpload(): PieceUpload {
    const { archive, records, nextCount } = this.#host
    return new PieceUpload(archive, () => pieceName(records.head.number + 1, records.head.state.owner, nextCount()))
  }

  async #readFiles(): Promise<readonly ArchivedFile[]> {
    const { world, dataDirectory, source, archive } = this.#host
    const read = async (name: string): Promise<Uint8Array> =>
      resultOf((done) => world.disk.readWhole(`${dataDirectory}/${name}`, MAX_FILE_BYTES, done))
    const files = [{ name: IDENTITY_FILE, content: await read(IDENTITY_FILE) }]
    for (const name of source.identity().isData === true ? METADATA_FILES : []) {
      const content = await read(name).catch(unlessMissing)
      if (content !== undefined) files.push({ name, content })
    }
    // Every credential derives from this key, so it is never stored in clear text.
    if (archive.files.of.cipher !== undefined)
      files.push({ name: CLUSTER_KEY_FILE, content: utf8(`${toHex(source.clusterKey)}\n`) })
    return files
  }
}

type LogPlan = {
  readonly logs: Logs
  readonly archived: Logs
  readonly reads: Map<GroupId, { readonly after: number; readonly through: number }>
  readonly cuts: readonly Pick<ArchivedCut, 'logs' | 'removedGroups'>[]
}

const ENTRY_OVERHEAD_BYTES = 16

const inventoryOf = (chunks: ReadonlyMap<string, number>): readonly ArchivedChunk[] =>
  Array.from(chunks, ([path, label]) => ({ path, label }))

const isSame = (files: readonly ArchivedFile[], others: readonly ArchivedFile[]): boolean =>
  files.length === others.length &&
  files.every(({ name, content }, at) => others[at]?.name === name && equalBytes(others[at].content, content))
