/** How the attempt of a run ends if its handler does not decide that. */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import type { Claim } from '../claims.ts'
import { hasCode } from '../session.ts'
import type { Ending, FailedEnding, Requeue } from '../worker/attempt.ts'
import { mistake, StepError } from './errors.ts'
import { isDecision } from './format.ts'
import { Interruption, type Journal } from './journal.ts'
import type { RunEnding, RunState, Wait } from './run.ts'

/** The suspension's own writes need the rest of a transaction's 128. */
const MAX_GUARDS = 100
const MAX_LISTED_WAITS = 3
const HEADER_WAIT_MS = { first: 1_000, longest: 60_000, total: 3_600_000 } as const

export function faultOf(error: unknown): FailedEnding | Requeue {
  if (error instanceof Interruption) return { type: 'requeue' }
  return { type: 'fail', error, isFinal: hasCode(error, 'invalid-request', 'request-too-large') }
}

/** `unhandled` are the failures after which the handler has called no other step. */
export function attemptEndingOf(ending: RunEnding, journal: Journal, unhandled: RunState['unconfirmed'] = []): Ending {
  if (ending.type === 'fail' && ending.isFinal === true) {
    const step = ending.error instanceof StepError ? ending.error.step : unhandled.find((one) => !isDecision(one))?.name
    const stepAttempts = step === undefined ? undefined : journal.get(step)?.failedAttempts
    return stepAttempts === undefined ? ending : { ...ending, stepAttempts }
  }
  if (ending.type === 'suspend') return suspensionOf(ending.waits, journal)
  if (ending.type !== 'unawaited') return ending
  return faultOf(mistake(`the handler returned before the step ${ending.name} could start`, 'Await every step.'))
}

function suspensionOf(waits: readonly Wait[], journal: Journal): Ending {
  const guards = waits.flatMap((wait) => wait.guards ?? [])
  if (guards.length > MAX_GUARDS) {
    const problem = `the job waits for ${guards.length} keys and ranges at once, above the limit of ${MAX_GUARDS}`
    return faultOf(mistake(problem, 'Wait for them one after the other, or count the events in one key.'))
  }
  const [timer] = waits.filter((wait) => wait.guards === undefined).toSorted((a, b) => a.untilMs - b.untilMs)
  const waitsFor = waits
    .slice(0, MAX_LISTED_WAITS)
    .map(({ name }) => ({ name, kind: journal.get(name)?.kind ?? 'step' }))
  const suspension = { isWakeable: waits.some((wait) => wait.guards !== undefined), ...(timer && { timer }), waitsFor }
  const atMs = Math.ceil(Math.min(...waits.map(({ untilMs }) => untilMs)))
  return { type: 'requeue', atMs, guards, run: { suspension: { ...suspension, dueMs: atMs } } }
}

/** An undo or a restore may still be writing the steps, so the job waits for them, without using an attempt. */
export function withoutHeader({ job, about }: Claim, nowMs: number): FailedEnding | Requeue {
  const { first, longest, total } = HEADER_WAIT_MS
  const headerMissingMs = about?.value.headerMissingMs ?? Math.floor(nowMs)
  const waitedMs = nowMs - headerMissingMs
  if (waitedMs < total)
    return { type: 'requeue', atMs: nowMs + Math.min(longest, Math.max(first, waitedMs)), run: { headerMissingMs } }
  const message = `the steps of the job ${job.key} were deleted: undo that and retry the job, or push it again to repeat them`
  return { type: 'fail', error: new SkeinError(failure('not-found', message)), isFinal: true }
}
