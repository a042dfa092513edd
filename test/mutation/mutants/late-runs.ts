/** Bugs by which a workflow repeats or loses an effect behind a backlog, after a retry, or after a restore. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const ORACLE = {
  file: 'src/client/queue/steps-oracle/event-time.long.test.ts',
  name: 'late workers, retries and restores have the effects of a prompt worker',
}
const late = (name: string) => ({ file: 'src/client/queue/steps/late-workers.long.test.ts', name })
const repair = (name: string) => ({ file: 'src/client/queue/steps/repairs.long.test.ts', name })
const nonce = (name: string) => ({ file: 'src/client/queue/job-nonce.long.test.ts', name })
const RESTORED = nonce('a restored job repeats its keys, and so do its children, rounds and successor')
const REUSED = nonce('later jobs with one id have new keys')
const SIBLINGS = repair('a retry from a branch spares its siblings, again and again')

const edit = (file: string, text: string, replacement: string) => [
  { file: `src/client/queue/${file}`, text, replacement },
]

export const LATE_RUN_MUTANTS: readonly Mutant[] = [
  {
    name: 'late-run-timer-not-held',
    bug: 'behind a backlog, both branches of a race have effects',
    edits: edit('steps/run.ts', 'next !== undefined && !isHeld', 'next !== undefined && (isHeld || !isHeld)'),
    test: ORACLE,
  },
  {
    name: 'late-run-hold-unbounded',
    bug: 'a deadline waits for the whole time since its wait began',
    edits: edit(
      'steps/event-clock.ts',
      'Math.min(this.#lagMs, outcomeMs - eventMs)',
      'Math.max(this.#lagMs, -eventMs)',
    ),
    test: late('a deadline waits no longer than it came after the event'),
  },
  {
    name: 'late-run-new-timer-held',
    bug: 'a time limit that starts behind a backlog lasts as long as that',
    edits: edit('steps/event-clock.ts', '(hasCause && wasMissed)', 'eventMs > 0 || (hasCause && wasMissed)'),
    test: late('a timer that starts behind a backlog lasts no longer for it'),
  },
  {
    name: 'late-run-backoff-overtakes',
    bug: 'a step is retried although its deadline has come first',
    edits: edit(
      'steps/execution.ts',
      "retryMs !== undefined && plan.kind === 'step'",
      "retryMs === 0 && plan.kind === 'step'",
    ),
    test: late('a backoff that has ended after the deadline is not retried'),
  },
  {
    name: 'late-run-consumed-event-dates',
    bug: 'an event that an earlier wait has consumed makes a late one timely',
    edits: edit('steps/first-success.ts', 'Math.max(floor, created)', 'floor'),
    test: late('a loop consumes only the events from before its deadline'),
  },
  {
    name: 'late-run-undo-makes-late',
    bug: 'after an undo, an event is late for a deadline that passed while its job was gone',
    edits: edit('steps/occurrence.ts', 'isRewritten || (', '(isRewritten && eventMs < 0) || ('),
    test: late('after an undo, current data decides'),
  },
  {
    name: 'late-run-restore-makes-late',
    bug: 'an event that is sent again after a restore is ignored',
    edits: edit('steps/occurrence.ts', "=== 'restore'", "=== 'user'"),
    test: {
      file: 'src/ops/restore/resumed-runs.long.test.ts',
      name: 'after a restore with revisions, jobs keep their keys, and take events that are sent again',
    },
  },
  {
    name: 'late-run-timeout-writes-nothing',
    bug: 'the writes of onTimeout are dropped, so a late writer is accepted',
    edits: edit(
      'steps/wait-for.ts',
      'this.#commit(own, timer, true)',
      'this.#commit({ ...own, operations: [] }, timer, true)',
    ),
    test: late('onTimeout gets a late event, and commits once'),
  },
  {
    name: 'late-run-on-timeout-ignored',
    bug: 'a wait times out without its onTimeout',
    edits: edit(
      'steps/wait-for.ts',
      'onTimeout !== undefined) {',
      'onTimeout !== undefined && execution.others().length < 0) {',
    ),
    test: late('an onTimeout that throws is retried like a check'),
  },
  {
    name: 'late-run-wake-falsely-missing',
    bug: 'a wake-up for a job that was already due is reported as missing',
    edits: edit('steps/wait-for.ts', 'eventMs < dueMs', 'eventMs > 0'),
    test: late('a wake-up for a job that is already due is not reported as missing'),
  },
  {
    name: 'retry-resets-siblings',
    bug: 'a retry of one branch pays the others again',
    edits: edit('steps/rewind.ts', 'if (key !== otherKey) return true', 'if (key !== otherKey) return false'),
    test: ORACLE,
  },
  {
    name: 'retry-trusts-stale-listing',
    bug: 'a second retry keeps a step that depends on the first',
    edits: edit('steps/rewind.ts', 'generation === undefined))', 'generation !== -1))'),
    test: SIBLINGS,
  },
  {
    name: 'retry-forgets-consumed-event',
    bug: 'a retry waits again for an event that it has consumed',
    edits: edit('steps/rewind.ts', 'record.hasWritten === true', 'record.hasWritten === false'),
    test: repair('a retry keeps the result of a wait that has written, unless it names that wait'),
  },
  {
    name: 'retry-dry-run-acts',
    bug: 'a dry run retries the job',
    edits: edit('inspection/inspect.ts', 'if (repair.isDryRun) return plan', 'if (plan.kept.length < 0) return plan'),
    test: SIBLINGS,
  },
  {
    name: 'continue-skips-finally',
    bug: 'a returned job.continue drops the step in finally',
    edits: edit('steps/continuation.ts', '    return promise\n', '    void promise.then()\n    return promise\n'),
    test: ORACLE,
  },
  {
    name: 'nonce-unused',
    bug: 'a job that a restore brings back has new idempotency keys',
    edits: edit('steps/journal.ts', 'this.#header?.keyPrefix ?? this.#run', 'this.#run'),
    test: RESTORED,
  },
  {
    name: 'nonce-kept-by-continue',
    bug: 'each round of a job has the same idempotency keys',
    edits: edit(
      'job-metadata.ts',
      '    nonce,\n    ...(pushedMs',
      '    nonce: metadata.nonce ?? nonce,\n    ...(pushedMs',
    ),
    test: RESTORED,
  },
  {
    name: 'nonce-kept-by-follow-up',
    bug: 'a follow-up has the idempotency keys of the job before it',
    edits: edit(
      'job-metadata.ts',
      'pushedMs, nonce, afterActive',
      'pushedMs, nonce: metadata.nonce ?? nonce, afterActive',
    ),
    test: REUSED,
  },
  {
    name: 'nonce-needs-permission',
    bug: 'a role that lacks the metadata can no longer push a job with an id',
    edits: edit('state/unclaimed.ts', "metadataKey === 'optional' ? optionalPut(put) : put", 'put'),
    test: nonce('a role that lacks the metadata still pushes a job with an id'),
  },
  {
    name: 'nonce-job-with-options-prefetched',
    bug: 'a lost worker costs an attempt of a job that has few, and has not started',
    edits: edit('producer/push-options.ts', '&& !needsMetadata(options) && { isPlain: true }', '&& { isPlain: true }'),
    test: {
      file: 'src/client/queue/worker/batch.long.test.ts',
      name: 'jobs with an id are prefetched like plain ones, unless they have options',
    },
  },
  {
    name: 'nonce-of-tick-ignores-queue',
    bug: 'ticks of two queues share their idempotency keys',
    edits: edit('job-nonce.ts', "['tick', space, name, id]", "['tick', space, id]"),
    test: nonce('equal ticks of two queues have different keys'),
  },
  {
    name: 'nonce-of-child-ignores-retry',
    bug: 'the children of a map that was reset repeat their idempotency keys',
    edits: edit('steps/map.ts', 'journal.keyPrefix, stepLabel(name, record.generation)', 'journal.keyPrefix, name'),
    test: nonce('the children of a map that a retry resets have new keys'),
  },
  {
    name: 'retry-repeats-on-timeout',
    bug: 'a retry repeats the writes of an onTimeout that has returned nothing',
    edits: edit(
      'steps/wait-for.ts',
      'operations.length > 0 && { hasWritten',
      'operations.length > 0 && result !== undefined && { hasWritten',
    ),
    test: repair('a retry does not repeat the writes of an onTimeout'),
  },
  {
    name: 'lost-branch-continues',
    bug: 'a job.continue that a losing branch has prepared replaces the result of the handler',
    edits: edit('steps/run-driver.ts', " && !isWithin(prepared.branch, 'ended')", ''),
    test: repair('a job.continue of a branch that has lost does not replace the result'),
  },
  {
    name: 'declare-forgets-earlier-names',
    bug: 'a schedule fires for ever if the declare that should delete it is interrupted',
    edits: edit('schedules/declare.ts', 'store([...own, ...earlier])', 'store(own)'),
    test: {
      file: 'src/client/queue/schedules/declare.long.test.ts',
      name: 'the next call deletes what an interrupted one has left',
    },
  },
]
