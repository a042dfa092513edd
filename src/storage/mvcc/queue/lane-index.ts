/**
 * The part of the queue index that files delayed jobs by lane, which is a pair of a priority and a group (`due-jobs.ts`).
 *
 *   lanes   the jobs of each lane, by due time
 *   heads   the lanes by the time of their first job, so that a `take` passes over none that has nothing due
 *
 * Most jobs have neither a priority nor a group. Their lane has no head, and their metadata is not parsed.
 */
import type { SpaceId } from '../../../platform/base/index.ts'
import {
  concatBytes,
  crc32,
  EMPTY,
  equalBytes,
  latin1,
  sliceBytes,
  utf8,
  writeU32,
} from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { isGeneratedId } from '../../../protocol/wire/index.ts'
import { keyFits, newestKey, READY_BYTES, readyKey } from '../key-layout.ts'
import { isTombstone, storedValue } from '../version-encoding.ts'
import { IndexLists } from './index-lists.ts'
import { DUE_ITEM, sectionKey, TIME_DIGITS, type IndexedQueue, type QueueKey } from './indexed-queue.ts'
import { NO_PRIORITY, rankInId, rankInMetadata } from './job-priority.ts'
import { groupIn, mentions, notBefore } from './job-record.ts'

/** The numbers are stored in engine keys, and continue those of the other parts. */
const LIST = { lanes: 27, heads: 30 } as const

/** A rank, the checksum of a group's name, and a zero. Groups that collide share a lane, which only affects their turns. */
const LANE_BYTES = 9
const GROUP_AT = 4
const PLAIN_LANE = laneNamed(NO_PRIORITY, 0)
/** Metadata without these words has no priority and no group. A JSON escape could spell one. */
const MAY_HAVE_PLACE = /priority|front|group|\\/

export class LaneIndex {
  readonly #reader: EngineReader
  readonly #space: SpaceId
  readonly #lists: IndexLists

  constructor(reader: EngineReader, space: SpaceId) {
    this.#reader = reader
    this.#space = space
    this.#lists = new IndexLists(reader)
  }

  /** Files a change of a key's live version. */
  follow(
    writer: EngineWriter,
    { queue, section, id }: QueueKey,
    from: Uint8Array | undefined,
    to: Uint8Array | undefined,
  ): void {
    if (section === 'about') return this.#followMetadata(writer, queue, id, from, to)
    if (section !== 'due' || (from === undefined) === (to === undefined) || !DUE_ITEM.test(latin1(id))) return undefined
    const lane = laneOf(id, this.#live(queue, 'about', sliceBytes(id, TIME_DIGITS + 1)))
    return this.#file(writer, queue, { lane, item: id }, to !== undefined)
  }

  /** Adds or removes the entry of a delayed segment, whose jobs have neither a priority nor a group. */
  filePlain(writer: EngineWriter, queue: IndexedQueue, item: Uint8Array, isAdded: boolean): void {
    this.#file(writer, queue, { lane: PLAIN_LANE, item }, isAdded)
  }

  /** The lanes that have a due job, up to `most` of them beside the plain one. Empty if no other than that has. */
  dueLanes(queue: IndexedQueue, timeMs: number, most: number): readonly Uint8Array[] {
    const lanes: Uint8Array[] = []
    this.#lists.visit(this.#key(queue, 'heads'), (key) => {
      const head = sliceBytes(key, READY_BYTES)
      return dueMsOf(head) <= timeMs && lanes.push(head.subarray(TIME_DIGITS)) < most
    })
    return lanes.length > 0 && this.dueJobs(queue, PLAIN_LANE, timeMs, 1).length > 0 ? [PLAIN_LANE, ...lanes] : lanes
  }

  /** The first `most` due jobs of a lane, as `TIME-ID`. */
  dueJobs(queue: IndexedQueue, lane: Uint8Array, timeMs: number, most: number): readonly Uint8Array[] {
    const items: Uint8Array[] = []
    const add = (key: Uint8Array): boolean => {
      const item = sliceBytes(key, READY_BYTES + LANE_BYTES)
      return dueMsOf(item) <= timeMs && items.push(item) < most
    }
    this.#lists.visit(this.#key(queue, 'lanes', lane), add, most)
    return items
  }

  #followMetadata(
    writer: EngineWriter,
    queue: IndexedQueue,
    id: Uint8Array,
    from: Uint8Array | undefined,
    to: Uint8Array | undefined,
  ): void {
    // A claim writes the same value again.
    if (from !== undefined && to !== undefined && equalBytes(storedValue(from), storedValue(to))) return
    for (const atMs of new Set([placedMs(from), placedMs(to)])) {
      const item = atMs > 0 ? dueItem(atMs, id) : undefined
      if (item === undefined || this.#live(queue, 'due', item) === undefined) continue
      this.#file(writer, queue, { lane: laneOf(item, from), item }, false)
      this.#file(writer, queue, { lane: laneOf(item, to), item }, true)
    }
  }

  #file(
    writer: EngineWriter,
    queue: IndexedQueue,
    { lane, item }: { readonly lane: Uint8Array; readonly item: Uint8Array },
    isAdded: boolean,
  ): void {
    const hasHead = !equalBytes(lane, PLAIN_LANE)
    const before = hasHead ? this.#first(queue, lane) : undefined
    const key = this.#key(queue, 'lanes', lane, item)
    if (isAdded) this.#lists.put(writer, key, READY_BYTES + LANE_BYTES)
    else writer.remove(key)
    if (!hasHead || (before !== undefined && dueMsOf(before) < dueMsOf(item))) return
    const now = isAdded ? item : this.#first(queue, lane)
    if (before !== undefined && now !== undefined && dueMsOf(before) === dueMsOf(now)) return
    const headOf = (first: Uint8Array): Uint8Array => this.#key(queue, 'heads', sliceBytes(first, 0, TIME_DIGITS), lane)
    if (before !== undefined) writer.remove(headOf(before))
    if (now !== undefined) this.#lists.put(writer, headOf(now), READY_BYTES)
  }

  #first(queue: IndexedQueue, lane: Uint8Array): Uint8Array | undefined {
    return this.dueJobs(queue, lane, Infinity, 1)[0]
  }

  #live({ prefix }: IndexedQueue, section: 'about' | 'due', id: Uint8Array): Uint8Array | undefined {
    const key = sectionKey(prefix, section, id)
    const stored = keyFits(key) ? this.#reader.get(newestKey(this.#space, key)) : undefined
    return stored === undefined || isTombstone(stored) ? undefined : stored
  }

  #key(
    { number }: IndexedQueue,
    list: keyof typeof LIST,
    first: Uint8Array = EMPTY,
    second: Uint8Array = EMPTY,
  ): Uint8Array {
    const key = readyKey(this.#space, number, LIST[list], first.length + second.length)
    key.set(first, READY_BYTES)
    key.set(second, READY_BYTES + first.length)
    return key
  }
}

/** A delayed job's `TIME-ID`. */
export function dueItem(atMs: number, id: Uint8Array): Uint8Array {
  return concatBytes([utf8(`${String(Math.ceil(atMs)).padStart(TIME_DIGITS, '0')}-`), id])
}

const dueMsOf = (item: Uint8Array): number => Number(latin1(item, TIME_DIGITS))

/** The due time in metadata that may have a priority or a group, or else 0. */
function placedMs(about: Uint8Array | undefined): number {
  return about !== undefined && mentions(about, MAY_HAVE_PLACE) ? notBefore(about) : 0
}

/** Metadata counts only for the entry of its own due time, which is the one that a change of it can find. */
function laneOf(item: Uint8Array, stored: Uint8Array | undefined): Uint8Array {
  const id = sliceBytes(item, TIME_DIGITS + 1)
  const atMs = placedMs(stored)
  const about = atMs > 0 && Math.ceil(atMs) === dueMsOf(item) ? stored : undefined
  const rank = about === undefined || isGeneratedId(latin1(id)) ? rankInId(id) : rankInMetadata(about, true)
  if (about === undefined && rank === NO_PRIORITY) return PLAIN_LANE
  return laneNamed(rank, crc32(groupIn(about)?.group ?? EMPTY))
}

function laneNamed(rank: number, groupChecksum: number): Uint8Array {
  const lane = new Uint8Array(LANE_BYTES)
  writeU32(lane, 0, rank)
  writeU32(lane, GROUP_AT, groupChecksum)
  return lane
}
