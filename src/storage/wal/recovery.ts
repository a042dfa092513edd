/**
 * WAL recovery. Batches are numbered consecutively across segments. At the first missing or corrupt batch, the rest is
 * scanned for headers. If one proves that the batch was durable, recovery fails with file and offset. Otherwise the
 * rest is a torn tail and is truncated.
 *
 * Even a valid last batch may exist only in the page cache, after a crash before the sync or a failed sync (Rebello et
 * al.). So it is rewritten and synced before use.
 *
 * Known gap: the sync marker follows the last batch only after `markerDelayMs`. Corruption of a synced batch that has
 * no marker yet is mistaken for a torn tail.
 */
import { err, failure, ok, type Done, type Failure, type GroupId } from '../../platform/base/index.ts'
import { SECTOR_BYTES, type World } from '../../platform/world/index.ts'
import { applyRecord } from './apply.ts'
import { damaged } from './corruption-error.ts'
import { batchBytes, FORMAT, segmentName, segmentNumber, type BatchHeader, type SegmentHeader } from './format.ts'
import type { GroupLog, Segment, BatchPosition } from './group-log.ts'
import { readNewest } from './newest-segment.ts'
import { decodeRecords, type LogRecord } from './records.ts'
import { type ScanEnd, scanSegment } from './scan.ts'

export type RecoveredLog = {
  readonly groups: Map<GroupId, GroupLog>
  /** The recovered WAL segments, oldest first. */
  readonly segments: Segment[]
  /** The number of the last valid batch, or 0 for an empty log. */
  readonly lastBatch: number
  /** Whether the last batch is a sync marker, which only records that earlier batches are durable. */
  readonly isMarked: boolean
  /**
   * Byte range of the last valid batch, which is rewritten and synced at startup. Includes the segment header if it is
   * the segment's first batch.
   */
  readonly rewrite: { readonly offset: number; readonly sizeBytes: number } | undefined
  /** Whether the last segment has a torn tail to truncate. */
  readonly isTorn: boolean
  /** Number of a trailing segment whose creation was interrupted: it has no valid batch and must be removed. */
  readonly unfinished: number | undefined
  /** The newest segment according to the `newest` file, or 0. */
  readonly noted: number
}

export function recoverLog(world: World, directory: string, done: Done<RecoveredLog>): void {
  world.disk.list(directory, (listed) => {
    if (!listed.ok) return done(listed)
    const numbers = listed.value.map(segmentNumber).filter((number) => number !== undefined)
    readNewest(world, directory, listed.value, (noted) => {
      if (!noted.ok) return done(noted)
      return new Recovery(world, directory, { numbers, noted: noted.value }, done).start()
    })
  })
}

type FileEnd = ScanEnd & { readonly number: number }

class Recovery {
  private readonly world: World
  private readonly directory: string
  private readonly numbers: readonly number[]
  private readonly noted: number
  private readonly done: Done<RecoveredLog>
  private readonly groups = new Map<GroupId, GroupLog>()
  /** The random salt of the segment being read, which each of its batch headers must repeat. */
  private salt: Uint8Array = new Uint8Array(0)
  private readonly segments: Segment[] = []
  private lastBatch: number | undefined
  private isMarked = true
  private lastSpot: BatchPosition | undefined
  /** The end of the valid batches in the newest segment that has any. */
  private end: FileEnd | undefined
  private at = 0

  constructor(
    world: World,
    directory: string,
    { numbers, noted }: { readonly numbers: readonly number[]; readonly noted: number },
    done: Done<RecoveredLog>,
  ) {
    this.world = world
    this.directory = directory
    this.numbers = numbers
    this.noted = noted
    this.done = done
  }

  start(): void {
    for (let i = 1; i < this.numbers.length; i++) {
      const missing = (this.numbers[i - 1] as number) + 1
      if (this.numbers[i] !== missing) return this.refuse(missing, 0, 'the segment is missing')
    }
    if (this.noted > (this.numbers.at(-1) ?? 0)) return this.refuse(this.noted, 0, 'the segment is missing')
    this.next()
  }

  private path(number: number): string {
    return `${this.directory}/${segmentName(number)}`
  }

  private next(): void {
    const number = this.numbers[this.at]
    if (number === undefined) return this.finish(undefined)
    const isLast = this.at === this.numbers.length - 1
    this.at++
    let segment: Segment | undefined
    let hasHeader = false
    scanSegment(this.world, this.path(number), number, () => this.expected(), {
      header: (header) => {
        hasHeader = header !== undefined
        return this.header(number, header, isLast)
      },
      batch: (header, payload, offset) => {
        // Add the segment to the recovered WAL only with its first valid batch, which proves that it belongs there.
        segment ??= this.begin(number, offset)
        return this.batch(segment, header, payload, offset)
      },
      end: (end) => this.ended({ ...end, number }, segment, hasHeader, isLast),
      failed: this.done,
    })
  }

  private expected(): number | undefined {
    return this.lastBatch === undefined ? undefined : this.lastBatch + 1
  }

  private header(number: number, header: SegmentHeader | undefined, isLast: boolean): boolean {
    if (header === undefined) {
      if (!isLast) this.refuse(number, 0, 'the segment has no valid header')
      return isLast
    }
    if (header.format > FORMAT) {
      const message = `${this.path(number)} has format ${header.format}; this version knows up to ${FORMAT}`
      this.done(err(failure('data-newer', message, { file: this.path(number), format: header.format })))
      return false
    }
    this.salt = header.salt
    return true
  }

  private begin(number: number, endBytes: number): Segment {
    const segment: Segment = { number, salt: this.salt, endBytes, fileBytes: 0, liveBytes: 0 }
    this.segments.push(segment)
    return segment
  }

  private batch(segment: Segment, header: BatchHeader, payload: Uint8Array, offset: number): boolean {
    const position = { segment, offset, sizeBytes: batchBytes(payload.length) }
    const records = decodeRecords(payload)
    const wrong =
      records === undefined
        ? 'a valid batch holds records that this version cannot read'
        : this.apply(records, position)
    if (wrong !== undefined) {
      this.refuse(segment.number, offset, wrong)
      return false
    }
    this.lastBatch = header.number
    this.isMarked = payload.length === 0
    this.lastSpot = position
    segment.endBytes = offset + position.sizeBytes
    return true
  }

  private ended(end: FileEnd, segment: Segment | undefined, hasHeader: boolean, isLast: boolean): void {
    const chained = this.lastBatch ?? 0
    const before = this.end
    if (segment === undefined) {
      // A crash during segment creation leaves the previous segment intact and nothing acknowledged in this one.
      const mayBeUnfinished = isLast && (before !== undefined || end.number === 1)
      if (end.witnessed > chained) {
        const isBefore =
          before !== undefined &&
          (end.numberThere === undefined ? !before.isClean && hasHeader : end.numberThere > chained + 1)
        if (isBefore) return this.refuse(before.number, before.offset, lost(end.witnessed))
        return this.refuse(end.number, hasHeader ? end.offset : 0, lost(end.witnessed))
      }
      // A segment whose creation was interrupted can only begin with the next batch number; an earlier one means
      // corruption.
      if (end.numberThere !== undefined && end.numberThere <= chained)
        return this.refuse(end.number, end.offset, `it begins with batch ${end.numberThere}, after batch ${chained}`)
      if (!mayBeUnfinished)
        return this.refuse(end.number, hasHeader ? end.offset : 0, 'the first batch of the segment is invalid')
      return this.finish(end.number)
    }
    if (end.witnessed > chained) return this.refuse(end.number, end.offset, lost(end.witnessed))
    segment.fileBytes = end.fileBytes
    this.end = end
    this.world.endOfTurn(() => this.next())
  }

  /** Applies a batch's records to the in-memory index. Returns a description of the problem if they contradict it. */
  private apply(records: readonly LogRecord[], position: BatchPosition): string | undefined {
    for (const record of records) {
      const wrong = applyRecord(this.groups, record, position)
      if (wrong !== undefined) return wrong
    }
    return undefined
  }

  private finish(unfinished: number | undefined): void {
    const first = this.numbers[0] ?? 0
    for (const group of this.groups.values()) {
      const missing = group.firstMissing()
      if (missing !== undefined)
        return this.refuse(
          first,
          0,
          `entry ${missing} of group ${group.group} is missing from this and all later segments`,
        )
    }
    const { groups, segments, lastSpot } = this
    const isFirst = lastSpot?.offset === SECTOR_BYTES
    this.done(
      ok({
        groups,
        segments,
        lastBatch: this.lastBatch ?? 0,
        isMarked: this.isMarked,
        rewrite:
          lastSpot === undefined
            ? undefined
            : {
                offset: isFirst ? 0 : lastSpot.offset,
                sizeBytes: isFirst ? SECTOR_BYTES + lastSpot.sizeBytes : lastSpot.sizeBytes,
              },
        isTorn: this.end?.isClean === false,
        unfinished,
        noted: this.noted,
      }),
    )
  }

  private refuse(number: number, offset: number, why: string): void {
    this.done(err<Failure>(damaged(this.path(number), offset, why)))
  }
}

function lost(witnessed: number): string {
  return `a batch is damaged or missing, and batch ${witnessed} is known to have been durable`
}
