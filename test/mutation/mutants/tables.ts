/** Bugs in the keys, queries and transactions of tables, and in the deletion of tenants. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const [CLIENT, STORAGE] = ['src/client/tables', 'src/storage/mvcc/tables']
const [TABLES, QUERIES] = [`${CLIENT}/tables.test.ts`, `${CLIENT}/queries.test.ts`]

const SLICES = `${STORAGE}/slices.test.ts`

const NAMES = { file: TABLES, name: 'no name or id reaches the records of another tenant or table' }
const DECLARING = { file: TABLES, name: 'concurrent first uses lose no part of a declaration' }
const COMMITS = { file: TABLES, name: 'operations of tables commit with others, or fail the whole transaction' }
const SCAN = { file: QUERIES, name: 'a scan and what it includes read one revision' }
const CONFLICTS = { file: QUERIES, name: 'a transaction conflicts with a change in the range that it has examined' }
const COUNTS = {
  file: QUERIES,
  name: 'a repeated count follows every change, and a transaction’s earlier revision, by stamps',
}
const SUMS = { file: QUERIES, name: 'sums are exact whatever their order, or refused' }
const DELETION = {
  file: `${CLIENT}/clusters.long.test.ts`,
  name: 'a deleted tenant is hidden at once, and the next leader finishes after all servers have crashed',
}
const MODEL = {
  file: `${CLIENT}/sqlite-model.long.test.ts`,
  name: 'queries agree with SQLite, with and without each index',
}

const INDEXES = 'src/storage/mvcc/indexes'
const STALE = 'src/storage/mvcc/legacy-indexes/stale-postings.test.ts'
const REVIVALS = {
  file: STALE,
  name: 'searches stay exact while tenants are deleted, revived and swept, and replicas crash',
}

export const TABLE_MUTANTS: readonly Mutant[] = [
  {
    name: 'stale-postings-match-revived-record',
    bug: 'a record is found by the words that it had before its tenant was deleted',
    edits: [{ file: `${INDEXES}/index-scan.ts`, text: '!mayBeRevived(stale, stored) ||', replacement: 'true ||' }],
    test: REVIVALS,
  },
  {
    name: 'stale-postings-counted-twice',
    bug: 'a rollback counts the postings that the deletion had left, so replicas disagree',
    edits: [
      {
        file: 'src/storage/mvcc/legacy-indexes/legacy-entries.ts',
        text: 'blocks?.has(entry) === true',
        replacement: 'false',
      },
    ],
    test: REVIVALS,
  },
  {
    name: 'stale-postings-sweep-takes-live-ones',
    bug: 'the sweep removes the postings of a new tenant with the same name',
    edits: [
      {
        file: 'src/storage/mvcc/legacy-indexes/stale-postings.ts',
        text: 'if (!group.hasRecords)',
        replacement: 'if (group)',
      },
    ],
    test: REVIVALS,
  },
  {
    name: 'stale-postings-forgotten-by-scan',
    bug: 'a search trusts the postings that it buffered before the sweep completed',
    edits: [
      {
        file: `${INDEXES}/index-scan.ts`,
        text: 'if (this.#index.stale === undefined) return\n',
        replacement: 'if (this.#index.stale === undefined) return void (this.#stale = undefined)\n',
      },
    ],
    test: { file: STALE, name: 'a search that has buffered stale postings still drops them after their sweep' },
  },
  {
    name: 'stale-postings-unswept-after-split',
    bug: 'a shard waits for ever for the removal of a mark that its child has',
    edits: [{ file: `${INDEXES}/index-splits.ts`, text: "indexes.beginSweeps('')", replacement: '' }],
    test: { file: STALE, name: 'a shard sweeps a tenant whose mark has moved to its child' },
  },
  {
    name: 'restore-by-value-loses-constraints',
    bug: 'a unique index of the backup accepts duplicates after the restore',
    edits: [
      {
        file: 'src/ops/restore/space.ts',
        text: 'isUnique === true && { isUnique }',
        replacement: 'isUnique === true && {}',
      },
    ],
    test: {
      file: 'src/ops/restore/sharded-indexes.long.test.ts',
      name: 'a strong space that is restored by value has its indexes and constraints',
    },
  },
  {
    name: 'text-index-skips-changed-array',
    bug: 'a text that is reached through an array counts as unchanged',
    edits: [
      {
        file: 'src/protocol/wire/index-entries.ts',
        text: "(path.steps.length === 1 || typeof fieldOf(a, path) === 'string')",
        replacement: 'true',
      },
    ],
    test: { file: STALE, name: 'a text index skips a write only if its fields are unchanged' },
  },
  {
    name: 'table-name-keeps-percent',
    bug: 'a percent sign is not escaped, so two tenants share their keys',
    edits: [{ file: 'src/protocol/wire/table-keys.ts', text: '\\x1f%/~]', replacement: '\\x1f/~]' }],
    test: NAMES,
  },
  {
    name: 'table-declaration-overwrites',
    bug: 'a client that has lost the race for a declaration takes its own for stored',
    edits: [
      {
        file: `${CLIENT}/declare.ts`,
        text: 'if (!succeeded) return CONFLICT',
        replacement: 'if (!succeeded && revision < 0) return CONFLICT',
      },
    ],
    test: DECLARING,
  },
  {
    name: 'table-insert-replaces',
    bug: 'an insertion has no guard',
    edits: [
      { file: 'src/client/keys/table-guards.ts', text: '...insertions]', replacement: '...insertions.slice(1)]' },
    ],
    test: COMMITS,
  },
  {
    name: 'table-scan-mixes-revisions',
    bug: 'each request of a query reads the newest revision',
    edits: [{ file: `${CLIENT}/reading.ts`, text: 'select, this.revision,', replacement: 'select, 0,' }],
    test: SCAN,
  },
  {
    name: 'table-guard-misses-update',
    bug: 'a query without an index guards only the number of its keys',
    edits: [{ file: `${CLIENT}/transact-source.ts`, text: 'revision + 1)', replacement: 'revision + 1_000)' }],
    test: CONFLICTS,
  },
  {
    name: 'table-count-from-the-future',
    bug: 'a remembered count answers for a revision before its last change',
    edits: [
      {
        file: `${STORAGE}/entry-counts.ts`,
        text: 'Math.min(known.revision, revision)',
        replacement: 'Math.max(known.revision, 0 * revision)',
      },
    ],
    test: COUNTS,
  },
  {
    name: 'table-sum-rounds-early',
    bug: 'a sum drops its rounding errors',
    edits: [
      { file: 'src/protocol/wire/exact-sum.ts', text: 'parts[kept++] = error', replacement: 'parts[kept] = error' },
    ],
    test: SUMS,
  },
  {
    name: 'table-report-holds-up-client',
    bug: 'a client’s long queries run one at a time',
    edits: [
      {
        file: 'src/cluster/member/requests/read-scheduler.ts',
        text: 'job.isLong && isSmallSelect',
        replacement: 'job.hasWritten && isSmallSelect',
      },
    ],
    test: { file: QUERIES, name: 'a slow query does not hold up its client’s later ones' },
  },
  {
    name: 'table-stops-among-ties',
    bug: 'a branch ends among records that its index does not order',
    edits: [
      {
        file: `${STORAGE}/evaluation.ts`,
        text: 'position, this.#plan.orderedCount)',
        replacement: 'position, this.#plan.orderedCount + 1)',
      },
    ],
    test: MODEL,
  },
  {
    name: 'table-reads-dropped-index',
    bug: 'a query continues in an index that was dropped between its time slices',
    edits: [
      {
        file: `${STORAGE}/evaluation.ts`,
        text: "if (index.phase !== this.#phase) return 'index-lost'",
        replacement: '',
      },
    ],
    test: {
      file: SLICES,
      name: 'a query answers for its first revision, while records change and its index is dropped and built again',
    },
  },
  {
    name: 'tenant-deletion-not-resumed',
    bug: 'a restarted server looks for no marks',
    edits: [{ file: `${STORAGE}/deleted-tenants.ts`, text: '#isSearched = false', replacement: '#isSearched = true' }],
    test: {
      file: SLICES,
      name: 'a reopened store resumes a deletion, and a late batch spares the next tenant of that name',
    },
  },
  {
    name: 'tenant-writes-while-deleted',
    bug: 'a write ignores the mark of its tenant',
    edits: [
      {
        file: 'src/storage/mvcc/tables/write-checks.ts',
        text: 'fromLatin1(deletionMarkOf(tenant))',
        replacement: 'fromLatin1(`${deletionMarkOf(tenant)}0`)',
      },
    ],
    test: DELETION,
  },
]
