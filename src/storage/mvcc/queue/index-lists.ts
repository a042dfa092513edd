/**
 * The sorted lists of the queue index. A list is the engine keys with a prefix, whose last byte is below 255. Entries
 * leave mostly at the front, and the engine still holds them briefly, so each list's scan start is cached. The lists of a
 * queue without a backlog stay short, and their keys are cached too, which spares each job several cursors.
 */
import {
  compareBytes,
  concatBytes,
  EMPTY,
  equalBytes,
  invariant,
  labChecksEnabled,
  latin1,
} from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'

/** A miss only slows the next scan of that list. */
const MAX_CACHED_FRONTS = 10_000
const MAX_SHORT_LISTS = 10_000
const MAX_SHORT_LIST_KEYS = 16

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
  /** For a list that a scan has found empty: the keys put since, in order. Some may have been removed again. */
  readonly #shortLists = new Map<string, Uint8Array[]>()

  constructor(reader: EngineReader) {
    this.#reader = reader
  }

  /** Visits a list's keys in order, until `visit` returns false. */
  visit(list: Uint8Array, visit: (key: Uint8Array) => boolean, expected: number = EXPECTED_KEYS): void {
    const name = latin1(list)
    const short = this.#shortLists.get(name)
    if (short !== undefined) return this.#visitShort(list, short, visit)
    const end = listEnd(list)
    const front = this.#fronts.get(name) ?? list
    if (equalBytes(front, end)) return this.#noteEmpty(name)
    const cursor = this.#reader.scan(front, end, { keysOnly: true, expected })
    let more = cursor.next()
    if (this.#fronts.size >= MAX_CACHED_FRONTS) this.#fronts.clear()
    this.#fronts.set(name, more ? cursor.key : end)
    if (!more) this.#noteEmpty(name)
    while (more && visit(cursor.key)) more = cursor.next()
    return cursor.close()
  }

  #noteEmpty(name: string): void {
    if (this.#shortLists.size >= MAX_SHORT_LISTS) this.#shortLists.clear()
    this.#shortLists.set(name, [])
  }

  #visitShort(list: Uint8Array, keys: Uint8Array[], visit: (key: Uint8Array) => boolean): void {
    if (labChecksEnabled()) this.#checkShort(list, keys)
    let at = 0
    for (let key = keys[at]; key !== undefined; key = keys[at]) {
      if (this.#reader.get(key) === undefined) {
        keys.splice(at, 1)
        continue
      }
      if (!visit(key)) return
      // `visit` may have changed the list, and even have made it a long one.
      if (this.#shortLists.get(latin1(list)) !== keys) return this.#visitAfter(list, key, visit)
      at = keys.findLastIndex((other) => compareBytes(other, key) <= 0) + 1
    }
    return undefined
  }

  #visitAfter(list: Uint8Array, key: Uint8Array, visit: (key: Uint8Array) => boolean): void {
    const cursor = this.#reader.scan(concatBytes([key, Uint8Array.of(0)]), listEnd(list), { keysOnly: true })
    while (cursor.next() && visit(cursor.key));
    cursor.close()
  }

  /** Lab check: no key has reached the list without `put`. */
  #checkShort(list: Uint8Array, keys: readonly Uint8Array[]): void {
    const cursor = this.#reader.scan(list, listEnd(list), { keysOnly: true })
    while (cursor.next())
      invariant(
        keys.some((key) => equalBytes(key, cursor.key)),
        'short-list-complete',
      )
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
    this.onPut(key, listBytes)
  }

  /** Call it for each further list that contains a key, because that list's prefix is shorter. */
  onPut(key: Uint8Array, listBytes: number): void {
    const name = latin1(key, listBytes)
    const front = this.#fronts.get(name)
    if (front !== undefined && compareBytes(key, front) < 0) this.#fronts.set(name, key)
    const short = this.#shortLists.get(name)
    if (short === undefined) return
    const before = short.findLastIndex((other) => compareBytes(other, key) <= 0)
    if (!equalBytes(short[before] ?? EMPTY, key)) short.splice(before + 1, 0, key)
    if (short.length <= MAX_SHORT_LIST_KEYS) return
    this.#shortLists.delete(name)
    // Visits of the short list have left its front behind.
    if (front !== undefined) this.#fronts.set(name, short[0] ?? key)
  }
}
