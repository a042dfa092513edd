/** The events that a worker reports through `onEvent`, as a function of an attempt's transitions. */
import type { Job } from './job-types.ts'
import type { AttemptEvent, AttemptState } from './attempt.ts'

/** What has happened to an attempt. */
export type AttemptOutcome =
  | {
      /** `started`: the handler is about to run. `lost`: the claim has expired, and another worker may have the job. */
      readonly type: 'started' | 'lost'
    }
  | {
      /** The completion is committed. */
      readonly type: 'completed'
      /** What the handler returned beside its operations. */
      readonly result: unknown
    }
  | {
      /** The failure is committed. `failed`: the job will be retried. `dead`: it is dead-lettered. */
      readonly type: 'failed' | 'dead'
      /** Why the attempt failed. */
      readonly error: unknown
    }
  | {
      /** An attempt of one of the job's steps has failed, and that is committed. */
      readonly type: 'step-failed'
      /** The step's name. */
      readonly step: string
      /** The number of the step's attempt, from 1. */
      readonly attempt: number
      /** If false, the handler gets a `StepError`. */
      readonly willRetry: boolean
      /** What the step threw. */
      readonly error: unknown
    }

/** What a worker passes to `onEvent`. A requeue, a suspension or a cancellation has no event. */
export type WorkerEvent<T, R = unknown> = AttemptOutcome & {
  /** The job, as its handler got it. */
  readonly job: Job<T, R>
}

export function outcomeOf(before: AttemptState, event: AttemptEvent, after: AttemptState): AttemptOutcome | undefined {
  if (before.handler === 'none' && after.handler === 'running') return { type: 'started' }
  if (before.type === 'ended' || after.type !== 'ended') return undefined
  if (event.type === 'committed' && before.type !== 'held') {
    const { ending } = before
    if (ending.type === 'complete')
      return ending.isCancelled === true ? undefined : { type: 'completed', result: ending.result }
    return ending.type === 'fail' ? { type: event.isDead ? 'dead' : 'failed', error: ending.error } : undefined
  }
  const isLoss = event.type === 'claim-lost' ? event.by === 'loss' : event.type === 'rejected' && event.kind === 'loss'
  const wasReported = before.type === 'requested' && before.isLost === true
  return isLoss && !wasReported && before.handler !== 'none' ? { type: 'lost' } : undefined
}
