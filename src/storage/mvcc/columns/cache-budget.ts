/**
 * The memory of the table caches of all spaces in one thread. It evicts the least recently used, but nothing that is in
 * use: a working set beyond the budget would otherwise evict each table just before its next query.
 */

/** What the cache has of one tenant's table. */
export type Resident = { readonly evict: () => void }

type Account = { sizeBytes: number; usedInPeriod: number }

/** The owner's clock drives the budget: see `endPeriod`. */
export const CACHE_PERIOD_MS = 10_000
/** After so many periods without a query, a table is freed. */
export const IDLE_PERIODS = 30
/** A table that was used in so many last periods, the current included, keeps its place. */
const PROTECTED_PERIODS = 2

export class CacheBudget {
  readonly limitBytes: number
  usedBytes = 0
  period = 0
  /** Totals, for metrics. A hit or a miss is one tenant's part of a query that columns could serve. */
  readonly totals = { hits: 0, misses: 0, builtRecords: 0, refusals: 0 }
  /** The first was used in the earliest period. */
  readonly #accounts = new Map<Resident, Account>()
  readonly #onFirstUse: () => void

  /** From `onFirstUse` on, the owner calls `endPeriod` every `CACHE_PERIOD_MS`, until the budget is empty again. */
  constructor(limitBytes: number, onFirstUse: () => void = () => undefined) {
    this.limitBytes = limitBytes
    this.#onFirstUse = onFirstUse
  }

  get isEmpty(): boolean {
    return this.#accounts.size === 0
  }

  /** Evicts until so many bytes are free. Returns false if the tables in use leave too few. */
  makeRoom(sizeBytes: number): boolean {
    if (this.usedBytes + sizeBytes <= this.limitBytes) return true
    for (const [resident, { usedInPeriod }] of this.#accounts) {
      if (usedInPeriod > this.period - PROTECTED_PERIODS) return false
      this.evict(resident)
      if (this.usedBytes + sizeBytes <= this.limitBytes) return true
    }
    return false
  }

  /** Admits a resident, or changes its size. Returns false if that does not fit. Making room may evict it too. */
  resize(resident: Resident, sizeBytes: number): boolean {
    const known = this.#accounts.get(resident)
    const growthBytes = sizeBytes - (known?.sizeBytes ?? 0)
    if (growthBytes > 0 && !this.makeRoom(growthBytes)) return false
    if (this.#accounts.get(resident) !== known) return false
    this.usedBytes += growthBytes
    if (known !== undefined) known.sizeBytes = sizeBytes
    else if (this.#accounts.set(resident, { sizeBytes, usedInPeriod: this.period }).size === 1) this.#onFirstUse()
    return true
  }

  markUsed(resident: Resident): void {
    const account = this.#accounts.get(resident)
    if (account === undefined || account.usedInPeriod === this.period) return
    account.usedInPeriod = this.period
    this.#accounts.delete(resident)
    this.#accounts.set(resident, account)
  }

  evict(resident: Resident): void {
    this.usedBytes -= this.#accounts.get(resident)?.sizeBytes ?? 0
    this.#accounts.delete(resident)
    resident.evict()
  }

  endPeriod(): void {
    this.period++
    for (const [resident, { usedInPeriod }] of this.#accounts) {
      if (usedInPeriod >= this.period - IDLE_PERIODS) return
      this.evict(resident)
    }
  }
}
