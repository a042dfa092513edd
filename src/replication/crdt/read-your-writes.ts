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
  wait(writes: readonly Dot[], deadlineMs: number, done: (lacking: readonly Dot[]) => void): void
  /** Resumes the calls whose client's earlier writes have now been replicated here. Call after storing changes. */
  stored(): void
  close(): void
}

type ArrivalWait = {
  /** Dot of the first awaited write that this replica lacks. The others are checked only once it has arrived. */
  next: Dot
  readonly writes: readonly Dot[]
  readonly done: (lacking: readonly Dot[]) => void
  readonly timer: Timer
}

export function createReadYourWrites(state: CrdtState): ReadYourWrites {
  const { clock } = state.environment.world
  const waiting = new Set<ArrivalWait>()
  const lackingOf = (writes: readonly Dot[]): readonly Dot[] => writes.filter((dot) => !includes(state.vector, dot))

  const settle = (one: ArrivalWait): void => {
    if (!waiting.delete(one)) return
    one.timer.cancel()
    one.done(lackingOf(one.writes))
  }

  return {
    wait(writes, deadlineMs, done) {
      const lacking = lackingOf(writes)
      const [next] = lacking
      const waitMs = Math.min(MAX_WAIT_MS, (deadlineMs - clock.monotonicMs()) / 2)
      if (next === undefined || waitMs <= 0 || state.isClosed || waiting.size >= MAX_WAITING) return done(lacking)
      const timer = clock.setTimer(waitMs, () => settle(one))
      const one: ArrivalWait = { next, writes: lacking, done, timer }
      waiting.add(one)
      return undefined
    },
    stored() {
      for (const one of Array.from(waiting)) {
        if (!includes(state.vector, one.next)) continue
        const [next] = lackingOf(one.writes)
        if (next === undefined) settle(one)
        else one.next = next
      }
    },
    close() {
      for (const one of Array.from(waiting)) settle(one)
    },
  }
}
