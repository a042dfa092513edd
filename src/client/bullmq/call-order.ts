/**
 * Makes the calls of one `Queue`, `Worker` or `FlowProducer` take effect in the order in which they were made, as one
 * Redis connection does. Only calls that could affect each other wait: those that share a key, such as a job's.
 */

type Pending = {
  readonly settled: Promise<void>
  readonly result: Promise<unknown>
  readonly isAdd: boolean
  readonly number: number
}

/** Held by a change of the whole queue. No real key is this short. */
const ALL_JOBS = 'all'
/** Also held by one that would affect a job with a generated id that is added later. */
const NEW_JOBS = 'new'

export class CallOrder {
  readonly #last = new Map<string, Pending>()
  readonly #pending = new Set<Promise<void>>()
  /** Resolves when the last `add` that had to wait has started. */
  #admission: Promise<unknown> | undefined
  #calls = 0

  onKeys<T>(keys: readonly string[], call: () => Promise<T>): Promise<T> {
    return this.#hold(keys, after(this.#holders([...keys, ALL_JOBS], false), call), false)
  }

  /** Adds keep their order among themselves (`add.ts`), so one waits only until those before it have started. */
  add<T>(keys: readonly string[], call: () => Promise<T>): Promise<T> {
    const earlier = this.#holders([...keys, keys.length > 0 ? ALL_JOBS : NEW_JOBS], true)
    if (this.#admission !== undefined) earlier.push(this.#admission)
    if (earlier.length === 0) return this.#hold(keys, call(), true)
    const ready = Promise.all(earlier)
    const result = ready.then(call)
    const admission: Promise<unknown> = ready.then(() => this.#admission === admission && (this.#admission = undefined))
    this.#admission = admission
    return this.#hold(keys, result, true)
  }

  changeQueue<T>(affects: 'all jobs' | 'existing jobs', call: () => Promise<T>): Promise<T> {
    const keys = affects === 'all jobs' ? [ALL_JOBS, NEW_JOBS] : [ALL_JOBS]
    return this.#hold(keys, after([...this.#pending], call), false)
  }

  /** Sees the earlier calls, and holds up no later one. */
  readQueue<T>(call: () => Promise<T>): Promise<T> {
    return after([...this.#pending], call)
  }

  /** Whether no later call waits for the one on `key` that has returned `result`. */
  isLast(key: string, result: Promise<unknown>): boolean {
    const last = this.#last.get(key)
    return last?.result === result && last.number > (this.#last.get(ALL_JOBS)?.number ?? 0)
  }

  #holders(keys: readonly string[], skipsAdds: boolean): Promise<unknown>[] {
    const holders = keys.flatMap((key) => this.#last.get(key) ?? [])
    return holders.filter(({ isAdd }) => !(isAdd && skipsAdds)).map(({ settled }) => settled)
  }

  #hold<T>(keys: readonly string[], result: Promise<T>, isAdd: boolean): Promise<T> {
    const release = (): void => {
      this.#pending.delete(pending.settled)
      for (const key of keys) if (this.#last.get(key) === pending) this.#last.delete(key)
    }
    const pending: Pending = { settled: result.then(release, release), result, isAdd, number: ++this.#calls }
    this.#pending.add(pending.settled)
    for (const key of keys) this.#last.set(key, pending)
    return result
  }
}

function after<T>(earlier: readonly Promise<unknown>[], call: () => Promise<T>): Promise<T> {
  return earlier.length === 0 ? call() : Promise.all(earlier).then(call)
}
