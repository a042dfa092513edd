/**
 * Sorted, distinct strings with access by rank, each with an optional number. The format is persisted and frozen.
 *
 *   dictionary:  u32 offsets of its blocks and of their end, then the blocks
 *   block:       16 keys, front-coded: the length shared with the key before, the length of the rest, the rest, the number
 */
import { latin1, readU32, writeU32 } from '../../../platform/base/index.ts'
import { ByteSink, ByteSource } from './varints.ts'

export type ReadBytes = (from: number, to: number) => Uint8Array
/** What the segments of a space have cached. First keys of blocks serve every seek, so they are evicted last. */
export type CacheUsage = { lastingBytes: number; passingBytes: number }
type DecodedBlock = { readonly keys: readonly string[]; readonly values: readonly number[] }

const BLOCK_KEYS = 16
const OFFSET_BYTES = 4
/** What a cached string takes on the heap, beside its characters. */
const STRING_BYTES = 48

export class DictionaryWriter {
  count = 0
  readonly #blocks: ByteSink
  readonly #offsets: number[] = []
  #last = ''

  constructor(expectedBytes: number) {
    this.#blocks = new ByteSink(expectedBytes)
  }

  /** Keys must ascend. Either all have a value, or none. */
  add(key: string, value?: number): void {
    const [blocks, last] = [this.#blocks, this.#last]
    let shared = 0
    if (this.count++ % BLOCK_KEYS === 0) this.#offsets.push(blocks.length)
    else while (shared < last.length && last.charCodeAt(shared) === key.charCodeAt(shared)) shared++
    blocks.varint(shared)
    blocks.varint(key.length - shared)
    blocks.characters(key, shared)
    if (value !== undefined) blocks.varint(value)
    this.#last = key
  }

  sizeBytes(): number {
    return OFFSET_BYTES * (this.#offsets.length + 1) + this.#blocks.length
  }

  writeTo(bytes: Uint8Array, start: number): void {
    let at = start
    for (const offset of [...this.#offsets, this.#blocks.length]) {
      writeU32(bytes, at, offset)
      at += OFFSET_BYTES
    }
    bytes.set(this.#blocks.written(), at)
  }
}

export class Dictionary {
  readonly count: number
  readonly #read: ReadBytes
  readonly #start: number
  readonly #blockCount: number
  readonly #hasValues: boolean
  readonly #usage: CacheUsage
  readonly #firstKeys = new Map<number, string>()
  readonly #blocks = new Map<number, DecodedBlock>()

  constructor(read: ReadBytes, shape: { start: number; count: number; hasValues: boolean }, usage: CacheUsage) {
    this.count = shape.count
    this.#read = read
    this.#start = shape.start
    this.#blockCount = Math.ceil(shape.count / BLOCK_KEYS)
    this.#hasValues = shape.hasValues
    this.#usage = usage
  }

  /** The number of keys below this one. */
  rankOf(key: string): number {
    const found = this.search(key)
    return found < 0 ? ~found : found
  }

  /** The key's rank, or if it is absent the complement (`~`) of the rank that it would have. It makes no strings. */
  search(key: string): number {
    let [low, high] = [0, this.#blockCount]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#firstKey(middle) <= key) low = middle + 1
      else high = middle
    }
    if (low === 0) return ~0
    const bytes = this.#bytesOf(low - 1)
    let rank = (low - 1) * BLOCK_KEYS
    // The length that the wanted key shares with the last one, which was below it.
    let matched = 0
    for (const source = new ByteSource(bytes); source.hasMore(); rank++) {
      const shared = source.varint()
      const end = source.varint() + source.at
      if (shared < matched) break
      if (shared === matched) {
        let at = source.at
        for (; at < end && matched < key.length && bytes[at] === key.charCodeAt(matched); at++) matched++
        if (matched === key.length) return at === end ? rank : ~rank
        if (at < end && (bytes[at] as number) > key.charCodeAt(matched)) break
      }
      source.at = end
      if (this.#hasValues) source.varint()
    }
    return ~rank
  }

  keyAt(rank: number): string {
    return this.#block(Math.floor(rank / BLOCK_KEYS)).keys[rank % BLOCK_KEYS] as string
  }

  valueAt(rank: number): number {
    return this.#block(Math.floor(rank / BLOCK_KEYS)).values[rank % BLOCK_KEYS] as number
  }

  /** Reads all keys in their order, and caches nothing. */
  cursor(): DictionaryCursor {
    return new DictionaryCursor(this.count, (block) => this.#decode(this.#bytesOf(block)))
  }

  evictBlocks(): void {
    this.#blocks.clear()
  }

  #firstKey(block: number): string {
    const known = this.#firstKeys.get(block)
    if (known !== undefined) return known
    const source = new ByteSource(this.#bytesOf(block))
    source.varint()
    const key = latin1(source.take(source.varint()))
    this.#firstKeys.set(block, key)
    this.#usage.lastingBytes += STRING_BYTES + key.length
    return key
  }

  #block(number: number): DecodedBlock {
    const known = this.#blocks.get(number)
    if (known !== undefined) return known
    const block = this.#decode(this.#bytesOf(number))
    this.#blocks.set(number, block)
    for (const key of block.keys) this.#usage.passingBytes += STRING_BYTES + key.length
    return block
  }

  #bytesOf(block: number): Uint8Array {
    const offsetAt = this.#start + OFFSET_BYTES * block
    const offsets = this.#read(offsetAt, offsetAt + 2 * OFFSET_BYTES)
    const blocksAt = this.#start + OFFSET_BYTES * (this.#blockCount + 1)
    return this.#read(blocksAt + readU32(offsets, 0), blocksAt + readU32(offsets, OFFSET_BYTES))
  }

  #decode(bytes: Uint8Array): DecodedBlock {
    const [source, text] = [new ByteSource(bytes), latin1(bytes)]
    const keys: string[] = []
    const values: number[] = []
    for (let key = ''; source.hasMore();) {
      const shared = source.varint()
      const restBytes = source.varint()
      key = key.slice(0, shared) + text.slice(source.at, (source.at += restBytes))
      keys.push(key)
      if (this.#hasValues) values.push(source.varint())
    }
    return { keys, values }
  }
}

export class DictionaryCursor {
  rank = -1
  /** Undefined after the last. */
  key: string | undefined
  value = 0
  readonly #count: number
  readonly #decode: (block: number) => DecodedBlock
  #block: DecodedBlock = { keys: [], values: [] }

  constructor(count: number, decode: (block: number) => DecodedBlock) {
    this.#count = count
    this.#decode = decode
    this.advance()
  }

  advance(): void {
    if (++this.rank >= this.#count) {
      this.key = undefined
      return
    }
    const at = this.rank % BLOCK_KEYS
    if (at === 0) this.#block = this.#decode(this.rank / BLOCK_KEYS)
    this.key = this.#block.keys[at]
    if (at < this.#block.values.length) this.value = this.#block.values[at] as number
  }
}
