/**
 * The WAL's in-memory index for one Raft group: its first and last entry, its terms, and where its entries are on disk.
 */
import { logIndex, term, type GroupId, type LogIndex, type Term } from '../../platform/base/index.ts'
import { recordBytes, type LogRecord } from './records.ts'
import type { LogBase, LogEntry, LogHardState, RecoveredGroup } from './types.ts'

/** The durable state of one WAL segment file. */
export type Segment = {
  readonly number: number
  readonly salt: Uint8Array
  /** File offset at which the segment's next batch is written. */
  endBytes: number
  /** The segment file's size. It is pre-filled with zeros from `endBytes` on. */
  fileBytes: number
  /** Upper bound on the bytes of log entries in this segment that are still needed. */
  liveBytes: number
}

/** Where a WAL batch is stored: segment, offset and size. */
export type BatchPosition = { readonly segment: Segment; readonly offset: number; readonly sizeBytes: number }

/** An extent: consecutive entries of one group within one byte range of a segment. Keeps the index small. */
export type Extent = {
  first: LogIndex
  last: LogIndex
  /** Whether the WAL cleaner relocated this extent's entries from an older segment. */
  readonly isMoved: boolean
  readonly segment: Segment
  readonly offset: number
  endOffset: number
  liveBytes: number
}

type TermRun = { readonly term: Term; readonly firstIndex: LogIndex }
type StateRecord = LogRecord & { readonly type: 'state' }
type EntriesRecord = LogRecord & { readonly type: 'entries' | 'moved' }

/**
 * Maximum size to which an extent (an indexed run of entries) grows across batches. Reading one entry may read the
 * whole extent.
 */
const MAX_EXTENT_BYTES = 64 * 1024
/**
 * Maximum size to which an extent's entries grow within one batch. A further extent would read the whole batch again,
 * but the cleaner relocates an extent in one piece.
 */
const MAX_BYTES_IN_BATCH = 1024 * 1024

export class GroupLog {
  readonly group: GroupId
  base: LogBase
  hardState: LogHardState
  lastIndex: LogIndex
  lastTerm: Term
  /** Counts truncations of the log's tail. A read in progress must restart when it changes. */
  truncations = 0
  /** Where the group's entries are on disk, sorted by log index, without overlaps. */
  extents: Extent[] = []
  private runs: TermRun[] = []
  private configs: LogEntry[] = []

  constructor(group: GroupId, base: LogBase) {
    this.group = group
    this.base = base
    this.hardState = { term: term(0), vote: undefined, commit: logIndex(0) }
    this.lastIndex = base.index
    this.lastTerm = base.term
  }

  /**
   * Rebuilds a group's log from the state record at the start of a segment. Its entries are compacted or in earlier
   * segments.
   */
  static resume({ group, base, hardState, lastIndex, lastTerm }: StateRecord): GroupLog {
    const resumed = new GroupLog(group, base)
    resumed.hardState = hardState
    resumed.lastIndex = lastIndex
    resumed.lastTerm = lastTerm
    return resumed
  }

  /** The records that repeat this group's log bounds and hard state at the start of a new segment. */
  state(): readonly LogRecord[] {
    const { group, base, hardState, lastIndex, lastTerm } = this
    const state: StateRecord = { type: 'state', group, base, hardState, lastIndex, lastTerm }
    return hardState.promiseMs === undefined ? [state] : [state, { type: 'hardState', group, hardState }]
  }

  reset(base: LogBase): void {
    this.truncations++
    this.free()
    this.base = base
    this.lastIndex = base.index
    this.lastTerm = base.term
    this.runs = []
    this.configs = []
  }

  /** Marks all entries of this group as no longer needed. */
  free(): void {
    for (const extent of this.extents) extent.segment.liveBytes -= extent.liveBytes
    this.extents = []
  }

  /** Appends entries, first truncating any conflicting suffix. Returns false if that would leave a gap. */
  append(record: EntriesRecord, { segment, offset, sizeBytes }: BatchPosition): boolean {
    const { entries } = record
    const first = (entries[0] as LogEntry).index
    const last = (entries.at(-1) as LogEntry).index
    if (first > this.lastIndex + 1 || first <= this.base.index) return false
    const truncates = first <= this.lastIndex
    if (truncates) this.truncate(logIndex(first - 1))
    for (const entry of entries) {
      if (this.runs.at(-1)?.term !== entry.term) this.runs.push({ term: entry.term, firstIndex: entry.index })
      if (entry.type === 'config') this.configs.push(copyOf(entry))
    }
    this.lastIndex = last
    this.lastTerm = (entries.at(-1) as LogEntry).term
    const liveBytes = recordBytes(record)
    const endOffset = offset + sizeBytes
    segment.liveBytes += liveBytes
    const before = this.extents.at(-1)
    const fitsInBatch = before?.endOffset === endOffset && before.liveBytes + liveBytes <= MAX_BYTES_IN_BATCH
    const grows =
      before !== undefined &&
      !truncates &&
      !before.isMoved &&
      before.last === first - 1 &&
      before.segment === segment &&
      (fitsInBatch || endOffset - before.offset <= MAX_EXTENT_BYTES)
    if (grows) {
      before.last = last
      before.endOffset = endOffset
      before.liveBytes += liveBytes
    } else this.extents.push({ first, last, isMoved: false, segment, offset, endOffset, liveBytes })
    return true
  }

  /**
   * An extent's first uncompacted entry. No extent may be cut off before it: the cleaner would find nothing to relocate
   * in the rest, which would pin its segment and all later ones.
   */
  private firstLive({ first }: Extent): number {
    return Math.max(first, this.base.index + 1)
  }

  private truncate(index: LogIndex): void {
    this.truncations++
    while (this.extents.length > 0 && this.firstLive(this.extents.at(-1) as Extent) > index) {
      const extent = this.extents.pop() as Extent
      extent.segment.liveBytes -= extent.liveBytes
    }
    const extent = this.extents.at(-1)
    if (extent !== undefined && extent.last > index) extent.last = index
    while (this.runs.length > 0 && (this.runs.at(-1) as TermRun).firstIndex > index) this.runs.pop()
    while (this.configs.length > 0 && (this.configs.at(-1) as LogEntry).index > index) this.configs.pop()
    this.lastIndex = index
    this.lastTerm = this.runs.at(-1)?.term ?? this.base.term
  }

  /** Drops the group's entries up to `base.index`, which must not exceed its last index. */
  compact(base: LogBase): void {
    const { index } = base
    if (index <= this.base.index) return
    this.base = base
    let dropped = 0
    for (; dropped < this.extents.length && (this.extents[dropped] as Extent).last <= index; dropped++) {
      const extent = this.extents[dropped] as Extent
      extent.segment.liveBytes -= extent.liveBytes
    }
    if (dropped > 0) this.extents.splice(0, dropped)
    this.configs = this.configs.filter((entry) => entry.index > index)
    const under = this.runs.findLast((run) => run.firstIndex <= index + 1)
    const above = this.runs.filter((run) => run.firstIndex > index + 1)
    const next = under === undefined ? [] : [{ term: under.term, firstIndex: logIndex(index + 1) }]
    this.runs = this.lastIndex === index ? [] : [...next, ...above]
  }

  /**
   * Indexes entries relocated by the cleaner. Once their original segment is deleted, recovery finds them only here.
   */
  fill(record: EntriesRecord, { segment, offset, sizeBytes }: BatchPosition): void {
    const live = record.entries.filter((entry) => entry.index > this.base.index && entry.index <= this.lastIndex)
    const first = live[0]?.index
    const last = live.at(-1)?.index
    if (first === undefined || last === undefined) return
    const left: Extent[] = []
    const right: Extent[] = []
    for (const extent of this.extents) {
      if (extent.last < first) left.push(extent)
      else if (extent.first > last) right.push(extent)
      else {
        // What remains of a partly relocated extent still counts with its full size, since `liveBytes` is only an upper
        // bound.
        const keepsHead = this.firstLive(extent) < first
        const keepsTail = extent.last > last
        if (keepsHead) left.push({ ...extent, last: logIndex(first - 1) })
        if (keepsTail) right.push({ ...extent, first: logIndex(last + 1) })
        const pieces = Number(keepsHead) + Number(keepsTail)
        extent.segment.liveBytes += (pieces - 1) * extent.liveBytes
      }
    }
    const liveBytes = recordBytes(record)
    segment.liveBytes += liveBytes
    const endOffset = offset + sizeBytes
    let filled: Extent = { first, last, isMoved: true, segment, offset, endOffset, liveBytes }
    if (canJoin(left.at(-1), filled)) filled = joined(left.pop() as Extent, filled)
    if (canJoin(filled, right[0])) filled = joined(filled, right.shift() as Extent)
    this.extents = [...left, filled, ...right]
    this.fillRuns(live, first, last)
    this.configs = this.configs.filter((entry) => entry.index < first || entry.index > last)
    for (const entry of live) if (entry.type === 'config') this.configs.push(copyOf(entry))
    this.configs.sort((a, b) => a.index - b.index)
  }

  private fillRuns(entries: readonly LogEntry[], first: LogIndex, last: LogIndex): void {
    const pieces: TermRun[] = this.runs.filter((run) => run.firstIndex < first)
    for (const entry of entries) pieces.push({ term: entry.term, firstIndex: entry.index })
    const after = this.runs.findLast((run) => run.firstIndex <= last + 1)
    if (after !== undefined && last < this.lastIndex) pieces.push({ term: after.term, firstIndex: logIndex(last + 1) })
    pieces.push(...this.runs.filter((run) => run.firstIndex > last + 1))
    this.runs = pieces.filter((run, i) => i === 0 || run.term !== (pieces[i - 1] as TermRun).term)
    if (last === this.lastIndex) this.lastTerm = (entries.at(-1) as LogEntry).term
  }

  extentOf(index: LogIndex): Extent | undefined {
    let low = 0
    let high = this.extents.length - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if ((this.extents[middle] as Extent).first <= index) low = middle
      else high = middle - 1
    }
    const extent = this.extents[low]
    // Entries at or below the log's compaction point count as absent, even if an extent still covers them.
    return extent !== undefined && index <= extent.last && index > this.base.index ? extent : undefined
  }

  /** The first uncompacted log entry that is in no segment, if any. */
  firstMissing(): LogIndex | undefined {
    let next = this.base.index + 1
    for (const extent of this.extents) {
      if (extent.first > next) return logIndex(next)
      next = Math.max(next, extent.last + 1)
    }
    return next === this.lastIndex + 1 ? undefined : logIndex(next)
  }

  recovered(): RecoveredGroup {
    const { group, base, hardState, lastIndex, runs, configs } = this
    return { group, base, hardState, lastIndex, termRuns: [...runs], configEntries: [...configs] }
  }
}

/**
 * Whether two extents have consecutive entries that one batch has relocated. Each extent spans the whole batch, which
 * would otherwise be read and decoded once for each. The limit keeps every later relocation from enlarging the batch.
 */
function canJoin(left: Extent | undefined, right: Extent | undefined): boolean {
  if (left === undefined || right === undefined) return false
  const isSameBatch = left.isMoved && right.isMoved && left.segment === right.segment && left.offset === right.offset
  return isSameBatch && left.last + 1 === right.first && left.liveBytes + right.liveBytes <= MAX_EXTENT_BYTES
}

function joined(left: Extent, right: Extent): Extent {
  return { ...left, last: right.last, liveBytes: left.liveBytes + right.liveBytes }
}

/** Copies a log entry with its data, which may be a view into a large buffer that would otherwise stay allocated. */
export function copyOf(entry: LogEntry): LogEntry {
  return { ...entry, data: entry.data.slice() }
}
