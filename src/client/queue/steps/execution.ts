/** What every kind of step shares: its context, the record that it continues, and what a thrown error leads to. */
import { metadataOf } from '../claims.ts'
import { retryDelayMs } from '../commit/retry-backoff.ts'
import { describeThrown } from '../job-failure.ts'
import type { AttemptOptions } from '../job-metadata.ts'
import type { AttemptDriver } from '../worker/attempt-driver.ts'
import type { FailedEnding } from '../worker/attempt.ts'
import type { CodeChange, Divergence } from './divergence.ts'
import type { EventClock, Occurrence } from './event-clock.ts'
import { isDecision, MAX_KEPT_FAILURES, type EnclosingBranches, type StepKind, type StepRecord } from './format.ts'
import { Interruption, NO_EFFECTS, type Effects, type Journal, type StepCommit } from './journal.ts'
import type { RunEvent } from './run.ts'

/** A commit that `isAlone` has key locks, and so must not wait for checks that are called meanwhile. */
export type DatedOutcome = Occurrence & { readonly isAlone?: boolean }

/** One start of a call. */
export type Execution = {
  readonly attempt: AttemptDriver
  readonly journal: Journal
  readonly clock: EventClock
  readonly divergence: Divergence
  readonly name: string
  readonly branch: EnclosingBranches | undefined
  /** The stored record without its backoff, or a new one. */
  readonly record: StepRecord
  /** Runs the application's code, inside which no step may be called. */
  readonly runBody: <R>(body: () => R, signal?: AbortSignal) => Promise<Awaited<R>>
  /** Ends the attempt with an error that the application must not catch. Never settles. */
  readonly fault: (error: unknown) => Promise<never>
  /** Aborted once the call has lost a race, or the attempt has ended. */
  readonly signal: AbortSignal
  /** The names of the run's other unfinished calls. */
  readonly others: () => readonly string[]
  /** Commits the call's outcome when its turn has come. Resolves with undefined if a compare fails. */
  readonly commit: (record: StepRecord, effects: Effects, occurrence?: DatedOutcome) => Promise<StepCommit | undefined>
  /** Stores the call's failure if its job is cancelled. */
  readonly concludeIfCancelled: (execution: Execution) => Promise<Progress> | undefined
  /** Resolves when it is the turn of a backoff that has ended. A deadline may have come first. */
  readonly awaitBackoff: (occurrence: Occurrence) => Promise<void>
}

export type Progress = Extract<RunEvent, { readonly type: 'finished' | 'blocked' }>

/** A checked call. If `execute` rejects, that is a fault, and no outcome of the step. */
export type StepPlan = CodeChange & {
  readonly kind: StepKind
  readonly execute: (execution: Execution) => Promise<Progress>
  /** Throws if the call differs from the stored one. */
  readonly compare?: (name: string, stored: StepRecord) => void
}

export const nowMsOf = ({ attempt }: Pick<Execution, 'attempt'>): number =>
  Math.floor(attempt.session.world.clock.wallMs())

/** `promote` may have ended the timer early. */
export const timerAt = (context: Pick<Execution, 'attempt'>, atMs: number): Occurrence => ({
  atMs,
  revision: 0,
  eventMs: Math.min(atMs, nowMsOf(context)),
})

export const finished = ({ name }: Execution, { order }: StepCommit): Progress => ({
  type: 'finished',
  name,
  order,
  isTentative: false,
})

export function completedRecord(execution: Execution, result: unknown): StepRecord {
  const { hasKeyPrefix: _hasKeyPrefix, ...record } = execution.record
  return { ...record, state: 'completed', endedMs: nowMsOf(execution), result }
}

/** Commits an outcome that has no effects. */
export async function conclude(execution: Execution, record: StepRecord, occurrence?: Occurrence): Promise<Progress> {
  const written = await execution.commit(record, NO_EFFECTS, occurrence)
  if (written === undefined) throw new Interruption()
  return { type: 'finished', name: execution.name, order: written.order, isTentative: record.state === 'failed' }
}

/** The stored record, or a new one. */
function recordOf(context: Omit<Execution, 'record'>, plan: StepPlan): StepRecord {
  const { journal, divergence, name, branch } = context
  const { kind, was } = plan
  const stored = journal.get(name)
  if (stored !== undefined && stored.isReset !== true) return stored
  const overtaken = divergence.overtakenBy(plan)
  return {
    kind,
    state: 'running',
    ...(branch !== undefined && { branch }),
    ...(kind === 'step' && journal.keyPrefix !== journal.run && { hasKeyPrefix: true }),
    startedMs: nowMsOf(context),
    ...(stored?.generation !== undefined && { generation: stored.generation }),
    ...(journal.replay.expected() !== undefined && { isInserted: true }),
    ...(overtaken.length > 0 && { overtaken }),
    ...(was !== undefined && was !== name && { was }),
  }
}

export async function execute(context: Omit<Execution, 'record'>, plan: StepPlan): Promise<Progress> {
  const { journal, divergence, name, signal } = context
  await journal.open()
  const isUnknown = journal.get(name) === undefined && !isDecision(plan)
  const isPassed = isUnknown && divergence.displacedBy(plan.kind) !== undefined
  if (isPassed && plan.ifPassed === undefined) await divergence.check(name, plan.kind, signal)
  journal.checkHeld()
  if (signal.aborted) throw new Interruption()
  const {
    retryMs,
    endedMs: _endedMs,
    eventMs: _eventMs,
    isCancelled: _isCancelled,
    ...record
  } = recordOf(context, plan)
  if (isPassed && plan.ifPassed === 'skip')
    return conclude({ ...context, record }, { ...record, state: 'completed', endedMs: record.startedMs })
  const { kept } = journal.get(name) ?? {}
  if (kept !== undefined && plan.kind === 'waitFor') {
    const { eventMs, ...outcome } = kept
    const again = { ...record, ...outcome, endedMs: record.startedMs, hasWritten: true }
    return conclude({ ...context, record }, again, timerAt(context, eventMs))
  }
  const cancelled = context.concludeIfCancelled({ ...context, record })
  if (cancelled !== undefined) return cancelled
  if (retryMs !== undefined && !isDue(context, retryMs)) return { type: 'blocked', wait: { name, untilMs: retryMs } }
  if (retryMs !== undefined && plan.kind === 'step') await context.awaitBackoff(timerAt(context, retryMs))
  return plan.execute({ ...context, record: record.state === 'failed' ? { ...record, failedAttempts: 0 } : record })
}

/** Whether a timer has expired, or `promote` has ended it. */
export function isDue(context: Pick<Execution, 'attempt' | 'name'>, untilMs: number): boolean {
  const { isPromoted, timer } = context.attempt.claim.about?.value.suspension ?? {}
  return (
    untilMs <= nowMsOf(context) || (isPromoted === true && timer?.name === context.name && timer.untilMs === untilMs)
  )
}

/** Stores a failed attempt of a step, which then backs off, or has failed for good. */
export async function recordFailure(
  execution: Execution,
  { error, isFinal, delayMs }: Omit<FailedEnding, 'type'>,
  options: AttemptOptions,
): Promise<Progress> {
  const { attempt, journal, name, record } = execution
  if (execution.signal.aborted) throw new Interruption()
  const { session } = attempt
  const { normalizeStack, name: worker } = session.world
  const policy = { ...metadataOf(attempt.claim), ...options }
  const failedMs = nowMsOf(execution)
  const failedAttempts = (record.failedAttempts ?? 0) + 1
  const failure = {
    ...describeThrown(error, normalizeStack),
    failedMs,
    attempt: failedAttempts,
    ...(worker !== undefined && { worker }),
  }
  const failed = {
    ...record,
    failedAttempts,
    failures: [...(record.failures ?? []), failure].slice(-MAX_KEPT_FAILURES),
  }

  const willRetry = isFinal !== true && failedAttempts < policy.attempts
  const retryMs = Math.ceil(failedMs + (delayMs ?? retryDelayMs(session, policy, failedAttempts)))
  if (willRetry) await journal.write(name, { ...failed, state: 'retrying', retryMs })
  const outcome = willRetry ? undefined : await conclude(execution, { ...failed, state: 'failed', endedMs: failedMs })
  attempt.owner?.onOutcome?.(attempt, { type: 'step-failed', step: name, attempt: failedAttempts, willRetry, error })
  if (outcome !== undefined) return outcome
  attempt.notify({ type: 'step-retried', step: name, error })
  return { type: 'blocked', wait: { name, untilMs: retryMs } }
}
