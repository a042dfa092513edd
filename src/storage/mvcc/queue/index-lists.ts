/**
 * The sorted lists of the queue index. A list is the engine keys with a prefix, whose last byte is below 255. Entries
 * leave mostly at the front, and the engine still holds them briefly, so each list's scan start is cached.
 */
import { compareBytes, concatBytes, EMPTY, equalBytes, latin1 } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'

/** A miss only slows the next scan of that list. */
const MAX_CACHED_FRONTS = 10_000

/** A `take` reads its jobs, and counts a few more. */
const EXPECTED_KEYS = 40
/** The store may still have the previous front. */
const EXPECTED_FOR_FIRST = 2

export function listEnd(list: Uint8Array): Uint8Array {
  const end = new Uint8Array(list)
  end[end.length - 1] = (list[list.length - 1] as number) + 1
  return end
}

export class IndexLists {
  readonly #reader: EngineReader
  readonly #fronts = new Map<string, Uint8Array>()

  constructor(reader: EngineReader) {
    this.#reader = reader
  }

  /** Visits a list's keys in order, until `visit` returns false. */
  visit(list: Uint8Array, visit: (key: Uint8Array) => boolean, expected: number = EXPECTED_KEYS): void {
    const end = listEnd(list)
    const name = latin1(list)
    const front = this.#fronts.get(name) ?? list
    if (equalBytes(front, end)) return
    const cursor = this.#reader.scan(front, end, { keysOnly: true, expected })
    let more = cursor.next()
    if (this.#fronts.size >= MAX_CACHED_FRONTS) this.#fronts.clear()
    this.#fronts.set(name, more ? cursor.key : end)
    while (more && visit(cursor.key)) more = cursor.next()
    cursor.close()
  }

  /** A list's first key. While the cached front exists, that needs no cursor. */
  first(list: Uint8Array): Uint8Array | undefined {
    const front = this.#fronts.get(latin1(list))
    if (front !== undefined && front.length > list.length && this.#reader.get(front) !== undefined) return front
    let first: Uint8Array | undefined
    this.visit(list, (key) => ((first = key), false), EXPECTED_FOR_FIRST)
    return first
  }

  /** Returns what follows `list` in its first `most` keys from `list + from` on. */
  page(list: Uint8Array, from: Uint8Array, most: number): readonly Uint8Array[] {
    const items: Uint8Array[] = []
    const add = (key: Uint8Array): boolean => items.push(key.subarray(list.length)) < most
    if (from.length === 0) {
      this.visit(list, add)
      return items
    }
    const cursor = this.#reader.scan(concatBytes([list, from]), listEnd(list), { keysOnly: true })
    while (cursor.next() && add(cursor.key));
    cursor.close()
    return items
  }

  /** The same for its last `most` keys before `list + before`, or of all if that is empty. The last comes first. */
  pageBefore(list: Uint8Array, before: Uint8Array, most: number): readonly Uint8Array[] {
    const end = before.length === 0 ? listEnd(list) : concatBytes([list, before])
    const cursor = this.#reader.scan(list, end, { keysOnly: true, reverse: true })
    const items: Uint8Array[] = []
    while (items.length < most && cursor.next()) items.push(cursor.key.subarray(list.length))
    cursor.close()
    return items
  }

  /** Adds a key to the list that its first `listBytes` name. */
  put(writer: EngineWriter, key: Uint8Array, listBytes: number): void {
    writer.put(key, EMPTY)
    const list = latin1(key, listBytes)
    const front = this.#fronts.get(list)
    if (front !== undefined && compareBytes(key, front) < 0) this.#fronts.set(list, key)
  }
}
