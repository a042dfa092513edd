/** Explains a run's steps to an operator. The CLI and the console share the words and the time axis. */
import type { CallOptions } from '../../rpc/index.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import { describeFailure, failureIn } from '../job-failure.ts'
import { recordsOf } from '../key-layout.ts'
import { hasCode } from '../session.ts'
import { metadataIn } from './inspect.ts'
import { isPending, type RunStatus, type StepStatus } from './timeline.ts'

const MAX_LISTED_CHILDREN = 10

/** What a step waits for, or how it has fared. Empty if it has simply completed. */
export function describeStep(step: StepStatus, formatTime: (ms: number) => string): string {
  const { kind, state, deadlineMs, retryMs, failures, children } = step
  const parts: string[] = []
  if (children !== undefined) {
    const { count, queue, failed = 0 } = children
    const jobs = `${count} ${count === 1 ? 'job' : 'jobs'} in ${queue}`
    parts.push(state === 'waiting' ? `waits for ${jobs}` : failed > 0 ? `${failed} of ${jobs} failed` : jobs)
  } else if (state === 'waiting' && deadlineMs !== undefined)
    parts.push(`${kind === 'sleep' ? 'sleeps' : 'waits for its event'} until ${formatTime(deadlineMs)}`)
  if (step.winner !== undefined) parts.push(`decided by ${step.winner}`)
  if (step.ignoredKey !== undefined) parts.push(`ignored ${step.ignoredKey}, which came after the deadline`)
  if (state === 'retrying' && retryMs !== undefined) parts.push(`retries at ${formatTime(retryMs)}`)
  const last = failures.at(-1)
  if (last !== undefined) parts.push(`${state === 'failed' ? '' : 'last error: '}${describeFailure(last)}`)
  return parts.join('; ')
}

/** What a delayed job with steps waits for. */
export function describeSuspension({ waitsFor }: RunStatus): string {
  const verbs: Partial<Record<StepStatus['kind'], string>> = {
    step: 'retries',
    sleep: 'sleeps in',
    map: 'awaits the jobs of',
  }
  return waitsFor.map(({ name, kind }) => `${verbs[kind] ?? 'waits for'} “${name}”`).join(', ') || 'has begun its steps'
}

/** A step's duration so far, and its start and end as fractions of the run's. */
export type StepSpan = { readonly durationMs: number; readonly from: number; readonly to: number }
type StepAxis = { readonly fromMs: number; readonly toMs: number; readonly spanOf: (step: StepStatus) => StepSpan }

export function stepAxis(steps: readonly StepStatus[], nowMs: number): StepAxis {
  // The clocks of the workers and the operator may differ.
  const endOf = (step: StepStatus): number => Math.max(step.startedMs, isPending(step) ? nowMs : (step.endedMs ?? 0))
  const fromMs = steps[0]?.startedMs ?? nowMs
  const toMs = steps.reduce((latestMs, step) => Math.max(latestMs, endOf(step)), fromMs + 1)
  const placeOf = (ms: number): number => (ms - fromMs) / (toMs - fromMs)
  return {
    fromMs,
    toMs,
    spanOf: (step) => ({
      durationMs: endOf(step) - step.startedMs,
      from: placeOf(step.startedMs),
      to: placeOf(endOf(step)),
    }),
  }
}

/** The first dead and the first unfinished children of a map. None if the user may not read their queue. */
export async function notableChildren(
  client: StoreCalls,
  { queue, prefix }: NonNullable<StepStatus['children']>,
  options?: CallOptions,
): Promise<readonly { readonly id: string; readonly state: 'dead' | 'unfinished'; readonly error: string }[]> {
  const { why, about } = recordsOf(client, queue)
  const found = []
  try {
    for (const [state, view] of [
      ['dead', why],
      ['unfinished', about],
    ] as const)
      for (const entry of await view.scan({ ...options, prefix, limit: MAX_LISTED_CHILDREN }).all()) {
        const { failure } = failureIn(metadataIn(entry))
        found.push({ id: entry.key, state, error: failure === undefined ? '' : describeFailure(failure) })
      }
  } catch (error) {
    if (!hasCode(error, 'permission-denied')) throw error
  }
  return found
}
