/** An in-memory cache of the newest log entries. Above a size limit, durable entries are evicted oldest first. */
import { logIndex, term } from '../platform/base/index.ts'
import type { Entry } from './types.ts'

export type LogTail = {
  /**
   * `entries[start]` has the log index `first`. Slots of evicted entries before it are removed only when there are
   * many.
   */
  entries: Entry[]
  start: number
  first: number
  sizeBytes: number
}

/**
 * The overhead counted per log entry, in memory and on the wire, so that a limit in bytes also limits the number of
 * entries.
 */
export const ENTRY_OVERHEAD_BYTES = 16

/** A placeholder for an entry evicted from the cache, so that the memory of its data is freed. */
const DROPPED: Entry = { index: logIndex(0), term: term(0), type: 'normal', data: new Uint8Array(0) }
const MAX_DROPPED = 1024

export function sizeOf(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES
}

export function emptyTail(first: number): LogTail {
  return { entries: [], start: 0, first, sizeBytes: 0 }
}

export function addToTail(tail: LogTail, entry: Entry): void {
  tail.entries.push(entry)
  tail.sizeBytes += sizeOf(entry)
}

/** Removes all entries above `index`. */
export function truncateTail(tail: LogTail, index: number): void {
  const { entries, start, first } = tail
  while (entries.length > start && first + (entries.length - start) - 1 > index)
    tail.sizeBytes -= sizeOf(entries.pop() as Entry)
  if (entries.length > start) return
  tail.entries = []
  tail.start = 0
  tail.first = index + 1
}

/** Evicts the cached entries up to and including `index`. */
export function dropThrough(tail: LogTail, index: number): void {
  while (tail.first <= index && tail.start < tail.entries.length) dropFirst(tail)
}

/** Evicts durable entries (up to `persisted`), oldest first, until the cache holds at most `maxBytes`. */
export function trimTail(tail: LogTail, persisted: number, maxBytes: number): void {
  while (tail.start < tail.entries.length && tail.sizeBytes > maxBytes && tail.first <= persisted) dropFirst(tail)
  if (tail.start > MAX_DROPPED && tail.start * 2 > tail.entries.length) {
    tail.entries = tail.entries.slice(tail.start)
    tail.start = 0
  }
}

function dropFirst(tail: LogTail): void {
  tail.sizeBytes -= sizeOf(tail.entries[tail.start] as Entry)
  tail.entries[tail.start] = DROPPED
  tail.start++
  tail.first++
}

/** Returns entries from `from` on, at least one, and more only while they fit into `maxBytes`. */
export function sliceOfBytes({ entries, start, first }: LogTail, from: number, maxBytes: number): readonly Entry[] {
  const begin = start + from - first
  let end = begin
  let sizeBytes = 0
  while (end < entries.length) {
    sizeBytes += sizeOf(entries[end] as Entry)
    if (end > begin && sizeBytes > maxBytes) break
    end++
  }
  return entries.slice(begin, end)
}
