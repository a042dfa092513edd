/** What a transaction's operations on one job would do if each were a call of its own. It is pure. */
import { startOf, type PushOutcome, type PushTimes } from './push-options.ts'

export type JobCall =
  | { readonly type: 'push'; readonly value: Uint8Array; readonly options: PushTimes & { readonly replace?: boolean } }
  | { readonly type: 'cancel' | 'promote' | 'wake' }

export type PushCall = Extract<JobCall, { readonly type: 'push' }>

export type SequenceState = {
  /** The job with this id. `stored` is the one from before the transaction. */
  readonly job: PushCall | 'stored' | undefined
  readonly isDelayed: boolean
  readonly isWakeable: boolean
  /** A run that is `paused` between two steps has no worker, but cannot be cancelled or replaced either. */
  readonly worker: 'none' | 'paused' | 'running'
  /** Whether it has begun its steps. */
  readonly isRun: boolean
  readonly followUp: { readonly push: PushCall | 'stored'; readonly dueMs: number | 'stored' } | undefined
  /** Which call has ended the delay of the stored job. */
  readonly movedBy: 'promote' | 'wake' | undefined
}

export const NO_JOB: SequenceState = {
  job: undefined,
  isDelayed: false,
  isWakeable: false,
  worker: 'none',
  isRun: false,
  followUp: undefined,
  movedBy: undefined,
}

/**
 * Two outcomes fail the transaction. `active` is a replacement of an active job or a run. `uncancelled` is a cancellation
 * of a run, or a push that would be a duplicate of the active job that a cancellation has spared.
 */
type CallOutcome = Pick<PushOutcome, 'isNew'> | boolean | 'active' | 'uncancelled'

export function runSequence(
  initial: SequenceState,
  calls: readonly JobCall[],
  nowMs: number,
): { readonly state: SequenceState; readonly outcomes: readonly CallOutcome[] } {
  let state = initial
  let isSpared = false
  const outcomes = calls.map((call): CallOutcome => {
    if (call.type === 'cancel' && state.isRun) return 'uncancelled'
    if (call.type === 'push' && call.options.replace !== true && isSpared) return 'uncancelled'
    isSpared ||= call.type === 'cancel' && state.worker !== 'none'
    const [next, outcome] = call.type === 'push' ? afterPush(state, call, nowMs) : afterChange(state, call.type, nowMs)
    state = next
    return outcome
  })
  return { state, outcomes }
}

function afterPush(state: SequenceState, push: PushCall, nowMs: number): readonly [SequenceState, CallOutcome] {
  const { replace, afterActive } = push.options
  const isNew = state.job === undefined
  const dueMs = startOf(push.options, nowMs) ?? Math.floor(nowMs)
  if (!isNew && replace !== true) return [state, { isNew }]
  if (state.worker === 'running' && afterActive === true)
    return [{ ...state, followUp: { push, dueMs: state.followUp?.dueMs ?? dueMs } }, { isNew }]
  if (state.worker !== 'none') return [state, 'active']
  return [{ ...NO_JOB, job: push, isDelayed: dueMs > nowMs }, { isNew }]
}

function afterChange(
  state: SequenceState,
  type: 'cancel' | 'promote' | 'wake',
  nowMs: number,
): readonly [SequenceState, boolean] {
  const { job, followUp } = state
  const moved = { ...state, isDelayed: false, isWakeable: false }
  switch (type) {
    case 'cancel':
      if (state.worker !== 'none') return [{ ...state, followUp: undefined }, followUp !== undefined]
      return [NO_JOB, job !== undefined]
    case 'promote':
      if (followUp !== undefined) return [{ ...state, followUp: { ...followUp, dueMs: Math.floor(nowMs) } }, true]
      if (!state.isDelayed) return [state, false]
      return [typeof job === 'object' ? { ...moved, job: undelayed(job) } : { ...moved, movedBy: type }, true]
    case 'wake':
      return state.isWakeable ? [{ ...moved, movedBy: type }, true] : [state, false]
    default:
      return type satisfies never
  }
}

function undelayed(push: PushCall): PushCall {
  const { delayMs: _delayMs, at: _at, atMs: _atMs, ...options } = push.options
  return { ...push, options }
}
