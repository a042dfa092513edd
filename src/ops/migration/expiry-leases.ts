/** The leases of imported keys with a TTL. Keys that expire together share one, because a space has only a million. */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { MAX_LEASE_TTL, MAX_LEASES } from '../../storage/mvcc/index.ts'
import type { MigrationClock } from './types.ts'

type Shared = { readonly endMs: number; readonly id: Promise<bigint> }

/** A dry run's lease id. It takes as many bytes in a request as a random one. */
const PLACEHOLDER = 2n ** 62n
/** Left for the application, whose locks and workers need leases too. */
const RESERVED_LEASES = 10_000

export class ExpiryLeases {
  readonly #client: Client
  readonly #clock: MigrationClock
  readonly #dryRun: boolean
  /** By the second in which they expire. */
  readonly #shared = new Map<number, Shared>()
  #foreignCount: Promise<number> | undefined

  constructor(client: Client, clock: MigrationClock, dryRun: boolean) {
    this.#client = client
    this.#clock = clock
    this.#dryRun = dryRun
  }

  /**
   * Resolves with a lease that expires at `expiresMs` (Unix time), or up to two seconds later. Rejects with
   * `invalid-request` if the space cannot have one.
   */
  async until(expiresMs: number): Promise<bigint> {
    const foreignCount = await (this.#foreignCount ??= this.#countLeases())
    const second = Math.floor(expiresMs / 1_000)
    const candidates = [this.#shared.get(second), this.#shared.get(second + 1)]
    const shared = candidates.find((candidate) => candidate !== undefined && candidate.endMs >= expiresMs)
    if (shared !== undefined) return shared.id

    const nowMs = this.#clock.now().getTime()
    const ttlSeconds = Math.max(1, Math.ceil((expiresMs - nowMs) / 1_000))
    if (ttlSeconds > MAX_LEASE_TTL)
      reject(`its TTL is ${ttlSeconds} seconds, and a lease lasts at most ${MAX_LEASE_TTL}`)
    if (foreignCount + this.#shared.size >= MAX_LEASES - RESERVED_LEASES)
      reject(`its TTL needs another lease, and the space is near its limit of ${MAX_LEASES}`)
    const granted = { endMs: nowMs + ttlSeconds * 1_000, id: this.#grant(ttlSeconds) }
    this.#shared.set(Math.floor(granted.endMs / 1_000), granted)
    return granted.id
  }

  /** A user may be allowed to grant leases, but not to list those of others. The servers then enforce the limit alone. */
  async #countLeases(): Promise<number> {
    try {
      return (await this.#client.leases()).length
    } catch (error) {
      if (error instanceof SkeinError && error.code === 'permission-denied') return 0
      throw error
    }
  }

  async #grant(ttlSeconds: number): Promise<bigint> {
    return this.#dryRun ? PLACEHOLDER : (await this.#client.grantLease(ttlSeconds, { keepAlive: false })).id
  }
}

function reject(reason: string): never {
  throw new SkeinError(failure('invalid-request', reason))
}
