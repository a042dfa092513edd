/**
 * Samples event loop delay: how late a timer fires. A busy or stalling loop is sampled at a fixed rate. An idle one is
 * sampled by the timers that wake it anyway, because that rate would more than double its wake-ups.
 */

const SAMPLE_MS = 20
/**
 * The longest gap between samples, and so the most by which a first stall is underestimated. It is just above the gap
 * between a leader's heartbeat timers.
 */
const IDLE_SAMPLE_MS = 125
/** A longer delay, or a larger busy share within a window, turns on the fixed rate for `FIXED_RATE_MS`. */
const STALL_MS = 50
const BUSY_SHARE = 0.1
const BUSY_WINDOW_MS = 500
/** A hundred samples, so that rarer stalls stay out of the p99. */
const FIXED_RATE_MS = 100 * SAMPLE_MS

export type SampledLoop = {
  nowMs(): number
  /** How long the loop has been busy in all. */
  busyMs(): number
  /** Returns a function that cancels the timer. */
  setTimer(delayMs: number, callback: () => void): () => void
}

export type LoopSampler = {
  /** Reports that another timer of the loop is firing. */
  readonly onTimer: (dueMs: number) => void
  readonly stop: () => void
}

export function startLoopSampler(loop: SampledLoop, onSample: (delayMs: number) => void): LoopSampler {
  let sampledMs = loop.nowMs()
  let fixedRateUntilMs = sampledMs + FIXED_RATE_MS
  let window = { fromMs: sampledMs, busyMs: loop.busyMs() }
  let cancel = startTimer()

  function isIdle(): boolean {
    return sampledMs >= fixedRateUntilMs
  }

  function startTimer(): () => void {
    const intervalMs = isIdle() ? IDLE_SAMPLE_MS : SAMPLE_MS
    return loop.setTimer(intervalMs, () => sample(sampledMs + intervalMs))
  }

  function closesBusyWindow(): boolean {
    const { fromMs, busyMs } = window
    if (sampledMs - fromMs < BUSY_WINDOW_MS) return false
    window = { fromMs: sampledMs, busyMs: loop.busyMs() }
    return window.busyMs - busyMs > BUSY_SHARE * (sampledMs - fromMs)
  }

  function sample(dueMs: number): void {
    sampledMs = loop.nowMs()
    const delayMs = sampledMs - dueMs
    if (closesBusyWindow() || delayMs > STALL_MS) fixedRateUntilMs = sampledMs + FIXED_RATE_MS
    cancel = startTimer()
    onSample(delayMs)
  }

  return {
    onTimer(dueMs) {
      if (!isIdle() || loop.nowMs() - sampledMs < SAMPLE_MS) return
      cancel()
      sample(dueMs)
    },
    stop: () => cancel(),
  }
}
