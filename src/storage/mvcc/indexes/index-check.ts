/**
 * Checks a replica's indexes against its keys, in both directions: the hash check sees only versions. The invariant holds
 * at every instant, so each time slice can look at the newest state.
 */
import { fromLatin1, latin1 } from '../../../platform/base/index.ts'
import {
  describeIndex,
  EMPTY_WORD,
  entriesAfter,
  headOfPartition,
  indexedKeys,
  wordsOfIndex,
} from '../../../protocol/wire/index.ts'
import type { Work } from '../time-slice.ts'
import { storedKey } from '../version-encoding.ts'
import { liveVersion, versionInterval, visitLive } from '../versions.ts'
import { covers, ENTRIES_AND_MARKERS, PARSED_BYTES_PER_STEP, servingSegments, type FieldIndex } from './field-index.ts'
import type { FieldIndexes } from './field-indexes.ts'
import { stalePartitionOf } from '../legacy-indexes/legacy-entries.ts'
import { fieldsBeforeWords } from './search-join.ts'
import { hasWords, termsOf } from '../index-segments/record-changes.ts'
import { hasWrongTerms } from '../index-segments/term-check.ts'
import { contributionOf, parseVersion } from './stored-entries.ts'
import { suspectKeys } from '../legacy-indexes/suspect-keys.ts'

const STEPS = 500
const ENTRIES_PER_SLICE = 100
const NEWEST = Number.MAX_SAFE_INTEGER

/** Describes the first mismatch, if there is one. */
export function* checkIndexes(indexes: FieldIndexes): Work<string | undefined> {
  for (const index of indexes.all()) {
    if (yield* lacksEntry(indexes, index)) return `${describeIndex(index.definition)} lacks an entry`
    if (yield* hasWrongEntry(indexes, index)) return `${describeIndex(index.definition)} has a wrong entry`
    if (yield* hasWrongWords(indexes, index)) return `${describeIndex(index.definition)} has wrong words`
  }
  return undefined
}

const isMaintained = ({ phase, hasGarbage }: FieldIndex): boolean =>
  !hasGarbage && (phase.type === 'ready' || phase.type === 'building')

function awaitsSweep(index: FieldIndex, entry: string): boolean {
  const stale = stalePartitionOf(index, entry)
  if (stale === undefined || entry.startsWith(fieldsBeforeWords(index, entry) + EMPTY_WORD)) return false
  return entry >= headOfPartition(stale.partition) + (stale.sweepFrom ?? '')
}

function* lacksEntry(indexes: FieldIndexes, index: FieldIndex): Work<boolean> {
  const { reader, space } = indexes
  const steps = { left: 0 }
  let isLacking = false
  const check = (stored: Uint8Array): boolean => {
    const key = latin1(storedKey(stored))
    if (indexes.hasMoved(key)) return false
    // A scoped index skips keys, and covers later ones.
    if (!covers(index, key)) return index.scope !== undefined
    const entries = contributionOf(index, key, parseVersion(stored)).stored
    steps.left -= entries.length + stored.length / PARSED_BYTES_PER_STEP
    isLacking = entries.some((entry) => !indexes.hasEntry(index, entry))
    return !isLacking
  }
  const keys = indexedKeys(index.definition.prefix)
  const { start, end } = versionInterval(space, keys.key, keys.rangeEnd)
  for (let rest: Uint8Array | undefined = start; rest !== undefined && isMaintained(index);) {
    steps.left = STEPS
    rest = visitLive({ reader }, { start: rest, end }, NEWEST, steps, check)
    yield
  }
  return isLacking
}

function* hasWrongEntry(indexes: FieldIndexes, index: FieldIndex): Work<boolean> {
  const countOf = (key: string): number => {
    const version = parseVersion(liveVersion(indexes.reader, indexes.space, fromLatin1(key), NEWEST))
    return covers(index, key) && !indexes.hasMoved(key) ? contributionOf(index, key, version).stored.length : 0
  }
  const hasBlocks = index.blocks !== undefined && isMaintained(index)
  const suspects = hasBlocks ? yield* suspectKeys(indexes, index, countOf) : undefined
  if (suspects?.size === 0) return false
  for (let rest = ENTRIES_AND_MARKERS; isMaintained(index);) {
    const entries = indexes.readEntries(index, rest, ENTRIES_PER_SLICE)
    if (entries.length === 0) break
    let stepsLeft = STEPS
    for (const entry of entries) {
      const key = indexes.keyOf(index, entry)
      if (suspects?.has(key) === false || awaitsSweep(index, entry)) {
        rest = entriesAfter(rest, entry, false)
        continue
      }
      const stored = liveVersion(indexes.reader, indexes.space, fromLatin1(key), NEWEST)
      const isRight = indexes.hasMoved(key)
        ? index.trimFrom !== undefined && entry >= index.trimFrom
        : covers(index, key) && contributionOf(index, key, parseVersion(stored)).stored.includes(entry)
      if (!isRight) return true
      rest = entriesAfter(rest, entry, false)
      stepsLeft -= (stored?.length ?? 0) / PARSED_BYTES_PER_STEP
      if (stepsLeft <= 0) break
    }
    yield
  }
  return false
}

function* hasWrongWords(indexes: FieldIndexes, index: FieldIndex): Work<boolean> {
  const set = servingSegments(index)
  if (set === undefined || wordsOfIndex(index) === undefined) return false
  const expected = (entry: string): readonly string[] | undefined => {
    if (!hasWords(entry)) return []
    const key = indexes.keyOf(index, entry)
    const stored = indexes.hasMoved(key)
      ? undefined
      : liveVersion(indexes.reader, indexes.space, fromLatin1(key), NEWEST)
    const record = parseVersion(stored)?.record
    return record && termsOf(index, key, record)
  }
  return yield* hasWrongTerms(set, () => servingSegments(index) === set, expected)
}
