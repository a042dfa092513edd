/** Detects write stalls caused by a replica's disk, and reports their start and end. */
import type { Clock, Timer } from '../../platform/world/index.ts'

/** Shorter write delays are normal and not reported as a stall. */
const STALL_MS = 1_000

export interface Stalls {
  /** Records that a write is waiting for the disk, or would be rejected because it is full. */
  onWaiting(): void
  /** Records that writes are making progress again, which ends a write stall. */
  onProgress(): void
  close(): void
}

/** Calls `report` with a write stall's monotonic start time, and with undefined when it clears. */
export function createStalls(clock: Clock, report: (sinceMs: number | undefined) => void): Stalls {
  let sinceMs: number | undefined
  let isReported = false
  let timer: Timer | undefined

  // One shared timer detects stalls, because a timer per write would slow writes down.
  const check = (): void => {
    timer = undefined
    if (sinceMs === undefined || isReported) return
    const remainingMs = sinceMs + STALL_MS - clock.monotonicMs()
    isReported = remainingMs <= 0
    if (isReported) report(sinceMs)
    else timer = clock.setTimer(remainingMs, check)
  }

  return {
    onWaiting() {
      if (sinceMs !== undefined) return
      sinceMs = clock.monotonicMs()
      timer ??= clock.setTimer(STALL_MS, check)
    },
    onProgress() {
      sinceMs = undefined
      if (isReported) report(undefined)
      isReported = false
    },
    close: () => timer?.cancel(),
  }
}
