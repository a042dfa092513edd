/**
 * Hedged reads: an unusually slow read is also sent to a second server, and the first response wins. A budget allows
 * one hedge per ten completed reads, plus an initial burst.
 * Source: Dean and Barroso, "The Tail at Scale" (2013).
 */
import type { Budget } from './retry-budget.ts'

export interface Hedging {
  /** How long a read waits before it is also sent to a second server; undefined if reads are not hedged. */
  delayMs(): number | undefined
  /** Takes a token from the hedging budget, if there is one. */
  tryHedge(): boolean
  recordLatency(latencyMs: number): void
}

/** `true` hedges reads after the p95 of recent latencies; `afterMs` after a fixed delay. */
export type HedgeOptions = boolean | { readonly afterMs: number }

const SAMPLES = 256
/** The p95 read latency is recomputed after this many reads. */
const UPDATE_EVERY = 32
const PERCENTILE = 0.95
const MIN_DELAY_MS = 1

export function createHedging(options: HedgeOptions, budget: Budget): Hedging {
  const samples: number[] = []
  let count = 0
  /** The p95 of recent read latencies; undefined until `LEARN_EVERY` reads have completed. */
  let percentileMs: number | undefined

  const updateDelay = (): void => {
    const sorted = samples.toSorted((a, b) => a - b)
    percentileMs = Math.max(MIN_DELAY_MS, sorted[Math.floor(sorted.length * PERCENTILE)] ?? MIN_DELAY_MS)
  }

  return {
    delayMs() {
      if (options === false) return undefined
      return options === true ? percentileMs : options.afterMs
    },
    tryHedge: () => budget.tryTake(),
    recordLatency(latencyMs) {
      if (options === false) return
      budget.succeeded()
      samples[count % SAMPLES] = latencyMs
      count++
      if (count % UPDATE_EVERY === 0) updateDelay()
    },
  }
}
