/**
 * The one loop that commits changes to objects, with optimistic concurrency control. A planner does no I/O: from the
 * records that it has seen, it returns the next step. A transaction whose compares fail reads those records again at
 * the same revision, and the planner continues from them.
 */
import type { Err } from '../../platform/base/index.ts'
import type { Clock } from '../../platform/world/index.ts'
import type { Compare, RangeRequest, RangeResponse, RequestOp } from '../../protocol/etcd/index.ts'
import { rangeOp, rangesOf, type CommitOptions, type Frees } from '../metadata/index.ts'
import type { S3Error } from './errors.ts'
import type { Store } from './store.ts'

/** The next step of a change whose result has type R. */
export type Plan<R> =
  | { readonly type: 'finish'; readonly result: R }
  | {
      readonly type: 'read'
      readonly ranges: readonly RangeRequest[]
      readonly onRead: (responses: readonly RangeResponse[]) => Plan<R>
    }
  | {
      readonly type: 'commit'
      readonly compare: readonly Compare[]
      readonly success: readonly RequestOp[]
      /** What to read if a compare fails. */
      readonly reread: readonly RangeRequest[]
      readonly frees: Frees
      readonly onCommit: () => Plan<R>
      readonly onConflict: (responses: readonly RangeResponse[]) => Plan<R>
    }
  | { readonly type: 'if-connected' | 'if-in-time'; readonly next: () => Plan<R> }

export const finish = <R>(result: R): Plan<R> => ({ type: 'finish', result })

/** Continues only while the client is connected. A client that gave up may since have written through another server. */
export const ifConnected = <R>(next: () => Plan<R>): Plan<R> => ({ type: 'if-connected', next })

/** Continues only before the request's deadline. */
export const ifInTime = <R>(next: () => Plan<R>): Plan<R> => ({ type: 'if-in-time', next })

/** Sentinel: the object changed concurrently, so the caller must retry. */
export const CHANGED: Err<S3Error> = {
  ok: false,
  error: { code: 'SlowDown', message: 'The object has changed meanwhile: try again.' },
}

type LoopContext = { readonly store: Store; readonly clock: Pick<Clock, 'monotonicMs'> }

/** Runs a plan. Calls `done` with its result, or `fail` with the store's error or `CHANGED`. */
export function runPlan<R>(
  { store, clock }: LoopContext,
  request: Pick<CommitOptions, 'untilMs' | 'isCancelled'>,
  first: Plan<R>,
  done: (result: R) => void,
  fail: (failed: Err<S3Error>) => void,
): void {
  const run = (plan: Plan<R>): void => {
    switch (plan.type) {
      case 'finish':
        return done(plan.result)
      case 'read':
        return store.read(plan.ranges, request.untilMs, (read) => (read.ok ? run(plan.onRead(read.value)) : fail(read)))
      case 'commit': {
        const txn = { compare: plan.compare, success: plan.success, failure: plan.reread.map(rangeOp) }
        return store.commit(txn, { ...request, frees: plan.frees }, (response) => {
          if (!response.ok) return fail(response)
          if (response.value.succeeded) return run(plan.onCommit())
          return run(plan.onConflict(rangesOf(response.value)))
        })
      }
      case 'if-connected':
        return request.isCancelled?.() === true ? fail(CHANGED) : run(plan.next())
      case 'if-in-time':
        return clock.monotonicMs() >= request.untilMs ? fail(CHANGED) : run(plan.next())
      default:
        plan satisfies never
    }
  }
  run(first)
}
