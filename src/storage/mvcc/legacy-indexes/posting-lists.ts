/**
 * The posting lists of a search. A position is what follows the element in an entry: the later fields and the key, and so
 * is the same in all lists of a record. A list is asked for its first position in a range that only ever shrinks.
 */
import type { EntryInterval } from '../../../protocol/wire/index.ts'
import { hasEntry, MAX_ENTRY_BYTES, prefixedWith, successor, WORD_END } from '../../../protocol/wire/index.ts'
import { storedInterval } from '../indexes/stored-entries.ts'

/** Reads stored entries of the index. */
export type ReadEntries = (interval: EntryInterval, limit: number, reverse: boolean) => readonly string[]

/** The list has done one step of a seek, and must be asked again. */
export const UNSETTLED: unique symbol = Symbol('unsettled')

export interface Postings {
  /** The first position in the range, in the search's direction. It reads the engine at most once. */
  seek(range: EntryInterval): string | undefined | typeof UNSETTLED
}

const BUFFER = { least: 4, first: 16, most: 256 } as const
/** A buffer grows if the search has stopped at one in so many of its positions, and else shrinks. */
const DENSE = 4
const DISCOVERED_PER_READ = 32

/** The records with one element. */
export class PostingList implements Postings {
  /** The result of the last seek. */
  position: string | undefined
  readonly #read: ReadEntries
  readonly #reverse: boolean
  /** What its entries begin with. Undefined once the buffer has the last of them. */
  #start: string | undefined
  #buffer: readonly string[]
  #at = 0
  #stops = 0

  /** `source` is the start of its entries, or else all its positions. */
  constructor(read: ReadEntries, reverse: boolean, source: string | readonly string[]) {
    this.#read = read
    this.#reverse = reverse
    this.#buffer = typeof source === 'string' ? [] : source
    // A record with a longer entry is oversized, and in no list.
    this.#start = typeof source === 'string' && source.length <= MAX_ENTRY_BYTES ? source : undefined
  }

  seek(range: EntryInterval): string | undefined {
    let position = this.#skipTo(range)
    if (position === undefined && this.#start !== undefined) {
      this.#refill(this.#start, range)
      position = this.#skipTo(range)
    }
    if (position !== this.position) this.#stops++
    return (this.position = position)
  }

  #skipTo(range: EntryInterval): string | undefined {
    const buffer = this.#buffer
    while (this.#at < buffer.length && !hasEntry(range, buffer[this.#at] as string)) this.#at++
    return buffer[this.#at]
  }

  #refill(start: string, range: EntryInterval): void {
    const { length } = this.#buffer
    const adapted = this.#stops * DENSE >= length ? length * 2 : length / 2
    const size = length === 0 ? BUFFER.first : Math.max(BUFFER.least, Math.min(BUFFER.most, adapted))
    const entries = this.#read(storedInterval(prefixedWith(start, range)), size, this.#reverse)
    this.#buffer = entries.map((entry) => entry.slice(start.length))
    this.#at = 0
    this.#stops = 0
    if (entries.length < size) this.#start = undefined
  }
}

/** The records with a word that has a prefix: the union of those words' lists. It can seek once it has found them all. */
export class PrefixPostings implements Postings {
  readonly #read: ReadEntries
  readonly #reverse: boolean
  readonly #prefixLength: number
  /** The entries of the words that it has yet to find. */
  #undiscovered: EntryInterval
  /** Lists whose position is unknown. */
  readonly #unsettled: PostingList[] = []
  /** A binary heap of the others, by their positions. */
  readonly #heap: PostingList[] = []

  /** `start` is the fields before the words, and the term. */
  constructor(read: ReadEntries, reverse: boolean, start: string) {
    this.#read = read
    this.#reverse = reverse
    this.#prefixLength = start.length
    this.#undiscovered = storedInterval({ from: start, to: start.length > MAX_ENTRY_BYTES ? '' : successor(start) })
  }

  isComplete(): boolean {
    return this.#undiscovered.from >= this.#undiscovered.to
  }

  /** Finds more words with one read. Most words are rare, so it keeps the lists that it has read whole, as one. */
  discover(range: EntryInterval): void {
    const entries = this.#read(this.#undiscovered, DISCOVERED_PER_READ, false)
    const positionAt = (entry: string): number => entry.indexOf(WORD_END, this.#prefixLength) + 1
    const last = entries[DISCOVERED_PER_READ - 1]
    const unfinished = last?.slice(0, positionAt(last))
    const positions = entries
      .filter((entry) => unfinished === undefined || !entry.startsWith(unfinished))
      .map((entry) => entry.slice(positionAt(entry)))
      .filter((position) => hasEntry(range, position))
      .toSorted()
    const add = (source: string | readonly string[]): void =>
      void this.#unsettled.push(new PostingList(this.#read, this.#reverse, source))
    if (positions.length > 0) add(this.#reverse ? positions.toReversed() : positions)
    if (unfinished !== undefined) add(unfinished)
    const { to } = this.#undiscovered
    this.#undiscovered = { from: unfinished === undefined ? to : successor(unfinished), to }
  }

  seek(range: EntryInterval): string | undefined | typeof UNSETTLED {
    const unsettled = this.#unsettled.pop()
    if (unsettled !== undefined) {
      if (unsettled.seek(range) !== undefined) this.#push(unsettled)
      return UNSETTLED
    }
    const [first] = this.#heap
    if (first === undefined || hasEntry(range, first.position as string)) return first?.position
    const replacement = first.seek(range) === undefined ? (this.#heap.pop() as PostingList) : first
    if (this.#heap.length > 0) this.#siftDown(replacement)
    return UNSETTLED
  }

  #precedes(a: PostingList, b: PostingList): boolean {
    return this.#reverse
      ? (a.position as string) > (b.position as string)
      : (a.position as string) < (b.position as string)
  }

  #push(list: PostingList): void {
    const heap = this.#heap
    let at = heap.length
    while (at > 0) {
      const parentAt = (at - 1) >> 1
      const parent = heap[parentAt] as PostingList
      if (!this.#precedes(list, parent)) break
      heap[at] = parent
      at = parentAt
    }
    heap[at] = list
  }

  /** Puts a list in place of the first. */
  #siftDown(list: PostingList): void {
    const heap = this.#heap
    let at = 0
    for (;;) {
      const [left, right] = [heap[2 * at + 1], heap[2 * at + 2]]
      const child = left !== undefined && right !== undefined && this.#precedes(right, left) ? right : left
      if (child === undefined || !this.#precedes(child, list)) break
      heap[at] = child
      at = 2 * at + (child === left ? 1 : 2)
    }
    heap[at] = list
  }
}
