/**
 * Waits out outages, as ioredis does with its offline queue. A read is repeated. A write gets a deadline that outlasts
 * the outage, so that the RPC layer resends it in its session and it takes effect once.
 */
import { isStoreFull, jitteredBackoffMs, type SkeinError, type Warn } from '../../platform/base/index.ts'
import { isTransient, retry, type Client, type ClientInternals, type Persist } from '../index.ts'

type OutageHost = {
  readonly internals: ClientInternals
  readonly warn: Warn
  pause(ms: number, signal?: AbortSignal): Promise<void>
}

const WRITE_TIMEOUT_MS = 86_400_000
const BACKOFF = { firstMs: 50, longestMs: 1_000 } as const
const PROBE_INTERVAL_MS = 1_000

export class Outages {
  readonly #session: OutageHost
  /** The application's client, whose calls time out. */
  readonly #client: Client
  #users = 0
  /** Undefined while no back end is open. */
  #inUse: AbortController | undefined

  constructor(session: OutageHost, client: Client) {
    this.#session = session
    this.#client = client
  }

  /** Calls wait for as long as any back end on the client is open. Returns the function that closes this one. */
  join(): () => void {
    const inUse = (this.#inUse ??= new AbortController())
    this.#users++
    return () => {
      if (--this.#users > 0) return
      this.#inUse = undefined
      inUse.abort()
    }
  }

  /** Makes one attempt if the application has set a `timeoutMs`. */
  readonly persist: Persist = async (attempt, isIdempotent) => {
    const signal = this.#inUse?.signal
    if (signal === undefined || this.#session.internals.timeoutMs !== undefined) return attempt({})
    const limits = isIdempotent ? { signal } : { signal, timeoutMs: WRITE_TIMEOUT_MS }
    return retry(async () => attempt(limits), {
      policy: isIdempotent ? 'idempotent' : 'not-applied',
      givesUp: (_attempt, error) => isStoreFull(error) || signal.aborted || this.#session.internals.closed.aborted,
      pause: async (failures, error) => this.#backOff(failures, error, signal),
    })
  }

  /** Repeats a read whatever the `timeoutMs`, for callers in BullMQ that would leave its rejection unhandled. */
  async insist<T>(read: () => Promise<T>, givesUp: () => boolean): Promise<T> {
    return retry(read, {
      policy: 'idempotent',
      givesUp: () => givesUp() || this.#session.internals.closed.aborted,
      pause: async (failures, error) => this.#backOff(failures, error),
    })
  }

  /** Resolves as `work` does, or with undefined once a read of `key` finds the cluster down. `work` is not cancelled. */
  async unlessDown<T>(key: string, work: Promise<T>): Promise<T | undefined> {
    const over = new AbortController()
    const { signal } = over
    const probe = async (): Promise<undefined> => {
      for (let isDown = false; !isDown && !this.#session.internals.closed.aborted;) {
        await this.#session.pause(PROBE_INTERVAL_MS, signal)
        if (signal.aborted) return
        isDown = await this.#client.get(key, { signal }).then(() => false, isTransient)
      }
    }
    return Promise.race([work, probe()]).finally(() => over.abort())
  }

  async #backOff(failures: number, error: SkeinError, signal?: AbortSignal): Promise<void> {
    const session = this.#session
    // Without this, a misspelt endpoint would look like a hang.
    session.warn(error.code, `BullMQ waits for the cluster: ${error.message}`)
    await session.pause(jitteredBackoffMs(BACKOFF, failures - 1, session.internals.world.random.fraction()), signal)
  }
}
