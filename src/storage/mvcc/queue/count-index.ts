/**
 * The part of the queue index that answers questions about live jobs, which a scan of the keys could answer only by
 * walking over the backlog, and over the tombstones of all finished jobs.
 *
 *   totals   the number of keys in each section, and of jobs in segments and batches
 *   claims   the keys of that section, and `workers` likewise
 *   dated    the ready jobs whose id has their push time, by id; `undated` has the others, by create revision
 *   lanes    the delayed jobs by priority and group, then by due time (`due-jobs.ts`)
 *
 * Following a change twice would spoil a total. So the totals cover exactly the keys before the queue's `countFrom`, and
 * a step of the backfill adds its keys only when it moves that.
 */
import type { SpaceId } from '../../../platform/base/index.ts'
import {
  compareBytes,
  concatBytes,
  crc32,
  EMPTY,
  equalBytes,
  latin1,
  readU53,
  strictText,
  utf8,
  writeU32,
  writeU53,
} from '../../../platform/base/index.ts'
import { isGeneratedId, isSegmentName, parseBatchName, pushedMsIn } from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { keyFits, newestKey, READY_BYTES, readyKey } from '../key-layout.ts'
import { isTombstone, storedLayout, storedLease } from '../version-encoding.ts'
import { listEnd } from './index-lists.ts'
import { DUE_ITEM, TIME_DIGITS, type IndexedQueue, type QueueKey, type Section } from './indexed-queue.ts'
import { NO_PRIORITY, rankInId, rankInMetadata } from './job-priority.ts'
import { groupIn, notBefore } from './job-record.ts'
import { storedBatch, storedSegment } from './stored-jobs.ts'

/** The numbers are stored in engine keys, and continue those of the other parts. */
const LIST = { totals: 22, claims: 23, workers: 24, dated: 25, undated: 26, lanes: 27 } as const

/** In key order. */
export const COUNTED_SECTIONS: readonly Section[] = [
  'claims',
  'dead',
  'done',
  'due',
  'held',
  'jobs',
  'later',
  'segments',
  'ticks',
  'timetable',
  'why',
  'workers',
]

/** In their stored order. `segments` and `held` count jobs, and `others` the other keys that show a queue's existence. */
const TOTALS = ['jobs', 'claims', 'later', 'dead', 'done', 'segments', 'held', 'others'] as const
export type Totals = Record<(typeof TOTALS)[number], number>

export const noTotals = (): Totals => ({
  jobs: 0,
  claims: 0,
  later: 0,
  dead: 0,
  done: 0,
  segments: 0,
  held: 0,
  others: 0,
})

const NUMBER_BYTES = 8
/** A rank, and the checksum of a group's name. Groups that collide share a lane, which only affects their turns. */
const LANE_BYTES = 8
/** Sorts after every `TIME-ID`. */
const AFTER_LANE = Uint8Array.of(0xff)
const LEASE_NAME = /^[0-9a-f]{16}$/

/** Adds what a live key counts to `totals`, or with a `sign` of -1 subtracts it. */
export function tally(totals: Totals, { section, id }: QueueKey, stored: Uint8Array, sign: 1 | -1): void {
  switch (section) {
    case 'jobs':
    case 'claims':
    case 'later':
    case 'dead':
    case 'done':
      totals[section] += sign
      return
    case 'segments':
      if (isSegmentName(latin1(id))) totals.segments += sign * (storedSegment(stored)?.jobs.length ?? 0)
      return
    case 'held':
      if (parseBatchName(strictText(id) ?? '') !== undefined)
        totals.held += sign * (storedBatch(stored)?.jobs.length ?? 0)
      return
    case 'due':
    case 'timetable':
      if (DUE_ITEM.test(latin1(id))) totals.others += sign
      return
    case 'workers':
      if (LEASE_NAME.test(latin1(id))) totals.others += sign
      return
    case 'ticks':
    case 'why':
      totals.others += sign
      return
    case 'about':
    case 'groups':
      return
    default:
      section satisfies never
  }
}

export class CountIndex {
  readonly #reader: EngineReader
  readonly #space: SpaceId
  /** The changes of this time slice, by queue number. Storing each at once would cost a job four more writes. */
  readonly #unsaved = new Map<number, Totals>()

  constructor(reader: EngineReader, space: SpaceId) {
    this.#reader = reader
    this.#space = space
  }

  totals({ number }: Pick<IndexedQueue, 'number'>): Totals {
    const record = this.#reader.get(this.#list(number, 'totals'))
    const totals = { ...(this.#unsaved.get(number) ?? noTotals()) }
    if (record !== undefined)
      for (const [i, name] of TOTALS.entries()) totals[name] += readU53(record, i * NUMBER_BYTES)
    return totals
  }

  /** Counts a change of `key`'s live version, unless the backfill has yet to reach it. */
  count(key: Uint8Array, queueKey: QueueKey, from: Uint8Array | undefined, to: Uint8Array | undefined): void {
    const { queue, section } = queueKey
    if (section === 'about' || (queue.countFrom !== undefined && compareBytes(key, queue.countFrom) >= 0)) return
    const totals = this.#unsavedOf(queue)
    if (from !== undefined) tally(totals, queueKey, from, -1)
    if (to !== undefined) tally(totals, queueKey, to, 1)
  }

  add(queue: IndexedQueue, more: Totals): void {
    const totals = this.#unsavedOf(queue)
    for (const name of TOTALS) totals[name] += more[name]
  }

  /** Call it before the time slice ends, so that the totals reach the disk together with the keys. */
  save(writer: EngineWriter): void {
    if (this.#unsaved.size === 0) return
    for (const number of this.#unsaved.keys()) {
      const totals = this.totals({ number })
      const record = new Uint8Array(TOTALS.length * NUMBER_BYTES)
      for (const [i, name] of TOTALS.entries()) writeU53(record, i * NUMBER_BYTES, totals[name])
      writer.put(this.#list(number, 'totals'), record)
    }
    this.#unsaved.clear()
  }

  /** Files a change of a key's live version in the lists. */
  follow(
    writer: EngineWriter,
    { queue, section, id }: QueueKey,
    from: Uint8Array | undefined,
    to: Uint8Array | undefined,
  ): void {
    if (section === 'jobs')
      return move(writer, from && this.#ageEntry(queue, id, from), to && this.#ageEntry(queue, id, to))
    if (section === 'about') return this.#followMetadata(writer, queue, id, from, to)
    if ((from === undefined) === (to === undefined)) return undefined
    let entry: Uint8Array | undefined
    if (section === 'claims' || section === 'workers') entry = this.#list(queue.number, section, id)
    if (section === 'due' && DUE_ITEM.test(latin1(id)))
      entry = this.#laneEntry(queue, id, this.#live(queue, 'about', id.subarray(TIME_DIGITS + 1)))
    return move(writer, from && entry, to && entry)
  }

  /** Visits the ids of a list from `from` on, until `visit` returns false. */
  visit(
    { number }: IndexedQueue,
    name: 'claims' | 'workers' | 'dated' | 'undated',
    from: Uint8Array,
    visit: (id: Uint8Array) => boolean,
  ): void {
    const list = this.#list(number, name)
    const idAt = READY_BYTES + (name === 'undated' ? NUMBER_BYTES : 0)
    const cursor = this.#reader.scan(concatBytes([list, from]), listEnd(list))
    while (cursor.next() && visit(cursor.key.subarray(idAt)));
    cursor.close()
  }

  /** Up to `most` due jobs, as `TIME-ID`, of each lane that has any. Undefined if there are more than `maxLanes` lanes. */
  dueByLane(
    { number }: IndexedQueue,
    timeMs: number,
    { most, maxLanes }: { readonly most: number; readonly maxLanes: number },
  ): readonly (readonly Uint8Array[])[] | undefined {
    const list = this.#list(number, 'lanes')
    const itemAt = READY_BYTES + LANE_BYTES
    const lanes: Uint8Array[][] = []
    const cursor = this.#reader.scan(list, listEnd(list))
    let isMore = cursor.next()
    for (let visited = 0; isMore && visited < maxLanes; visited++) {
      const lane = cursor.key.subarray(0, itemAt)
      const items: Uint8Array[] = []
      while (isMore && items.length < most && equalBytes(cursor.key.subarray(0, itemAt), lane)) {
        const item = cursor.key.subarray(itemAt)
        if (Number(latin1(item, TIME_DIGITS)) > timeMs) break
        items.push(item)
        isMore = cursor.next()
      }
      if (items.length > 0) lanes.push(items)
      isMore &&= cursor.seek(concatBytes([lane, AFTER_LANE]))
    }
    cursor.close()
    return isMore ? undefined : lanes
  }

  #followMetadata(
    writer: EngineWriter,
    queue: IndexedQueue,
    id: Uint8Array,
    from: Uint8Array | undefined,
    to: Uint8Array | undefined,
  ): void {
    for (const atMs of new Set([notBefore(from), notBefore(to)])) {
      const item = atMs > 0 ? dueItem(atMs, id) : undefined
      if (item === undefined || this.#live(queue, 'due', item) === undefined) continue
      move(writer, this.#laneEntry(queue, item, from), this.#laneEntry(queue, item, to))
    }
  }

  /** Metadata counts only for the entry of its own due time, which is the one that a change of it can find. */
  #laneEntry({ number }: IndexedQueue, item: Uint8Array, stored: Uint8Array | undefined): Uint8Array {
    const id = item.subarray(TIME_DIGITS + 1)
    const atMs = notBefore(stored)
    const about = atMs > 0 && Math.ceil(atMs) === Number(latin1(item, TIME_DIGITS)) ? stored : undefined
    const lane = new Uint8Array(LANE_BYTES)
    const customRank = (): number => (about === undefined ? NO_PRIORITY : rankInMetadata(about, true))
    writeU32(lane, 0, isGeneratedId(latin1(id)) ? rankInId(id) : customRank())
    writeU32(lane, LANE_BYTES / 2, crc32(groupIn(about)?.group ?? EMPTY))
    return this.#list(number, 'lanes', concatBytes([lane, item]))
  }

  /** Undefined for a key with a lease, which is a lock. */
  #ageEntry({ number }: IndexedQueue, id: Uint8Array, job: Uint8Array): Uint8Array | undefined {
    if (storedLease(job) !== 0n) return undefined
    if (pushedMsIn(latin1(id)) !== undefined) return this.#list(number, 'dated', id)
    const entry = readyKey(this.#space, number, LIST.undated, NUMBER_BYTES + id.length)
    writeU53(entry, READY_BYTES, storedLayout(job).createRevision)
    entry.set(id, READY_BYTES + NUMBER_BYTES)
    return entry
  }

  #unsavedOf({ number }: IndexedQueue): Totals {
    let totals = this.#unsaved.get(number)
    if (totals === undefined) this.#unsaved.set(number, (totals = noTotals()))
    return totals
  }

  #live({ prefix }: IndexedQueue, section: Section, id: Uint8Array): Uint8Array | undefined {
    const key = concatBytes([prefix, utf8(`${section}/`), id])
    const stored = keyFits(key) ? this.#reader.get(newestKey(this.#space, key)) : undefined
    return stored === undefined || isTombstone(stored) ? undefined : stored
  }

  #list(number: number, list: keyof typeof LIST, item: Uint8Array = EMPTY): Uint8Array {
    const key = readyKey(this.#space, number, LIST[list], item.length)
    key.set(item, READY_BYTES)
    return key
  }
}

/** A delayed job's `TIME-ID`. */
export function dueItem(atMs: number, id: Uint8Array): Uint8Array {
  return concatBytes([utf8(`${String(Math.ceil(atMs)).padStart(TIME_DIGITS, '0')}-`), id])
}

function move(writer: EngineWriter, from: Uint8Array | undefined, to: Uint8Array | undefined): void {
  if (from !== undefined && to !== undefined && equalBytes(from, to)) return
  if (from !== undefined) writer.remove(from)
  if (to !== undefined) writer.put(to, EMPTY)
}
