/**
 * A queue must drain in a full store, which has room only for what an active job needs to finish. So a worker keeps its
 * locks in memory, where the claim's lease backs them, and a completed job is removed instead of kept. Once that room is
 * used up too, an attempt whose end needs a write leaves its job active, until a stall check can requeue it.
 */
import { isStoreFull } from '../../platform/base/index.ts'
import type { Session } from './session.ts'

/** A `catch` handler for a write that the queue can do without. `loss` completes the warning. */
export function skipIfFull(session: Session, loss: string): (error: unknown) => undefined {
  return (error) => {
    if (!isStoreFull(error)) throw error
    session.warn('quota-exceeded', `the store is full, so BullMQ ${loss}`)
  }
}
