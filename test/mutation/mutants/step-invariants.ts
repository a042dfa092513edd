/** A bug against each invariant of durable steps (docs/internals/steps.md). */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const killedBy = (name: string) => ({ file: 'src/client/queue/steps/invariants.long.test.ts', name })
const edit = (file: string, text: string, replacement: string) => [
  { file: `src/client/queue/${file}`, text, replacement },
]

export const STEP_INVARIANT_MUTANTS: readonly Mutant[] = [
  {
    name: 'step-unfenced',
    bug: 'a worker commits a step of a job that it has lost',
    edits: edit('state/runs.ts', '[held, exists(workflows, run),', '[exists(workflows, run),'),
    test: killedBy('a worker that has lost its claim commits no step'),
  },
  {
    name: 'step-resent-commits-twice',
    bug: 'a checkpoint whose response was lost commits again',
    edits: edit('state/runs.ts', 'modRevision.equals(modRevision)', 'modRevision.greaterThan(modRevision - 1)'),
    test: killedBy('a checkpoint that is sent again commits once'),
  },
  {
    name: 'step-contention-repeats-body',
    bug: 'a transaction that conflicts until its timeout repeats the external call',
    edits: edit(
      'steps/step-transact.ts',
      "(error.retryable || error.code === 'contended')",
      "error.retryable && error.code !== 'contended'",
    ),
    test: killedBy('a conflict repeats the transaction, but not the body'),
  },
  {
    name: 'step-inherited',
    bug: 'a follow-up replays the steps of the job before it',
    edits: edit('job-metadata.ts', '{ run: _run, ...metadata }: JobMetadata', '{ ...metadata }: JobMetadata'),
    test: killedBy('a later job with the same id inherits no steps'),
  },
  {
    name: 'step-wake-lost',
    bug: 'a run is suspended although its event has come',
    edits: edit('commit/requeue.ts', '{ guards, asleep, recheck }', '{ guards: [], asleep, recheck }'),
    test: killedBy('an event between the check and the suspension is not lost'),
  },
  {
    name: 'step-replayed-in-call-order',
    bug: 'a replay changes the winner of a race',
    edits: edit('steps/run.ts', 'isNext(phase.order) ? phase.order', 'phase.order !== undefined ? 0'),
    test: killedBy('a race keeps its winner in a replay'),
  },
  {
    name: 'step-fault-is-thrown',
    bug: 'a body can catch an error of the store, and compensate for a step that has committed',
    edits: edit('steps/step.ts', '    }, fault)', '    })'),
    test: killedBy('an error of the store reaches neither the body nor the handler'),
  },
  {
    name: 'step-attempts-add-up',
    bug: 'a long run dies of failures that were far apart',
    edits: edit('steps/journal.ts', 'progressed(claim.about)', 'progressed(undefined)'),
    test: killedBy('each checkpoint restarts the job’s attempts'),
  },
  {
    name: 'step-failure-always-final',
    bug: 'dead.retry replays an unhandled failure',
    edits: edit(
      'steps/journal.ts',
      "given.state === 'timed-out'",
      "given.state === 'timed-out' || given.state === 'failed'",
    ),
    test: killedBy('dead.retry resumes at the failed step'),
  },
  {
    name: 'step-compensated-runs-again',
    bug: 'dead.retry repeats a step that was compensated',
    edits: edit('steps/execution.ts', "isTentative: record.state === 'failed'", 'isTentative: false'),
    test: killedBy('a compensated step never runs again, and replays the same error'),
  },
  {
    name: 'step-resumed-without-header',
    bug: 'a run starts while an undo is still restoring its steps',
    edits: edit('steps/journal.ts', 'if (header === undefined) return false', 'if (header === undefined) return true'),
    test: killedBy('without its header a run waits, and uses no attempt'),
  },
]
