/**
 * Lazy deletion in a text index that tenants share. A record's postings lie in as many blocks as it has words, whereas a
 * tenant's lie together. So a tenant's deletion leaves the postings of words and filters behind, and once its mark is gone,
 * the leader's steps sweep them in their order, a whole block at a time.
 *
 * Until then, the partition is listed in the index's `stale`, and scans check what they find there against its record. The
 * entries of the empty word, markers and overflow entries are never stale. The limits decide the replicated state.
 */
import { fromLatin1 } from '../../../platform/base/index.ts'
import type { StalePartition } from '../../../protocol/wire/index.ts'
import { EMPTY_WORD, headOfPartition, keyOfEntry, successor } from '../../../protocol/wire/index.ts'
import type { Slice } from '../time-slice.ts'
import { storedMain } from '../version-encoding.ts'
import { liveVersion } from '../versions.ts'
import { PARSED_BYTES_PER_STEP, type FieldIndex } from '../indexes/field-index.ts'
import type { FieldIndexes } from '../indexes/field-indexes.ts'
import { fieldsBeforeWords } from '../indexes/search-join.ts'
import { contributionOf, parseVersion } from '../indexes/stored-entries.ts'

/** A posting counts 1. The lookup of its record counts more, and so does each step of parsing it. */
const STEP_COST = 4_000
const LOOKUP_COST = 2

/** Whether the key of this live version may have been deleted with its tenant. If not, it has no stale posting. */
export const mayBeRevived = ({ sinceRevision }: StalePartition, stored: Uint8Array): boolean =>
  storedMain(stored) > sinceRevision

/** Removes some stale postings of the first partition that is being swept, if there is one. */
export function sweepStep(indexes: FieldIndexes, index: FieldIndex, slice: Slice): void {
  const stale = index.stale?.find(({ sweepFrom }) => sweepFrom !== undefined)
  if (stale?.sweepFrom === undefined) return
  const head = headOfPartition(stale.partition)
  const entries = indexes.readEntries(index, { from: head + stale.sweepFrom, to: successor(head) }, STEP_COST + 1)
  let costLeft = STEP_COST
  /** The postings that begin with `before` belong to the records that have an empty word there. */
  let group: { readonly before: string; readonly hasRecords: boolean } | undefined
  const isStale = (entry: string): boolean => {
    if (group === undefined || !entry.startsWith(group.before)) {
      const before = fieldsBeforeWords(index, entry)
      const records = { from: before + EMPTY_WORD, to: successor(before + EMPTY_WORD) }
      group = { before, hasRecords: indexes.readEntries(index, records, 1).length > 0 }
      costLeft -= LOOKUP_COST
    }
    if (!group.hasRecords) return true
    const key = keyOfEntry(index, entry)
    if (indexes.hasMoved(key)) return true
    const stored = liveVersion(indexes.reader, indexes.space, fromLatin1(key), Number.MAX_SAFE_INTEGER)
    costLeft -= LOOKUP_COST
    if (stored === undefined) return true
    if (!mayBeRevived(stale, stored)) return false
    costLeft -= LOOKUP_COST * Math.ceil(stored.length / PARSED_BYTES_PER_STEP)
    return !contributionOf(index, key, parseVersion(stored)).stored.includes(entry)
  }
  const removed: string[] = []
  let examined = 0
  for (; examined < entries.length && costLeft > 0; examined++, costLeft--)
    if (isStale(entries[examined] as string)) removed.push(entries[examined] as string)
  for (const entry of removed) indexes.removeEntry(slice, index, entry)
  const next = entries[examined]
  const rest = next === undefined ? [] : [{ ...stale, sweepFrom: next.slice(head.length) }]
  indexes.legacy.setStale(index, index.stale?.flatMap((other) => (other === stale ? rest : [other])) ?? [])
  indexes.save(slice.writer)
}
