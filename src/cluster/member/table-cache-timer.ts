/** Drives the budget of a server's table caches. While they are empty it has no timer. */
import type { Clock, Timer } from '../../platform/world/index.ts'
import { CACHE_PERIOD_MS, CacheBudget } from '../../replication/replica/index.ts'

export class TableCacheTimer {
  readonly budget: CacheBudget
  readonly #clock: Clock
  #timer: Timer | 'closed' | undefined

  constructor(clock: Clock, limitBytes: number) {
    this.#clock = clock
    this.budget = new CacheBudget(limitBytes, () => this.#schedule())
  }

  close(): void {
    if (this.#timer !== 'closed') this.#timer?.cancel()
    this.#timer = 'closed'
  }

  #schedule(): void {
    this.#timer ??= this.#clock.setTimer(CACHE_PERIOD_MS, () => {
      this.#timer = undefined
      this.budget.endPeriod()
      if (!this.budget.isEmpty) this.#schedule()
    })
  }
}
