/**
 * Tells a client that lists the queues where it need not search for one without an index. Tombstones count as keys, so
 * that each answer costs a few seeks. Replicas remove them at different times, so only a read may ask.
 */
import { compareBytes, concatBytes, utf8, type SpaceId } from '../../../platform/base/index.ts'
import { GROWING_SECTIONS } from '../../../protocol/wire/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import { keyFits, versionsStart, type Interval } from '../key-layout.ts'
import type { IndexedQueue } from './indexed-queue.ts'

/** Each own part of a queue's keys, as its first key and the key after it, in key order. */
const OWN_PARTS: readonly Interval[] = [
  ...GROWING_SECTIONS.map((section) => [`${section}/`, `${section}0`] as const),
  ...['cursor', 'settings'].map((key) => [key, `${key}\0`] as const),
]
  .toSorted(([a], [b]) => (a < b ? -1 : 1))
  .map(([start, end]) => ({ start: utf8(start), end: utf8(end) }))

const LONGEST_PART = utf8('timetable0')
const FIRST_KEY = { keysOnly: true, expected: 1 } as const

export class Neighbours {
  readonly #reader: EngineReader
  readonly #space: SpaceId

  constructor(reader: EngineReader, space: SpaceId) {
    this.#reader = reader
    this.#space = space
  }

  /** Whether the queue's prefix has only the queue's own keys. */
  isAlone(queue: IndexedQueue): boolean {
    const recordOf = (rest: Uint8Array): Uint8Array => versionsStart(this.#space, concatBytes([queue.prefix, rest]))
    if (!keyFits(concatBytes([queue.prefix, LONGEST_PART]))) return false
    const cursor = this.#reader.scan(this.#startOf(queue), this.#endOf(queue), FIRST_KEY)
    let isMore = cursor.next()
    for (const { start, end } of OWN_PARTS) {
      if (!isMore || compareBytes(cursor.key, recordOf(start)) < 0) break
      const after = recordOf(end)
      if (compareBytes(cursor.key, after) < 0) isMore = cursor.seek(after)
    }
    cursor.close()
    return !isMore
  }

  /** Whether `queue` follows the prefix of `previous`, with no key between them. */
  isAdjacent(previous: IndexedQueue, queue: IndexedQueue): boolean {
    const [start, end] = [this.#endOf(previous), this.#startOf(queue)]
    if (compareBytes(start, end) >= 0) return false
    const cursor = this.#reader.scan(start, end, FIRST_KEY)
    const hasKey = cursor.next()
    cursor.close()
    return !hasKey
  }

  #startOf({ prefix }: IndexedQueue): Uint8Array {
    return versionsStart(this.#space, prefix)
  }

  /** '0' follows '/' in ASCII. */
  #endOf({ prefix }: IndexedQueue): Uint8Array {
    return versionsStart(this.#space, concatBytes([prefix.subarray(0, -1), utf8('0')]))
  }
}
