/** Bugs in the transitions of a job's state. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'
import { hasDeadlines } from '../../../src/lab/scenarios/mixed/queue-deadlines.ts'

const OPERATIONS = 'src/client/queue/producer/operations.long.test.ts'
const RACES = 'src/client/queue/producer/races.long.test.ts'

const inTable = (row: string): { readonly file: string; readonly name: string } => ({
  file: 'src/client/queue/state/state-table.long.test.ts',
  name: row,
})

export const JOB_STATE_MUTANTS: readonly Mutant[] = [
  {
    name: 'job-state-successor-overwrites-follow-up',
    bug: 'a handler’s push overwrites an acknowledged afterActive value',
    edits: [
      {
        file: 'src/client/queue/state/claimed.ts',
        text: 'return unlessFollowedUp(records, claim, nowMs, writes)',
        replacement: 'return writes',
      },
    ],
    test: inTable('a successor'),
  },
  {
    name: 'job-state-follow-up-loses-options',
    bug: 'a completion deletes the metadata that an unexpected follow-up needs',
    edits: [
      {
        file: 'src/client/queue/state/claimed.ts',
        text: 'if (assumesNoFollowUp(one))',
        replacement: 'if (assumesNoFollowUp(one) && one.hasSuccessor)',
      },
    ],
    test: inTable('result'),
  },
  {
    name: 'job-state-purge-leaves-follow-up',
    bug: 'an afterActive value survives a purge',
    edits: [
      {
        file: 'src/client/queue/state/unclaimed.ts',
        text: 'guards: [exists(later, id)], writes',
        replacement: 'guards: [exists(later, id), missing(jobs, id)], writes',
      },
    ],
    test: inTable('purge'),
  },
  {
    name: 'job-state-result-of-predecessor',
    bug: 'result answers for the job that a follow-up waits behind',
    edits: [
      { file: 'src/client/queue/results.ts', text: 'seenAt = readyRevision', replacement: 'seenAt = read.revision' },
    ],
    test: inTable('result'),
  },
  {
    name: 'job-state-undo-drops-follow-up',
    bug: 'an undo does not restore the follow-up of an active job',
    edits: [
      {
        file: 'src/client/queue/state/reverted.ts',
        text: 'later: followUpOf(old)',
        replacement: 'later: followUpOf(now)',
      },
    ],
    test: inTable('undo'),
  },
  {
    name: 'job-state-replacement-ignores-claim',
    bug: 'op.push replaces a job that a worker has taken since it was read',
    edits: [
      {
        file: 'src/client/queue/state/unclaimed.ts',
        text: "old.state.type === 'waiting' ? [missing",
        replacement: "old.state.type === 'absent' ? [missing",
      },
    ],
    test: { file: RACES, name: 'op.push replaces no job that a worker takes before the commit' },
  },
  {
    name: 'job-state-stale-segment-rewritten',
    bug: 'cancelling packed jobs revives one that another client has cancelled',
    edits: [
      {
        file: 'src/client/queue/state/segments.ts',
        text: 'return { guards, writes: [branch(',
        replacement: 'return { guards: [], writes: [branch(',
      },
    ],
    test: { file: RACES, name: 'cancelling packed jobs does not revive one that another client cancels' },
  },
  {
    name: 'job-state-dead-retried-by-id',
    bug: 'dead jobs are retried in the order of their ids',
    edits: [{ file: 'src/client/queue/inspection/inspect.ts', text: 'a.failedMs - b.failedMs || ', replacement: '' }],
    test: { file: OPERATIONS, name: 'dead jobs are retried in the order of their deaths' },
  },
  {
    name: 'job-state-follow-up-ignored',
    bug: 'a retry or a successor overwrites the value that a transaction has pushed with its data',
    edits: [
      {
        file: 'src/client/queue/state/claimed.ts',
        text: 'if (!mayHaveFollowUp(claim)) return otherwise',
        replacement: 'if (claim.token > 0) return otherwise',
      },
    ],
    scenario: 'mixed',
    mix: { workloads: ['queue'], operators: [] },
    check: 'queue-prefixes',
    seeds: 200,
    needs: ({ seed }) => hasDeadlines(seed),
  },
]
