/**
 * A posting block: consecutive entries of a text index, front-coded. The format is persisted and frozen.
 *
 *   key:     the first entry
 *   value:   for each later entry, the length of the prefix that it shares with the one before, the length of its suffix,
 *            and that suffix. The prefix is as long as possible.
 *   length:  one byte below 0x80, or else 0x8000 + the length as u16
 *
 * A write changes one entry of many blocks, so `withEntry` and `withoutEntry` splice the value without decoding it.
 */
import { invariant, latin1 } from '../../../platform/base/index.ts'

/** The key and the value, in Latin-1. */
export type Block = { readonly first: string; readonly rest: string }

/** An encoded entry. Its suffix is at [start, end) of the value. */
type Posting = { readonly shared: number; readonly start: number; readonly end: number }

/** Where an entry is or belongs in a value, how much it shares with the entry before, and what is there now. */
type Place = { readonly at: number; readonly shared: number; readonly posting: Posting | undefined }

const LONG = 0x80
/** Each splice searches the block, so more of them cost more than decoding it. */
const MAX_SPLICES = 8

const encodeLength = (length: number): string =>
  length < LONG ? String.fromCharCode(length) : String.fromCharCode(LONG + (length >> 8), length & 0xff)

const encodePosting = (entry: string, shared: number): string =>
  encodeLength(shared) + encodeLength(entry.length - shared) + entry.slice(shared)

const widthAt = (rest: string, at: number): number => (rest.charCodeAt(at) < LONG ? 1 : 2)

/** NaN beyond the end. */
function lengthAt(rest: string, at: number): number {
  const byte = rest.charCodeAt(at)
  return byte < LONG ? byte : (byte - LONG) * 256 + rest.charCodeAt(at + 1)
}

function postingAt(rest: string, at: number): Posting {
  const suffixLengthAt = at + widthAt(rest, at)
  const start = suffixLengthAt + widthAt(rest, suffixLengthAt)
  const end = start + lengthAt(rest, suffixLengthAt)
  invariant(start < end && end <= rest.length, 'posting-block-decodes')
  return { shared: lengthAt(rest, at), start, end }
}

/** `neighbour` is any entry with the posting's shared prefix. */
const entryOf = (rest: string, { shared, start, end }: Posting, neighbour: string): string =>
  neighbour.slice(0, shared) + rest.slice(start, end)

function sharedLength(a: string, b: string): number {
  const most = Math.min(a.length, b.length)
  let length = 0
  while (length < most && a.charCodeAt(length) === b.charCodeAt(length)) length++
  return length
}

/** Takes at least one entry, in ascending order. */
export function encodeBlock(entries: readonly string[]): Block {
  const [first] = entries
  invariant(first !== undefined, 'posting-block-not-empty')
  let [rest, previous] = ['', first]
  for (const entry of entries.slice(1)) {
    rest += encodePosting(entry, sharedLength(previous, entry))
    previous = entry
  }
  return { first, rest }
}

export function decodeBlock({ first, rest }: Block): string[] {
  const entries = [first]
  for (let at = 0, previous = first; at < rest.length;) {
    const posting = postingAt(rest, at)
    const { shared, start } = posting
    const ascends = shared === previous.length || rest.charCodeAt(start) > previous.charCodeAt(shared)
    invariant(ascends, 'posting-block-decodes')
    previous = entryOf(rest, posting, previous)
    entries.push(previous)
    at = posting.end
  }
  return entries
}

/** `entry` must follow the block's first. */
function placeOf({ first, rest }: Block, entry: string): Place {
  let shared = sharedLength(first, entry)
  for (let at = 0; at < rest.length;) {
    const posting = postingAt(rest, at)
    // It rises above its predecessor at a byte where `entry` does not, so it is the greater.
    if (posting.shared < shared) return { at, shared, posting }
    // One that shares more has the byte at which its predecessor is less than `entry`.
    if (posting.shared === shared) {
      const [suffix, ownSuffix] = [rest.slice(posting.start, posting.end), entry.slice(shared)]
      if (suffix >= ownSuffix) return { at, shared, posting }
      shared += sharedLength(suffix, ownSuffix)
    }
    at = posting.end
  }
  return { at: rest.length, shared, posting: undefined }
}

/** In these three, `entry` must not precede the block's first. */
export function blockHas(block: Block, entry: string): boolean {
  if (entry === block.first) return true
  const { posting } = placeOf(block, entry)
  return posting !== undefined && entryOf(block.rest, posting, entry) === entry
}

export function withEntry(block: Block, entry: string): Block {
  const { first, rest } = block
  if (entry === first) return block
  const { at, shared, posting } = placeOf(block, entry)
  const throughEntry = rest.slice(0, at) + encodePosting(entry, shared)
  if (posting === undefined) return { first, rest: throughEntry }
  const next = entryOf(rest, posting, entry)
  if (next === entry) return block
  return { first, rest: throughEntry + encodePosting(next, sharedLength(entry, next)) + rest.slice(posting.end) }
}

/** Undefined if it was the only one. The block never grows. */
export function withoutEntry(block: Block, entry: string): Block | undefined {
  const { first, rest } = block
  if (entry === first) {
    if (rest === '') return undefined
    const second = postingAt(rest, 0)
    return { first: entryOf(rest, second, entry), rest: rest.slice(second.end) }
  }
  const { at, posting } = placeOf(block, entry)
  if (posting === undefined || entryOf(rest, posting, entry) !== entry) return block
  if (posting.end === rest.length) return { first, rest: rest.slice(0, at) }
  const next = postingAt(rest, posting.end)
  const recoded = encodePosting(entryOf(rest, next, entry), Math.min(posting.shared, next.shared))
  return { first, rest: rest.slice(0, at) + recoded + rest.slice(next.end) }
}

/** Takes ascending entries. Undefined if none remains. */
export function withoutEntries(block: Block, entries: readonly string[]): Block | undefined {
  if (entries.length > MAX_SPLICES) {
    let at = 0
    const kept = decodeBlock(block).filter((entry) => {
      while (at < entries.length && (entries[at] as string) < entry) at++
      return entries[at] !== entry
    })
    return kept.length === 0 ? undefined : encodeBlock(kept)
  }
  let shrunk: Block | undefined = block
  // Descending, so that none precedes the block's first.
  for (const entry of entries.toReversed()) shrunk &&= withoutEntry(shrunk, entry)
  return shrunk
}

/** All entries of a block in one string, which costs a fraction of a string for each. Valid until the next block's. */
export class ExpandedBlock {
  bytes: Uint8Array = new Uint8Array(4_096)
  readonly ends: number[] = [0]
  count: number = 0
  #text: string | undefined

  expand(key: Uint8Array, headLength: number, rest: Uint8Array): void {
    const { ends } = this
    let { bytes } = this
    let [previous, end, count] = [0, key.length - headLength, 1]
    for (let i = 0; i < end; i++) bytes[i] = key[headLength + i] as number
    ends[1] = end
    for (let at = 0; at < rest.length;) {
      let shared = rest[at++] as number
      if (shared >= LONG) shared = (shared - LONG) * 256 + (rest[at++] as number)
      let length = rest[at++] as number
      if (length >= LONG) length = (length - LONG) * 256 + (rest[at++] as number)
      const ascends = shared === end - previous || (rest[at] as number) > (bytes[previous + shared] as number)
      invariant(
        length > 0 && at + length <= rest.length && shared <= end - previous && ascends,
        'posting-block-decodes',
      )
      if (end + shared + length > bytes.length) {
        this.bytes = new Uint8Array(2 * (end + shared + length))
        this.bytes.set(bytes)
        bytes = this.bytes
      }
      for (let i = 0; i < shared; i++) bytes[end + i] = bytes[previous + i] as number
      previous = end
      end += shared
      for (; length > 0; length--) bytes[end++] = rest[at++] as number
      ends[++count] = end
    }
    this.count = count
    this.#text = undefined
  }

  at(position: number): string {
    return (this.#text ??= latin1(this.bytes, this.ends[this.count])).slice(
      this.ends[position],
      this.ends[position + 1],
    )
  }

  countBelow(bound: string): number {
    const { bytes, ends } = this
    let [low, high] = [0, this.count]
    while (low < high) {
      const middle = (low + high) >> 1
      const from = ends[middle] as number
      const length = (ends[middle + 1] as number) - from
      let same = 0
      while (same < length && same < bound.length && bytes[from + same] === bound.charCodeAt(same)) same++
      if (same < bound.length && (same === length || (bytes[from + same] as number) < bound.charCodeAt(same)))
        low = middle + 1
      else high = middle
    }
    return low
  }
}
