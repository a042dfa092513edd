/**
 * What a shard split does to indexes. The child inherits the parent's definitions, and indexes the keys as they arrive. The
 * parent stops at its new end, and the leader's steps trim the entries of the moved keys.
 *
 * Each replica removes the moved keys at its own pace, so nothing here reads them. The limits decide the replicated state.
 */
import { invariant, latin1 } from '../../../platform/base/index.ts'
import { STORED_INDEX, type IndexRecord, type KeyInterval } from '../../../protocol/wire/index.ts'
import type { EngineWriter } from '../../engine/index.ts'
import type { Slice } from '../time-slice.ts'
import { ENTRIES_AND_MARKERS, isSegmented, NO_TOTALS, UNBUILT, type FieldIndex } from './field-index.ts'
import type { FieldIndexes } from './field-indexes.ts'
import { withStateOnly } from './permitted-entries.ts'

const TRIMMED_PER_STEP = 1_000

type Declare = (index: Pick<IndexRecord, 'definition' | 'phase'>, ofParent: readonly IndexRecord[]) => void

/** Whether the shard has handed some of these keys to a child. */
export function hasMovedKeys({ end }: FieldIndexes, { rangeEnd }: KeyInterval): boolean {
  const last = latin1(rangeEnd)
  return end !== undefined && (last === '\0' || last > end)
}

/** Call once `indexes.end` has moved. The odd and unreadable records that remain are counted again. */
export function beginTrimming(indexes: FieldIndexes, writer: EngineWriter): void {
  // The child may have received a tenant's mark, whose removal would have started its sweep.
  indexes.beginSweeps('')
  for (const index of indexes.all()) {
    const { phase } = index
    const isBuiltToEnd = phase.type === 'building' && indexes.hasMoved(phase.nextKey)
    if (phase.type !== 'ready' && !isBuiltToEnd) continue
    // Only the entries that answer are trimmed.
    if (index.segments?.conversion !== undefined) indexes.beginConversion(index)
    index.trimFrom = ''
    index.totals &&= { ...NO_TOTALS, stampedAfter: index.totals.stampedAfter, uncountedFrom: '' }
    indexes.setPhase(writer, index, { type: 'ready' })
  }
}

export function trimStep(indexes: FieldIndexes, index: FieldIndex, from: string, slice: Slice): void {
  const entries = indexes.readEntries(index, { ...ENTRIES_AND_MARKERS, from }, TRIMMED_PER_STEP + 1)
  for (const entry of entries.slice(0, TRIMMED_PER_STEP))
    if (indexes.hasMoved(indexes.keyOf(index, entry))) indexes.removeEntry(slice, index, entry)
  index.trimFrom = entries[TRIMMED_PER_STEP]
  indexes.setPhase(slice.writer, index, index.phase)
}

export const inheritedRecords = (indexes: FieldIndexes): readonly Uint8Array[] =>
  indexes.all().map((index) => STORED_INDEX.encode({ ...withStateOnly(index), segments: index.segments }))

/** Makes a child's indexes follow its parent's. Without keys, a new index is ready at once. */
export function inherit(
  indexes: FieldIndexes,
  records: readonly Uint8Array[],
  hasKeys: boolean,
  declare: Declare,
  writer: EngineWriter,
): void {
  const ofParent = records.map((stored) => {
    const record = STORED_INDEX.decode(stored)
    invariant(record.ok, 'inherited-index-decodes')
    return record.value
  })
  // Drops come first, because they make room under the limit of indexes.
  for (const { definition, phase } of ofParent)
    if (phase.type === 'dropped' && indexes.find(definition)?.phase.type !== 'dropped')
      declare({ definition, phase }, ofParent)
  for (const inherited of ofParent) {
    const { definition, phase } = inherited
    const own = indexes.find(definition)?.phase.type
    const isRestarted = own === 'dropped' || (own === 'failed' && phase.type !== 'failed')
    if (phase.type === 'dropped' || (own !== undefined && !isRestarted)) continue
    declare({ definition, phase: own === undefined && !hasKeys ? { type: 'ready' } : UNBUILT }, ofParent)
    const added = own === undefined && isSegmented(inherited) ? indexes.find(definition) : undefined
    if (added === undefined) continue
    indexes.emptyIntoSegments(writer, added)
    indexes.setPhase(writer, added, added.phase)
  }
  for (const { definition, isUnique } of ofParent) {
    const own = indexes.find(definition)
    // The parent may have dropped and rebuilt the index since the child last inherited it.
    if (own !== undefined) indexes.setUnique(writer, own, isUnique === true)
  }
}

/** A child's change stamps lack the writes that its parent has taken. */
export function stampFrom(indexes: FieldIndexes, revision: number, writer: EngineWriter): void {
  for (const index of indexes.all()) {
    index.totals &&= { ...index.totals, stampedAfter: revision }
    indexes.setPhase(writer, index, index.phase)
  }
}
