/**
 * Appends to the newest WAL segment, one durable write per batch. The file is pre-filled with zeros, so most batches do
 * not change its size, which halves latency on ext4. The last zeros are reserved for compaction records on a full disk.
 * A write that hits a full disk is rolled back; any other failure stops the server.
 */
import { InvariantViolation, type Done } from '../../platform/base/index.ts'
import type { DiskFile, World } from '../../platform/world/index.ts'
import { sectors } from './format.ts'
import type { Segment } from './group-log.ts'
import { FIRST_RECORDED_SEGMENT, recordNewest } from './newest-segment.ts'

const MAX_GROWTH_BYTES = 1024 * 1024
const MAX_RESERVE_BYTES = 64 * 1024

export type Outcome = 'durable' | 'full'

export class Writer {
  private readonly world: World
  private readonly directory: string
  private readonly zeros: Uint8Array
  private readonly segmentBytes: number
  private readonly reserveBytes: number
  private file: DiskFile | undefined
  /** The segment that may still hold a failed batch past its end, until the next batch overwrites it. */
  private refused: Segment | undefined
  syncs = 0

  constructor(world: World, directory: string, segmentBytes: number, file: DiskFile | undefined) {
    this.world = world
    this.directory = directory
    this.file = file
    this.segmentBytes = sectors(segmentBytes)
    this.zeros = new Uint8Array(Math.min(MAX_GROWTH_BYTES, this.segmentBytes))
    this.reserveBytes = Math.min(MAX_RESERVE_BYTES, sectors(segmentBytes / 8))
  }

  get isOpen(): boolean {
    return this.file !== undefined
  }

  /**
   * Appends a batch to `segment`. Only a `small` batch may use the space reserved for a full disk. After the outcome
   * `full` the file has not grown, but the batch may remain in its preallocated space until the next one overwrites it.
   */
  append(segment: Segment, bytes: Uint8Array, small: boolean, done: (outcome: Outcome) => void): void {
    const file = this.file as DiskFile
    const end = segment.endBytes + bytes.length
    const fits = end + (small ? 0 : this.reserveBytes) <= segment.fileBytes
    const parts = fits ? [bytes] : [bytes, this.zerosAfter(end)]
    const fileBytes = fits ? segment.fileBytes : end + (parts[1] as Uint8Array).length
    file.write(segment.endBytes, parts, (written) => {
      if (!written.ok) {
        if (written.error.code !== 'disk-full') return this.fail('log-write-failed', written.error.message)
        this.world.probe?.('log-append-undone')
        this.refused = segment
        return file.truncate(segment.fileBytes, (cut) => {
          if (cut.ok) done('full')
          else this.fail('log-undo-failed', cut.error.message)
        })
      }
      this.syncs++
      this.refused = undefined
      segment.endBytes = end
      segment.fileBytes = fileBytes
      done('durable')
    })
  }

  /**
   * Returns the zeros to preallocate after a batch: up to the next growth step or the segment's end, and at least the
   * space reserved for a full disk.
   */
  private zerosAfter(end: number): Uint8Array {
    const growth = this.zeros.length
    const least = end + this.reserveBytes
    const until = Math.min(Math.ceil(least / growth) * growth, Math.max(least, this.segmentBytes + this.reserveBytes))
    return this.zeros.subarray(0, Math.min(growth, until - end))
  }

  /** Creates a new segment file from `bytes`, its header and first batch. Later batches are appended there. */
  rotate(path: string, segment: Segment, bytes: Uint8Array, done: (outcome: Outcome) => void): void {
    if (this.refused !== undefined)
      return this.truncateFailedBatch(this.refused, () => this.rotate(path, segment, bytes, done))
    this.world.disk.open(path, { create: true, durable: true }, (opened) => {
      if (!opened.ok) {
        if (opened.error.code !== 'disk-full') return this.fail('log-segment-failed', opened.error.message)
        return done('full')
      }
      const file = opened.value
      const zeros = this.zerosAfter(bytes.length)
      file.write(0, [bytes, zeros], (written) => {
        if (!written.ok) {
          if (written.error.code !== 'disk-full') return this.fail('log-write-failed', written.error.message)
          return this.undoRotation(file, () => done('full'))
        }
        this.syncs++
        this.world.disk.syncDirectory(this.directory, (synced) => {
          if (!synced.ok) return this.fail('log-sync-failed', synced.error.message)
          const begin = (): void => {
            const old = this.file
            this.file = file
            segment.endBytes = bytes.length
            segment.fileBytes = bytes.length + zeros.length
            if (old === undefined) return done('durable')
            return old.close(() => done('durable'))
          }
          if (segment.number < FIRST_RECORDED_SEGMENT) return begin()
          // Record the new segment in the `newest` file before using it, so that its loss is always detected.
          return recordNewest(this.world, this.directory, segment.number, (noted) => {
            if (noted.ok) return begin()
            if (noted.error.code !== 'disk-full') return this.fail('log-note-failed', noted.error.message)
            return this.undoRotation(file, () => done('full'))
          })
        })
      })
    })
  }

  /**
   * Truncates a failed batch from a finished segment. The next segment's first batch reuses its number, and recovery
   * would confuse the two.
   */
  private truncateFailedBatch(segment: Segment, done: () => void): void {
    const file = this.file as DiskFile
    file.truncate(segment.endBytes, (cut) => {
      if (!cut.ok) return this.fail('log-undo-failed', cut.error.message)
      return file.datasync((synced) => {
        if (!synced.ok) return this.fail('log-sync-failed', synced.error.message)
        segment.fileBytes = segment.endBytes
        this.refused = undefined
        return done()
      })
    })
  }

  /**
   * Removes a segment that could not be written completely. Its batch numbers will be used again, so it must be gone
   * durably before that.
   */
  private undoRotation(file: DiskFile, done: () => void): void {
    const { disk } = this.world
    file.close((closed) => {
      if (!closed.ok) return this.fail('log-undo-failed', closed.error.message)
      disk.remove(file.path, (removed) => {
        if (!removed.ok) return this.fail('log-undo-failed', removed.error.message)
        disk.syncDirectory(this.directory, (synced) => {
          if (synced.ok) done()
          else this.fail('log-sync-failed', synced.error.message)
        })
      })
    })
  }

  close(done: Done<void>): void {
    if (this.file === undefined) return this.world.endOfTurn(() => done({ ok: true, value: undefined }))
    this.file.close(done)
  }

  private fail(name: string, detail: string): void {
    this.world.fail(new InvariantViolation(name, detail))
  }
}
