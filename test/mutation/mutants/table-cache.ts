/** Bugs in the cache of tables' columns: one for each invariant of `table-cache.ts`, and those of its budget and kernels. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const FOLDER = 'src/storage/mvcc/columns'
const [CACHE, TABLE] = [`${FOLDER}/table-cache.ts`, `${FOLDER}/column-table.ts`]
const [QUERY, BUDGET] = [`${FOLDER}/column-query.ts`, `${FOLDER}/cache-budget.ts`]

const directed = (name: string) => ({ file: `${FOLDER}/table-cache.test.ts`, name })
const REVISIONS = directed('a query keeps its revision while later ones append, and one before the build reads records')
const COMPACTION = directed('a compaction past the feed empties the cache, and an earlier one does not')
const FAILING = directed('a value that fails a query sends it to the records, while that record exists')
const TOO_LARGE = directed('a table that does not fit is scanned without further builds, until its refusal expires')
const EVICTION = directed('tables in use are not evicted for others, unused ones are, and idle ones are freed')
const UNDO = directed('a read that has seen a mixed state is undone, and spares the tables that it has not changed')
const MODEL = { file: `${FOLDER}/model.long.test.ts`, name: 'the cache changes no answer' }

const mutant = (
  name: string,
  bug: string,
  [file, text, replacement]: readonly [string, string, string],
  test: { readonly file: string; readonly name: string },
): Mutant => ({ name, bug, edits: [{ file, text, replacement }], test })

export const TABLE_CACHE_MUTANTS: readonly Mutant[] = [
  mutant(
    'columns-read-after-eviction',
    'a query continues over columns that have been freed',
    [TABLE, "this.#phase = { type: 'dropped' }", "this.#phase = { type: 'built' }"],
    directed('a query survives the eviction of its table in any time slice'),
  ),
  mutant(
    'columns-show-later-slots',
    'a query sees the versions that a later one has appended',
    [QUERY, 'const length = table.lengthAt(revision)', 'const length = table.lengthAt(Infinity)'],
    REVISIONS,
  ),
  mutant(
    'columns-answer-before-their-base',
    'a query at an older revision sees the records of the build',
    [CACHE, 'if (revision < table.baseRevision)', 'if (revision < 0)'],
    REVISIONS,
  ),
  mutant(
    'columns-built-behind-the-feed',
    'a new table misses the changes that the feed has passed',
    [CACHE, 'this.#revision !== revision ||', 'this.#revision < revision ||'],
    directed('no table is built at a revision that the feed has passed'),
  ),
  mutant(
    'columns-outlive-a-compaction',
    'columns keep a record whose deletion has been compacted',
    [CACHE, 'if (hasGap || isFarBehind)', 'if (hasGap && isFarBehind)'],
    COMPACTION,
  ),
  mutant(
    'columns-built-at-compacted-revision',
    'a build continues at a revision that can no longer be read',
    [
      CACHE,
      'table.baseRevision < versions.compactedRevision',
      'table.baseRevision < Math.min(0, versions.compactedRevision)',
    ],
    directed('a build starts again if its revision is compacted'),
  ),
  mutant(
    'columns-built-for-any-lookup',
    'a selective query builds the whole table',
    [QUERY, 'totalSlots: 8 }', 'totalSlots: 800 }'],
    directed('any query continues a build, and one with an index builds in proportion to what it has read'),
  ),
  mutant(
    'columns-keep-ended-slots',
    'a table grows with each write',
    [TABLE, 'const MIN_STALE_SLOTS = 64', 'const MIN_STALE_SLOTS = 64_000'],
    directed('a table with more ended slots than live ones is built again'),
  ),
  mutant(
    'columns-sum-a-text',
    'a sum skips a value that is no number',
    [`${FOLDER}/column-groups.ts`, 'if (code > NULL) return false', 'if (code < 0) return false'],
    FAILING,
  ),
  mutant(
    'columns-hide-unreachable-values',
    'a path through an array matches nothing, instead of being refused',
    [`${FOLDER}/column.ts`, 'path !== undefined && isBeyondReach', 'path?.isArray === true && isBeyondReach'],
    FAILING,
  ),
  mutant(
    'columns-keep-a-torn-read',
    'columns keep what a local read has seen while its memory was reused',
    [CACHE, 'of log.entries) if (entry.table !== undefined)', 'of log.entries) if (entry.table === undefined)'],
    UNDO,
  ),
  mutant(
    'feed-keeps-a-torn-read',
    'columns miss the changes that a torn read has skipped',
    [CACHE, 'this.#revision = log.revision', 'this.#revision += 0 * log.revision'],
    UNDO,
  ),
  mutant(
    'cache-decides-a-refusal',
    'a record outside the index’s range refuses a query only while the cache is cold',
    ['src/storage/mvcc/tables/evaluation.ts', 'conditions: this.#plan.narrowing,', 'conditions: [],'],
    directed('the same fields are reported as missing with columns as without'),
  ),
  mutant(
    'oversized-table-built-again',
    'each query builds a table that does not fit',
    [CACHE, 'untilPeriod: this.budget.period + IDLE_PERIODS', 'untilPeriod: this.budget.period - IDLE_PERIODS'],
    TOO_LARGE,
  ),
  mutant(
    'table-cache-thrashes',
    'tables that are in use evict each other',
    [BUDGET, 'const PROTECTED_PERIODS = 2', 'const PROTECTED_PERIODS = 0'],
    EVICTION,
  ),
  mutant(
    'idle-columns-kept',
    'a server keeps its columns for ever',
    ['src/cluster/member/table-cache-timer.ts', 'if (!this.budget.isEmpty)', 'if (this.budget.isEmpty)'],
    {
      file: 'src/client/tables/column-cache.test.ts',
      name: 'reports, pages and transactions share columns, which are freed when idle',
    },
  ),
  mutant(
    'columns-include-an-exclusive-bound',
    'a number at an exclusive upper bound matches',
    [`${FOLDER}/selection.ts`, 'nextNumber(to, -1)', 'to'],
    MODEL,
  ),
  mutant(
    'columns-break-ties-in-reverse',
    'a page over columns has the last of equal records',
    [`${FOLDER}/first-slots.ts`, 'isKeyDescending ? 1 : -1', 'isKeyDescending ? -1 : 1'],
    MODEL,
  ),
]
