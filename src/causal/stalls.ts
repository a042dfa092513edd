/** Tells when a copy has taken no writes for a while because of its disk, and when it takes them again. */
import type { Clock, Timer } from '../world/index.ts'

/** Writes that wait for less time are usual, and nobody calls that an outage. */
const STALL_MS = 1_000

export interface Stalls {
  /** A write waits, or would be refused. */
  waits(): void
  /** Writes were stored, or nothing keeps them from it any more. */
  moved(): void
  close(): void
}

/** `tell` is called with the monotonic time at which a stall began, and with undefined at its end. */
export function createStalls(clock: Clock, tell: (sinceMs: number | undefined) => void): Stalls {
  let sinceMs: number | undefined
  let isTold = false
  let timer: Timer | undefined

  // One timer serves all writes of a second, because setting one for each would slow them down.
  const look = (): void => {
    timer = undefined
    if (sinceMs === undefined || isTold) return
    const restMs = sinceMs + STALL_MS - clock.monotonicMs()
    isTold = restMs <= 0
    if (isTold) tell(sinceMs)
    else timer = clock.setTimer(restMs, look)
  }

  return {
    waits() {
      if (sinceMs !== undefined) return
      sinceMs = clock.monotonicMs()
      timer ??= clock.setTimer(STALL_MS, look)
    },
    moved() {
      sinceMs = undefined
      if (isTold) tell(undefined)
      isTold = false
    },
    close: () => timer?.cancel(),
  }
}
