/** Decides which waits a run spends in memory. That keeps the handler's stack, but occupies a slot. */
import type { StepRecord } from './format.ts'
import type { Wait } from './run.ts'

const SHORT_BACKOFF_MS = 5_000
const SHORT_SLEEP_MS = 1_000
/** For the backoffs of one step, and for all sleeps of an attempt, so that a loop does not keep its slot for ever. */
const BUDGET_MS = 10_000

export class ShortWaits {
  readonly #spentMs = new Map<string, number>()

  /** Whether the wait is short. If so, it counts against the budget. */
  admit({ name, untilMs, guards }: Wait, record: StepRecord | undefined, nowMs: number): boolean {
    if (guards !== undefined) return false
    const [account, limitMs] = record?.state === 'retrying' ? [name, SHORT_BACKOFF_MS] : ['', SHORT_SLEEP_MS]
    const waitMs = Math.max(1, untilMs - nowMs)
    const spentMs = (this.#spentMs.get(account) ?? 0) + waitMs
    if (waitMs > limitMs || spentMs > BUDGET_MS) return false
    this.#spentMs.set(account, spentMs)
    return true
  }
}
