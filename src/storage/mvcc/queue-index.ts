/**
 * Secondary index of queue jobs: unclaimed jobs in dequeue order, delayed jobs by due time. It lives in the engine, so
 * it needs no memory and is part of snapshots and backups.
 *
 * A queue is a set of keys that clients write with any transaction (client/queue/key-layout.ts):
 *
 *   NAME/jobs/ID        a job that may run now
 *   NAME/claims/ID      exists while a worker holds the job
 *   NAME/due/TIME-ID    a delayed job
 *
 * A job is indexed as free exactly while `jobs/ID` exists without a lease and `claims/ID` does not exist. That depends
 * only on the newest versions of the two keys, so it survives a rollback. Unlike deleted keys, removed entries leave no
 * tombstones for reads to skip.
 *
 * Only registered queues are indexed. The first `take` registers a queue; each `take` backfills up to `MAX_INDEXED`
 * existing keys.
 */
import type { SpaceId } from '../../platform/base/index.ts'
import {
  compareBytes,
  concatBytes,
  EMPTY,
  equalBytes,
  latin1,
  readU32,
  startsWith,
  utf8,
  writeU32,
  writeU53,
} from '../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../engine/index.ts'
import { keyFits, newestKey, queueKey, READY_BYTES, readyKey } from './key-layout.ts'
import type { QueueSettings } from './queue-settings.ts'
import { NO_SETTINGS, readSettings } from './queue-settings.ts'
import { isTombstone, storedKey, storedLayout, storedLease, storedSub, storedValue } from './version-encoding.ts'
import type { Slice, Work } from './time-slice.ts'
import { CHANGE_STEPS } from './time-slice.ts'
import { versionInterval, visitLive } from './versions.ts'

/** Maximum number of existing keys that one command backfills into a newly registered queue's index. */
export const MAX_INDEXED: number = 5_000

const SLASH = 0x2f
const SECTIONS = { jobs: utf8('/jobs/'), claims: utf8('/claims/'), due: utf8('/due/') } as const
type Section = keyof typeof SECTIONS
/** Matches `TIME-ID`. Other keys that clients put under `due/` are not jobs. */
const DUE_ITEM = /^\d{15}-./s
const SETTINGS = utf8('settings')
const SECTION_NAMES = Object.keys(SECTIONS) as readonly Section[]
/** Exclusive end of the prefix `jobs/`. */
const AFTER_JOBS = utf8('jobs0')

/** The two lists of a queue's index: unclaimed and delayed jobs. The numbers are stored in engine keys. */
const LIST = { free: 0, due: 1 } as const
export type QueueList = keyof typeof LIST
const ORDER_BYTES = 13

/** Client-generated ids of jobs with a priority: `!0` is the highest, `~9` the lowest. */
const WITH_PRIORITY = /^[!~]\d{17}-[0-9a-f]{16}$/
const NO_PRIORITY = 9

export type IndexedQueue = {
  readonly prefix: Uint8Array
  /** Short numeric id that stands for the queue's name in index keys. */
  readonly number: number
  /** Key at which the index backfill resumes. Undefined once the backfill is complete. */
  readonly restFrom: Uint8Array | undefined
}

/** Size of the cache of scan start keys for job lists. A miss only slows the next job lookup. */
const MAX_CACHED_HEADS = 10_000

export class QueueIndex {
  readonly #reader: EngineReader
  readonly #space: SpaceId
  readonly #maxIndexed: number
  readonly #onJob: (() => void) | undefined
  /** Cached scan start for each job list, to skip removed index entries that the engine still holds briefly. */
  readonly #fronts = new Map<string, Uint8Array>()
  /** Cache of the last queue lookup: a transaction usually touches one queue. */
  #last: IndexedQueue | undefined

  constructor(
    reader: EngineReader,
    space: SpaceId,
    { maxIndexed, onJob }: { readonly maxIndexed?: number; readonly onJob?: () => void } = {},
  ) {
    this.#reader = reader
    this.#space = space
    this.#maxIndexed = maxIndexed ?? MAX_INDEXED
    this.#onJob = onJob
  }

  find(name: Uint8Array): IndexedQueue | undefined {
    return this.#findPrefix(concatBytes([name, Uint8Array.of(SLASH)]))
  }

  settings({ prefix }: IndexedQueue): QueueSettings {
    const key = concatBytes([prefix, SETTINGS])
    const stored = keyFits(key) ? liveOf(this.#reader.get(newestKey(this.#space, key))) : undefined
    return stored === undefined ? NO_SETTINGS : readSettings(storedValue(stored))
  }

  /**
   * Updates the index when a key's newest version changes, also on rollback. `from` and `to` may be tombstones or
   * undefined.
   */
  follow(writer: EngineWriter, key: Uint8Array, from: Uint8Array | undefined, to: Uint8Array | undefined): void {
    for (let at = key.indexOf(SLASH); at >= 0; at = key.indexOf(SLASH, at + 1)) {
      const section = sectionAt(key, at)
      if (section === undefined) continue
      const queue = this.#findPrefix(key.subarray(0, at + 1))
      const id = key.subarray(at + SECTIONS[section].length)
      if (queue !== undefined && id.length > 0) this.#followIn(writer, { queue, section, id }, liveOf(from), liveOf(to))
    }
  }

  /** Returns the jobs that this claim key refers to: at most one per registered queue whose name prefixes the key. */
  claimedBy(key: Uint8Array): readonly { readonly queue: IndexedQueue; readonly id: Uint8Array }[] {
    const found: { queue: IndexedQueue; id: Uint8Array }[] = []
    for (let at = key.indexOf(SLASH); at >= 0; at = key.indexOf(SLASH, at + 1)) {
      const queue = sectionAt(key, at) === 'claims' ? this.#findPrefix(key.subarray(0, at + 1)) : undefined
      if (queue !== undefined) found.push({ queue, id: key.subarray(at + SECTIONS.claims.length) })
    }
    return found
  }

  /** Create revision of the queue's next unclaimed job, or undefined if there is none. */
  firstReady(prefix: Uint8Array): number | undefined {
    const queue = this.#findPrefix(prefix)
    let id: Uint8Array | undefined
    if (queue !== undefined) this.visit(queue, 'free', (item) => ((id = item), false))
    const job = queue && id && this.#newest(queue, 'jobs', id)
    return job && storedLayout(job).createRevision
  }

  /** Visits a queue's unclaimed jobs (by id) or delayed jobs (by `TIME-ID`) in order, until `visit` returns false. */
  visit({ number }: IndexedQueue, list: QueueList, visit: (item: Uint8Array) => boolean): void {
    const start = readyKey(this.#space, number, LIST[list], 0)
    const end = readyKey(this.#space, number, LIST[list] + 1, 0)
    const name = latin1(start)
    const cursor = this.#reader.scan(this.#fronts.get(name) ?? start, end, { keysOnly: true })
    const itemAt = READY_BYTES + (list === 'free' ? ORDER_BYTES : 0)
    let more = cursor.next()
    if (this.#fronts.size >= MAX_CACHED_HEADS) this.#fronts.clear()
    this.#fronts.set(name, more ? cursor.key : end)
    while (more && visit(cursor.key.subarray(itemAt))) more = cursor.next()
    cursor.close()
  }

  /**
   * Registers the queue if needed and backfills its next `MAX_INDEXED` keys at `revision`, the newest. Blocks other
   * commands until done. Replay after a crash gives the same result.
   */
  *prepare(name: Uint8Array, revision: number, slice: () => Slice): Work<void> {
    const known = this.find(name)
    if (known !== undefined && known.restFrom === undefined) return
    const queue = known ?? this.#register(slice().writer, concatBytes([name, Uint8Array.of(SLASH)]))
    const { prefix, restFrom = EMPTY } = queue
    let { start, end } = versionInterval(this.#space, restFrom, concatBytes([prefix, AFTER_JOBS]))
    let last: Uint8Array | undefined
    let left = this.#maxIndexed
    for (;;) {
      const rest = visitLive(this.#reader, { start, end }, revision, slice(), (stored) => {
        const key = storedKey(stored)
        this.follow(slice().writer, key, undefined, stored)
        slice().left -= CHANGE_STEPS
        last = key
        return --left > 0
      })
      if (rest === undefined || left === 0) break
      start = rest
      yield
    }
    const next = left === 0 && last !== undefined ? concatBytes([last, new Uint8Array(1)]) : undefined
    this.#save(slice().writer, { ...queue, restFrom: next })
  }

  #register(writer: EngineWriter, prefix: Uint8Array): IndexedQueue {
    // The record with an empty queue name holds the last assigned queue number.
    const last = this.#reader.get(queueKey(this.#space, EMPTY))
    const number = (last === undefined ? 0 : readU32(last, 0)) + 1
    const record = new Uint8Array(4)
    writeU32(record, 0, number)
    writer.put(queueKey(this.#space, EMPTY), record)
    const queue = { prefix, number, restFrom: concatBytes([prefix, SECTIONS.due.subarray(1)]) }
    this.#save(writer, queue)
    return queue
  }

  #save(writer: EngineWriter, { prefix, number, restFrom = EMPTY }: IndexedQueue): void {
    const record = new Uint8Array(4 + restFrom.length)
    writeU32(record, 0, number)
    record.set(restFrom, 4)
    writer.put(queueKey(this.#space, prefix), record)
    this.#last = undefined
  }

  #findPrefix(prefix: Uint8Array): IndexedQueue | undefined {
    if (this.#last !== undefined && equalBytes(this.#last.prefix, prefix)) return this.#last
    const record = keyFits(prefix) ? this.#reader.get(queueKey(this.#space, prefix)) : undefined
    if (record === undefined) return undefined
    const restFrom = record.length === 4 ? undefined : record.subarray(4)
    // Copy the queue's key prefix, so that the lookup cache does not retain the request's buffer.
    return (this.#last = { prefix: prefix.slice(), number: readU32(record, 0), restFrom })
  }

  #followIn(
    writer: EngineWriter,
    { queue, section, id }: { readonly queue: IndexedQueue; readonly section: Section; readonly id: Uint8Array },
    from: Uint8Array | undefined,
    to: Uint8Array | undefined,
  ): void {
    if (section === 'due') {
      if (!DUE_ITEM.test(latin1(id))) return
      if (from !== undefined && to === undefined) writer.remove(this.#dueKey(queue, id))
      if (from === undefined && to !== undefined) this.#put(writer, this.#dueKey(queue, id))
    } else if (section === 'claims') {
      if ((from === undefined) === (to === undefined)) return
      const job = jobOf(this.#newest(queue, 'jobs', id))
      if (job === undefined) return
      if (to === undefined) this.#put(writer, this.#freeKey(queue, id, job))
      else writer.remove(this.#freeKey(queue, id, job))
    } else if (this.#newest(queue, 'claims', id) === undefined) {
      const [before, now] = [jobOf(from), jobOf(to)]
      if (before !== undefined) writer.remove(this.#freeKey(queue, id, before))
      if (now !== undefined) this.#put(writer, this.#freeKey(queue, id, now))
    }
  }

  #put(writer: EngineWriter, key: Uint8Array): void {
    writer.put(key, EMPTY)
    this.#onJob?.()
    const list = latin1(key, READY_BYTES)
    const front = this.#fronts.get(list)
    if (front !== undefined && compareBytes(key, front) < 0) this.#fronts.set(list, key)
  }

  #newest({ prefix }: IndexedQueue, section: Section, id: Uint8Array): Uint8Array | undefined {
    const key = concatBytes([prefix, SECTIONS[section].subarray(1), id])
    return keyFits(key) ? liveOf(this.#reader.get(newestKey(this.#space, key))) : undefined
  }

  #dueKey({ number }: IndexedQueue, item: Uint8Array): Uint8Array {
    const key = readyKey(this.#space, number, LIST.due, item.length)
    key.set(item, READY_BYTES)
    return key
  }

  /**
   * Job order: priority, then create revision, then sub revision of the last write. It must never change, because old
   * log entries are replayed.
   */
  #freeKey({ number }: IndexedQueue, id: Uint8Array, job: Uint8Array): Uint8Array {
    const key = readyKey(this.#space, number, LIST.free, ORDER_BYTES + id.length)
    key[READY_BYTES] = priorityRank(id)
    writeU53(key, READY_BYTES + 1, storedLayout(job).createRevision)
    writeU32(key, READY_BYTES + 9, storedSub(job))
    key.set(id, READY_BYTES + ORDER_BYTES)
    return key
  }
}

function liveOf(stored: Uint8Array | undefined): Uint8Array | undefined {
  return stored === undefined || isTombstone(stored) ? undefined : stored
}

/** Returns the stored version if it is a job. A key with a lease is a client's lock, not a job. */
function jobOf(stored: Uint8Array | undefined): Uint8Array | undefined {
  return stored !== undefined && storedLease(stored) === 0n ? stored : undefined
}

function sectionAt(key: Uint8Array, slash: number): Section | undefined {
  // Hot path (every write): the first letter after the slash rules out most keys.
  const first = key[slash + 1]
  return SECTION_NAMES.find((name) => {
    const section = SECTIONS[name]
    return section[1] === first && startsWith(key.subarray(slash, slash + section.length), section)
  })
}

/** A job's priority rank, from its id: 0 is the highest, and jobs without a priority get NO_PRIORITY. */
function priorityRank(id: Uint8Array): number {
  const text = latin1(id)
  if (!WITH_PRIORITY.test(text)) return NO_PRIORITY
  const digit = Number(text[1])
  return text.startsWith('!') ? digit : NO_PRIORITY + digit
}
