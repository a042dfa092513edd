/**
 * The retry budget: a token bucket, refilled by time and by successful calls, that keeps retries from amplifying an
 * overload. Retrying an attempt that never reached a server is free.
 * Source: gRFC A6, "gRPC Retry Design" (throttling); the SRE book, "Handling Overload" (retry budgets).
 */
import type { Timer, World } from '../../platform/world/index.ts'

export type BudgetOptions = {
  /** The token bucket's size. It starts full. */
  readonly capacity: number
  readonly perSecond: number
  readonly perSuccess: number
}

export interface Budget {
  /** Waits in FIFO order for a retry token, takes it and calls back. Returns a function that cancels the wait. */
  whenAvailable(callback: () => void): () => void
  /** Takes a token from the budget if there is one, and returns whether it did. */
  tryTake(): boolean
  succeeded(): void
}

export function createBudget(world: World, { capacity, perSecond, perSuccess }: BudgetOptions): Budget {
  const queue = new Set<() => void>()
  let tokens = capacity
  let filledMs = world.clock.monotonicMs()
  let timer: Timer | undefined

  const fill = (): void => {
    const nowMs = world.clock.monotonicMs()
    tokens = Math.min(capacity, tokens + ((nowMs - filledMs) * perSecond) / 1_000)
    filledMs = nowMs
  }

  const serve = (): void => {
    timer?.cancel()
    timer = undefined
    fill()
    for (const callback of queue) {
      if (tokens < 1) break
      tokens--
      queue.delete(callback)
      callback()
    }
    if (queue.size === 0 || perSecond === 0) return
    // Round the refill delay up, or floating-point error could keep the bucket just below one token for ever.
    timer = world.clock.setTimer(Math.ceil(((1 - tokens) * 1_000) / perSecond), serve)
  }

  return {
    whenAvailable(callback) {
      const own = (): void => callback()
      queue.add(own)
      if (queue.size === 1) serve()
      return () => {
        queue.delete(own)
        if (queue.size > 0) return
        timer?.cancel()
        timer = undefined
      }
    },
    tryTake() {
      fill()
      if (tokens < 1) return false
      tokens--
      return true
    },
    succeeded() {
      tokens = Math.min(capacity, tokens + perSuccess)
      if (queue.size > 0) serve()
    },
  }
}
