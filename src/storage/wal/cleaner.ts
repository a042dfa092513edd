/**
 * The WAL cleaner: relocates live entries of idle groups out of the oldest segment, so that it can be deleted. It runs
 * when more than half of the WAL, and at least a few segments, is garbage, and piggybacks on regular batches. Each pass
 * frees more than it writes, so write amplification stays below about 2.
 */
import { type GroupId, invariant, labChecksEnabled, ok, type Result } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { GroupLog, Extent, Segment } from './group-log.ts'
import { readExtent } from './read-entries.ts'
import { type LogRecord, recordBytes } from './records.ts'
import type { Segments } from './segments.ts'
import type { LogEntry } from './types.ts'
import { createRetry, type Retry } from './retry.ts'

/** Maximum relocated bytes per batch. The first extent may exceed it. */
const CHUNK_BYTES = 256 * 1024
/** Minimum garbage, in segments, before cleaning starts. */
const SPARE_SEGMENTS = 4

type Piece = { readonly log: GroupLog; readonly place: Extent; readonly entries: readonly LogEntry[] }

type CleaningPolicy = {
  readonly segmentBytes: () => number
  /** Whether the oldest segment must go, however little garbage there is. */
  readonly isPurging: () => boolean
  readonly onOutcome: (result: Result<unknown>) => void
}

export class Cleaner {
  private readonly world: World
  private readonly segments: Segments
  private readonly groups: ReadonlyMap<GroupId, GroupLog>
  private readonly policy: CleaningPolicy
  private readonly onReady: () => void
  private readonly retry: Retry
  private isReading = false
  private target: Segment | undefined
  private extents: { readonly log: GroupLog; readonly place: Extent }[] = []
  private chunk: Piece[] = []

  constructor(
    world: World,
    segments: Segments,
    groups: ReadonlyMap<GroupId, GroupLog>,
    policy: CleaningPolicy,
    onReady: () => void,
  ) {
    this.world = world
    this.segments = segments
    this.groups = groups
    this.policy = policy
    this.onReady = onReady
    this.retry = createRetry(world, {
      run: () => this.step(),
      log: (message) => world.diagnostics.log('error', 'log-not-cleaned', { message }),
      report: (result) => policy.onOutcome(result),
    })
  }

  close(): void {
    this.retry.close()
  }

  /**
   * Starts reading the oldest segment's live entries for relocation, if there is enough garbage. Runs after each WAL
   * batch.
   */
  step(): void {
    if (this.isReading || this.retry.isWaiting() || this.chunk.length > 0) return
    const oldest = this.segments.list[0]
    if (oldest === undefined || oldest === this.segments.last || oldest.liveBytes === 0 || !this.isWorthIt())
      return this.retry.clear()
    if (this.target !== oldest || this.extents.length === 0) this.choose(oldest)
    this.isReading = true
    this.read(0, ok())
  }

  private isWorthIt(): boolean {
    if (this.policy.isPurging()) return true
    const { list, sizeBytes, liveBytes } = this.segments
    return list.length > SPARE_SEGMENTS && sizeBytes > 2 * liveBytes + SPARE_SEGMENTS * this.policy.segmentBytes()
  }

  private choose(segment: Segment): void {
    this.target = segment
    this.extents = []
    for (const log of this.groups.values())
      for (const extent of log.extents) if (extent.segment === segment) this.extents.push({ log, place: extent })
    if (labChecksEnabled()) for (const extent of this.extents) invariant(this.isLive(extent), 'log-extents-are-live')
    // Extents are popped from the end, so descending order reads the file sequentially.
    this.extents.sort((a, b) => b.place.offset - a.place.offset)
  }

  private read(bytes: number, outcome: Result<unknown>): void {
    let next = bytes < CHUNK_BYTES ? this.extents.pop() : undefined
    while (next !== undefined && !this.isLive(next)) next = this.extents.pop()
    if (next === undefined) {
      this.isReading = false
      this.retry.settle(outcome)
      if (this.chunk.length > 0) this.onReady()
      return
    }
    const chosen = next
    const { log, place: extent } = chosen
    readExtent(this.world, this.segments, log.group, extent, (read) => {
      if (read.ok) {
        this.chunk.push({ log, place: extent, entries: read.value })
        return this.read(bytes + extent.liveBytes, outcome)
      }
      // Unreadable live entries keep their segment, and the next pass over it finds them again.
      this.read(bytes, this.isLive(chosen) ? read : outcome)
    })
  }

  private isLive({ log, place: extent }: { readonly log: GroupLog; readonly place: Extent }): boolean {
    return this.groups.get(log.group) === log && log.extentOf(extent.last) === extent
  }

  get isReady(): boolean {
    return !this.isReading && this.chunk.length > 0
  }

  /**
   * Returns the records to relocate, minus entries that became garbage since they were read. The caller must put them
   * at the front of its current batch.
   */
  take(): { readonly records: LogRecord[]; readonly sizeBytes: number } {
    const records: LogRecord[] = []
    let sizeBytes = 0
    if (!this.isReady) return { records, sizeBytes }
    for (const piece of this.chunk) {
      if (!this.isLive(piece)) continue
      const { log, place: extent, entries } = piece
      const live = entries.filter(
        ({ index }) => index > log.base.index && index >= extent.first && index <= extent.last,
      )
      if (live.length === 0) continue
      const record: LogRecord = { type: 'moved', group: log.group, entries: live }
      records.push(record)
      sizeBytes += recordBytes(record)
    }
    this.chunk = []
    return { records, sizeBytes }
  }
}
