/**
 * Leaves a table's backfill to one instance. The holder rewrites a key with each batch, and another instance takes over once
 * that has stood still. It only saves work: two backfills at once are safe.
 */
import { EMPTY, fromLatin1, SkeinError } from '../../platform/base/index.ts'
import { backfillKeyOf } from '../../protocol/wire/index.ts'
import { deletion, hasModRevision } from '../keys/messages.ts'
import type { Backfill } from './backfill.ts'
import { plainPut } from './rows.ts'

const TAKEOVER_MS = 5_000

export class BackfillClaim {
  readonly #backfill: Backfill
  readonly #key: Uint8Array
  /** The key's revision, or 0 if there is none, and since when this instance has seen that. */
  #seen = { modRevision: 0, sinceMs: 0, isOwn: false }

  constructor(backfill: Backfill) {
    this.#backfill = backfill
    this.#key = fromLatin1(backfillKeyOf(backfill.table))
  }

  /** Takes or renews the claim. Resolves with false while another instance is at work. */
  async hold(): Promise<boolean> {
    const { host, limits } = this.#backfill
    const [key, { clock }] = [this.#key, host.transactions.world]
    try {
      const modRevision = (await host.client.range({ key }, limits())).kvs[0]?.modRevision ?? 0
      if (modRevision !== this.#seen.modRevision)
        this.#seen = { modRevision, sinceMs: clock.monotonicMs(), isOwn: false }
      const { isOwn, sinceMs } = this.#seen
      if (modRevision !== 0 && !isOwn && clock.monotonicMs() - sinceMs < TAKEOVER_MS) return false
      const request = { compare: [hasModRevision(key, modRevision)], success: [plainPut(key, EMPTY)], failure: [] }
      const { succeeded, revision } = await host.client.txn(request, limits())
      if (succeeded) this.#seen = { modRevision: revision, sinceMs: clock.monotonicMs(), isOwn: true }
      return succeeded
    } catch (error) {
      // A user who may write only the records works without it.
      if (error instanceof SkeinError && error.code === 'permission-denied') return true
      throw error
    }
  }

  /** Never rejects: a claim that stays delays the next backfill by one takeover. */
  async release(): Promise<void> {
    const { modRevision, isOwn } = this.#seen
    if (!isOwn) return
    const request = { compare: [hasModRevision(this.#key, modRevision)], success: [deletion(this.#key, EMPTY)] }
    await this.#backfill.host.client.txn({ ...request, failure: [] }).catch(() => undefined)
  }
}
