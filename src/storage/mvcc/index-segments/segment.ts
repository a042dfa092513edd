/**
 * An immutable segment: sorted entries, and for a text index the terms of each. An entry's number is its rank, as in Lucene's
 * sorted segments. Only the set of its dead entries changes, and only by growing. The format is persisted and frozen.
 *
 *   segment:   the dictionary of entries, the dictionary of terms, the posting lists
 *   a term's value:  2 * its one entry's number, or 2 * the offset of its posting list + 1
 *   posting list:    2 * its size, and gaps as varints; or 2 * its size + 1, and a bitmap
 */
import { concatBytes, invariant } from '../../../platform/base/index.ts'
import { emptyBitmap, hasBit, setBit, sizeOfBitmap, unite, visitBits } from './bitmaps.ts'
import { Dictionary, DictionaryWriter, type CacheUsage } from './dictionary.ts'
import { ByteSink, ByteSource, sizeOfVarint } from './varints.ts'

export type SegmentShape = {
  readonly entryCount: number
  readonly termCount: number
  readonly termsAt: number
  readonly postingsAt: number
  readonly sizeBytes: number
}

export type EncodedSegment = { readonly shape: SegmentShape; readonly bytes: Uint8Array }

/** Where a segment's bytes are. The pages of its dead bitmap follow the others, and exist only once they have a bit. */
export type SegmentStorage =
  | { readonly type: 'inline'; readonly bytes: Uint8Array }
  | {
      readonly type: 'paged'
      readonly id: number
      readonly pageBytes: number
      readonly readPage: (number: number) => Uint8Array | undefined
    }

/** From one in so many entries on, a bitmap is no larger than gaps. */
const DENSE = 8
const MAX_HEADER_BYTES = 5

export class SegmentWriter {
  readonly #entries: DictionaryWriter
  readonly #terms: DictionaryWriter
  readonly #postings: ByteSink

  constructor(entryBytes: number, termBytes: number) {
    this.#entries = new DictionaryWriter(entryBytes)
    this.#terms = new DictionaryWriter(termBytes >>> 1)
    this.#postings = new ByteSink(termBytes >>> 1)
  }

  /** Entries ascend, and precede all terms. Returns the entry's number. */
  addEntry(entry: string): number {
    this.#entries.add(entry)
    return this.#entries.count - 1
  }

  /** Whether a term with so many entries gets a bitmap, for which their numbers may be in any order. */
  isDense(count: number): boolean {
    return count * DENSE >= this.#entries.count
  }

  /** Terms ascend. The first `count` of the numbers are its entries, which ascend too. */
  addTerm(term: string, numbers: ArrayLike<number>, count: number): void {
    if (count === 1) return this.#terms.add(term, 2 * (numbers[0] as number))
    const postings = this.#postings
    this.#terms.add(term, 2 * postings.length + 1)
    if (this.isDense(count)) {
      const bits = emptyBitmap(this.#entries.count)
      for (let at = 0; at < count; at++) setBit(bits, numbers[at] as number)
      postings.varint(2 * bits.length + 1)
      return postings.append(bits)
    }
    let sizeBytes = sizeOfVarint(numbers[0] as number)
    for (let at = 1; at < count; at++) sizeBytes += sizeOfVarint((numbers[at] as number) - (numbers[at - 1] as number))
    postings.varint(2 * sizeBytes)
    postings.varint(numbers[0] as number)
    for (let at = 1; at < count; at++) postings.varint((numbers[at] as number) - (numbers[at - 1] as number))
    return undefined
  }

  finish(): EncodedSegment {
    const termsAt = this.#entries.sizeBytes()
    const postingsAt = termsAt + this.#terms.sizeBytes()
    const bytes = new Uint8Array(postingsAt + this.#postings.length)
    this.#entries.writeTo(bytes, 0)
    this.#terms.writeTo(bytes, termsAt)
    bytes.set(this.#postings.written(), postingsAt)
    const counts = { entryCount: this.#entries.count, termCount: this.#terms.count }
    return { shape: { ...counts, termsAt, postingsAt, sizeBytes: bytes.length }, bytes }
  }
}

/** Sorts entries, each with its terms, into a segment. */
export function encodeSegment(termsByEntry: ReadonlyMap<string, readonly string[]>): EncodedSegment {
  const entries = [...termsByEntry.keys()].sort()
  const numbersByTerm = new Map<string, number[]>()
  let entryBytes = 0
  for (let number = 0; number < entries.length; number++) {
    const entry = entries[number] as string
    entryBytes += entry.length + MAX_HEADER_BYTES
    for (const term of termsByEntry.get(entry) as readonly string[]) {
      const numbers = numbersByTerm.get(term)
      if (numbers === undefined) numbersByTerm.set(term, [number])
      else if (numbers[numbers.length - 1] !== number) numbers.push(number)
    }
  }
  const writer = new SegmentWriter(entryBytes, 24 * numbersByTerm.size)
  for (const entry of entries) writer.addEntry(entry)
  for (const term of [...numbersByTerm.keys()].sort()) {
    const numbers = numbersByTerm.get(term) as number[]
    writer.addTerm(term, numbers, numbers.length)
  }
  return writer.finish()
}

export class Segment {
  readonly shape: SegmentShape
  readonly place: SegmentStorage
  readonly entries: Dictionary
  readonly terms: Dictionary
  deadCount = 0
  /** The dead entries that the manifest lists, because the stored bitmap lacks them. */
  recentlyDead: number[] = []
  readonly #usage: CacheUsage
  readonly #pages = new Map<number, Uint8Array>()
  /** Loaded at first use. */
  #dead: Uint8Array | undefined

  constructor(shape: SegmentShape, place: SegmentStorage, usage: CacheUsage = { lastingBytes: 0, passingBytes: 0 }) {
    invariant(shape.entryCount <= shape.sizeBytes, 'segment-decodes')
    const read = (from: number, to: number): Uint8Array => this.#read(from, to)
    this.shape = shape
    this.place = place
    this.entries = new Dictionary(read, { start: 0, count: shape.entryCount, hasValues: false }, usage)
    this.terms = new Dictionary(read, { start: shape.termsAt, count: shape.termCount, hasValues: true }, usage)
    this.#usage = usage
  }

  /** 0 for the inline segment. */
  get id(): number {
    return this.place.type === 'paged' ? this.place.id : 0
  }

  /** Undefined if no entry is dead. */
  dead(): Uint8Array | undefined {
    return this.deadCount === 0 ? undefined : (this.#dead ??= this.#loadDead())
  }

  /** The number of this entry, if it is here and alive. */
  find(entry: string): number | undefined {
    const number = this.entries.search(entry)
    const isHere = number >= 0
    return isHere && !hasBit(this.dead(), number) ? number : undefined
  }

  /** The entry must be alive. */
  kill(number: number): void {
    setBit((this.#dead ??= this.#loadDead()), number)
    this.deadCount++
    this.recentlyDead.push(number)
  }

  /** Follows a manifest that another thread has written. No bit is ever cleared, so the counts show what a loaded bitmap lacks. */
  adoptDead(deadCount: number, recentlyDead: number[]): void {
    const storedCount = deadCount - recentlyDead.length
    if (this.deadCount < storedCount || this.deadCount > deadCount) this.#dead = undefined
    if (this.#dead !== undefined) for (const number of recentlyDead) setBit(this.#dead, number)
    this.deadCount = deadCount
    this.recentlyDead = recentlyDead
  }

  /** Visits the entries of the term with this value, in ascending order. */
  visitPostings(value: number, visit: (number: number) => void): void {
    if (value % 2 === 0) return visit(value / 2)
    const { isBitmap, bytes } = this.#postingList(value)
    if (isBitmap) return visitBits(bytes, visit)
    for (let [source, number] = [new ByteSource(bytes), 0]; source.hasMore();) visit((number += source.varint()))
    return undefined
  }

  /** Adds them to a bitmap. Returns the bytes read. */
  addPostings(value: number, bits: Uint8Array): number {
    if (value % 2 === 0) {
      setBit(bits, value / 2)
      return 1
    }
    const { isBitmap, bytes } = this.#postingList(value)
    if (isBitmap) unite(bits, bytes)
    else
      for (let [source, number] = [new ByteSource(bytes), 0]; source.hasMore();)
        setBit(bits, (number += source.varint()))
    return bytes.length
  }

  /** Copies it, without its dead bitmap, into memory that no cache accounts for. Yields the bytes read. */
  *load(): Generator<number, Segment, undefined> {
    const { shape, place } = this
    const bytes = place.type === 'inline' ? place.bytes : new Uint8Array(shape.sizeBytes)
    for (let at = 0; place.type === 'paged' && at < bytes.length; at += place.pageBytes) {
      const page = place.readPage(at / place.pageBytes)
      invariant(page !== undefined, 'segment-page-exists')
      bytes.set(page, at)
      yield page.length
    }
    return new Segment(shape, { type: 'inline', bytes })
  }

  evictPages(): void {
    this.#pages.clear()
    this.entries.evictBlocks()
    this.terms.evictBlocks()
  }

  #postingList(value: number): { readonly isBitmap: boolean; readonly bytes: Uint8Array } {
    const { postingsAt, sizeBytes } = this.shape
    const at = postingsAt + (value >>> 1)
    const source = new ByteSource(this.#read(at, Math.min(sizeBytes, at + MAX_HEADER_BYTES)))
    const header = source.varint()
    return { isBitmap: header % 2 === 1, bytes: this.#read(at + source.at, at + source.at + (header >>> 1)) }
  }

  #read(from: number, to: number): Uint8Array {
    const { place } = this
    invariant(from < to && to <= this.shape.sizeBytes, 'segment-decodes')
    if (place.type === 'inline') return place.bytes.subarray(from, to)
    const first = Math.floor(from / place.pageBytes)
    const start = first * place.pageBytes
    if (to <= start + place.pageBytes) return this.#page(place, first).subarray(from - start, to - start)
    const pieces: Uint8Array[] = []
    for (let [number, at] = [first, start]; at < to; number++, at += place.pageBytes)
      pieces.push(this.#page(place, number).subarray(Math.max(0, from - at), to - at))
    return concatBytes(pieces)
  }

  #page({ readPage }: Extract<SegmentStorage, { type: 'paged' }>, number: number): Uint8Array {
    const known = this.#pages.get(number)
    if (known !== undefined) return known
    const page = readPage(number)
    invariant(page !== undefined, 'segment-page-exists')
    this.#pages.set(number, page)
    this.#usage.passingBytes += page.length
    return page
  }

  #loadDead(): Uint8Array {
    const { shape, place, deadCount, recentlyDead } = this
    const bits = emptyBitmap(shape.entryCount)
    this.#usage.lastingBytes += bits.length
    if (place.type === 'paged' && deadCount > recentlyDead.length) {
      const { dataPages, deadPages } = pageCountsOf(shape, place.pageBytes)
      for (let at = 0; at < deadPages; at++) bits.set(place.readPage(dataPages + at) ?? [], at * place.pageBytes)
    }
    for (const number of recentlyDead) setBit(bits, number)
    return bits
  }
}

export function pageCountsOf(
  { sizeBytes, entryCount }: SegmentShape,
  pageBytes: number,
): { readonly dataPages: number; readonly deadPages: number } {
  return { dataPages: Math.ceil(sizeBytes / pageBytes), deadPages: Math.ceil(sizeOfBitmap(entryCount) / pageBytes) }
}
