/**
 * Reads log entries from WAL segments. Each batch's checksum is verified again, because the disk may have been
 * corrupted since.
 */
import { err, failure, logIndex, ok, type Done, type GroupId, type LogIndex } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { damaged } from './corruption-error.ts'
import { batchBytes, BATCH_HEADER_BYTES, decodeBatchHeader } from './format.ts'
import { copyOf, type GroupLog, type Extent } from './group-log.ts'
import { decodeRecords } from './records.ts'
import type { Segments } from './segments.ts'
import type { LogEntry } from './types.ts'

/**
 * Reads the entries of one extent (a byte range of a segment) in order. Some may since have been truncated, so the
 * caller must filter.
 */
export function readExtent(
  world: World,
  segments: Segments,
  group: GroupId,
  extent: Extent,
  done: Done<readonly LogEntry[]>,
): void {
  const { segment, offset, endOffset, isMoved } = extent
  segments.use(segment, (opened, release) => {
    if (!opened.ok) {
      release()
      return done(opened)
    }
    const file = opened.value
    file.read(offset, endOffset - offset, (read) => {
      release()
      if (!read.ok) return done(read)
      const entries = new Map<LogIndex, LogEntry>()
      let highest = 0
      for (let at = 0; at < endOffset - offset;) {
        const payload = payloadAt(world, read.value, at, segment.salt)
        const records = payload === undefined ? undefined : decodeRecords(payload, group)
        if (payload === undefined || records === undefined)
          return done(err(damaged(file.path, offset + at, 'a batch that was valid is now corrupt')))
        for (const record of records) {
          if (record.type === 'base') entries.clear()
          if (record.type !== (isMoved ? 'moved' : 'entries')) continue
          const first = (record.entries[0] as LogEntry).index
          // An append overwrites conflicting entries and truncates those after them.
          if (!isMoved) for (let index = first; index <= highest; index++) entries.delete(index)
          for (const entry of record.entries) entries.set(entry.index, entry)
          highest = (record.entries.at(-1) as LogEntry).index
        }
        at += batchBytes(payload.length)
      }
      // A batch of the cleaner also has the entries of the group's other extents.
      const own = [...entries.values()].filter(({ index }) => index >= extent.first && index <= extent.last)
      const sorted = own.sort((a, b) => a.index - b.index)
      // Entries are views of the read buffer, which may be mostly padding and other groups' batches. A caller that
      // collects many extents would retain a hundred times the bytes that it counts.
      const isSparse = 2 * sorted.reduce((sum, { data }) => sum + data.length, 0) < endOffset - offset
      done(ok(isSparse ? sorted.map(copyOf) : sorted))
    })
  })
}

/** Returns the payload of the batch at `at`, or undefined if there is no valid batch of this segment. */
export function payloadAt(world: World, bytes: Uint8Array, at: number, salt: Uint8Array): Uint8Array | undefined {
  const header = decodeBatchHeader(bytes, at, salt, world.checksum)
  if (header === undefined) return undefined
  const start = at + BATCH_HEADER_BYTES
  if (start + header.payloadBytes > bytes.length) return undefined
  const payload = bytes.subarray(start, start + header.payloadBytes)
  return world.checksum(payload) === header.payloadCrc ? payload : undefined
}

export type ReadRequest = {
  readonly group: GroupId
  readonly from: LogIndex
  readonly through: LogIndex
  readonly maxBytes: number
}

/**
 * An extent (a run of entries on disk) above this size is cached while it is read piecewise. It no longer grows, so the
 * cache stays valid.
 */
const LARGE_BYTES = 1024 * 1024

/** Caches the last partly read large extent, which would otherwise be re-read and re-verified for each piece. */
export type ExtentCache = { place: Extent | undefined; entries: readonly LogEntry[] }

type ReadSource = {
  readonly world: World
  readonly segments: Segments
  readonly groups: ReadonlyMap<GroupId, GroupLog>
  readonly kept: ExtentCache
}

export function clearExtentCache(cache: ExtentCache): void {
  cache.place = undefined
  cache.entries = []
}

/** Implements `WriteAheadLog.read`. Extents are looked up lazily, because the log may change during a read. */
export function readEntries(
  { world, segments, groups, kept: cache }: ReadSource,
  { group, from, through, maxBytes }: ReadRequest,
  done: Done<readonly LogEntry[]>,
): void {
  let found: LogEntry[] = []
  let bytes = 0
  let next: number = from
  let truncations: number | undefined
  const step = (): void => {
    const log = groups.get(group)
    if (truncations !== undefined && log?.truncations !== truncations) {
      found = []
      bytes = 0
      next = from
    }
    truncations = log?.truncations
    const extent = log?.extentOf(logIndex(next))
    if (log === undefined || extent === undefined) {
      if (found.length > 0) return done(ok(found))
      return world.endOfTurn(() => done(err(failure('compacted', `entry ${from} of group ${group} is not in the log`))))
    }
    // Fix the last index to read now: the extent may grow during the disk read, and the new entries would not be in the
    // result.
    const last = Math.min(extent.last, through)
    const take: Done<readonly LogEntry[]> = (read) => {
      // The entries were compacted, truncated or relocated during the read, so the result may be stale. Read again.
      if (groups.get(group) !== log || log.truncations !== truncations || log.extentOf(logIndex(next)) !== extent)
        return step()
      if (!read.ok) return done(read)
      for (const entry of read.value) {
        if (entry.index < next || entry.index > last) continue
        if (found.length > 0 && bytes + entry.data.length > maxBytes) {
          if (extent.endOffset - extent.offset > LARGE_BYTES) {
            cache.place = extent
            cache.entries = read.value
          }
          return done(ok(found))
        }
        if (found.length > 0) bytes += entry.data.length
        found.push(entry)
        next++
      }
      if (next <= last) {
        const where = segments.path(extent.segment.number)
        return done(
          err(
            damaged(
              where,
              extent.offset,
              `entry ${next} of group ${group} is not at its indexed position in the write-ahead log`,
            ),
          ),
        )
      }
      if (cache.place === extent && next > extent.last) clearExtentCache(cache)
      if (next > through) return done(ok(found))
      step()
    }
    if (cache.place !== extent) return readExtent(world, segments, group, extent, take)
    const { entries } = cache
    world.endOfTurn(() => take(ok(entries)))
  }
  step()
}
