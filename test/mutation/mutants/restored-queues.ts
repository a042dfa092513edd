/** Mutants of the queues that a restore counts and pauses, and of what a backup says it leaves out. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const PAUSES = 'src/ops/restore/queue-pause.long.test.ts'

export const RESTORED_QUEUE_MUTANTS: readonly Mutant[] = [
  {
    name: 'restored-queue-not-paused',
    bug: 'the restore reads the backup without its pauses',
    edits: [
      {
        file: 'src/ops/restore/paused-backup.ts',
        text: 'if (puts.length === 0) return use',
        replacement: 'if (puts.length >= 0) return use',
      },
    ],
    test: { file: PAUSES, name: 'a restore that began with pauses resumes only with them' },
  },
  {
    name: 'restored-queue-loses-history',
    bug: 'the pause overwrites the version of the settings that the backup has',
    edits: [
      {
        file: 'src/storage/mvcc/backup-revision.ts',
        text: 'replacement.build(value) }, superseded]',
        replacement: 'replacement.build(value) }]',
      },
    ],
    test: { file: PAUSES, name: 'the pauses are one more revision, and the history before it is unchanged' },
  },
  {
    name: 'restored-queue-key-count',
    bug: 'a restored data directory does not count the settings keys that the pauses create',
    edits: [{ file: 'src/storage/mvcc/backup-revision.ts', text: 'keys + createdKeys', replacement: 'keys' }],
    test: {
      file: 'src/cli/backup/restore-paused.long.test.ts',
      name: 'a new cluster starts with its queues paused, and one command resumes them in all spaces',
    },
  },
  {
    name: 'restored-queue-keeps-mark',
    bug: 'an operator’s later pause is lifted with those of the restore',
    edits: [
      { file: 'src/client/queue/settings.ts', text: "...('paused' in change && NOT_BY_RESTORE),", replacement: '' },
    ],
    test: { file: PAUSES, name: 'a queue that an operator has paused or resumed since is not the restore’s' },
  },
  {
    name: 'restored-queue-inside-queue',
    bug: 'a job id with /jobs/ makes a queue, whose settings would be a job',
    edits: [
      { file: 'src/ops/restore/queue-census.ts', text: 'isQueue && !isInsideQueue(name)', replacement: 'isQueue' },
    ],
    test: { file: PAUSES, name: 'a plan and a running store count the same due jobs and passed deadlines' },
  },
  {
    name: 'restored-queue-settings-race',
    bug: 'settings that a client writes during a restore by value leave the queue running',
    edits: [
      {
        file: 'src/ops/restore/space.ts',
        text: 'if (restore.pausesQueues === true) for',
        replacement: 'if (false) for',
      },
    ],
    test: { file: PAUSES, name: 'settings that a client writes during a restore by value get the pause too' },
  },
  {
    name: 'restored-queue-rounds-number',
    bug: 'the pause rewrites an application’s value with rounded numbers',
    edits: [
      {
        file: 'src/client/queue/restore-pause.ts',
        text: "written.replaceAll(/\\s/g, '') !== JSON.stringify(fields).replaceAll(/\\s/g, '')",
        replacement: "written === ''",
      },
    ],
    test: { file: PAUSES, name: 'an application’s value in a settings key is kept, and its queue is reported' },
  },
]
