/** Bugs in what a client may still do with a table that has been dropped, or a job that is active. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const GUARDS = 'src/client/tables/guards.test.ts'
const COMMITS = 'src/client/queue/producer/whole-commits.test.ts'
const STALE = { file: GUARDS, name: 'a client from before a drop writes nothing into another table of that name' }

export const STALE_WRITER_MUTANTS: readonly Mutant[] = [
  {
    name: 'table-accepts-earlier-generation',
    bug: 'a client from before a drop stamps the records of the name’s next table',
    edits: [
      {
        file: 'src/storage/mvcc/tables/write-checks.ts',
        text: 'if (isOfEarlierTable)',
        replacement: 'if (isOfEarlierTable && guard.isDropped)',
      },
    ],
    test: STALE,
  },
  {
    name: 'backfill-names-no-generation',
    bug: 'the backfill of a dropped table migrates the records of the name’s next table',
    edits: [
      {
        file: 'src/client/tables/backfill.ts',
        text: 'version.upgraded(kv), stored.generation)',
        replacement: 'version.upgraded(kv), stored && undefined)',
      },
    ],
    test: STALE,
  },
  {
    name: 'replaced-table-is-not-declared',
    bug: 'after the undo of a drop, a running client can write no more',
    edits: [
      {
        file: 'src/client/keys/table-guards.ts',
        text: 'if (!isRepeated) return',
        replacement: 'if (isRepeated) return',
      },
    ],
    test: { file: GUARDS, name: 'a running client continues after the undo of a drop' },
  },
  {
    name: 'unread-cancel-spares-job',
    bug: 'a transaction function commits without the cancellation of an active job',
    edits: [
      {
        file: 'src/client/keys/transact/write-buffer.ts',
        text: ': withUnreadResult(item)',
        replacement: ': withUnreadResult(item) && item',
      },
    ],
    test: { file: COMMITS, name: 'a cancellation whose result is not returned refuses an active job' },
  },
  {
    name: 'unread-cancel-misses-claim',
    bug: 'a worker claims the job between a cancellation’s read and its commit',
    edits: [
      {
        file: 'src/client/queue/producer/cancel.ts',
        text: '...guards, ...unclaimed,',
        replacement: '...guards, ...unclaimed.slice(1),',
      },
    ],
    test: { file: COMMITS, name: 'a transaction function cancels a job or fails, though a worker races it' },
  },
]
