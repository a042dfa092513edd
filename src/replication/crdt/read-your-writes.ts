/**
 * Read-your-writes across replicas: delays a call until the writes its client made elsewhere have arrived. Otherwise
 * the call would read, overwrite or delete only older values.
 *
 * Guarantees: (1) a call waits at most 500 ms, and at most half the time to its deadline; (2) it then proceeds, to stay
 * available in a partition; (3) the number of waiting calls is bounded.
 */
import type { Dot } from '../../protocol/wire/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { CrdtState } from './state.ts'
import { includes } from './version-vector.ts'

/** Maximum read-your-writes wait: long enough for a third replica to relay (250 ms) a write whose origin is down. */
const MAX_WAIT_MS = 500
/** Limit on calls waiting for their client's earlier writes. Further calls proceed without waiting. */
const MAX_WAITING = 4_096

export interface ReadYourWrites {
  /** Calls back once this replica has `writes`, or on timeout with the dots still missing. */
  wait(writes: readonly Dot[], deadlineMs: number, done: (missing: readonly Dot[]) => void): void
  /** Resumes the calls whose client's earlier writes have now been replicated here. Call after storing changes. */
  onStored(): void
  close(): void
}

type ArrivalWait = {
  /** Dot of the first awaited write that this replica lacks. The others are checked only once it has arrived. */
  next: Dot
  readonly writes: readonly Dot[]
  readonly done: (missing: readonly Dot[]) => void
  readonly timer: Timer
}

export function createReadYourWrites(state: CrdtState): ReadYourWrites {
  const { clock } = state.environment.world
  const waiting = new Set<ArrivalWait>()
  const missingOf = (writes: readonly Dot[]): readonly Dot[] => writes.filter((dot) => !includes(state.vector, dot))

  const settle = (waiter: ArrivalWait): void => {
    if (!waiting.delete(waiter)) return
    waiter.timer.cancel()
    waiter.done(missingOf(waiter.writes))
  }

  return {
    wait(writes, deadlineMs, done) {
      const missing = missingOf(writes)
      const [next] = missing
      const waitMs = Math.min(MAX_WAIT_MS, (deadlineMs - clock.monotonicMs()) / 2)
      if (next === undefined || waitMs <= 0 || state.isClosed || waiting.size >= MAX_WAITING) return done(missing)
      const timer = clock.setTimer(waitMs, () => settle(waiter))
      const waiter: ArrivalWait = { next, writes: missing, done, timer }
      waiting.add(waiter)
      return undefined
    },
    onStored() {
      for (const waiter of Array.from(waiting)) {
        if (!includes(state.vector, waiter.next)) continue
        const [next] = missingOf(waiter.writes)
        if (next === undefined) settle(waiter)
        else waiter.next = next
      }
    },
    close() {
      for (const waiter of Array.from(waiting)) settle(waiter)
    },
  }
}
