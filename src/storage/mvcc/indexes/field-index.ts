/** One secondary index in memory, and what its state implies. */
import type { EntryInterval, IndexLayout, IndexPhase, IndexRecord } from '../../../protocol/wire/index.ts'
import type { IndexTotals, StoredIndex, TextLimit } from '../../../protocol/wire/index.ts'
import { scopedKeyOf } from '../../../protocol/wire/index.ts'
import type { PostingBlocks } from '../legacy-indexes/posting-blocks.ts'
import type { SegmentSet } from '../index-segments/segment-set.ts'

export type FieldIndex = { -readonly [Name in keyof StoredIndex]: StoredIndex[Name] } & IndexLayout & {
    /** The start of its entries' engine keys, in Latin-1. */
    readonly head: string
    /** Present with `segments`. Each generation has its own. */
    segmentSet: SegmentSet | undefined
    /** Only a legacy text index has these. */
    blocks: PostingBlocks | undefined
    legacyText: TextLimit | undefined
  }

export const UNBUILT: IndexPhase = { type: 'building', nextKey: '', scannedKeys: 0 }
export const NO_TOTALS: IndexTotals = { oddCount: 0, unreadableCount: 0, uncountedFrom: undefined, stampedAfter: 0 }
export const ENTRIES_AND_MARKERS: EntryInterval = { from: '', to: '\xff' }
export const PARSED_BYTES_PER_STEP = 128

/** Whether segments answer its reads. Otherwise its legacy entries do, even during a conversion. */
export const isSegmented = ({ segments }: StoredIndex): boolean =>
  segments !== undefined && segments.conversion === undefined

/** The segments that answer its reads, if they do. */
export const servingSegments = (index: FieldIndex): SegmentSet | undefined =>
  isSegmented(index) ? index.segmentSet : undefined

export const needsSweep = ({ stale }: IndexRecord): boolean =>
  stale?.some(({ sweepFrom }) => sweepFrom !== undefined) === true

export function needsSteps(index: IndexRecord): boolean {
  const { phase, hasGarbage, totals, trimFrom } = index
  const isUnfinished = phase.type === 'building' || totals?.uncountedFrom !== undefined
  return hasGarbage || trimFrom !== undefined || isUnfinished || needsSweep(index)
}

export const needsUpgrade = ({ phase, totals }: IndexRecord): boolean =>
  totals === undefined && phase.type !== 'dropped'

/** Whether it has legacy entries, or is about to get some. It must be upgraded first. */
export function needsConversion(index: StoredIndex): boolean {
  const { phase, hasGarbage, totals } = index
  return (
    !isSegmented(index) && totals !== undefined && (hasGarbage || phase.type === 'ready' || phase.type === 'building')
  )
}

export const mayHaveOdd = ({ totals }: IndexRecord): boolean =>
  totals !== undefined && (totals.oddCount > 0 || totals.uncountedFrom !== undefined)

export function covers(index: FieldIndex, key: string): boolean {
  const { prefix, scope, phase } = index
  if (!key.startsWith(prefix) || (scope !== undefined && scopedKeyOf(index, key) === undefined)) return false
  return phase.type === 'ready' || (phase.type === 'building' && key < phase.nextKey)
}

export const isCounted = ({ totals }: FieldIndex, key: string): boolean =>
  totals !== undefined && (totals.uncountedFrom === undefined || key < totals.uncountedFrom)

/** Adds to the numbers of odd and unreadable records. */
export function addToTotals(index: FieldIndex, odd: number, unreadable: number): void {
  const { totals } = index
  if (totals === undefined || (odd === 0 && unreadable === 0)) return
  // A corrupt index must still be saved.
  const oddCount = Math.max(0, totals.oddCount + odd)
  index.totals = { ...totals, oddCount, unreadableCount: Math.max(0, totals.unreadableCount + unreadable) }
}
