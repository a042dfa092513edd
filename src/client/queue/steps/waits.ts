/** `job.sleep` and `job.waitFor`. Each stores its deadline when it first waits, so a replay does not extend it. */
import { durationMs, refuse } from '../../../platform/base/index.ts'
import type { TransactionFunction } from '../../keys/transact/types.ts'
import { MAX_DELAY_MS } from '../producer/push-options.ts'
import { checkFunction, optionsOf } from './arguments.ts'
import { mistake } from './errors.ts'
import {
  completedRecord,
  finished,
  isDue,
  nowMsOf,
  recordFailure,
  type Execution,
  type StepPlan,
  type Progress,
} from './execution.ts'
import { asJson } from './result.ts'
import type { Wait } from './run.ts'
import { transactStep } from './step-transact.ts'
import type { JobSteps, WaitForOptions } from './types.ts'

const MIN_EVERY_MS = 100
/** The end of the year 9999. */
const LATEST_DATE_MS = 253_402_300_800_000

const isDelay = (ms: unknown): ms is number => typeof ms === 'number' && Math.abs(ms) <= MAX_DELAY_MS

/** A time in the past is no mistake: `dueMs - Date.now()` is negative in every later replay. */
export function planSleep(time: Parameters<JobSteps['sleep']>[1]): StepPlan {
  const isDate = time instanceof Date
  const ms = isDate ? time.getTime() : typeof time === 'string' ? durationMs(time) : time
  if (ms === undefined || !(isDate ? ms <= LATEST_DATE_MS : isDelay(ms)))
    refuse(
      'invalid-request',
      `job.sleep takes a name and a time such as '3d', milliseconds or a Date object, not ${String(time)}`,
    )
  return {
    kind: 'sleep',
    async execute(given) {
      const { attempt, journal, name, record } = given
      const { execution, deadlineMs } = withDeadline(
        given,
        isDate ? attempt.session.time.clusterMs(ms) : record.startedMs + ms,
      )
      if (!isDue(execution, deadlineMs)) return block(execution, { name, untilMs: deadlineMs })
      return finished(execution, await journal.write(name, completedRecord(execution, undefined)))
    },
  }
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
  const { attempt, journal, name, record, runBody } = given
  const { execution, deadlineMs } = withDeadline(given, record.startedMs + timeoutMs)
  const isLast = deadlineMs <= nowMsOf(execution)
  const outcome = await transactStep(
    execution,
    async (tx) => (await runBody(() => check(tx))) ?? undefined,
    async ({ compares, operations, result }) => {
      checkUnambiguous(name, result)
      const completed = completedRecord(execution, asJson(name, result))
      if (result !== undefined) return journal.commit(name, completed, { compares, operations })
      return isLast
        ? journal.commit(name, { ...completed, state: 'timed-out' }, { compares, operations: [] })
        : 'declined'
    },
  )
  const warn = (problem: string): void => {
    const { warnSparingly, records } = attempt.session
    if (everyMs === Infinity)
      warnSparingly(
        'step-delayed',
        `job.waitFor in the queue ${records.name} ${problem}, or poll with the option every`,
      )
  }
  switch (outcome.type) {
    case 'threw':
      return recordFailure(execution, outcome, {})
    case 'committed': {
      const wasNotWoken = record.state === 'waiting' && attempt.claim.about?.value.suspension?.isWakeable === true
      if (isLast && wasNotWoken && outcome.result !== undefined)
        warn('found its event only at the timeout: commit queue.op.wake(id) with the event')
      return finished(execution, outcome.written)
    }
    case 'declined':
      if (outcome.compares.length === 0) warn('reads nothing through tx, so it can miss a wake-up: use tx.get')
      return block(execution, {
        name,
        untilMs: Math.min(deadlineMs, nowMsOf(execution) + everyMs),
        guards: outcome.compares,
      })
    default:
      return outcome satisfies never
  }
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
