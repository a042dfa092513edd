/** `job.sleep` and `job.sleepUntil`, and what `job.waitFor` shares with them. Each stores its deadline when it first waits, for all replays. */
import { durationMs, refuse, refuseMistake } from '../../../platform/base/index.ts'
import { parseIsoDate } from '../../../protocol/http/index.ts'
import { MAX_DELAY_MS } from '../producer/push-options.ts'
import { optionsOf } from './arguments.ts'
import { CHANGE_OPTIONS, checkChange, type CodeChange } from './divergence.ts'
import { completedRecord, conclude, isDue, timerAt, type Execution, type Progress, type StepPlan } from './execution.ts'
import type { Wait } from './run.ts'
import type { JobSteps } from './types.ts'

/** The end of the year 9999. */
const LATEST_DATE_MS = 253_402_300_800_000
/** As a duration this is 31 years, and as a Unix time the year 2001. */
const TIMESTAMP_MS = 1e12

export const isDelay = (ms: unknown): ms is number => typeof ms === 'number' && Math.abs(ms) <= MAX_DELAY_MS

/** A time in the past is no mistake: `dueMs - Date.now()` is negative in every later replay. */
export function planSleep(time: Parameters<JobSteps['sleep']>[1], given?: CodeChange): StepPlan {
  const isDate = time instanceof Date
  const ms = isDate ? time.getTime() : typeof time === 'string' ? durationMs(time) : time
  if (ms === undefined || !(isDate ? ms <= LATEST_DATE_MS : isDelay(ms)))
    refuse(
      'invalid-request',
      `job.sleep takes a name and a time such as '3d', milliseconds or a Date object, not ${String(time)}. For a stored date, use job.sleepUntil`,
    )
  if (isDate) return planSleepUntil(time, given)
  return sleeping(given, (execution) => {
    if (typeof time === 'number' && time >= TIMESTAMP_MS)
      refuseTime(execution, 'job.sleep', 'has a timestamp for its duration, and lasts decades: use job.sleepUntil')
    return execution.record.startedMs + ms
  })
}

export function planSleepUntil(time: Parameters<JobSteps['sleepUntil']>[1], given?: CodeChange): StepPlan {
  const ms = typeof time === 'string' ? parseIsoDate(time) : time instanceof Date ? time.getTime() : time
  if (ms === undefined || !Number.isFinite(ms) || ms > LATEST_DATE_MS)
    refuse(
      'invalid-request',
      `job.sleepUntil takes a name and a Date, Unix milliseconds or an ISO 8601 time with its offset, not ${String(time)}`,
    )
  return sleeping(given, (execution) => {
    if (typeof time === 'number' && time > 0 && time < TIMESTAMP_MS)
      refuseTime(
        execution,
        'job.sleepUntil',
        'has a time that is decades past: pass Unix milliseconds, not seconds or a duration',
      )
    return execution.attempt.session.time.clusterMs(ms)
  })
}

function sleeping(options: CodeChange | undefined, deadlineOf: (execution: Execution) => number): StepPlan {
  return {
    kind: 'sleep',
    ...checkChange(optionsOf('job.sleep', options, CHANGE_OPTIONS)),
    async execute(given) {
      const { execution, deadlineMs } = withDeadline(given, deadlineOf(given))
      if (!isDue(execution, deadlineMs)) return block(execution, { name: given.name, untilMs: deadlineMs })
      return conclude(execution, completedRecord(execution, undefined), timerAt(execution, deadlineMs))
    },
  }
}

function refuseTime({ attempt: { session } }: Execution, method: string, problem: string): never {
  return refuseMistake('wrong-time', `${method} in the queue ${session.records.name} ${problem}`)
}

export function withDeadline(execution: Execution, proposedMs: number): { execution: Execution; deadlineMs: number } {
  const deadlineMs = execution.record.deadlineMs ?? Math.ceil(proposedMs)
  return { execution: { ...execution, record: { ...execution.record, deadlineMs } }, deadlineMs }
}

/** Only consecutive errors count against a check, which may run thousands of times. */
export async function block({ journal, name, record }: Execution, wait: Wait): Promise<Progress> {
  const { failedAttempts: _failedAttempts, ...kept } = record
  if (record.state !== 'waiting') await journal.write(name, { ...kept, state: 'waiting' })
  return { type: 'blocked', wait }
}
