/** `job.sleep`, `job.sleepUntil` and `job.waitFor`. Each stores its deadline when it first waits, so a replay does not extend it. */
import { reportMistake, durationMs, refuse } from '../../../platform/base/index.ts'
import { parseIsoDate } from '../../../protocol/http/index.ts'
import type { Proposal } from '../../keys/transact/store.ts'
import type { TransactionFunction } from '../../keys/transact/types.ts'
import { MAX_DELAY_MS } from '../producer/push-options.ts'
import { backoffMs } from '../session.ts'
import { checkFunction, optionsOf } from './arguments.ts'
import { mistake } from './errors.ts'
import {
  completedRecord,
  conclude,
  finished,
  isDue,
  nowMsOf,
  recordFailure,
  type Execution,
  type StepPlan,
  type Progress,
} from './execution.ts'
import { NO_EFFECTS, type StepCommit } from './journal.ts'
import { occurrenceOf } from './occurrence.ts'
import { asJson } from './result.ts'
import type { Wait } from './run.ts'
import { transactStep } from './step-transact.ts'
import type { JobSteps, WaitForOptions } from './types.ts'

const MIN_EVERY_MS = 100
/** The end of the year 9999. */
const LATEST_DATE_MS = 253_402_300_800_000
/** As a duration this is 31 years, and as a Unix time the year 2001. */
const TIMESTAMP_MS = 1e12
/** After so many conflicts, a check that writes backs off without a worker. */
const MAX_CONFLICTS = 8

const isDelay = (ms: unknown): ms is number => typeof ms === 'number' && Math.abs(ms) <= MAX_DELAY_MS

/** A time in the past is no mistake: `dueMs - Date.now()` is negative in every later replay. */
export function planSleep(time: Parameters<JobSteps['sleep']>[1]): StepPlan {
  const isDate = time instanceof Date
  const ms = isDate ? time.getTime() : typeof time === 'string' ? durationMs(time) : time
  if (ms === undefined || !(isDate ? ms <= LATEST_DATE_MS : isDelay(ms)))
    refuse(
      'invalid-request',
      `job.sleep takes a name and a time such as '3d', milliseconds or a Date object, not ${String(time)}. For a stored date, use job.sleepUntil`,
    )
  if (isDate) return planSleepUntil(time)
  return sleeping((execution) => {
    if (typeof time === 'number' && time >= TIMESTAMP_MS)
      reportTime(execution, 'job.sleep', 'has a timestamp for its duration, and lasts decades: use job.sleepUntil')
    return execution.record.startedMs + ms
  })
}

export function planSleepUntil(time: Parameters<JobSteps['sleepUntil']>[1]): StepPlan {
  const ms = typeof time === 'string' ? parseIsoDate(time) : time instanceof Date ? time.getTime() : time
  if (ms === undefined || !Number.isFinite(ms) || ms > LATEST_DATE_MS)
    refuse(
      'invalid-request',
      `job.sleepUntil takes a name and a Date, Unix milliseconds or an ISO 8601 time with its offset, not ${String(time)}`,
    )
  return sleeping((execution) => {
    if (typeof time === 'number' && time > 0 && time < TIMESTAMP_MS)
      reportTime(
        execution,
        'job.sleepUntil',
        'has a time that is decades past: pass Unix milliseconds, not seconds or a duration',
      )
    return execution.attempt.session.time.clusterMs(ms)
  })
}

function sleeping(deadlineOf: (execution: Execution) => number): StepPlan {
  return {
    kind: 'sleep',
    async execute(given) {
      const { execution, deadlineMs } = withDeadline(given, deadlineOf(given))
      if (!isDue(execution, deadlineMs)) return block(execution, { name: given.name, untilMs: deadlineMs })
      return conclude(execution, completedRecord(execution, undefined), { atMs: deadlineMs, revision: 0 })
    },
  }
}

function reportTime({ attempt: { session } }: Execution, method: string, problem: string): void {
  reportMistake(session.warnSparingly, 'step-delayed', `${method} in the queue ${session.records.name} ${problem}`)
}

function warn({ attempt: { session } }: Execution, method: string, problem: string): void {
  session.warnSparingly('step-delayed', `${method} in the queue ${session.records.name} ${problem}`)
}

export function planWait(check: TransactionFunction<unknown>, given: WaitForOptions): StepPlan {
  checkFunction('job.waitFor', check)
  const { timeoutMs, everyMs = Infinity } = optionsOf('job.waitFor', given, [
    'timeout',
    'timeoutMs',
    'every',
    'everyMs',
  ])
  if (!isDelay(timeoutMs))
    refuse('invalid-request', "job.waitFor needs a timeout of up to a hundred years, as in { timeout: '3d' }")
  if (typeof everyMs !== 'number' || !(everyMs >= MIN_EVERY_MS))
    refuse('invalid-request', `every is at least ${MIN_EVERY_MS} ms`)
  return { kind: 'waitFor', execute: async (execution) => runCheck(execution, check, timeoutMs, everyMs) }
}

async function runCheck(
  given: Execution,
  check: TransactionFunction<unknown>,
  timeoutMs: number,
  everyMs: number,
): Promise<Progress> {
  const { attempt, name, record, runBody, others } = given
  const { execution, deadlineMs } = withDeadline(given, record.startedMs + timeoutMs)
  const isLast = deadlineMs <= nowMsOf(execution)
  const warnUnlessPolling = (problem: string): void => {
    if (everyMs === Infinity) warn(execution, 'job.waitFor', `${problem}, or poll with the option every`)
  }
  const isOver = ({ result }: Proposal<unknown>): boolean => isLast || result !== undefined
  // A check without rivals commits under its key locks, and so must not wait for those that are called meanwhile.
  const alone: Execution = { ...execution, commit: async (outcome, effects) => execution.commit(outcome, effects) }
  let commits = 0
  const mayCommit = (): boolean => commits < MAX_CONFLICTS
  const commit = async (through: Execution, proposal: Proposal<unknown>): Promise<StepCommit | undefined> => {
    commits++
    const wasNotWoken = record.state === 'waiting' && attempt.claim.about?.value.suspension?.isWakeable === true
    const written = await commitCheck(through, check, proposal, deadlineMs)
    if (isLast && wasNotWoken && given.journal.get(name)?.state === 'completed')
      warnUnlessPolling('found its event only at the timeout: commit queue.op.wake(id) with the event')
    return written
  }
  while (mayCommit()) {
    const outcome = await transactStep(
      execution,
      async (tx) => (await runBody(() => check(tx))) ?? undefined,
      async (proposal) => {
        checkUnambiguous(name, proposal.result)
        // A commit waits for the run's other checks, which may need the key locks that this function holds.
        return isOver(proposal) && others().length === 0 && mayCommit() ? commit(alone, proposal) : 'declined'
      },
    )
    if (outcome.type === 'threw') return recordFailure(execution, outcome, {})
    if (outcome.type === 'committed') return finished(execution, outcome.written)
    const { compares: guards } = outcome.proposal
    if (!isOver(outcome.proposal)) {
      if (guards.length === 0) warnUnlessPolling('reads nothing through tx, so it can miss a wake-up: use tx.get')
      return block(execution, { name, untilMs: Math.min(deadlineMs, nowMsOf(execution) + everyMs), guards })
    }
    const written = await commit(execution, outcome.proposal)
    if (written !== undefined) return finished(execution, written)
  }
  return block(execution, { name, untilMs: nowMsOf(execution) + backoffMs(attempt.session.world, commits), guards: [] })
}

/** Without writes, a snapshot is as good as the latest state. Comparing a busy key would never succeed. */
async function commitCheck(
  execution: Execution,
  check: TransactionFunction<unknown>,
  proposal: Proposal<unknown>,
  deadlineMs: number,
): Promise<StepCommit | undefined> {
  const { compares, operations, result, isSnapshot } = proposal
  const readOnly = isSnapshot === true ? NO_EFFECTS : { compares, operations: [] }
  const occurrence = result === undefined ? undefined : await occurrenceOf(execution, check, proposal)
  if (occurrence === undefined || occurrence.atMs >= deadlineMs) {
    const timedOut = { ...completedRecord(execution, undefined), state: 'timed-out' } as const
    return execution.commit(timedOut, readOnly, { atMs: deadlineMs, revision: 0 })
  }
  const completed = completedRecord(execution, asJson(execution.name, result))
  return execution.commit(completed, operations.length > 0 ? proposal : readOnly, occurrence)
}

/** These may mean that the event has not come, or be the event, such as a rejection. Either guess would harm some. */
function checkUnambiguous(name: string, result: unknown): void {
  const isEmptyList = Array.isArray(result) && result.every((item) => item === undefined)
  if (result !== false && !isEmptyList) return
  const problem = `the check of ${name} returned ${isEmptyList ? 'a list without values' : 'false'}, which is ambiguous`
  throw mistake(
    problem,
    'Return undefined to keep waiting, or an object, such as { approved: false }, to end the wait.',
  )
}

function withDeadline(execution: Execution, proposedMs: number): { execution: Execution; deadlineMs: number } {
  const deadlineMs = execution.record.deadlineMs ?? Math.ceil(proposedMs)
  return { execution: { ...execution, record: { ...execution.record, deadlineMs } }, deadlineMs }
}

/** Only consecutive errors count against a check, which may run thousands of times. */
async function block({ journal, name, record }: Execution, wait: Wait): Promise<Progress> {
  const { failedAttempts: _failedAttempts, ...kept } = record
  if (record.state !== 'waiting') await journal.write(name, { ...kept, state: 'waiting' })
  return { type: 'blocked', wait }
}
