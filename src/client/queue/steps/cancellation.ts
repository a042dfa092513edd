/**
 * The worker's side of `cancel` with `active` (STEP-52). The run's unfinished calls fail with a `StepError`, which is stored
 * like any outcome. Once the handler has continued after it, new calls run as usual, so that it can compensate.
 */
import { pause } from '../session.ts'
import { cancelLostChildren } from './combinators.ts'
import { conclude, nowMsOf, type Execution, type Progress } from './execution.ts'
import { isDecision, MAX_KEPT_FAILURES } from './format.ts'
import { Interruption, type Journal } from './journal.ts'

/** How long the worker that has lost the job has to abort its bodies, before a compensation may overlap them. */
const ABORT_MS = 5_000

/** Undefined if the call is not cancelled. */
export function concludeIfCancelled(execution: Execution): Promise<Progress> | undefined {
  const { attempt, journal, name, record } = execution
  const cancellation = attempt.claim.about?.value.cancellation
  if (cancellation?.run !== journal.run || isDecision(record) || journal.replay.expected() !== undefined)
    return undefined
  const handled = journal
    .written()
    .filter((step) => step.record.isCancelled === true && step.record.order !== undefined)
  const storedAt = journal.revisionOf(name) ?? Infinity
  const isCompensation = handled.some(({ revision }) => revision < storedAt)
  return isCompensation ? undefined : fail(execution, cancellation.wasActive)
}

/** After a step has failed by itself, the cancelled call may be its compensation. Such a run must not vanish. */
export const mayHaveCancelledCompensation = (journal: Journal): boolean =>
  journal
    .written()
    .some(({ record }) => record.state === 'failed' && record.isCancelled !== true && !isDecision(record))

async function fail(execution: Execution, wasActive: boolean): Promise<Progress> {
  const { attempt, name, record, signal } = execution
  if (wasActive) await pause(attempt.session.world, ABORT_MS, signal)
  if (signal.aborted) throw new Interruption()
  await cancelLostChildren(execution, [name])
  const endedMs = nowMsOf(execution)
  const failure = { error: 'the job was cancelled', code: 'cancelled', failedMs: endedMs }
  const failures = [...(record.failures ?? []), failure].slice(-MAX_KEPT_FAILURES)
  return conclude(execution, { ...record, state: 'failed', endedMs, failures, isCancelled: true })
}
