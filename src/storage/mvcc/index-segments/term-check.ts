/**
 * The index check's part for the terms of a text index. For each live entry, it compares an order-free sum of the hashes of
 * its terms with that of its record's, and so takes linear time.
 */
import { crc32c, fromLatin1 } from '../../../platform/base/index.ts'
import { ALL_ENTRIES } from '../../../protocol/wire/index.ts'
import type { Work } from '../time-slice.ts'
import { hasBit } from './bitmaps.ts'
import type { Steps } from './merge.ts'
import type { SegmentSet } from './segment-set.ts'
import type { Segment } from './segment.ts'

/** The terms that an entry should have now. Undefined if that is unknown. */
export type ExpectedTerms = (entry: string) => readonly string[] | undefined

const TERM_WORK = 64

const hashOf = (term: string): number => crc32c(fromLatin1(term))

/** Writes and merges may continue. It skips a segment that a merge replaces meanwhile. */
export function* hasWrongTerms(set: SegmentSet, isInUse: () => boolean, expected: ExpectedTerms): Work<boolean> {
  for (const group of set.groupsIn(ALL_ENTRIES, false)) {
    const segments = (): readonly Segment[] => (isInUse() ? set.segmentsOf(group) : [])
    for (const { id } of segments()) {
      const find = (): Segment | undefined => segments().find((segment) => segment.id === id)
      if (yield* checkWhilePresent(find, (entry) => expected(group + entry), set.host.limits.stepWork)) return true
    }
    yield
  }
  return false
}

function* checkWhilePresent(find: () => Segment | undefined, expected: ExpectedTerms, stepWork: number): Work<boolean> {
  let current = find()
  if (current === undefined) return false
  const steps = checkSegment(current, () => current?.dead(), expected)
  for (let work = 0; current !== undefined;) {
    const step = steps.next()
    if (step.done === true) return step.value
    // Any write may replace the inline segment, so its check never pauses.
    if ((work += step.value) < stepWork || current.id === 0) continue
    work = 0
    yield
    current = find()
  }
  return false
}

function* checkSegment(stored: Segment, dead: () => Uint8Array | undefined, expected: ExpectedTerms): Steps<boolean> {
  const segment = yield* stored.load()
  const sums = new Uint32Array(segment.shape.entryCount)
  for (const terms = segment.terms.cursor(); terms.key !== undefined; terms.advance()) {
    const hash = hashOf(terms.key)
    let work = TERM_WORK
    segment.visitPostings(terms.value, (number) => {
      sums[number] = (sums[number] as number) + hash
      work++
    })
    yield work
  }
  for (const entries = segment.entries.cursor(); entries.key !== undefined; entries.advance()) {
    const terms = hasBit(dead(), entries.rank) ? undefined : expected(entries.key)
    const sum = terms && [...new Set(terms)].reduce((total, term) => (total + hashOf(term)) >>> 0, 0)
    if (sum !== undefined && sum !== sums[entries.rank]) return true
    yield TERM_WORK * (1 + (terms?.length ?? 0))
  }
  return false
}
