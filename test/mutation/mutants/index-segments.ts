/** Bugs in the segments of indexes: against their four invariants, in their counts, and in the conversion of legacy entries. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const INDEXES = 'src/storage/mvcc/indexes'
const SEGMENTS = 'src/storage/mvcc/index-segments'
const [SET, COUNTS] = [`${SEGMENTS}/segment-set.ts`, `${SEGMENTS}/segment-counts.ts`]
const ofSegments = (name: string) => ({ file: `${SEGMENTS}/segment-set.test.ts`, name })
const ofConversion = (name: string) => ({ file: `${INDEXES}/conversion.test.ts`, name })

const MERGING = ofSegments('an entry that dies during a merge stays dead, and one that a rollback revives is alive')
const PURGE = ofSegments('a purge leaves nothing of a deleted record, even in a merge that has begun')
const CONVERTED = ofConversion(
  'an index answers while it is converted, follows writes on both sides of the cursor, and sheds its legacy entries',
)

export const INDEX_SEGMENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'segment-buffer-outlasts-batch',
    bug: 'the entries of a batch stay in memory, and a crash loses them',
    edits: [
      {
        file: `${INDEXES}/field-indexes.ts`,
        text: '    for (const index of this.#unsaved) index.segmentSet?.flush()\n',
        replacement: '',
      },
    ],
    test: ofSegments('a local reader never mistakes a new segment for one that it has cached'),
  },
  {
    name: 'segment-reads-decide-commit',
    bug: 'a commit is refused by a number of reads that differs between replicas',
    edits: [{ file: `${INDEXES}/index-compare.ts`, text: ' && !isSegmented(index)', replacement: '' }],
    test: ofSegments('the searches of a commit have no limit of reads, which would depend on segments'),
  },
  {
    name: 'segment-search-keeps-numbers',
    bug: 'a search applies its matches in one inline segment to the next, whose entries have other numbers',
    edits: [
      { file: `${SEGMENTS}/segment-search.ts`, text: '        if (segment.id === 0) continue\n', replacement: '' },
    ],
    test: ofSegments('a search continues while a write renumbers the inline segment'),
  },
  {
    name: 'segment-count-outlives-merge',
    bug: 'a count keeps reading segments that a merge has removed',
    edits: [{ file: SET, text: '    this.swapCount++\n', replacement: '' }],
    test: ofSegments('a commit counts rightly while a merge replaces its segments'),
  },
  {
    name: 'segment-merge-clears-dead-bit',
    bug: 'an entry that dies during a merge returns with its result',
    edits: [{ file: SET, text: 'numbers[old] !== DROPPED', replacement: 'numbers[old] === DROPPED - 1' }],
    test: MERGING,
  },
  {
    name: 'segment-removal-finds-dead-entry',
    bug: 'a removal kills the dead twin of an entry that was added again',
    edits: [
      {
        file: `${SEGMENTS}/segment.ts`,
        text: 'isHere && !hasBit(this.dead(), number)',
        replacement: 'isHere && !hasBit(undefined, number)',
      },
    ],
    test: ofSegments('a removal finds the entry that was added again, and not its dead twin'),
  },
  {
    name: 'segment-id-reused',
    bug: 'a local reader takes a new segment for the cached one with its id',
    edits: [
      {
        file: `${SEGMENTS}/manifests.ts`,
        text: '      writer.remove(key)\n',
        replacement: '      writer.remove(key)\n      writer.remove(fromLatin1(this.#prefix + LAST_ID))\n',
      },
    ],
    test: ofSegments('a local reader never mistakes a new segment for one that it has cached'),
  },
  {
    name: 'segment-writers-pay-nothing',
    bug: 'segments pile up on a server that is never idle',
    edits: [
      {
        file: 'src/storage/mvcc/store.ts',
        text: '    state.indexes.segmentHost.merges.pay(writer)\n',
        replacement: '',
      },
    ],
    test: ofSegments('writers pay for merges, so that a page reads few segments without idle time'),
  },
  {
    name: 'segment-count-ignores-odd',
    bug: 'a count by rank misses the records with an oversized array',
    edits: [{ file: COUNTS, text: 'step.value + correction', replacement: 'step.value + 0 * correction' }],
    test: ofSegments('a count of any size holds while it is true, and is corrected for odd records'),
  },
  {
    name: 'segment-count-ignores-revision',
    bug: 'a count at an older revision is that of the newest',
    edits: [{ file: COUNTS, text: 'count - gained', replacement: 'count - 0 * gained' }],
    test: ofSegments('a count at an older revision reads only the records that have changed'),
  },
  {
    name: 'segment-purge-skips-dead',
    bug: 'an erased record’s fields and words stay in a segment',
    edits: [{ file: SET, text: '({ deadCount }) => deadCount > 0', replacement: '({ deadCount }) => deadCount > 5' }],
    test: PURGE,
  },
  {
    name: 'segment-check-ignores-terms',
    bug: 'the index check misses a wrong word',
    edits: [{ file: `${SEGMENTS}/term-check.ts`, text: 'sum !== sums[entries.rank]', replacement: 'sum < 0' }],
    test: ofSegments('the check finds a wrong word in a segment'),
  },
  {
    name: 'conversion-follows-next-key',
    bug: 'a write at the conversion’s cursor is indexed twice',
    edits: [
      {
        file: `${INDEXES}/field-indexes.ts`,
        text: 'key >= conversion.nextKey',
        replacement: 'key > conversion.nextKey',
      },
    ],
    test: CONVERTED,
  },
  {
    name: 'conversion-sheds-entries-early',
    bug: 'a replica removes the legacy entries while they still answer',
    edits: [
      {
        file: `${INDEXES}/index-garbage.ts`,
        text: 'isSegmented(index) ? []',
        replacement: 'segmentSet || isSegmented(index) ? []',
      },
    ],
    test: CONVERTED,
  },
  {
    name: 'conversion-strands-scan',
    bug: 'a scan keeps its join of legacy entries after the switch',
    edits: [
      {
        file: `${INDEXES}/index-scan.ts`,
        text: 'this.#pass.segments !== servingSegments(this.#index)',
        replacement: 'this.#pass.segments === null',
      },
    ],
    test: ofConversion('a search continues across the switch, after which the legacy entries are gone'),
  },
  {
    name: 'conversion-keeps-moved-keys',
    bug: 'the segments of a shard that splits during a conversion keep the keys of its child',
    edits: [
      {
        file: `${INDEXES}/index-splits.ts`,
        text: 'index.segments?.conversion !== undefined',
        replacement: 'index.id < 0',
      },
    ],
    test: ofConversion('a conversion waits for room, and a drop or a split starts it again'),
  },
  {
    name: 'legacy-index-takes-every-word',
    bug: 'the replay of an older log stores more postings than it did',
    edits: [
      { file: 'src/storage/mvcc/legacy-indexes/legacy-entries.ts', text: 'words: 6_000', replacement: 'words: 60_000' },
    ],
    test: ofConversion('a legacy index keeps its limit of words, and segments have every word'),
  },
  {
    name: 'segment-indirect-key-stays',
    bug: 'a removed indirect entry keeps its engine key',
    edits: [
      {
        file: `${SEGMENTS}/segment-set.ts`,
        text: 'if (isIndirect(entry)) writer.remove(fromLatin1(this.prefix + INDIRECT + entry))',
        replacement: '',
      },
    ],
    test: ofSegments(
      'an index without records keeps only its last id: no page, dead bitmap or key of an indirect entry',
    ),
  },
  {
    name: 'segment-groups-stop-at-sixteen',
    bug: 'a read over many groups stops after its first page',
    edits: [
      {
        file: `${SEGMENTS}/segment-set.ts`,
        text: 'if (groups.length < GROUPS_PER_READ) return',
        replacement: 'if (groups.length <= GROUPS_PER_READ) return',
      },
    ],
    test: ofSegments('a read finds the entries of more groups than it lists at once, in both directions'),
  },
  {
    name: 'segment-dead-pages-stay',
    bug: 'a dropped segment leaves its dead bitmap',
    edits: [
      {
        file: `${SEGMENTS}/manifests.ts`,
        text: 'dataPages + (deadCount > recentlyDead.length ? deadPages : 0)',
        replacement: 'dataPages',
      },
    ],
    test: ofSegments(
      'an index without records keeps only its last id: no page, dead bitmap or key of an indirect entry',
    ),
  },
  {
    name: 'segment-reader-keeps-old-bitmap',
    bug: 'a local reader keeps a dead bitmap that the writer has rewritten',
    edits: [
      {
        file: `${SEGMENTS}/segment.ts`,
        text: 'this.deadCount < storedCount || this.deadCount > deadCount',
        replacement: 'this.deadCount > deadCount',
      },
    ],
    test: ofSegments('a local reader loads a dead bitmap again once the writer has rewritten it'),
  },
  {
    name: 'segment-merged-postings-unsorted',
    bug: 'a merge writes gaps of unsorted numbers',
    edits: [
      {
        file: `${SEGMENTS}/merge.ts`,
        text: 'if (!isSorted && !writer.isDense(count))',
        replacement: 'if (!isSorted && writer.isDense(count))',
      },
    ],
    test: ofSegments('a merge sorts the postings of a rare word from segments that interleave'),
  },
  {
    name: 'segment-search-checks-large-record',
    bug: 'a search for a prefix tokenizes a large record, and other calls wait',
    edits: [
      {
        file: `${SEGMENTS}/segment-search.ts`,
        text: 'this.#check(entry, MAX_CHECKED_BYTES)',
        replacement: 'this.#check(entry, Infinity)',
      },
    ],
    test: ofSegments('a search for a prefix never tokenizes a large record'),
  },
]
