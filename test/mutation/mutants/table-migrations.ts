/** Bugs in the migrations of tables. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const CLIENT = 'src/client/tables'
const [SHORT, LONG] = [`${CLIENT}/migrations.test.ts`, `${CLIENT}/backfill.long.test.ts`]

const READS = { file: SHORT, name: 'every kind of read sees what an older release writes after the migration' }
const COUNTS = { file: SHORT, name: 'a transaction counts lagging records once, and conflicts with a new one' }
const USERS = { file: LONG, name: 'a tenant’s user migrates its own records, and a reader gets right answers' }

const edit = (file: string, text: string, replacement: string): Mutant['edits'] => [
  { file: `${CLIENT}/${file}`, text, replacement },
]

export const TABLE_MIGRATION_MUTANTS: readonly Mutant[] = [
  {
    name: 'backfill-overwrites-a-write',
    bug: 'the backfill does not compare a record’s revision, and undoes a concurrent write',
    edits: edit('backfill.ts', '[hasModRevision(kv.key, kv.modRevision)]', '[]'),
    test: { file: SHORT, name: 'the backfill never overwrites a concurrent write' },
  },
  {
    name: 'older-release-keeps-the-stamp',
    bug: 'an edit by an older release keeps the newer stamp, so its record is not migrated again',
    edits: edit('table-version.ts', 'Math.min(version, this.number)', 'Math.max(version, unstamped(stored).version)'),
    test: READS,
  },
  {
    name: 'lagging-record-evaluated-twice',
    bug: 'the servers also evaluate a lagging record, by its old fields',
    edits: edit('lagging.ts', '[...conditions, hasReached(needed)]', 'conditions'),
    test: USERS,
  },
  {
    name: 'lagging-records-unguarded',
    bug: 'a transaction commits although an older release has added a match',
    edits: edit('transact-source.ts', '    await guard(spec, reads, result)\n    const lagging', '    const lagging'),
    test: COUNTS,
  },
  {
    name: 'live-query-ignores-lagging-record',
    bug: 'a live query misses a record that matches only once it is migrated',
    edits: edit('query.ts', 'mayMatchOnceMigrated || matches', 'matches'),
    test: READS,
  },
  {
    name: 'migrations-in-any-order',
    bug: 'two releases give one stamp different meanings',
    edits: edit('declare.ts', 'if (at < 0) return migrations', 'if (at < known.length) return migrations'),
    test: { file: SHORT, name: 'releases declare the same migrations in the same order' },
  },
]
