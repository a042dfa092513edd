/**
 * The entries and markers of a text index, as a sorted set in posting blocks (block-encoding.ts). An entry belongs to the
 * last block whose key does not follow it. A block may span posting lists, since most words are rare.
 *
 * Replicas have the same entries, but not the same blocks: a rollback does not undo a split. So nothing that leaves this
 * file may depend on where blocks begin, and their size is not part of the format.
 *
 * The records of one engine batch share many words, so their changes wait for `flush`, which rewrites each block once.
 * Nothing stays in memory between batches.
 */
import { fromLatin1, latin1 } from '../../../platform/base/index.ts'
import { POSTING_BLOCK_BYTES, type EntryInterval } from '../../../protocol/wire/index.ts'
import type { EngineCursor, EngineReader, EngineWriter, ScanOptions } from '../../engine/index.ts'
import {
  blockHas,
  decodeBlock,
  encodeBlock,
  ExpandedBlock,
  withEntry,
  withoutEntries,
  type Block,
} from './block-encoding.ts'
import { OVERFLOW } from '../indexes/stored-entries.ts'

/** Of a block's key and value. LMDB would give a larger one an overflow page. The longest entry fits. */
const MAX_PAIR_BYTES = 2_000
/** A block is underfull below this fraction of its limit. */
const MIN_FILL = 0.25
/** Decides only how many blocks a read prefetches. */
const USUAL_ENTRIES_PER_BLOCK = 16

export type BlockLayout = {
  /** The start of the engine keys, in Latin-1. */
  readonly head: string
  /** What all entries of this entry's posting list begin with. */
  readonly listOf: (entry: string) => string
}

/** Overflow entries have values, so they are in no block. They sort after all others. */
export const belongsInBlock = (entry: string): boolean => entry < OVERFLOW

export class PostingBlocks {
  #expanded: ExpandedBlock | undefined
  readonly listOf: BlockLayout['listOf']
  readonly #reader: EngineReader
  readonly #head: string
  readonly #maxValueBytes: number
  /** The batch's writer, and whether each changed entry is now in the set. */
  #pending: { readonly writer: EngineWriter; readonly changes: Map<string, boolean> } | undefined

  constructor(reader: EngineReader, { head, listOf }: BlockLayout, maxValueBytes: number = POSTING_BLOCK_BYTES) {
    this.listOf = listOf
    this.#reader = reader
    this.#head = head
    this.#maxValueBytes = maxValueBytes
  }

  has(entry: string): boolean {
    this.flush()
    const block = this.#blockOf(entry)
    return block !== undefined && blockHas(block, entry)
  }

  /** The first `limit` entries of an interval, or the last ones in descending order. */
  read({ from, to }: EntryInterval, limit: number, reverse: boolean): string[] {
    this.flush()
    const entries: string[] = []
    const interval = { from, to: to < OVERFLOW ? to : OVERFLOW }
    if (from >= interval.to) return entries
    // The block that has `from` may begin before it.
    const start = reverse ? '' : (this.#blockOf(from)?.first ?? from)
    const cursor = this.#scan(start, interval.to, { reverse, expected: 1 + Math.ceil(limit / USUAL_ENTRIES_PER_BLOCK) })
    while (entries.length < limit && cursor.next()) {
      const block = (this.#expanded ??= new ExpandedBlock())
      block.expand(cursor.key, this.#head.length, cursor.value)
      const [low, high] = [block.countBelow(from), block.countBelow(interval.to)]
      const count = Math.min(high - low, limit - entries.length)
      for (let i = 0; i < count; i++) entries.push(block.at(reverse ? high - 1 - i : low + i))
      if (reverse && block.at(0) <= from) break
    }
    cursor.close()
    return entries
  }

  /** Adds or removes an entry. */
  set(writer: EngineWriter, entry: string, isPresent: boolean): void {
    this.#pending ??= { writer, changes: new Map() }
    this.#pending.changes.set(entry, isPresent)
  }

  /** Call before the engine batch ends. */
  flush(): void {
    if (this.#pending === undefined) return
    const { writer, changes } = this.#pending
    this.#pending = undefined
    const [added, removed]: [string[], string[]] = [[], []]
    for (const [entry, isPresent] of changes) (isPresent ? added : removed).push(entry)
    added.sort()
    removed.sort()
    while (removed.length > 0) this.#removeLast(writer, removed)
    while (added.length > 0) this.#addLast(writer, added)
  }

  /** Takes those that belong to the last one's block off a sorted stack. Without a block, that is all of them. */
  #popBlock(stack: string[]): { readonly block: Block | undefined; readonly entries: string[] } {
    const block = this.#blockOf(stack.at(-1) as string)
    const start = block === undefined ? 0 : stack.findLastIndex((entry) => entry < block.first) + 1
    return { block, entries: stack.splice(start) }
  }

  /** After a split, it returns the remaining entries to the stack. */
  #addLast(writer: EngineWriter, stack: string[]): void {
    const { block, entries } = this.#popBlock(stack)
    const returnAfter = (at: number): void => {
      for (const entry of entries.slice(at + 1)) stack.push(entry)
    }
    if (block === undefined) {
      this.#putOrPrepend(writer, entries.slice(0, 1))
      return returnAfter(0)
    }
    let grown = block
    for (const [at, entry] of entries.entries()) {
      grown = withEntry(grown, entry)
      if (this.#fits(grown)) continue
      this.#split(writer, decodeBlock(grown), entry)
      return returnAfter(at)
    }
    return this.#put(writer, grown)
  }

  #removeLast(writer: EngineWriter, stack: string[]): void {
    const { block, entries } = this.#popBlock(stack)
    if (block === undefined) return
    const shrunk = withoutEntries(block, entries)
    if (shrunk?.first !== block.first) this.#delete(writer, block)
    if (shrunk === undefined) return
    const next = this.#isUnderfull(shrunk) ? this.#blockAfter(shrunk.first) : undefined
    if (next === undefined) return this.#put(writer, shrunk)
    // Also if they do not fit into one: deletions in ascending order always find the next block still full.
    this.#delete(writer, next)
    this.#putAll(writer, [...decodeBlock(shrunk), ...decodeBlock(next)])
  }

  #split(writer: EngineWriter, entries: readonly string[], added: string): void {
    const splitAt = this.#splitPoint(entries, added)
    this.#putAll(writer, entries.slice(0, splitAt))
    this.#putOrPrepend(writer, entries.slice(splitAt))
  }

  /**
   * In the middle, unless `added` ends a list that has half of the block. Such a list grows at its end, as when it is
   * ordered by time, and would leave a trail of half-empty blocks.
   */
  #splitPoint(entries: readonly string[], added: string): number {
    const [at, half] = [entries.indexOf(added), entries.length >> 1]
    const list = this.listOf(added)
    const endsList = entries[at + 1]?.startsWith(list) !== true
    const hasHalf = entries[at - half]?.startsWith(list) === true
    if (!endsList || !hasHalf) return half
    return this.#fits(encodeBlock(entries.slice(0, at + 1))) ? at + 1 : at
  }

  /** Too few for a block join the next one if it has room, or descending inserts would each begin their own. */
  #putOrPrepend(writer: EngineWriter, entries: readonly string[]): void {
    const block = encodeBlock(entries)
    const next = this.#isUnderfull(block) ? this.#blockAfter(block.first) : undefined
    if (next === undefined) return this.#putAll(writer, entries)
    const joined = encodeBlock([...entries, ...decodeBlock(next)])
    if (!this.#fits(joined)) return this.#putAll(writer, entries)
    this.#delete(writer, next)
    return this.#put(writer, joined)
  }

  /** Halves them until they fit. One entry always does. */
  #putAll(writer: EngineWriter, entries: readonly string[]): void {
    const block = encodeBlock(entries)
    if (entries.length === 1 || this.#fits(block)) return this.#put(writer, block)
    const half = entries.length >> 1
    this.#putAll(writer, entries.slice(0, half))
    return this.#putAll(writer, entries.slice(half))
  }

  #fits({ first, rest }: Block): boolean {
    return rest.length <= this.#maxValueBytes && first.length + rest.length <= MAX_PAIR_BYTES
  }

  #isUnderfull({ rest }: Block): boolean {
    return rest.length < MIN_FILL * this.#maxValueBytes
  }

  #put(writer: EngineWriter, { first, rest }: Block): void {
    writer.put(fromLatin1(this.#head + first), fromLatin1(rest))
  }

  #delete(writer: EngineWriter, { first }: Block): void {
    writer.remove(fromLatin1(this.#head + first))
  }

  #blockOf(entry: string): Block | undefined {
    return this.#firstBlock(this.#scan('', `${entry}\0`, { reverse: true }))
  }

  #blockAfter(first: string): Block | undefined {
    return this.#firstBlock(this.#scan(`${first}\0`, OVERFLOW, {}))
  }

  #firstBlock(cursor: EngineCursor): Block | undefined {
    const block = cursor.next() ? this.#blockAt(cursor) : undefined
    cursor.close()
    return block
  }

  #scan(from: string, to: string, options: ScanOptions): EngineCursor {
    return this.#reader.scan(fromLatin1(this.#head + from), fromLatin1(this.#head + to), options)
  }

  #blockAt({ key, value }: EngineCursor): Block {
    return { first: latin1(key, key.length, this.#head.length), rest: latin1(value) }
  }
}
