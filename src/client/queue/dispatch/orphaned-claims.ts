/**
 * Releases the claims of requests whose response was lost. No handler runs those jobs, but their lease is kept alive, so
 * they would stay claimed. They cost no attempt.
 */
import { text } from '../../../platform/base/index.ts'
import { leaseName } from '../../../protocol/wire/index.ts'
import type { Lease } from '../../base/lease-types.ts'
import { isTransient } from '../../base/wait-scope.ts'
import { readClaim } from '../claims.ts'
import { liveEntries } from '../inspection/from-index.ts'
import { requeued } from '../job-metadata.ts'
import { backoffMs, commitFenced, pause, release, retain, type Session } from '../session.ts'
import { leaveBatch, releaseClaim } from '../state/claimed.ts'

/** How long a write with an unknown outcome may still be applied. */
const IN_DOUBT_MS = 60_000

export class OrphanedClaims {
  readonly #session: Session
  /** For each lease, the marks of such requests, with the time until which their claims may appear. */
  readonly #marks = new Map<Lease, Map<string, number>>()

  constructor(session: Session) {
    this.#session = session
  }

  get mayExist(): boolean {
    return this.#marks.size > 0
  }

  add(lease: Lease, mark: string): void {
    const known = this.#marks.get(lease)
    const marks = known ?? new Map<string, number>()
    this.#marks.set(lease, marks.set(mark, this.#session.world.clock.monotonicMs() + IN_DOUBT_MS))
    // Revoking the lease before the first sweep would cost each of the jobs an attempt.
    retain(this.#session, marks)
    if (known === undefined) void this.#sweepWhileInDoubt(lease, marks)
  }

  async sweep(): Promise<void> {
    for (const [lease, marks] of this.#marks) await this.#sweep(lease, marks)
  }

  /** In the background, because all slots may be busy, or asleep until a job is free. */
  async #sweepWhileInDoubt(lease: Lease, marks: Map<string, number>): Promise<void> {
    const { world } = this.#session
    for (let round = 0; marks.size > 0; round++) {
      await pause(world, backoffMs(world, round), lease.signal)
      if (lease.signal.aborted) break
      await this.#sweep(lease, marks).catch((error: unknown) => isTransient(error) || release(this.#session, marks))
    }
    this.#marks.delete(lease)
    release(this.#session, marks)
  }

  async #sweep(lease: Lease, marks: Map<string, number>): Promise<void> {
    const session = this.#session
    const { client, records, world } = session
    const beganMs = world.clock.monotonicMs()
    for (const claim of await liveEntries(session, 'claims')) {
      if (claim.lease !== lease.id || !marks.has(readClaim(text(claim.bytes)).mark)) continue
      const fence = { held: records.claims.when(claim.key).createRevision.equals(claim.createRevision) }
      try {
        const known = await records.about.get(claim.key)
        await commitFenced(session, fence, releaseClaim(records, claim.key, known && requeued(known.value, known)))
      } catch (error) {
        if (isTransient(error)) throw error
        // The store is full, or the job's metadata is damaged.
        await commitFenced(session, fence, releaseClaim(records, claim.key))
      }
      session.onJobFreed()
    }
    const prefix = `${leaseName(lease.id)}/`
    for (const { key: batch } of await liveEntries(session, 'held'))
      if (batch.startsWith(prefix) && marks.has(batch.slice(prefix.length)))
        await client
          .txn()
          .do(leaveBatch(records, 'release', batch))
          .commit()
    for (const [mark, untilMs] of marks) if (untilMs < beganMs) marks.delete(mark)
    release(session, marks)
  }
}
