/**
 * The part of the queue index that answers questions about live jobs, which a scan of the keys could answer only by
 * walking over the backlog, and over the tombstones of all finished jobs.
 *
 *   totals   the number of keys in each section, and of jobs in segments and batches
 *   claims   the keys of that section, and `workers` likewise
 *   dated    the ready jobs whose id has their push time, by id; `undated` has the others, by create revision
 *
 * Following a change twice would spoil a total. So the totals cover exactly the keys before the queue's `countFrom`, and
 * a step of the backfill adds its keys only when it moves that.
 */
import type { SpaceId } from '../../../platform/base/index.ts'
import {
  compareBytes,
  concatBytes,
  EMPTY,
  equalBytes,
  latin1,
  readU53,
  strictText,
  writeU53,
} from '../../../platform/base/index.ts'
import { isSegmentName, parseBatchName, pushedMsIn } from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { READY_BYTES, readyKey } from '../key-layout.ts'
import { storedLayout, storedLease } from '../version-encoding.ts'
import { listEnd } from './index-lists.ts'
import { DUE_ITEM, type IndexedQueue, type QueueKey, type Section } from './indexed-queue.ts'
import { storedBatch, storedSegment } from './stored-jobs.ts'

/** The numbers are stored in engine keys, and continue those of the other parts. */
const LIST = { totals: 22, claims: 23, workers: 24, dated: 25, undated: 26 } as const

/** In key order. */
export const COUNTED_SECTIONS: readonly Section[] = [
  'bullmq',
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
    case 'bullmq':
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
    if (section === 'about' || section === 'bullmq') return
    if (queue.countFrom !== undefined && compareBytes(key, queue.countFrom) >= 0) return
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
    if ((section !== 'claims' && section !== 'workers') || (from === undefined) === (to === undefined)) return undefined
    const entry = this.#list(queue.number, section, id)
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

  #list(number: number, list: keyof typeof LIST, item: Uint8Array = EMPTY): Uint8Array {
    const key = readyKey(this.#space, number, LIST[list], item.length)
    key.set(item, READY_BYTES)
    return key
  }
}

function move(writer: EngineWriter, from: Uint8Array | undefined, to: Uint8Array | undefined): void {
  if (from !== undefined && to !== undefined && equalBytes(from, to)) return
  if (from !== undefined) writer.remove(from)
  if (to !== undefined) writer.put(to, EMPTY)
}
