/**
 * A caller is authorized for a range of keys. In an index that tenants share, that is one partition's, and the caller
 * must learn nothing about the entries of another.
 */
import { equalBytes, fromLatin1, latin1 } from '../../../platform/base/index.ts'
import type { EntryInterval, IndexLayout, IndexRecord, KeyInterval } from '../../../protocol/wire/index.ts'
import { headOfPartition, indexedKeys, markersOf, scopedKeyOf, successor } from '../../../protocol/wire/index.ts'

function isPrefixRange({ key, rangeEnd }: KeyInterval, prefix: string): boolean {
  const keys = indexedKeys(fromLatin1(prefix))
  return equalBytes(keys.key, key) && equalBytes(keys.rangeEnd, rangeEnd)
}

export const isWholeIndex = ({ prefix }: IndexLayout, keys: KeyInterval): boolean => isPrefixRange(keys, prefix)

/** The partition whose records are exactly in this range. */
export function partitionOfKeys(layout: IndexLayout, keys: KeyInterval): string | undefined {
  if (layout.scope?.isPerPartition !== true) return undefined
  const start = latin1(keys.key)
  const scoped = scopedKeyOf(layout, start)
  return scoped?.ownKey === '' && isPrefixRange(keys, start) ? scoped.partition : undefined
}

/** Whether every entry or marker in the interval belongs to a record in the range, by its first bytes alone. */
export function isIntervalOfKeys(layout: IndexLayout, keys: KeyInterval, { from, to }: EntryInterval): boolean {
  if (isWholeIndex(layout, keys)) return true
  const partition = partitionOfKeys(layout, keys)
  if (partition === undefined) return false
  return from >= to || intervalsOf(layout, partition).some((interval) => interval.from <= from && to <= interval.to)
}

/** Whether a record with this key, in Latin-1, could have an entry or a marker in the interval. */
export function mayHaveEntry(layout: IndexLayout, key: string, { from, to }: EntryInterval): boolean {
  const partition = scopedKeyOf(layout, key)?.partition
  if (partition === undefined) return false
  return partition === '' || intervalsOf(layout, partition).some((own) => own.from < to && from < own.to)
}

/** Those of a partition's entries and markers. */
function intervalsOf({ paths }: IndexLayout, partition: string): readonly EntryInterval[] {
  const head = headOfPartition(partition)
  return [{ from: head, to: successor(head) }, ...paths.map((_path, at) => markersOf(at, head))]
}

/** An index's record with nothing but its state: the progress of a build names a key, and its sizes count all records. */
export function withStateOnly({ id, definition, phase, isUnique }: IndexRecord): IndexRecord {
  const state =
    phase.type === 'building'
      ? { ...phase, nextKey: '', scannedKeys: 0 }
      : phase.type === 'failed'
        ? { ...phase, key: '' }
        : phase
  return { id, definition, phase: state, hasGarbage: false, entryCount: 0, sizeBytes: 0, isUnique }
}
