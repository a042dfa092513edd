/**
 * The HPACK decoder (RFC 7541). The dynamic table, integers and header list size are bounded. An oversized list is
 * decoded and dropped, to keep the table in sync with the peer. Repeated blocks are served from a cache while the table
 * is unchanged.
 */
import { EMPTY, latin1 } from '../../platform/base/index.ts'
import { decodeHuffman } from './hpack-huffman.ts'
import { STATIC_TABLE } from './hpack-tables.ts'

export type Header = readonly [name: string, value: string]

/**
 * An HPACK decoding error. It closes the connection, as the dynamic table can no longer be trusted (RFC 7541 section
 * 2.2).
 */
export class CompressionError extends Error {}

/** A decoded header block. Identical blocks may share one object, which memoizes parse results. */
export class HeaderBlock {
  readonly headers: readonly Header[]
  /** The header list exceeded the size limit and was discarded. */
  readonly isTooLarge: boolean
  /** Memoized results of HTTP/2 header validation and gRPC request parsing. */
  headMemo: unknown = undefined
  areTrailers: boolean | undefined = undefined
  grpcMemo: unknown = undefined

  constructor(headers: readonly Header[], isTooLarge: boolean) {
    this.headers = headers
    this.isTooLarge = isTooLarge
  }
}

const ENTRY_OVERHEAD_BYTES = 32
const STATIC_ENTRIES = STATIC_TABLE.length
/** Limits an HPACK integer to its prefix and four more bytes: far above any allowed size, and safe in 32 bits. */
const LAST_INTEGER_SHIFT = 21

const CACHE_SLOTS = 64
const MAX_CACHED_BYTES = 512

type Cached = { readonly bytes: Uint8Array; readonly tableVersion: number; readonly block: HeaderBlock }

function sizeOf(header: Header): number {
  return header[0].length + header[1].length + ENTRY_OVERHEAD_BYTES
}

function hashOf(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0
  for (let i = start; i < end; i++) hash = (Math.imul(hash, 31) + (bytes[i] as number)) | 0
  return (hash ^ (hash >>> 15)) & (CACHE_SLOTS - 1)
}

function isEqual(bytes: Uint8Array, start: number, end: number, other: Uint8Array): boolean {
  if (end - start !== other.length) return false
  for (let i = 0; i < other.length; i++) if (bytes[start + i] !== other[i]) return false
  return true
}

/** HPACK's dynamic table: a ring buffer of the headers that the peer has indexed, newest first. */
class DynamicTable {
  /**
   * Incremented whenever the dynamic table changes. A cached header block is valid only for the version it was decoded
   * with.
   */
  version = 0
  private readonly maxBytes: number
  private readonly ring: (Header | undefined)[]
  private limitBytes: number
  private sizeBytes = 0
  private newest = 0
  private count = 0

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes
    this.limitBytes = maxBytes
    let slots = 1
    while (slots * ENTRY_OVERHEAD_BYTES < maxBytes) slots *= 2
    this.ring = Array.from({ length: slots }, () => undefined)
  }

  /** Returns an entry of the dynamic table. The newest has index 0. */
  at(index: number): Header | undefined {
    if (index >= this.count) return undefined
    return this.ring[(this.newest - index) & (this.ring.length - 1)]
  }

  resize(limitBytes: number): void {
    if (limitBytes > this.maxBytes)
      throw new CompressionError(`table size ${limitBytes} is above the limit ${this.maxBytes}`)
    this.version++
    this.limitBytes = limitBytes
    this.evict(0)
  }

  insert(header: Header): void {
    this.version++
    const size = sizeOf(header)
    this.evict(size)
    // An entry that is larger than the table empties it, which is not an error (section 4.4).
    if (size > this.limitBytes) return
    this.newest = (this.newest + 1) & (this.ring.length - 1)
    this.ring[this.newest] = header
    this.count++
    this.sizeBytes += size
  }

  /** Evicts the oldest entries until `moreBytes` fit. */
  private evict(moreBytes: number): void {
    while (this.count > 0 && this.sizeBytes + moreBytes > this.limitBytes) {
      this.count--
      const oldest = (this.newest - this.count) & (this.ring.length - 1)
      this.sizeBytes -= sizeOf(this.ring[oldest] as Header)
      this.ring[oldest] = undefined
    }
  }
}

export class HpackDecoder {
  private readonly table: DynamicTable
  private readonly maxListBytes: number
  private readonly cache: (Cached | undefined)[] = Array.from({ length: CACHE_SLOTS }, () => undefined)
  private input: Uint8Array = EMPTY
  private position = 0
  private end = 0

  constructor(maxTableBytes: number, maxListBytes: number) {
    this.table = new DynamicTable(maxTableBytes)
    this.maxListBytes = maxListBytes
  }

  /** Decodes the whole block `input[start, end)`. Throws CompressionError. */
  decode(input: Uint8Array, start: number, end: number): HeaderBlock {
    if (end - start > MAX_CACHED_BYTES) return this.decodeBlock(input, start, end)
    const slot = hashOf(input, start, end)
    const cached = this.cache[slot]
    const { version } = this.table
    if (cached !== undefined && cached.tableVersion === version && isEqual(input, start, end, cached.bytes))
      return cached.block
    const block = this.decodeBlock(input, start, end)
    // A header block that changes the dynamic table is not cached: it must be decoded every time.
    if (this.table.version === version && !block.isTooLarge)
      this.cache[slot] = { bytes: input.slice(start, end), tableVersion: version, block }
    return block
  }

  private decodeBlock(input: Uint8Array, start: number, end: number): HeaderBlock {
    this.input = input
    this.position = start
    this.end = end
    const headers: Header[] = []
    let listBytes = 0
    let isFirst = true
    while (this.position < end) {
      const first = input[this.position] as number
      if ((first & 0xe0) === 0x20) {
        if (!isFirst) throw new CompressionError('a table size update comes after headers')
        this.table.resize(this.integer(5))
        continue
      }
      isFirst = false
      const header = this.field(first)
      listBytes += sizeOf(header)
      if (listBytes <= this.maxListBytes) headers.push(header)
    }
    this.input = EMPTY
    const isTooLarge = listBytes > this.maxListBytes
    return new HeaderBlock(isTooLarge ? [] : headers, isTooLarge)
  }

  private field(first: number): Header {
    if (first >= 0x80) return this.at(this.integer(7))
    const isAdded = first >= 0x40
    const index = this.integer(isAdded ? 6 : 4)
    const header: Header = [index === 0 ? this.string() : this.at(index)[0], this.string()]
    if (isAdded) this.table.insert(header)
    return header
  }

  private at(index: number): Header {
    const header = index <= STATIC_ENTRIES ? STATIC_TABLE[index - 1] : this.table.at(index - STATIC_ENTRIES - 1)
    if (header === undefined) throw new CompressionError(`index ${index} is not in the table`)
    return header
  }

  private integer(prefixBits: number): number {
    const mask = (1 << prefixBits) - 1
    let value = (this.input[this.position++] as number) & mask
    if (value < mask) return value
    for (let shift = 0; shift <= LAST_INTEGER_SHIFT; shift += 7) {
      if (this.position >= this.end) throw new CompressionError('an integer is cut off')
      const byte = this.input[this.position++] as number
      value += (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
    throw new CompressionError('an integer is too large')
  }

  private string(): string {
    if (this.position >= this.end) throw new CompressionError('a string is missing')
    const isHuffman = (this.input[this.position] as number) >= 0x80
    const length = this.integer(7)
    const start = this.position
    this.position += length
    if (this.position > this.end) throw new CompressionError('a string is cut off')
    if (!isHuffman) return latin1(this.input, this.position, start)
    const text = decodeHuffman(this.input, start, this.position)
    if (text === undefined) throw new CompressionError('a string has EOS or wrong padding in its Huffman code')
    return text
  }
}
