/** Bugs in indexes that tenants share, and in those of sharded spaces. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'
import type { NamedTest } from '../../../src/cli/lab/mutant-tests.ts'
import type { Case } from '../../../src/lab/index.ts'
import { FIRST_SEED_WITH_INDEXES, hasIndexes } from '../../../src/lab/scenarios/sharding.ts'

const STORAGE = 'src/storage/mvcc/indexes'
const [READS, SPLITS, PERMITTED] = [
  `${STORAGE}/index-reads.ts`,
  `${STORAGE}/index-splits.ts`,
  `${STORAGE}/permitted-entries.ts`,
]
const TRANSFER = 'src/storage/mvcc/range-transfer.ts'
const FAN_OUT = 'src/client/sharded/sharded-indexes.ts'

const inStore = (name: string): NamedTest => ({ file: `${STORAGE}/partitions.test.ts`, name })
const inCluster = (name: string): NamedTest => ({ file: 'src/client/sharded/sharded-indexes.long.test.ts', name })
const FORGED = inStore('a tenant’s request cannot reach the entries of another')
const TRIMS = inStore('a parent hides and trims the moved entries, and counts its odd records again')
const TAKES = inStore('a child indexes what it takes in bounded steps, and trusts no stamp before it opens')
const RESTART = inCluster('a parent shard builds only its own keys, also after a restart')
const MEMORY = {
  file: 'src/client/sharded/page-memory.long.test.ts',
  name: 'a page across shards holds no more memory for more shards',
}

const mutant = (
  name: string,
  bug: string,
  [file, text, replacement]: readonly [string, string, string],
  test: NamedTest,
): Mutant => ({
  name,
  bug,
  edits: [{ file, text, replacement }],
  test,
})

const RECENT = 'src/storage/mvcc/legacy-indexes/recent-heads.ts'
const STAMP_MODEL: NamedTest = {
  file: 'src/storage/mvcc/legacy-indexes/recent-heads.test.ts',
  name: 'stamps miss no change, are exact for recent heads, and survive restarts',
}

const IN_MIXED = { scenario: 'mixed', mix: { workloads: ['sharded-indexes'], operators: [] }, seeds: 60 } as const
const IN_SHARDING = {
  scenario: 'sharding',
  seeds: FIRST_SEED_WITH_INDEXES + 100,
  needs: ({ seed }: Case) => hasIndexes(seed),
} as const

/** One for each of the workload's first five invariants. */
const SIMULATED: readonly Mutant[] = [
  {
    name: 'sharded-index-never-trims',
    bug: 'a parent shard keeps the entries of its moved keys',
    edits: [{ file: SPLITS, text: "index.trimFrom = ''", replacement: 'index.trimFrom = undefined' }],
    check: 'index-entries',
    ...IN_SHARDING,
  },
  {
    name: 'sharded-index-reads-discarded-keys',
    bug: 'a build indexes the moved keys that its replica has not removed yet',
    edits: [
      { file: `${STORAGE}/index-commands.ts`, text: 'if (store.indexes.hasMoved(key)) return false', replacement: '' },
    ],
    check: 'state equal',
    ...IN_MIXED,
  },
  {
    name: 'sharded-index-rereads-whole-view',
    bug: 'after a split the client asks for all keys again, and not only for those of the parent',
    edits: [
      {
        file: FAN_OUT,
        text: 'this.#read(definition, keys, read, this.#afterRejection(',
        replacement: 'this.#read(definition, keysOfView(definition), read, this.#afterRejection(',
      },
    ],
    check: 'index-cover',
    ...IN_MIXED,
  },
  {
    name: 'sharded-index-drop-not-inherited',
    bug: 'a child shard does not learn of its parent’s drops',
    edits: [
      {
        file: SPLITS,
        text: 'indexes.all().map((index) => STORED_INDEX',
        replacement: "indexes.all().filter(({ phase }) => phase.type !== 'dropped').map((index) => STORED_INDEX",
      },
    ],
    check: 'index-definitions',
    ...IN_MIXED,
  },
  {
    name: 'sharded-index-search-loses-term',
    bug: 'a search across shards sends all its terms but the first',
    edits: [
      {
        file: FAN_OUT,
        text: '{ ...read, revision: 0 }',
        replacement: '{ ...read, terms: read.terms?.slice(1), revision: 0 }',
      },
    ],
    check: 'index-search',
    ...IN_SHARDING,
  },
]

export const SHARDED_INDEX_MUTANTS: readonly Mutant[] = [
  mutant(
    'tenants-share-buckets',
    'a guard shows a hash of another tenant’s values',
    [
      'src/storage/mvcc/legacy-indexes/change-stamps.ts',
      'if (scope?.isPerPartition !== true)',
      'if (scope?.isPerPartition !== true || id > 0)',
    ],
    inStore('a tenant’s guard does not show which values another tenant has written'),
  ),
  mutant(
    'evicted-stamp-is-forgotten',
    'a count misses a change whose stamp was evicted',
    [RECENT, 'changesMembers ? revision : horizon', 'changesMembers ? revision : 0 * horizon'],
    { ...STAMP_MODEL, name: 'a head that returns after its eviction still shows that its members have changed' },
  ),
  mutant(
    'stamps-evicted-in-another-order',
    'a restarted replica evicts other stamps',
    [RECENT, 'stamped.sort((a, b) => a.slot - b.slot)', 'stamped.sort((a, b) => b.slot - a.slot)'],
    STAMP_MODEL,
  ),
  mutant(
    'tenant-interval-unbounded',
    'a tenant’s query may run on into the next partition',
    [PERMITTED, ' && to <= interval.to', ''],
    FORGED,
  ),
  mutant(
    'tenant-sees-foreign-marker',
    'a query returns another tenant’s record as one that lacks a field',
    [READS, 'markersOf(at, head)', 'markersOf(at, head.slice(0, 0))'],
    FORGED,
  ),
  mutant(
    'tenant-sees-build-progress',
    'a tenant learns another’s key from the progress of a build',
    [PERMITTED, "nextKey: '', ", ''],
    inStore('the progress of a build shows a tenant no other key'),
  ),
  mutant(
    'shard-keeps-moved-entries',
    'a parent shard trims only its first entries',
    [SPLITS, 'entries[TRIMMED_PER_STEP]', 'entries[TRIMMED_PER_STEP + 1]'],
    TRIMS,
  ),
  mutant(
    'shard-returns-moved-entries',
    'a parent shard returns the records that its child returns too',
    [READS, "return key >= first && (end === '\\0' || key < end)", "return key >= first && end !== ''"],
    TRIMS,
  ),
  mutant(
    'shard-query-outlives-split',
    'a query continues after a split, and misses the trimmed entries',
    [SPLITS, "(last === '\\0' || last > end)", 'last > end'],
    TRIMS,
  ),
  mutant(
    'shard-build-ignores-split',
    'a build that has passed the new end keeps the moved keys’ entries',
    [
      SPLITS,
      "phase.type === 'building' && indexes.hasMoved(phase.nextKey)",
      "phase.type === 'building' && phase.nextKey === '\\xff'",
    ],
    inStore('a build that has passed the new end is complete'),
  ),
  mutant(
    'shard-builds-moved-keys',
    'a build reads moved keys, which each replica removes at its own pace',
    [`${STORAGE}/index-commands.ts`, 'if (store.indexes.hasMoved(key)) return false', ''],
    RESTART,
  ),
  mutant(
    'shard-forgets-its-end',
    'a restarted parent shard indexes its moved keys',
    ['src/replication/replica/spaces/splits.ts', 'handover.resumeEnd(last.start)', 'void last'],
    RESTART,
  ),
  mutant(
    'child-trusts-old-stamps',
    'a count from before a split holds in the child, whatever has changed',
    [SPLITS, 'stampedAfter: revision', 'stampedAfter: 0 * revision'],
    TAKES,
  ),
  mutant(
    'child-takes-unbounded-entries',
    'one step of a split indexes any number of entries',
    [TRANSFER, 'MAX_INDEX_ENTRIES = 2_000', 'MAX_INDEX_ENTRIES = Infinity'],
    TAKES,
  ),
  mutant(
    'child-skips-late-build',
    'an index that arrives during a split lacks the keys that came before it',
    [SPLITS, 'own === undefined && !hasKeys', 'own === undefined || !hasKeys'],
    inStore('a child builds an index that arrives after its first keys'),
  ),
  mutant(
    'child-forgets-drop',
    'a child shard lacks its parent’s drop, so a query creates the index again',
    [SPLITS, "indexes.find(definition)?.phase.type !== 'dropped'", "indexes.find(definition)?.phase.type === 'ready'"],
    inCluster('a child shard inherits its indexes, cursors survive, and the parent trims'),
  ),
  mutant(
    'shard-drop-unconfirmed',
    'a drop with a stale shard map misses the child',
    [
      FAN_OUT,
      'are visited.\n      await requests.queryIfReady({ ...definition, keys }, NO_READ, attempt.limits())',
      'are visited.\n      void keys',
    ],
    inCluster('a drop or build with a stale shard map reaches the new child'),
  ),
  mutant(
    'shard-counted-twice',
    'a shard that is read again for a page is counted again',
    [FAN_OUT, 'if (first === undefined) firstResults.push((first = result))', 'firstResults.push(result)'],
    inCluster('pages, counts, oneOf and filter merge all shards'),
  ),
  mutant(
    'live-count-across-shards',
    'a live count across shards compares the revisions of different shards',
    ['src/client/keys/indexes/shared-query.ts', 'page.revision === 0', 'page.revision < 0'],
    inCluster('a live count across shards that begins during writes counts each once'),
  ),
  mutant(
    'unique-unchecked-across-shards',
    'a commit across partition keys writes a duplicate',
    [
      'src/client/sharded/cross-shard-txn.ts',
      'request.success.some(isConstrained)',
      'request.failure.some(isConstrained)',
    ],
    inCluster('transactions and unique fields hold within a partition key, and refuse more'),
  ),
  mutant(
    'tenant-range-any-end',
    'permission for the first keys of a partition is taken for all of them',
    [PERMITTED, ' && isPrefixRange(keys, start) ?', ' ?'],
    FORGED,
  ),
  mutant(
    'tenant-reads-foreign-stamp',
    'the bounds of an empty interval choose another tenant’s change stamp',
    [`${STORAGE}/index-compare.ts`, 'if (read.from >= read.to) return ok(true)', ''],
    inStore('a guard of an empty interval does not show whether another tenant has written'),
  ),
  mutant(
    'tenant-catches-up-with-all',
    'a tenant’s query reads the changed records of all tenants',
    [PERMITTED, 'own.from < to && from < own.to', 'own.from < to'],
    inStore('a tenant’s query at an earlier revision reads no other tenant’s changed records'),
  ),
  mutant(
    'search-compare-on-plain-index',
    'replicas of two releases disagree about the compare of a search without terms',
    [`${STORAGE}/index-compare.ts`, ' && search.value.terms.length > 0', ''],
    inStore('a plain index ignores the compare of a search, as 0.10.0 does'),
  ),
  mutant(
    'child-keeps-dropped-index',
    'a child misses the build that follows a drop during the split',
    [SPLITS, "own === 'dropped' || (own", '(own'],
    inStore('a child follows a drop and a new build during the split'),
  ),
  mutant(
    'shard-reread-at-newest',
    'the reads of one shard for one page have different revisions',
    [FAN_OUT, 'revision: first.revision || read.revision', 'revision: read.revision'],
    inCluster('a record that moves within its shard is in every page once'),
  ),
  mutant(
    'backup-mangles-index-prefix',
    'a backup saves the prefix of an index as text',
    ['src/ops/backup/formats/sharded-indexes.ts', 'latin1(prefixBytes)', 'latin1(utf8(prefix))'],
    {
      file: 'src/ops/restore/sharded-indexes.long.test.ts',
      name: 'a restored sharded space has its indexes, whatever the bytes of their prefixes',
    },
  ),
  mutant(
    'rescue-trusts-foreign-drop',
    'a rescue takes the state of an index from a shard that no longer has its keys',
    ['src/ops/backup/rescue-shards.ts', 'if (isOwner && byName', 'if (byName'],
    {
      file: 'src/ops/restore/rescue.long.test.ts',
      name: 'a rescue holds the index definitions of the shards that own their keys',
    },
  ),
  mutant(
    'shard-page-pins-responses',
    'each record of a page across shards keeps its whole response in memory',
    [FAN_OUT, 'rowOf(layout, interval, copyOf(kv))', 'rowOf(layout, interval, kv)'],
    MEMORY,
  ),
  mutant(
    'shard-page-buffers-all',
    'a page across shards buffers every shard’s response',
    [FAN_OUT, 'budget: { maxBytes: MAX_PAGE_BYTES,', 'budget: { maxBytes: Infinity,'],
    MEMORY,
  ),
  ...SIMULATED,
]
