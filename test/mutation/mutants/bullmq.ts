/** Bugs in the BullMQ back end. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const ATTEMPTS = 'src/client/bullmq/attempts.ts'
const JOB_STORE = 'src/client/bullmq/job-store.ts'
const QUICK_TESTS = 'src/client/bullmq/quick-jobs.long.test.ts'
const TESTS = 'src/client/bullmq/backend.long.test.ts'

const inBullmq = { scenario: 'bullmq', seeds: 40 } as const

export const BULLMQ_MUTANTS: readonly Mutant[] = [
  {
    name: 'bullmq-finishes-without-lock',
    bug: 'a worker that has lost its lock completes the job again',
    edits: [
      { file: ATTEMPTS, text: '  checkLock(tx, active, token, FINISH_COMMAND)\n', replacement: '  void token\n' },
    ],
    ...inBullmq,
    check: 'queue-twice',
  },
  {
    name: 'bullmq-first-child-releases-parent',
    bug: 'a parent is released although other children are pending',
    edits: [
      {
        file: 'src/client/bullmq/flows.ts',
        text: "  if (await tx.hasAny(childrenPrefix(name, 'unprocessed'))) return undefined\n",
        replacement: '',
      },
    ],
    ...inBullmq,
    check: 'parent-early',
  },
  {
    name: 'bullmq-siblings-write-skew',
    bug: 'the last two children each see the other pending, so neither releases the parent',
    edits: [
      {
        file: 'src/client/bullmq/transaction.ts',
        text: '    return witness !== undefined\n',
        replacement: '    if (witness !== undefined) this.#compares.delete(prefix)\n    return witness !== undefined\n',
      },
    ],
    ...inBullmq,
    check: 'job-stuck',
  },
  {
    name: 'bullmq-retry-drops-job',
    bug: 'a job that changes its place is deleted, but not stored again',
    edits: [
      {
        file: JOB_STORE,
        text: '  tx.put(isInTransit ? later : ready, record)\n',
        replacement: '  if (!isInTransit) tx.put(ready, record)\n  void later\n',
      },
    ],
    ...inBullmq,
    check: 'queue-lost',
  },
  {
    name: 'bullmq-add-overtakes-removal',
    bug: 'an add does not wait for the removal of the job with its id',
    edits: [
      { file: 'src/client/bullmq/call-order.ts', text: '!(isAdd && skipsAdds)', replacement: 'isAdd && !skipsAdds' },
    ],
    test: {
      file: 'src/client/bullmq/outages.long.test.ts',
      name: 'calls that are not awaited take effect in their order',
    },
  },
  {
    name: 'bullmq-full-store-fails-child',
    bug: 'a completion that a full store rejects is recorded as the job’s failure',
    edits: [{ file: ATTEMPTS, text: '{ ...lock, untilMs: 0 }', replacement: 'lock' }],
    test: { file: TESTS, name: 'a child that a full store cannot complete runs again, and does not fail' },
  },
  {
    name: 'bullmq-deferred-start-is-no-lock',
    bug: 'other clients take a claim with a deferred start for one that has not started',
    edits: [
      {
        file: JOB_STORE,
        text: 'startIn(claim.value, claim.modRevision)',
        replacement: "startIn('', claim.modRevision)",
      },
    ],
    test: { file: QUICK_TESTS, name: 'a job that kills its worker at once has stalled, when a stall check frees it' },
  },
  {
    name: 'bullmq-expired-lease-hides-stall',
    bug: 'a job whose deferred start was lost with its lease runs again uncounted',
    edits: [{ file: JOB_STORE, text: 'version > 1 &&', replacement: 'version > 2 &&' }],
    test: { file: QUICK_TESTS, name: 'a job that kills its worker at once has stalled, when its lease frees it' },
  },
  {
    name: 'bullmq-lost-group-commit-fails-job',
    bug: 'a completion whose response was lost is reported as a missing job',
    edits: [
      {
        file: 'src/client/bullmq/group-commit.ts',
        text: "mayHaveCommitted = outcome.type === 'unknown'",
        replacement: 'mayHaveCommitted = false',
      },
    ],
    test: {
      file: QUICK_TESTS,
      name: 'a completion whose response with a large job is lost succeeds, and stalls no job',
    },
  },
  {
    name: 'bullmq-trusts-id-counter',
    bug: 'a generated id overwrites a job after the counter was lowered',
    edits: [
      {
        file: 'src/client/bullmq/transaction.ts',
        text: "keyAfter(utf8(last)), 'create', COMPARE_RESULT.equal, 0",
        replacement: "keyAfter(utf8(last)), 'create', COMPARE_RESULT.less, 2 ** 50",
      },
    ],
    test: { file: QUICK_TESTS, name: 'generated ids overwrite no job after the counter was lowered' },
  },
  {
    name: 'bullmq-backfill-counts-twice',
    bug: 'a counter follows a key that the backfill counts again',
    edits: [
      {
        file: 'src/storage/mvcc/queue/bullmq-index.ts',
        text: "      if (!queue.prefix.includes(COLON) || !isCovered(queue, 'jobs', id)) return\n",
        replacement: '      if (!queue.prefix.includes(COLON)) return\n',
      },
    ],
    test: {
      file: 'src/storage/mvcc/queue/backlog.test.ts',
      name: 'the counters of a BullMQ queue stay exact through a backfill beside writes, rollbacks and crashes',
    },
  },
  {
    name: 'bullmq-renewal-waits-in-line',
    bug: 'a lock’s renewal waits behind the job’s reports',
    edits: [
      {
        file: 'src/client/bullmq/backend.ts',
        text: 'this.call(async (bound) => extendLock',
        replacement: 'this.onJob(id, async (bound) => extendLock',
      },
    ],
    test: {
      file: 'src/client/bullmq/reports.long.test.ts',
      name: 'a renewal overtakes thousands of reports, which take few commits and keep their events',
    },
  },
  {
    name: 'bullmq-report-overtakes',
    bug: 'a report joins a commit ahead of an earlier call',
    edits: [
      { file: 'src/client/bullmq/reports.ts', text: ' || !this.#order.isLast(key, batch.committed)', replacement: '' },
    ],
    test: {
      file: 'src/client/bullmq/reports.long.test.ts',
      name: 'reports have the same results whether they are awaited or not',
    },
  },
  {
    name: 'bullmq-overlooks-staged-jobs',
    bug: 'a call does not see an interrupted one, whose jobs appear later',
    edits: [
      {
        file: 'src/client/bullmq/interrupted.ts',
        text: 'header?.isCommitted !== true',
        replacement: 'header?.isCommitted !== false',
      },
    ],
    test: {
      file: 'src/client/bullmq/interrupted.long.test.ts',
      name: 'the jobs of an interrupted bulk do not appear after a drain',
    },
  },
  {
    name: 'bullmq-former-holder-frees-id',
    bug: 'a job that finishes or is removed frees a deduplication id that has passed to another job',
    edits: [
      {
        file: 'src/client/bullmq/deduplication.ts',
        text: 'holder?.jobId !== id ||',
        replacement: "holder === undefined || id === '' ||",
      },
    ],
    test: {
      file: 'src/client/bullmq/deduplication.test.ts',
      name: 'a job that ends frees its deduplication id only if it still holds it',
    },
  },
]
