/**
 * The entries of an index before the feature `indexSegments`: an engine key for each, or posting blocks in a text index, and change
 * stamps for counts. This folder serves a cluster until its feature level rises, an index until it is converted, and the replay of
 * older logs, so its behaviour is frozen.
 */
import { EMPTY, fromLatin1, latin1, type SpaceId } from '../../../platform/base/index.ts'
import type { EntryInterval, IndexLayout, IndexPhase, IndexRecord } from '../../../protocol/wire/index.ts'
import type { StalePartition } from '../../../protocol/wire/index.ts'
import { hasSameFields, headOfPartition, leadingFields, MAX_ENTRY_BYTES } from '../../../protocol/wire/index.ts'
import { partitionFieldCount, scopedKeyOf, sizeOfPosting } from '../../../protocol/wire/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import type { Slice } from '../time-slice.ts'
import { addToTotals, isCounted, mayHaveOdd, type FieldIndex } from '../indexes/field-index.ts'
import type { SearchedInterval } from '../indexes/search-join.ts'
import { contributionOf, difference, isIndirect, OVERFLOW, readKeys } from '../indexes/stored-entries.ts'
import type { Contribution, ParsedVersion } from '../indexes/stored-entries.ts'
import { ChangeStamps } from './change-stamps.ts'
import { belongsInBlock, PostingBlocks } from './posting-blocks.ts'

export type LegacyHost = {
  readonly reader: EngineReader
  readonly space: SpaceId
  readonly revision: () => number
  /** Marks the index's record for saving. */
  readonly onChanged: (index: FieldIndex) => void
}

/** Of all text fields of a record together, by edition. Later words have no postings. */
const MAX_INDEXED_TEXT = {
  1: { words: 2_000, characters: 100_000 },
  2: { words: 6_000, characters: 200_000 },
} as const
const STEPS_PER_ENTRY = 2
/** A seek, and the rewriting of a block. */
const STEPS_PER_POSTING = 4
/** Of one index. Further tenants lose their postings record by record. It decides the replicated state. */
const MAX_STALE_PARTITIONS = 16

/** The stale partition that a stored entry lies in. */
export const stalePartitionOf = ({ stale }: Pick<IndexRecord, 'stale'>, entry: string): StalePartition | undefined =>
  stale?.find(({ partition }) => entry.startsWith(headOfPartition(partition)))

/** The partition of a key whose deletion with its tenant would leave its postings behind. */
export function lazyPartitionOf(index: FieldIndex, key: string): string | undefined {
  const { blocks, scope, phase, isUnique, stale = [] } = index
  if (blocks === undefined || scope?.isPerPartition !== true || phase.type !== 'ready' || isUnique === true)
    return undefined
  const partition = scopedKeyOf(index, key)?.partition
  const hasPlace = stale.length < MAX_STALE_PARTITIONS || stale.some((other) => other.partition === partition)
  return hasPlace ? partition : undefined
}

/** Spares a text index the tokenizer. An oversized record's entry has its revision, and so changes with every write. */
const keepsPostings = (index: FieldIndex, old: ParsedVersion | undefined, now: ParsedVersion | undefined): boolean =>
  index.blocks !== undefined &&
  old?.record !== undefined &&
  now?.record !== undefined &&
  !mayHaveOdd(index) &&
  hasSameFields(index, old.record, now.record)

const blocksFor = ({ blocks }: FieldIndex, entry: string): PostingBlocks | undefined =>
  belongsInBlock(entry) ? blocks : undefined

/** The same on all replicas, so only an estimate for an entry in a block. */
function sizeOfEntry(index: FieldIndex, entry: string): number {
  const list = blocksFor(index, entry)?.listOf(entry)
  return list === undefined ? index.head.length + entry.length : sizeOfPosting(list.length, entry.length - list.length)
}

export class LegacyEntries {
  readonly stamps: ChangeStamps
  /** They take effect only if the write in progress completes. */
  readonly failures: Map<FieldIndex, IndexPhase> = new Map()
  /** Whether the write in progress is a batch of a tenant's deletion. */
  isDeletingTenant = false
  readonly #host: LegacyHost

  constructor(host: LegacyHost) {
    this.#host = host
    this.stamps = new ChangeStamps(host.reader, host.space)
  }

  textPartsOf(layout: IndexLayout, head: string): Pick<FieldIndex, 'blocks' | 'legacyText'> {
    const wordsAt = layout.paths.findIndex(({ words }) => words !== undefined)
    const edition = layout.paths[wordsAt]?.words?.edition
    if (edition === undefined) return { blocks: undefined, legacyText: undefined }
    const listOf = (entry: string): string => leadingFields(entry, partitionFieldCount(layout) + wordsAt + 1)
    return { blocks: new PostingBlocks(this.#host.reader, { head, listOf }), legacyText: MAX_INDEXED_TEXT[edition] }
  }

  /** Returns the bytes added. */
  follow(
    slice: Slice,
    index: FieldIndex,
    key: string,
    oldVersion: ParsedVersion | undefined,
    newVersion: ParsedVersion | undefined,
  ): number {
    if (keepsPostings(index, oldVersion, newVersion)) return 0
    const isLazy = newVersion === undefined && this.#leavePostings(index, key, oldVersion)
    const [old, now] = [contributionOf(index, key, oldVersion, !isLazy), contributionOf(index, key, newVersion)]
    const { removed, added } = difference(old.stored, now.stored)
    let addedBytes = 0
    for (const entry of added) addedBytes += this.put(slice, index, entry, key)
    for (const entry of removed) this.remove(slice, index, entry)
    if (index.totals !== undefined) this.#account(index, key, old, now)
    else if (now.oddity !== undefined && !this.failures.has(index))
      this.failures.set(index, { type: 'failed', key, reason: now.oddity })
    return addedBytes
  }

  setStale(index: FieldIndex, stale: readonly StalePartition[]): void {
    index.stale = stale.length === 0 ? undefined : stale
    this.#host.onChanged(index)
  }

  /** Starts the sweep of the stale partitions with this prefix. Returns whether there are any. */
  beginSweeps(index: FieldIndex, prefix: string): boolean {
    const isDue = ({ partition, sweepFrom }: StalePartition): boolean =>
      sweepFrom === undefined && partition.startsWith(prefix)
    const begun = (stale: StalePartition): StalePartition => (isDue(stale) ? { ...stale, sweepFrom: '' } : stale)
    if (index.stale?.some(isDue) !== true) return false
    this.setStale(index, index.stale.map(begun))
    return true
  }

  /** Returns the bytes added. */
  put(slice: Slice, index: FieldIndex, entry: string, key: string): number {
    const blocks = blocksFor(index, entry)
    if (stalePartitionOf(index, entry) !== undefined && blocks?.has(entry) === true) {
      slice.left -= STEPS_PER_POSTING
      return 0
    }
    const value = isIndirect(entry) ? fromLatin1(key) : EMPTY
    if (blocks === undefined) slice.writer.put(fromLatin1(index.head + entry), value)
    else blocks.set(slice.writer, entry, true)
    slice.left -= blocks === undefined ? STEPS_PER_ENTRY : STEPS_PER_POSTING
    const sizeBytes = sizeOfEntry(index, entry)
    index.entryCount++
    index.sizeBytes += sizeBytes
    this.#host.onChanged(index)
    return sizeBytes + value.length
  }

  remove(slice: Slice, index: FieldIndex, entry: string): void {
    const blocks = blocksFor(index, entry)
    if (blocks === undefined) slice.writer.remove(fromLatin1(index.head + entry))
    else blocks.set(slice.writer, entry, false)
    slice.left -= blocks === undefined ? STEPS_PER_ENTRY : STEPS_PER_POSTING
    // A corrupt index may have entries that were never counted, and must still be droppable.
    index.entryCount = Math.max(0, index.entryCount - 1)
    index.sizeBytes = Math.max(0, index.sizeBytes - sizeOfEntry(index, entry))
    this.#host.onChanged(index)
  }

  has(index: FieldIndex, entry: string): boolean {
    return blocksFor(index, entry)?.has(entry) ?? this.#host.reader.get(fromLatin1(index.head + entry)) !== undefined
  }

  read({ head, blocks }: FieldIndex, { from, to }: EntryInterval, limit: number, reverse: boolean): string[] {
    const { reader } = this.#host
    // A conversion's segments follow.
    const interval = { from, to: to < '\xff' ? to : '\xff' }
    if (blocks === undefined) return readKeys(reader, head, interval, limit, reverse)
    const overflow = { from: interval.from > OVERFLOW ? interval.from : OVERFLOW, to: interval.to }
    const readBlocks = (most: number): string[] => blocks.read(interval, most, reverse)
    const readOverflow = (most: number): string[] => readKeys(reader, head, overflow, most, reverse)
    const [readNear, readFar] = reverse ? [readOverflow, readBlocks] : [readBlocks, readOverflow]
    const near = readNear(limit)
    return near.length < limit ? near.concat(readFar(limit - near.length)) : near
  }

  /** Undefined unless each match is one engine key, and the engine counts them at once. It may give up beyond `most`. */
  count(index: FieldIndex, interval: SearchedInterval, revision: number, most: number): number | undefined {
    const { head, blocks, totals, entryCount } = index
    const { from, to, terms = [] } = interval
    // Entries have no history.
    const isCurrent = revision === this.#host.revision()
    const isDirect = blocks === undefined && totals?.oddCount === 0 && totals.uncountedFrom === undefined
    const isExact = from.length <= MAX_ENTRY_BYTES && to.length <= MAX_ENTRY_BYTES && to <= OVERFLOW
    if (!isCurrent || !isDirect || !isExact || from >= to || terms.length > 0) return undefined
    // The bound doubles the cost. Another thread's `entryCount` may be half the real one.
    const mayExceed = 2 * entryCount > most
    return this.#host.reader.count?.(fromLatin1(head + from), fromLatin1(head + to), mayExceed ? most : undefined)
  }

  keyOfIndirect({ head }: FieldIndex, entry: string): string {
    return latin1(this.#host.reader.get(fromLatin1(head + entry)) ?? EMPTY)
  }

  /** Returns whether a deleted record's postings may stay. If so, its partition is now stale, and awaits a whole sweep. */
  #leavePostings(index: FieldIndex, key: string, deleted: ParsedVersion | undefined): boolean {
    const partition = this.isDeletingTenant ? lazyPartitionOf(index, key) : undefined
    if (partition === undefined) return false
    if (mayHaveOdd(index) && contributionOf(index, key, deleted).oddity !== undefined) return false
    const { stale = [] } = index
    const known = stale.find((other) => other.partition === partition)
    if (known !== undefined && known.sweepFrom === undefined) return true
    const sinceRevision = known?.sinceRevision ?? this.#host.revision()
    const others = stale.filter((other) => other !== known)
    this.setStale(index, [...others, { partition, sinceRevision, sweepFrom: undefined }])
    return true
  }

  #account(index: FieldIndex, key: string, old: Contribution, now: Contribution): void {
    if (index.phase.type === 'ready') this.stamps.onChange(index, old.encoded, now.encoded)
    const odd = Number(now.oddity !== undefined) - Number(old.oddity !== undefined)
    const unreadable = Number(now.isUnreadable) - Number(old.isUnreadable)
    if ((odd === 0 && unreadable === 0) || !isCounted(index, key)) return
    addToTotals(index, odd, unreadable)
    this.#host.onChanged(index)
  }
}
