/** Bugs by which a workflow does something else than its code says. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const ORACLE = {
  file: 'src/client/queue/steps-oracle/oracle.long.test.ts',
  name: 'random workflows have the effects of a plain interpreter',
}
const COMBINATORS = 'src/client/queue/steps/combinators.long.test.ts'
const LONG_RUNS = 'src/client/queue/steps/long-runs.long.test.ts'
const STARTED_RUNS = 'src/client/queue/steps/started-runs.long.test.ts'

const edit = (file: string, text: string, replacement: string) => [{ file: `src/client/${file}`, text, replacement }]

export const WORKFLOW_MUTANTS: readonly Mutant[] = [
  {
    name: 'workflow-loser-continues',
    bug: 'the loser of job.race consumes the next event',
    edits: edit('queue/steps/combinators.ts', "branch.status = 'ended'", "branch.status = 'open'"),
    test: ORACLE,
  },
  {
    name: 'workflow-gap-ignored',
    bug: 'a replay delivers an outcome ahead of an earlier one, and changes a winner',
    edits: edit('queue/steps/run-driver.ts', 'expected: this.#journal.replay.expected()', 'expected: undefined'),
    test: ORACLE,
  },
  {
    name: 'workflow-loser-unawaited',
    bug: 'a race that is decided at once dead-letters its job',
    edits: edit(
      'queue/steps/call-checks.ts',
      "phase.type === 'queued' && this.#hasLost(name)",
      "phase.type === 'dropped' && this.#hasLost(name)",
    ),
    test: ORACLE,
  },
  {
    name: 'workflow-events-in-call-order',
    bug: 'the later of two events wins',
    edits: edit('queue/steps/run.ts', '(a, b) => a.revision - b.revision', '() => 0'),
    test: { file: COMBINATORS, name: 'of two events, the earlier wins, and the other is kept' },
  },
  {
    name: 'workflow-checks-deadlock',
    bug: 'a check keeps its key locks while it waits for another',
    edits: edit('queue/steps/run-driver.ts', 'dated?.isAlone === true ? undefined : dated', 'dated'),
    test: { file: COMBINATORS, name: 'a wait that holds key locks does not wait for a later check' },
  },
  {
    name: 'workflow-late-event-wins',
    bug: 'behind a backlog, an event beats a deadline that it has missed',
    edits: edit('queue/steps/occurrence.ts', 'atMs: eventMs - DATING_ERROR_MS', 'atMs: 0'),
    test: { file: COMBINATORS, name: 'behind a backlog, an event stays late' },
  },
  {
    name: 'workflow-body-not-awaited',
    bug: 'a compensation overlaps an aborted body',
    edits: edit('queue/steps/combinators.ts', 'ABORT_MS = 5_000', 'ABORT_MS = 0'),
    test: { file: COMBINATORS, name: 'a race awaits its aborted bodies for a bounded time, and they commit nothing' },
  },
  {
    name: 'workflow-lost-children-run',
    bug: 'the children of a lost map run after the compensation',
    edits: edit('queue/steps/run-driver.ts', 'record.interrupted ?? []', '[]'),
    test: { file: COMBINATORS, name: 'no branch is retried, and no child runs, after the compensation' },
  },
  {
    name: 'workflow-inserted-last',
    bug: 'an added step is replayed after outcomes that followed it',
    edits: edit('queue/steps/replay.ts', 'if (expected === undefined) return', 'if (expected !== -1) return'),
    test: { file: LONG_RUNS, name: 'a replay keeps the winner of a native race across added steps' },
  },
  {
    name: 'workflow-gap-every-time',
    bug: 'every replay waits for a removed step',
    edits: edit('queue/steps/replay.ts', 'record.passed ?? []', 'record.passed?.slice(0, 0) ?? []'),
    test: { file: LONG_RUNS, name: 'only one replay waits for a removed step, and not within the time limit' },
  },
  {
    name: 'workflow-retry-suspends',
    bug: 'a short backoff abandons the stack',
    edits: edit('queue/steps/short-waits.ts', 'SHORT_BACKOFF_MS = 5_000', 'SHORT_BACKOFF_MS = 0'),
    test: { file: LONG_RUNS, name: 'short waits keep the stack, and a suspension runs the clean-ups' },
  },
  {
    name: 'workflow-budget-per-sleep',
    bug: 'each sleep has a budget of its own, so a loop of them keeps its slot',
    edits: edit('queue/steps/short-waits.ts', "['', SHORT_SLEEP_MS]", '[name, SHORT_SLEEP_MS]'),
    test: {
      file: 'src/client/queue/steps/short-waits.test.ts',
      name: 'each step’s backoffs have a budget, and all sleeps share one',
    },
  },
  {
    name: 'workflow-commits-after-limit',
    bug: 'a step commits after its time limit',
    edits: edit('queue/steps/step.ts', '{ ...execution, signal }', 'execution'),
    test: { file: LONG_RUNS, name: 'a step’s time limit is a failure, after which it commits nothing' },
  },
  {
    name: 'workflow-busy-key-spins',
    bug: 'a wait on a busy key is replayed without a pause',
    edits: edit('queue/commit/requeue.ts', 'conflicts: conflicts + 1', 'conflicts'),
    test: { file: LONG_RUNS, name: 'a wait on a busy key backs off, and ends while the key is busy' },
  },
  {
    name: 'workflow-continues-out-of-order',
    bug: 'job.continue lets the next job of its group overtake',
    edits: edit('queue/job-metadata.ts', 'slot !== undefined && { slot }', 'slot !== undefined && {}'),
    test: { file: LONG_RUNS, name: 'a job that continues keeps its place in an ordered group' },
  },
  {
    name: 'workflow-undone-asleep',
    bug: 'an undo returns a run asleep, although its event has come',
    edits: edit('undo/revert-job.ts', "old.type === 'suspended' &&", "old.type === 'delayed' &&"),
    test: { file: STARTED_RUNS, name: 'a run that an undo returns checks its waits again' },
  },
  {
    name: 'workflow-retry-repeats-sibling',
    bug: 'a retry from a step repeats a parallel one',
    edits: edit('queue/steps/rewind.ts', '!hadBegun(step)', 'true'),
    test: { file: STARTED_RUNS, name: 'a retry from a step repeats its successors with new keys, and no other step' },
  },
  {
    name: 'workflow-result-expires',
    bug: 'a parent loses the result of an early child',
    edits: edit('queue/steps/map.ts', ' ?? saved[i]', ''),
    test: { file: STARTED_RUNS, name: 'a child’s result lasts while its parent waits' },
  },
  {
    name: 'workflow-cancellation-forgotten',
    bug: 'an interrupted cancellation spares the grandchildren',
    edits: edit('queue/steps/cancel-run.ts', 'isResumed: true', 'isResumed: false'),
    test: { file: STARTED_RUNS, name: 'a second call finishes an interrupted cancellation' },
  },
  {
    name: 'workflow-context-shared',
    bug: 'a step runs in the context of another',
    edits: edit(
      'queue/steps/run-driver.ts',
      'bindContext(this.#attempt.session.world.asyncContext, plan.execute)',
      'plan.execute',
    ),
    test: { file: 'test/integration/callback-contexts.long.test.ts', name: 'a step has its caller’s context' },
  },
  {
    name: 'workflow-completion-ignores-reads',
    bug: 'job.transact does not compare what it has read',
    edits: edit('queue/commit/completion.ts', '.if(...condition.compares)', '.if()'),
    scenario: 'steps',
    check: 'job-isolation',
    seeds: 4,
  },
  {
    name: 'workflow-both-branches-commit',
    bug: 'a step commits without waiting for the decision of its race',
    edits: edit('queue/steps/run-driver.ts', 'if (!signal.aborted)', "if (!signal.aborted && step.kind !== 'step')"),
    scenario: 'steps',
    check: 'step-race',
    seeds: 4,
  },
]
