/** Mutants in the listing of jobs, their places, their retries, and changes to them. */
import type { CaughtBySeeds, Mutant } from '../../../src/cli/lab/mutants.ts'
import { hasWorkers } from '../../../src/lab/scenarios/queue.ts'

type Edit = Mutant['edits'][number]

const QUEUE = 'src/client/queue'
const CONTROL_TESTS = `${QUEUE}/job-control.long.test.ts`
const LIST_TESTS = `${QUEUE}/inspection/list-jobs.long.test.ts`

const inScenario = (name: string, bug: string, check: string, edit: Edit): Mutant & CaughtBySeeds => ({
  name,
  bug,
  edits: [edit],
  scenario: 'queue',
  check,
  seeds: 28,
  needs: ({ seed }) => hasWorkers(seed),
})

export const JOB_CONTROL_MUTANTS: readonly Mutant[] = [
  {
    ...inScenario(
      'front-in-push-order',
      'a job that is pushed to the front stays behind earlier ones there',
      'worker-priority',
      {
        file: 'src/storage/mvcc/queue/job-priority.ts',
        text: 'Uint8Array.from(bytes, (byte) => 255 - byte)',
        replacement: 'bytes',
      },
    ),
    firstSeed: 14,
  },
  inScenario('final-failure-retried', 'a job is retried after a final failure', 'worker-final', {
    file: `${QUEUE}/worker/job.ts`,
    text: "type: 'fail', error, isFinal,",
    replacement: "type: 'fail', error,",
  }),
  inScenario(
    'own-delay-ignored',
    'a retry waits for its backoff instead of the delay that its handler chose',
    'worker-delay',
    {
      file: `${QUEUE}/commit/retry-backoff.ts`,
      text: 'ending.delayMs ?? retryDelayMs',
      replacement: 'retryDelayMs',
    },
  ),
  inScenario('new-value-lost-in-retry', 'a retry writes the value from before setValue', 'worker-value', {
    file: `${QUEUE}/commit/committer.ts`,
    text: 'if (isHeld) claim.job.bytes = bytes',
    replacement: 'if (!isHeld) claim.job.bytes = bytes',
  }),
  inScenario('replaced-job-stays', 'a waiting job stays beside its replacement', 'worker-replace', {
    file: `${QUEUE}/state/unclaimed.ts`,
    text: "removeJob(records, id, ['jobs']),",
    replacement: 'removeJob(records, id, []),',
  }),
  inScenario(
    'dead-reported-as-failed',
    'a worker reports a dead-lettered job as one that will be retried',
    'worker-events',
    {
      file: `${QUEUE}/worker/events.ts`,
      text: "event.isDead ? 'dead' : 'failed'",
      replacement: "'failed'",
    },
  ),
  {
    ...inScenario('dead-jobs-expire-at-once', 'a take deletes dead jobs that keepDead retains', 'worker-lost', {
      file: 'src/storage/mvcc/queue/dequeue.ts',
      text: 'failedMs + keepDeadMs <= timeMs',
      replacement: 'failedMs - keepDeadMs <= timeMs',
    }),
    firstSeed: 14,
  },
  {
    name: 'promoted-job-delayed-again',
    bug: 'a promoted job keeps its start time, so the next take delays it again',
    edits: [
      {
        file: 'src/client/queue/job-metadata.ts',
        text: 'withAttempts(metadata, stored.version, attemptsOf(stored))',
        replacement: 'withAttempts(stored.value, stored.version, attemptsOf(stored))',
      },
    ],
    test: { file: LIST_TESTS, name: 'a job from the front joins the back after a failure' },
  },
  {
    name: 'page-repeats-packed-jobs',
    bug: 'a page starts with the last packed job of the page before it',
    edits: [
      {
        file: 'src/storage/mvcc/queue/list-jobs.ts',
        text: 'compareBytes(order, after) > 0',
        replacement: 'compareBytes(order, after) >= 0',
      },
    ],
    test: { file: LIST_TESTS, name: 'pages merge packed jobs with the others, and end with the groups' },
  },
  {
    name: 'undo-revives-dead-jobs-before-keep-dead',
    bug: 'an undo writes dead jobs while the keepDead that has deleted them is still in force',
    edits: [
      {
        file: 'src/client/undo/queue-rules.ts',
        text: 'keepDeadSecondsIn(actual) < keepDeadSecondsIn(wanted)',
        replacement: 'keepDeadSecondsIn(actual) < 0',
      },
    ],
    test: { file: CONTROL_TESTS, name: 'keepDead expires dead jobs beside an idle worker, and an undo revives them' },
  },
  {
    name: 'backfill-leaves-narrow-entry',
    bug: 'a job that was indexed before the upgrade stays at its narrow rank too',
    edits: [
      {
        file: 'src/storage/mvcc/queue/queue-index.ts',
        text: 'if (isWide(now)) this.#removeFree',
        replacement: 'if (now < 0) this.#removeFree',
      },
    ],
    test: {
      file: 'src/storage/mvcc/queue/job-order.test.ts',
      name: 'older commands ignore wide ranks, and the first newer ones index them',
    },
  },
]
