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
    test: guards('the servers reject a value that is no record of its key, from any client'),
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
  {
    name: 'second-tenant-unchecked',
    bug: 'in one transaction only the first tenant is checked for deletion',
    edits: [
      {
        file: 'src/storage/mvcc/tables/write-checks.ts',
        text: 'tenant === this.#liveTenant) return undefined',
        replacement: "this.#liveTenant !== '') return undefined",
      },
    ],
    test: guards('a transaction is refused for any of its tenants, and reopen waits for a deletion'),
  },
  {
    name: 'repeated-guard-undrops',
    bug: 'a late guard of the same generation lifts a drop',
    edits: [
      {
        file: 'src/storage/mvcc/tables/guards.ts',
        text: 'guard.generation > known.generation',
        replacement: 'guard.generation >= known.generation',
      },
    ],
    test: {
      file: 'src/storage/mvcc/tables/guards.test.ts',
      name: 'a late or repeated guard neither lifts a drop nor replaces the next table, also after a restart',
    },
  },
  {
    name: 'corrected-fields-not-stored',
    bug: 'a corrected migration’s further fields are not stored, so tools answer wrongly',
    edits: [
      {
        file: 'src/client/tables/declare.ts',
        text: '...new Set([known, own].flatMap(({ migratedFields }) => migratedFields?.[at] ?? [])),',
        replacement: '...(known.migratedFields?.[at] ?? own.migratedFields?.[at] ?? []),',
      },
    ],
    test: migrations('a corrected migration adds its further fields to the declaration'),
  },
  {
    name: 'no-second-duplicate-check',
    bug: 'a duplicate written during the first check stays under a stored constraint',
    edits: [
      {
        file: 'src/client/tables/constraints.ts',
        text: 'if (after === undefined) return',
        replacement: 'if (after === undefined || before === undefined) return',
      },
    ],
    test: guards('a duplicate that arrives while a constraint is added never stays under it'),
  },
  {
    name: 'write-stores-rejected-migration',
    bug: 'a write stores a migration’s result that the schema rejects',
    edits: [
      {
        file: 'src/client/tables/table-version.ts',
        text: 'return equalBytes(result, json) ? json : this.#conformed(result, key)',
        replacement: 'return result',
      },
    ],
    test: migrations('a write whose migrated record the schema rejects stores nothing'),
  },
  {
    name: 'reopen-does-not-wait',
    bug: 'reopen resolves during a deletion, whose end then writes the tombstone',
    edits: [
      {
        file: 'src/client/tables/tenants.ts',
        text: 'isDeletionMark(found.value)) return false',
        replacement: '!isDeletionMark(found.value)) return false',
      },
    ],
    test: guards('a transaction is refused for any of its tenants, and reopen waits for a deletion'),
  },
  {
    name: 'drop-only-first-batch',
    bug: 'a drop leaves a tenant’s records after the first 250',
    edits: [{ file: 'src/client/tables/drop.ts', text: '    key = end\n', replacement: '    key = rangeEnd\n' }],
    test: guards('a drop removes more records than one batch has'),
  },
]
