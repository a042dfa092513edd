/**
 * The running WAL, with group commit: one write and fdatasync at a time, and appends that arrive meanwhile share the
 * next. See `format.ts` for the format, `recovery.ts` for startup and `writer.ts` for file I/O.
 */
import type { Done, Failure, GroupId, LogIndex, Result } from '../../platform/base/index.ts'
import {
  err,
  exponentialBounds,
  failure,
  Histogram,
  invariant,
  labChecksEnabled,
  ok,
} from '../../platform/base/index.ts'
import { SECTOR_BYTES, type DiskFile, type Timer, type World } from '../../platform/world/index.ts'
import { applyRecord } from './apply.ts'
import { Cleaner } from './cleaner.ts'
import { AppendValidator } from './append-validator.ts'
import { BATCH_HEADER_BYTES, batchBytes, encodeSegmentHeader, SALT_BYTES, sectors, writeBatchHeader } from './format.ts'
import type { GroupLog, Segment, BatchPosition } from './group-log.ts'
import { clearExtentCache, type ExtentCache, readEntries } from './read-entries.ts'
import { decodeRecords, type LogRecord, recordBytes, writeRecord } from './records.ts'
import type { RecoveredLog } from './recovery.ts'
import { Segments } from './segments.ts'
import type { LogBase, LogEntry, LogOptions, LogWrite, WriteAheadLog } from './types.ts'
import { type Outcome, Writer } from './writer.ts'
import { createRetry, type Retry } from './retry.ts'

/** Size limit of one group commit batch, so that no sync takes too long. A single larger append is allowed. */
const MAX_BATCH_BYTES = 8 * 1024 * 1024
const MAX_APPEND_BYTES = 512 * 1024 * 1024
/**
 * The buffer for encoding WAL batches is reused up to this size. That is safe because only one batch is written at a
 * time.
 */
const MAX_BUFFER_BYTES = 1024 * 1024

/** Space is freed in whole segments, and the cleaner leaves four, so they must be much smaller than the budget. */
const SEGMENTS_PER_BUDGET = 8
/** Fits the first preallocation of a segment. */
const MIN_SEGMENT_BYTES = 768 * 1024
const NO_ROOM_TO_PURGE = failure('disk-full', 'the disk is full: the write-ahead log cannot be rewritten')
const CLOSED = failure('stopping', 'the write-ahead log is closed')

/** Same buckets as etcd's WAL fsync duration metric. */
const SYNC_BOUNDS = exponentialBounds(0.001, 2, 14)
const ENTRY_BOUNDS = exponentialBounds(1, 2, 14)
const BYTE_BOUNDS = exponentialBounds(4_096, 2, 12)
/** WAL syncs slower than this log a warning. etcd uses the same threshold. */
const SLOW_SYNC_MS = 1_000

/** One queued append, compaction or group removal. They become durable in call order. */
type Item = {
  readonly records: readonly LogRecord[]
  readonly sizeBytes: number
  readonly done: () => void
  /**
   * The Raft group, if this queue item is a log compaction. Compactions wait for the next batch, and may jump the queue
   * on a full disk.
   */
  readonly compacts: GroupId | undefined
}

export class Log implements WriteAheadLog {
  readonly recovered: WriteAheadLog['recovered']
  private readonly world: World
  private readonly options: LogOptions
  private readonly groups: Map<GroupId, GroupLog>
  private readonly ends: AppendValidator
  private readonly segments: Segments
  private readonly writer: Writer
  private readonly cleaner: Cleaner
  private readonly removal: Retry
  private queue: Item[] = []
  /** Each waits for the deletion of the segments up to the number `through`, which is 0 until that is chosen. */
  private readonly purges = new Set<{ through: number; readonly done: Done<void> }>()
  /** Number of queued appends and group removals. Unlike compactions, they trigger a WAL write. */
  private urgent = 0
  /** Bytes of all writes that are not durable yet. */
  private waitingBytes = 0
  private busy = false
  private scheduled = false
  private full = false
  private retry: Timer | undefined
  private marker: Timer | undefined
  /**
   * When the WAL went idle with its last batch not yet recorded as synced. Undefined if there is none or a batch is
   * being written.
   */
  private idleSinceMs: number | undefined
  private closing: (() => void) | undefined
  private isClosed = false
  private nextBatch: number
  private syncedBatch: number
  /**
   * The highest batch that the WAL records on disk as synced. A sync marker (an empty batch) has no data to lose, so it
   * covers itself.
   */
  private recordedSynced: number
  private buffer: Uint8Array = new Uint8Array(16 * SECTOR_BYTES)
  private readonly extentCache: ExtentCache = { place: undefined, entries: [] }
  private batches = 0
  private entries = 0
  private readonly syncSeconds = new Histogram(SYNC_BOUNDS)
  private readonly batchEntries = new Histogram(ENTRY_BOUNDS)
  private readonly batchBytes = new Histogram(BYTE_BOUNDS)

  constructor(world: World, options: LogOptions, found: RecoveredLog, file: DiskFile | undefined) {
    this.world = world
    this.options = options
    this.groups = found.groups
    this.ends = new AppendValidator(found.groups.values())
    this.segments = new Segments(world, options.directory, found.segments)
    this.writer = new Writer(world, options.directory, options.segmentBytes, file)
    const policy = {
      segmentBytes: () => this.segmentBytes(),
      isPurging: () => this.isPurged(this.segments.list[0]),
      onOutcome: (result: Result<unknown>) => this.onReclaim('clean-wal', result),
    }
    this.cleaner = new Cleaner(world, this.segments, this.groups, policy, () => this.idle())
    this.removal = createRetry(world, {
      run: () => this.trim(),
      log: (message) => world.diagnostics.log('warn', 'log-segment-not-removed', { message }),
      report: (result) => this.onReclaim('remove-wal-segments', result),
    })
    this.nextBatch = found.lastBatch + 1
    this.syncedBatch = found.lastBatch
    this.recordedSynced = found.isMarked ? found.lastBatch : found.lastBatch - 1
    this.recovered = [...found.groups.values()].map((group) => group.recovered())
    this.trim()
    this.idle()
  }

  append(writes: readonly LogWrite[], done: () => void): void {
    const records: LogRecord[] = []
    for (const write of writes) {
      this.ends.write(write)
      const { group, base, entries, hardState } = write
      if (base !== undefined) records.push({ type: 'base', group, base })
      if (entries !== undefined && entries.length > 0) records.push({ type: 'entries', group, entries })
      if (hardState !== undefined) records.push({ type: 'hardState', group, hardState })
    }
    this.enqueue(records, undefined, done)
  }

  removeGroup(group: GroupId, done: () => void): void {
    const isKnown = this.ends.remove(group)
    this.enqueue(isKnown ? [{ type: 'removed', group }] : [], undefined, done)
  }

  compact(group: GroupId, base: LogBase): void {
    if (this.closing !== undefined || !this.ends.compact(group, base)) return
    // Drop the read cache if its entries were compacted: a reader may have stopped halfway and will never finish them.
    if (this.extentCache.place !== undefined && this.extentCache.place.last <= base.index)
      clearExtentCache(this.extentCache)
    // A group's new log compaction replaces an earlier one that is still queued, which bounds their number.
    const stale = this.queue.findIndex((item) => item.compacts === group)
    if (stale >= 0) for (const { sizeBytes } of this.queue.splice(stale, 1)) this.waitingBytes -= sizeBytes
    this.enqueue([{ type: 'compacted', group, base }], group, () => {})
  }

  sizeBytes(): number {
    return this.segments.sizeBytes
  }

  budgetBytes(): number {
    return this.options.budgetBytes?.(this.segments.sizeBytes) ?? Number.POSITIVE_INFINITY
  }

  private segmentBytes(): number {
    return Math.min(this.options.segmentBytes, Math.max(MIN_SEGMENT_BYTES, this.budgetBytes() / SEGMENTS_PER_BUDGET))
  }

  purge(done: Done<void>): void {
    if (this.closing !== undefined) return done(err(CLOSED))
    if (this.full) return done(err(NO_ROOM_TO_PURGE))
    if (this.segments.last === undefined) return done(ok())
    const purge = { through: 0, done }
    this.purges.add(purge)
    // Queued compactions go first, or the cleaner could still relocate their entries to the new segment.
    const onFlushed = (): void => {
      if (!this.purges.has(purge)) return
      if (this.queue.some(({ compacts }) => compacts !== undefined)) this.enqueue([], undefined, onFlushed)
      else purge.through = (this.segments.last as Segment).number
    }
    return this.enqueue([], undefined, onFlushed)
  }

  private isPurged(segment: Segment | undefined): boolean {
    if (this.purges.size === 0 || segment === undefined) return false
    return Array.from(this.purges).some(({ through }) => segment.number <= through)
  }

  private completePurges(): void {
    const oldest = this.segments.list[0] as Segment
    for (const purge of this.purges)
      if (purge.through > 0 && purge.through < oldest.number && this.purges.delete(purge)) purge.done(ok())
  }

  private failPurges(why: Failure): void {
    for (const purge of Array.from(this.purges)) if (this.purges.delete(purge)) purge.done(err(why))
  }

  private onReclaim(work: 'clean-wal' | 'remove-wal-segments', result: Result<unknown>): void {
    this.options.onReclaim?.(work, result)
    if (!result.ok) this.failPurges(result.error)
  }

  private enqueue(records: readonly LogRecord[], compacts: GroupId | undefined, done: () => void): void {
    invariant(this.closing === undefined, 'log-open', 'an append after close')
    let sizeBytes = 0
    for (const record of records) sizeBytes += recordBytes(record)
    invariant(sizeBytes <= MAX_APPEND_BYTES, 'log-append-bounded', () => `${sizeBytes} bytes`)
    this.queue.push({ records, sizeBytes, done, compacts })
    this.waitingBytes += sizeBytes
    if (compacts === undefined) this.urgent++
    if (compacts === undefined) this.schedule()
    else this.idle()
  }

  /** Writes the queue at the end of the turn, so that all appends of one turn share a batch. */
  private schedule(): void {
    if (this.busy || this.scheduled) return
    this.scheduled = true
    // Wait one more turn before writing, so that messages to followers go out first: their disks get the entries later
    // than ours.
    this.world.endOfTurn(() =>
      this.world.endOfTurn(() => {
        this.scheduled = false
        this.next()
      }),
    )
  }

  private next(): void {
    if (this.busy || this.full || this.isClosed) return
    if (this.urgent > 0 || (this.closing !== undefined && this.queue.length > 0)) this.begin()
    else if (this.closing === undefined && this.isPurged(this.segments.last)) this.begin()
    else if (this.closing === undefined) this.idle()
    else if (this.recordedSynced === this.syncedBatch) this.finish()
    else this.begin()
  }

  /**
   * Schedules a sync marker, which records that the last batch is durable. Pending compactions and relocated entries
   * are written with it.
   */
  private idle(): void {
    const nothing = this.recordedSynced === this.syncedBatch && this.queue.length === 0 && !this.cleaner.isReady
    if (this.idleSinceMs !== undefined || this.busy || this.full || this.isClosed || nothing) return
    this.idleSinceMs = this.world.clock.monotonicMs()
    this.marker ??= this.world.clock.setTimer(this.options.markerDelayMs, () => this.onMarker())
  }

  /**
   * Writes the sync marker once the WAL has been idle long enough. The timer is not reset per batch: firing early at
   * times is cheaper.
   */
  private onMarker(): void {
    this.marker = undefined
    if (this.idleSinceMs === undefined || this.busy || this.full || this.isClosed) return
    const restMs = this.idleSinceMs + this.options.markerDelayMs - this.world.clock.monotonicMs()
    if (restMs > 0) this.marker = this.world.clock.setTimer(restMs, () => this.onMarker())
    else this.begin()
  }

  /** Writes the next batch, or a sync marker if nothing is queued. */
  private begin(): void {
    this.idleSinceMs = undefined
    this.busy = true
    const items = this.take()
    const moved = this.cleaner.take()
    const records = [...moved.records]
    let payloadBytes = moved.sizeBytes
    for (const item of items) {
      records.push(...item.records)
      payloadBytes += item.sizeBytes
    }
    // Appends without records need no write, except after a full disk: only a successful write shows that there is
    // space again.
    if (records.length === 0 && items.length > 0 && !this.full) return this.complete(items)
    const isSmall =
      moved.records.length === 0 && items.every((item) => item.compacts !== undefined || item.records.length === 0)
    const last = this.segments.last
    const write = (): void =>
      this.write(records, payloadBytes, isSmall, (outcome) => {
        if (outcome === 'full') this.hold(items)
        else this.durable(items)
      })
    // A full disk has no room for a new segment, so one is not cut short then.
    const limitBytes = this.full ? this.options.segmentBytes : this.segmentBytes()
    if (this.writer.isOpen && last !== undefined && last.endBytes < limitBytes && !this.isPurged(last)) return write()
    this.rotate((outcome) => {
      if (outcome === 'full') this.hold(items)
      else write()
    })
  }

  private take(): Item[] {
    let bytes = 0
    let count = 0
    for (; count < this.queue.length; count++) {
      const { sizeBytes } = this.queue[count] as Item
      if (count > 0 && bytes + sizeBytes > MAX_BATCH_BYTES) break
      bytes += sizeBytes
    }
    const taken = this.queue.slice(0, count)
    this.queue = this.queue.slice(count)
    for (const item of taken) if (item.compacts === undefined) this.urgent--
    return taken
  }

  private durable(items: readonly Item[]): void {
    if (this.full) {
      this.full = false
      this.options.onFull(false)
    }
    this.complete(items)
  }

  private complete(items: readonly Item[]): void {
    for (const { sizeBytes, done } of items) {
      this.waitingBytes -= sizeBytes
      done()
    }
    this.busy = false
    this.trim()
    this.cleaner.step()
    this.schedule()
  }

  /** Requeues the items of a batch that hit a full disk, and schedules a retry. */
  private hold(items: readonly Item[]): void {
    this.queue = [...items, ...this.queue]
    for (const item of items) if (item.compacts === undefined) this.urgent++
    this.busy = false
    if (!this.full) {
      this.full = true
      this.options.onFull(true)
    }
    this.failPurges(NO_ROOM_TO_PURGE)
    if (this.closing !== undefined) return this.finish()
    this.retry = this.world.clock.setTimer(this.options.fullRetryMs, () => {
      this.retry = undefined
      this.busy = true
      this.compactEarly(() => this.begin())
    })
  }

  /**
   * On a full disk, writes log compactions ahead of the queue into the segment's reserved space, so that old segments
   * can be deleted.
   */
  private compactEarly(then: () => void): void {
    const early = this.queue.filter((item, i) => this.mayOvertake(item, this.queue.slice(0, i)))
    if (early.length === 0 || !this.writer.isOpen) return then()
    const records = early.flatMap((item) => item.records)
    const payloadBytes = early.reduce((sum, item) => sum + item.sizeBytes, 0)
    this.write(records, payloadBytes, true, (outcome) => {
      if (outcome === 'durable') {
        // Count only the compactions still queued: a newer one of the same group may have replaced one during the
        // write.
        for (const item of this.queue) if (early.includes(item)) this.waitingBytes -= item.sizeBytes
        this.queue = this.queue.filter((item) => !early.includes(item))
        this.trim()
      }
      then()
    })
  }

  /** Whether a queued log compaction can safely be written before the `earlier` queued writes. */
  private mayOvertake({ records: [compaction] }: Item, earlier: readonly Item[]): boolean {
    if (compaction?.type !== 'compacted') return false
    const { group, base } = compaction
    const log = this.groups.get(group)
    if (log === undefined || base.index > log.lastIndex) return false
    for (const { records } of earlier) {
      for (const record of records) {
        if (record.group !== group || record.type === 'hardState') continue
        if (record.type !== 'entries' || (record.entries[0]?.index ?? 0) <= base.index) return false
      }
    }
    return true
  }

  /** Writes one batch with one write and one fdatasync. */
  private write(
    records: readonly LogRecord[],
    payloadBytes: number,
    isSmall: boolean,
    done: (outcome: Outcome) => void,
  ): void {
    const segment = this.segments.last as Segment
    const number = this.nextBatch
    const sizeBytes = batchBytes(payloadBytes)
    const bytes = this.encode(this.bufferFor(sizeBytes), 0, number, segment.salt, records)
    const position: BatchPosition = { segment, offset: segment.endBytes, sizeBytes }
    const beganMs = this.world.clock.monotonicMs()
    this.writer.append(segment, bytes, isSmall, (outcome) => {
      if (outcome === 'durable') {
        let entries = 0
        for (const record of records) {
          // Applying the records cannot fail: `AppendValidator` checked them before they were written.
          const wrong = applyRecord(this.groups, record, position)
          invariant(wrong === undefined, 'log-makes-sense', wrong)
          if (record.type === 'entries') entries += record.entries.length
        }
        this.measure(beganMs, sizeBytes, entries)
        this.synced(number, records.length === 0)
      }
      done(outcome)
    })
  }

  private measure(beganMs: number, sizeBytes: number, entries: number): void {
    const tookMs = this.world.clock.monotonicMs() - beganMs
    this.syncSeconds.observe(tookMs / 1000)
    this.batchBytes.observe(sizeBytes)
    this.batchEntries.observe(entries)
    this.entries += entries
    if (tookMs > SLOW_SYNC_MS)
      this.world.diagnostics.log('warn', 'slow-sync', { tookMs: Math.round(tookMs), sizeBytes })
  }

  private synced(number: number, isMarker: boolean): void {
    this.batches++
    this.nextBatch = number + 1
    this.recordedSynced = isMarker ? number : this.syncedBatch
    this.syncedBatch = number
  }

  /** Starts a new segment. Its first batch holds the state of every group, so that older segments can be deleted. */
  private rotate(done: (outcome: Outcome) => void): void {
    const number = (this.segments.last?.number ?? 0) + 1
    const salt = this.world.random.bytes(SALT_BYTES)
    const segment: Segment = { number, salt, endBytes: 0, fileBytes: 0, liveBytes: 0 }
    const records = [...this.groups.values()].flatMap((group) => group.state())
    const payloadBytes = records.reduce((sum, record) => sum + recordBytes(record), 0)
    const bytes = new Uint8Array(SECTOR_BYTES + batchBytes(payloadBytes))
    bytes.set(encodeSegmentHeader(number, salt, this.world.checksum))
    const batch = this.nextBatch
    this.encode(bytes, SECTOR_BYTES, batch, salt, records)
    this.writer.rotate(this.segments.path(number), segment, bytes, (outcome) => {
      if (outcome === 'durable') {
        this.segments.list.push(segment)
        this.synced(batch, false)
      }
      done(outcome)
    })
  }

  private bufferFor(sizeBytes: number): Uint8Array {
    if (sizeBytes > MAX_BUFFER_BYTES) return new Uint8Array(sizeBytes)
    if (sizeBytes > this.buffer.length)
      this.buffer = new Uint8Array(Math.min(MAX_BUFFER_BYTES, sectors(Math.max(sizeBytes, 2 * this.buffer.length))))
    return this.buffer.subarray(0, sizeBytes)
  }

  private encode(
    bytes: Uint8Array,
    start: number,
    number: number,
    salt: Uint8Array,
    records: readonly LogRecord[],
  ): Uint8Array {
    const batch = bytes.subarray(start)
    const view = new DataView(batch.buffer, batch.byteOffset, batch.byteLength)
    let at = BATCH_HEADER_BYTES
    for (const record of records) at = writeRecord(batch, view, at, record)
    // Recovery finds the next batch by this one's payload size, and would take a gap for the end of the log.
    invariant(batchBytes(at - BATCH_HEADER_BYTES) === batch.length, 'log-batch-as-measured', () => `batch ${number}`)
    if (labChecksEnabled()) {
      const decoded = decodeRecords(batch.subarray(BATCH_HEADER_BYTES, at))
      invariant(decoded?.length === records.length, 'log-batch-decodes', `batch ${number}`)
    }
    batch.fill(0, at)
    const header = { number, synced: this.syncedBatch, payloadBytes: at - BATCH_HEADER_BYTES }
    writeBatchHeader(batch, salt, header, this.world.checksum)
    return bytes
  }

  private trim(): void {
    if (labChecksEnabled()) this.checkOldestSegment()
    this.segments.trim((removed) => {
      this.removal.settle(removed)
      if (removed.ok) this.trim()
      this.completePurges()
      if (this.purges.size > 0) this.cleaner.step()
    })
  }

  /** Lab check: a segment is deleted by its count of live bytes, so no group may have entries in one that counts none. */
  private checkOldestSegment(): void {
    const [oldest, next] = this.segments.list
    if (oldest === undefined || next === undefined || oldest.liveBytes > 0) return
    for (const log of this.groups.values()) {
      const isUnused = log.extents.every(({ segment }) => segment !== oldest)
      invariant(isUnused && log.firstMissing() === undefined, 'log-deletes-only-garbage', `group ${log.group}`)
    }
  }

  read(
    group: GroupId,
    from: LogIndex,
    through: LogIndex,
    maxBytes: number,
    done: (result: Result<readonly LogEntry[]>) => void,
  ): void {
    if (this.closing !== undefined)
      return this.world.endOfTurn(() =>
        done(err(failure('stopping', 'cannot read entries: the write-ahead log is closed'))),
      )
    const { world, segments, groups, extentCache: kept } = this
    readEntries({ world, segments, groups, kept }, { group, from, through, maxBytes }, done)
  }

  stats(): ReturnType<WriteAheadLog['stats']> {
    const { sizeBytes, list } = this.segments
    const { batches, entries, full } = this
    const { syncs } = this.writer
    const { syncSeconds, batchEntries, batchBytes, waitingBytes } = this
    const sizes = { sizeBytes, segments: list.length, waitingBytes }
    return { ...sizes, batches, syncs, entries, full, syncSeconds, batchEntries, batchBytes }
  }

  close(done: () => void): void {
    invariant(this.closing === undefined, 'log-closed-once')
    this.closing = done
    this.failPurges(CLOSED)
    this.retry?.cancel()
    if (this.full && !this.busy) this.finish()
    else this.schedule()
  }

  /** Closes the WAL's files. Appends still blocked by a full disk are dropped; they were never acknowledged. */
  private finish(): void {
    this.isClosed = true
    this.marker?.cancel()
    this.cleaner.close()
    this.removal.close()
    this.segments.close(() => this.writer.close(() => this.closing?.()))
  }
}
