/**
 * Counts an interval without reading its entries: a difference of ranks in each segment, or a count of bits for a search. So a
 * commit can repeat a count of any size. Only odd records with indirect entries, and changed ones, are read.
 */
import { fromLatin1 } from '../../../platform/base/index.ts'
import type { EntryInterval, IndexLayout } from '../../../protocol/wire/index.ts'
import { encodeRecord, entriesAfter, hasEntry, MARKER, MAX_COMPARED_ENTRIES } from '../../../protocol/wire/index.ts'
import { MAX_ENTRY_BYTES, NO_WORDS, suffixesOf } from '../../../protocol/wire/index.ts'
import { liveVersion } from '../versions.ts'
import { ChangedKeys, type ChangingStore } from '../indexes/changed-keys.ts'
import { mayHaveEntry } from '../indexes/permitted-entries.ts'
import type { SearchedInterval } from '../indexes/search-join.ts'
import { directInterval, overflowInterval, parseVersion, storedInterval } from '../indexes/stored-entries.ts'
import { countSelected } from './bitmaps.ts'
import type { Steps } from './merge.ts'
import { matchingEntries } from './record-changes.ts'
import { matchTerms } from './segment-search.ts'
import type { SegmentSet } from './segment-set.ts'

export type CountedIndex = {
  readonly store: ChangingStore
  readonly layout: IndexLayout
  readonly set: SegmentSet
  readonly mayHaveOdd: boolean
}

/** What these cost, compared with a byte of a posting list. */
const WORK = { seek: 512, recordByte: 8 } as const
const INDIRECT_PER_READ = 64
/** Of a count that does not pause. */
const MAX_STEPS_AT_ONCE = 32

/** Counts at any readable revision. Undefined if that would take long. No write may be partly applied. */
export function countAtOnce(index: CountedIndex, interval: SearchedInterval, revision: number): number | undefined {
  const steps = countAt(index, interval, revision)
  for (let workLeft = MAX_STEPS_AT_ONCE * index.set.host.limits.stepWork; workLeft > 0;) {
    const step = steps.next()
    if (step.done === true) return step.value
    workLeft -= step.value
  }
  return undefined
}

function* countAt(index: CountedIndex, interval: SearchedInterval, revision: number): Steps<number | undefined> {
  const { store, layout } = index
  const changes = new ChangedKeys(store, revision, (key) => (mayHaveEntry(layout, key, interval) ? '' : undefined))
  if (changes.catchUp() !== 'current') return undefined
  let gained = 0
  for (const key of changes.keysOf('')) {
    const [old, now] = [yield* recordOf(index, key, revision), yield* recordOf(index, key, store.host.revision())]
    gained += matchingEntries(layout, key, now, interval).length - matchingEntries(layout, key, old, interval).length
  }
  const count = yield* countNewest(index, interval)
  return count === undefined ? undefined : count - gained
}

/**
 * Merges may run between its steps, but no writes. Undefined if the interval has too many indirect entries, on which the
 * replicas agree.
 */
export function* countNewest(index: CountedIndex, interval: SearchedInterval): Steps<number | undefined> {
  const correction = index.mayHaveOdd ? yield* correctForIndirect(index, interval) : 0
  if (correction === undefined) return undefined
  const { set } = index
  let [steps, swapCount] = [countStored(set, interval), set.swapCount]
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value + correction
    yield step.value
    if (set.swapCount !== swapCount) [steps, swapCount] = [countStored(set, interval), set.swapCount]
  }
}

function* countStored(set: SegmentSet, interval: SearchedInterval): Steps<number> {
  const [direct, { terms = [] }] = [directInterval(interval), interval]
  let count = 0
  for (const group of set.groupsIn(direct, false)) {
    const { from, to } = suffixesOf(direct, group)
    for (const segment of set.segmentsOf(group)) {
      const [first, end] = [segment.entries.rankOf(from), segment.entries.rankOf(to)]
      const wanted = first < end ? yield* matchTerms(segment, terms, set.host.limits.stepWork) : 'none'
      const matches = typeof wanted === 'string' ? undefined : wanted
      if (wanted !== 'none') count += countSelected({ matches, dead: segment.dead() }, first, end)
      yield WORK.seek + (matches === undefined && segment.deadCount === 0 ? 0 : (end - first) >>> 4)
    }
  }
  return count
}

/** A cut entry may stand for several or none, and an overflow entry is not among the counted ones. */
function* correctForIndirect(index: CountedIndex, interval: SearchedInterval): Steps<number | undefined> {
  const { store, layout, set } = index
  const keys = new Set<string>()
  let [correction, entryCount] = [0, 0]
  for (const stored of [storedInterval(interval), overflowInterval(layout, interval)])
    for (const entry of indirectEntries(set, stored)) {
      if (++entryCount > MAX_COMPARED_ENTRIES) return undefined
      if (hasEntry(directInterval(interval), entry)) correction--
      keys.add(set.keyOfIndirect(entry))
      yield WORK.seek
    }
  for (const key of keys) {
    const record = yield* recordOf(index, key, store.host.revision())
    if (record === undefined) continue
    const { isOversized } = encodeRecord(layout, key, record, NO_WORDS)
    const isUncounted = (entry: string): boolean =>
      !entry.startsWith(MARKER) && (isOversized || entry.length > MAX_ENTRY_BYTES)
    correction += matchingEntries(layout, key, record, interval).filter(isUncounted).length
  }
  return correction
}

function* indirectEntries(set: SegmentSet, interval: EntryInterval): Generator<string, void, undefined> {
  for (let rest = interval; ;) {
    const entries = set.readIndirect(rest, INDIRECT_PER_READ)
    yield* entries
    if (entries.length < INDIRECT_PER_READ) return
    rest = entriesAfter(rest, entries.at(-1) as string, false)
  }
}

function* recordOf({ store }: CountedIndex, key: string, revision: number): Steps<object | undefined> {
  const stored = liveVersion(store.reader, store.space, fromLatin1(key), revision)
  yield WORK.seek + WORK.recordByte * (stored?.length ?? 0)
  return parseVersion(stored)?.record
}
