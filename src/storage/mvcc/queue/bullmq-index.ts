/**
 * The part of the queue index for the keys that the BullMQ back end adds to a queue (client/bullmq/keys.ts), so that its
 * dashboards walk over neither kept jobs nor tombstones.
 *
 *   completed, parents   the keys under `bullmq/completed/` and `bullmq/waiting-children/`
 *   counters             by name: the keys under those two prefixes, `bullmq/schedulers/` and `bullmq/children/ID/KIND/`,
 *                        and the waiting jobs that have a priority (`priorityCounter`)
 *
 * As with the totals of `count-index.ts`, a counter covers exactly the keys before the queue's `countFrom`. A waiting job
 * counts with its key under `jobs/`.
 */
import type { SpaceId } from '../../../platform/base/index.ts'
import { compareBytes, concatBytes, fromLatin1, latin1, readU53, writeU53 } from '../../../platform/base/index.ts'
import { priorityCounter } from '../../../protocol/etcd/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { keyFits, newestKey, READY_BYTES, readyKey } from '../key-layout.ts'
import { isTombstone } from '../version-encoding.ts'
import { IndexLists } from './index-lists.ts'
import { SECTIONS, type IndexedQueue, type QueueKey } from './indexed-queue.ts'
import { priorityOf, rankInMetadata } from './job-priority.ts'

/** The numbers are stored in engine keys, and continue those of the other parts. */
const LIST = { counters: 32, completed: 33, parents: 34 } as const
export type BullmqList = 'completed' | 'parents'

/** Changes of counters, by name in Latin-1. */
export type CounterChanges = Map<string, number>
type JobSection = 'jobs' | 'claims' | 'about'

const COUNTED_PREFIX = /^(?:completed|waiting-children|schedulers|children\/[^/]*\/[^/]*)\//
const LISTED_PREFIXES: Readonly<Record<string, BullmqList>> = {
  'completed/': 'completed',
  'waiting-children/': 'parents',
}
/** BullMQ's names are `PREFIX:NAME`, so the jobs of other queues are spared a read of their metadata. */
const COLON = 0x3a
const COUNTER_BYTES = 8

export class BullmqIndex {
  readonly #reader: EngineReader
  readonly #space: SpaceId
  readonly #lists: IndexLists
  /** The changes of this time slice, by queue number. */
  readonly #unsaved = new Map<number, CounterChanges>()

  constructor(reader: EngineReader, space: SpaceId) {
    this.#reader = reader
    this.#space = space
    this.#lists = new IndexLists(reader)
  }

  count({ number }: IndexedQueue, name: Uint8Array): number {
    return this.#stored(this.#key(number, 'counters', name)) + (this.#unsaved.get(number)?.get(latin1(name)) ?? 0)
  }

  /** The first `most` items of a list from `from` on. */
  page({ number }: IndexedQueue, list: BullmqList, from: Uint8Array, most: number): readonly Uint8Array[] {
    return this.#lists.page(readyKey(this.#space, number, LIST[list], 0), from, most)
  }

  /** The same backwards, from `before` or the end. */
  pageBefore({ number }: IndexedQueue, list: BullmqList, before: Uint8Array, most: number): readonly Uint8Array[] {
    return this.#lists.pageBefore(readyKey(this.#space, number, LIST[list], 0), before, most)
  }

  /** Follows a change of a key's live version. */
  follow(writer: EngineWriter, found: QueueKey, from: Uint8Array | undefined, to: Uint8Array | undefined): void {
    const { queue, section, id } = found
    if (section === 'bullmq') {
      if ((from === undefined) === (to === undefined)) return
      const counter = this.#file(writer, found, to !== undefined)
      if (counter !== undefined && isCovered(queue, section, id))
        change(this.#unsavedOf(queue), counter, to === undefined ? -1 : 1)
    } else if (section === 'jobs' || section === 'claims' || section === 'about') {
      if (!queue.prefix.includes(COLON) || !isCovered(queue, 'jobs', id)) return
      const [before, now] = this.#waitingPriorities(queue, id, section, [from, to])
      if (before === now) return
      countPriority(this.#unsavedOf(queue), before, -1)
      countPriority(this.#unsavedOf(queue), now, 1)
    }
  }

  /** Files an existing key. The caller passes `changes` to `add` when its step is complete. */
  backfill(writer: EngineWriter, found: QueueKey, stored: Uint8Array, changes: CounterChanges): void {
    const { queue, section, id } = found
    const counter = section === 'bullmq' ? this.#file(writer, found, true) : undefined
    if (counter !== undefined) change(changes, counter, 1)
    if (section === 'jobs' && queue.prefix.includes(COLON))
      countPriority(changes, this.#waitingPriorities(queue, id, section, [undefined, stored])[1], 1)
  }

  add(queue: IndexedQueue, changes: CounterChanges): void {
    for (const [name, by] of changes) change(this.#unsavedOf(queue), name, by)
  }

  /** Call it before the time slice ends, so that the counters reach the disk together with the keys. */
  save(writer: EngineWriter): void {
    if (this.#unsaved.size === 0) return
    for (const [number, changes] of this.#unsaved)
      for (const [name, by] of changes) {
        if (by === 0) continue
        const key = this.#key(number, 'counters', fromLatin1(name))
        const count = this.#stored(key) + by
        const record = new Uint8Array(COUNTER_BYTES)
        writeU53(record, 0, count)
        if (count === 0) writer.remove(key)
        else writer.put(key, record)
      }
    this.#unsaved.clear()
  }

  /** Updates the list of a key under `bullmq/`, and returns the name of its counter. */
  #file(writer: EngineWriter, { queue, id }: QueueKey, isAdded: boolean): string | undefined {
    const [prefix] = COUNTED_PREFIX.exec(latin1(id)) ?? []
    if (prefix === undefined || prefix.length === id.length) return undefined
    const list = LISTED_PREFIXES[prefix]
    const entry = list && this.#key(queue.number, list, id.subarray(prefix.length))
    if (entry !== undefined && isAdded) this.#lists.put(writer, entry, READY_BYTES)
    else if (entry !== undefined) writer.remove(entry)
    return prefix
  }

  /** A job's priority with each of two versions of its key in `changed`. It is 0 unless the job is waiting. */
  #waitingPriorities(
    queue: IndexedQueue,
    id: Uint8Array,
    changed: JobSection,
    [from, to]: readonly [Uint8Array | undefined, Uint8Array | undefined],
  ): readonly [number, number] {
    // Most jobs have no metadata.
    const about = changed === 'about' ? undefined : this.#live(queue, 'about', id)
    if (changed !== 'about' && about === undefined) return [0, 0]
    const priorityWith = (version: Uint8Array | undefined): number => {
      const priority = priorityOf(rankInMetadata(changed === 'about' ? version : about, true))
      const has = (section: JobSection): boolean =>
        (section === changed ? version : this.#live(queue, section, id)) !== undefined
      return priority !== 0 && has('jobs') && !has('claims') ? priority : 0
    }
    return [priorityWith(from), priorityWith(to)]
  }

  #live(queue: IndexedQueue, section: JobSection, id: Uint8Array): Uint8Array | undefined {
    const key = keyIn(queue, section, id)
    const stored = keyFits(key) ? this.#reader.get(newestKey(this.#space, key)) : undefined
    return stored === undefined || isTombstone(stored) ? undefined : stored
  }

  #stored(key: Uint8Array): number {
    const record = this.#reader.get(key)
    return record === undefined ? 0 : readU53(record, 0)
  }

  #unsavedOf({ number }: IndexedQueue): CounterChanges {
    let changes = this.#unsaved.get(number)
    if (changes === undefined) this.#unsaved.set(number, (changes = new Map()))
    return changes
  }

  #key(number: number, list: keyof typeof LIST, item: Uint8Array): Uint8Array {
    const key = readyKey(this.#space, number, LIST[list], item.length)
    key.set(item, READY_BYTES)
    return key
  }
}

const keyIn = ({ prefix }: IndexedQueue, section: JobSection | 'bullmq', id: Uint8Array): Uint8Array =>
  concatBytes([prefix, SECTIONS[section].subarray(1), id])

const isCovered = (queue: IndexedQueue, section: 'jobs' | 'bullmq', id: Uint8Array): boolean =>
  queue.countFrom === undefined || compareBytes(keyIn(queue, section, id), queue.countFrom) < 0

function change(changes: CounterChanges, name: string, by: number): void {
  changes.set(name, (changes.get(name) ?? 0) + by)
}

function countPriority(changes: CounterChanges, priority: number, by: number): void {
  if (priority === 0) return
  change(changes, priorityCounter('any'), by)
  change(changes, priorityCounter(priority), by)
}
