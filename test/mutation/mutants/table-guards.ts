/** Bugs in what keeps a table's meaning and its rules, whoever writes. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const CLIENT = 'src/client/tables'
const CHECKS = 'src/storage/mvcc/tables/write-checks.ts'
const UNDO = 'src/client/undo/table-steps.ts'

const guards = (name: string) => ({ file: `${CLIENT}/guards.test.ts`, name })
const migrations = (name: string) => ({ file: `${CLIENT}/migrations.test.ts`, name })
const IN_LAB = { scenario: 'table-guards', seeds: 10 } as const

export const TABLE_GUARD_MUTANTS: readonly Mutant[] = [
  {
    name: 'table-accepts-another-id',
    bug: 'a raw write stores a record that contradicts its key',
    edits: [{ file: CHECKS, text: 'record.id !== undefined &&', replacement: 'record.id === null &&' }],
    ...IN_LAB,
    check: 'table-forbidden',
  },
  {
    name: 'tenant-ignores-its-tombstone',
    bug: 'a late write brings a deleted tenant back',
    edits: [
      {
        file: CHECKS,
        text: 'fromLatin1(tenantTombstoneOf(tenant))',
        replacement: 'fromLatin1(`${tenantTombstoneOf(tenant)}0`)',
      },
    ],
    ...IN_LAB,
    check: 'table-deleted',
  },
  {
    name: 'write-skips-migrations',
    bug: 'a write is stamped without passing through the migrations',
    edits: [
      {
        file: `${CLIENT}/table-version.ts`,
        text: 'return stamped(passed, this.number)',
        replacement: 'return stamped(own, this.number)',
      },
    ],
    ...IN_LAB,
    check: 'table-meaning',
  },
  {
    name: 'transaction-skips-table-checks',
    bug: 'a transaction stores any value in a table',
    edits: [
      { file: 'src/storage/mvcc/apply.ts', text: 'checksTables: !isPrepared', replacement: 'checksTables: isPrepared' },
    ],
    test: guards('the servers reject a value that is no record of its key, whoever writes it'),
  },
  {
    name: 'prepare-skips-table-checks',
    bug: 'a commit across partition keys stores any value in a table',
    edits: [
      {
        file: 'src/storage/mvcc/store.ts',
        text: 'return forbidden ?? (',
        replacement: 'return (forbidden && undefined) ?? (',
      },
    ],
    test: guards('every shard has the checks, also a child and in a commit across partition keys'),
  },
  {
    name: 'child-lacks-table-guards',
    bug: 'a split leaves the child without the checks of its tables',
    edits: [
      {
        file: 'src/storage/mvcc/range-transfer.ts',
        text: 'state.tableGuards.all()',
        replacement: 'state.tableGuards.all().slice(1)',
      },
    ],
    test: guards('every shard has the checks, also a child and in a commit across partition keys'),
  },
  {
    name: 'declaration-deleted-by-range',
    bug: 'a deletion to the end of the keys removes a declaration',
    edits: [{ file: CHECKS, text: '(to === NO_END || name < to)', replacement: 'name < to' }],
    test: guards('a declaration can only grow, until its table is dropped'),
  },
  {
    name: 'declaration-shrinks',
    bug: 'a put removes a constraint from a declaration',
    edits: [{ file: CHECKS, text: 'extendsDeclaration(earlier, next)', replacement: 'extendsDeclaration(next, next)' }],
    test: guards('a declaration can only grow, until its table is dropped'),
  },
  {
    name: 'undo-into-a-deletion',
    bug: 'an undo restores the part of a tenant that its deletion had not reached',
    edits: [{ file: UNDO, text: 'isDeletionMark(mark.old.value)', replacement: '!isDeletionMark(mark.old.value)' }],
    test: guards('an undo restores a whole tenant or refuses, and keeps declarations'),
  },
  {
    name: 'undo-reopens-a-part',
    bug: 'an undo of a narrow range reopens a tenant without its records',
    edits: [{ file: UNDO, text: '&& snapshots.isInRange(afterRecords)', replacement: '&& afterRecords.length > 0' }],
    test: guards('an undo restores a whole tenant or refuses, and keeps declarations'),
  },
  {
    name: 'migration-bypasses-schema',
    bug: 'the backfill stores a record that the schema rejects',
    edits: [
      {
        file: `${CLIENT}/table-version.ts`,
        text: 'if (!hasSchema(this.#schema)) return json',
        replacement: 'if (hasSchema(this.#schema)) return json',
      },
    ],
    test: migrations('one record that cannot be migrated is named, and can be repaired'),
  },
  {
    name: 'tool-sums-lagging-records',
    bug: 'a tool answers about a field that a migration has yet to write',
    edits: [
      {
        file: `${CLIENT}/reading.ts`,
        text: 'if (lagging === undefined) return',
        replacement: 'if (lagging === undefined || needed > 0) return',
      },
    ],
    test: migrations('a tool refuses a question about a migrated field while records lag'),
  },
  {
    name: 'constraint-over-duplicates',
    bug: 'a constraint is stored although records break it',
    edits: [{ file: `${CLIENT}/constraints.ts`, text: 'groups.length > 0)', replacement: 'groups.length > 1)' }],
    test: guards('a constraint over duplicates is refused, while reads and deletes repair them'),
  },
  {
    name: 'transform-hides-duplicate',
    bug: 'an insert repeats a unique value that the schema makes of a stored one',
    edits: [
      {
        file: `${CLIENT}/operations.ts`,
        text: 'read.includes(head) && !seen.includes(head)',
        replacement: 'read.includes(head) && seen.includes(head)',
      },
    ],
    test: guards('a schema’s new transform misleads no query and no constraint'),
  },
]
