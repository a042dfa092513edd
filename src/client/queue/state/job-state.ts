/**
 * The states of a job. The files of this folder are pure, and return the guards and writes of every transition between
 * them. No other file of the client writes a job's keys, except those of the BullMQ back end.
 *
 *   unclaimed.ts     push, replace, promote and cancel
 *   claimed.ts       complete, retry, requeue and dead-letter
 *   finished.ts      dead jobs and retained records, which are no states: they stay beside a later job with their id
 *   segments.ts      packed jobs
 *   runs.ts          durable steps, with wake.ts
 *   reverted.ts      undo
 *
 * `state-table.long.test.ts` has the result of every call in every state.
 */

/** The state of the unfinished job with some id. `V` is what the caller has read of its value. */
export type LiveState<V> =
  | { readonly type: 'absent' }
  /** A run between two steps. It is stored and reported like a delayed job, but has had effects. */
  | { readonly type: 'suspended'; readonly value: V }
  | { readonly type: 'delayed'; readonly value: V }
  | { readonly type: 'in-segment' | 'in-batch'; readonly value: V }
  | {
      readonly type: 'waiting' | 'active'
      readonly value: V
      /** The value of a push with `afterActive`, which runs once this job has ended. It counts as a delayed job. */
      readonly followUp: V | undefined
    }

/** Where an id occurs, at one revision. */
type JobPlaces<V> = {
  /** `jobs/ID` */
  readonly ready: V | undefined
  /** `later/ID` */
  readonly later: V | undefined
  readonly isClaimed?: boolean
  /** Whether `about/ID` names a run. */
  readonly hasRun: boolean
  readonly inSegment?: V | undefined
  readonly inBatch?: V | undefined
}

/** A claim whose job was deleted counts for nothing. */
export function stateOf<V>({ ready, later, isClaimed, hasRun, inSegment, inBatch }: JobPlaces<V>): LiveState<V> {
  if (inBatch !== undefined) return { type: 'in-batch', value: inBatch }
  if (ready !== undefined) return { type: isClaimed === true ? 'active' : 'waiting', value: ready, followUp: later }
  if (inSegment !== undefined) return { type: 'in-segment', value: inSegment }
  return later === undefined ? { type: 'absent' } : { type: hasRun ? 'suspended' : 'delayed', value: later }
}

/** Whether the job itself is in `later/`. */
export function isLater<V>(
  state: LiveState<V>,
): state is { readonly type: 'delayed' | 'suspended'; readonly value: V } {
  return state.type === 'delayed' || state.type === 'suspended'
}

export function followUpOf<V>(state: LiveState<V>): V | undefined {
  return state.type === 'waiting' || state.type === 'active' ? state.followUp : undefined
}

/** The value that is due at some time: that of a delayed job, or of a follow-up. */
export function laterValueOf<V>(state: LiveState<V>): V | undefined {
  return isLater(state) ? state.value : followUpOf(state)
}

/** The value of a job that is waiting or active, packed or not. */
export function readyValueOf<V>(state: LiveState<V>): V | undefined {
  return state.type === 'absent' || isLater(state) ? undefined : state.value
}
