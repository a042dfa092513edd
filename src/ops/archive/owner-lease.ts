/**
 * The writer's lease on its archive, as the replicas see it. A single server that can be replaced has no quorum to confirm
 * its reads, so they are lease reads: without the lease, a successor may have acknowledged writes.
 */
import { err, failure, ok, type Done, type Failure } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { OwnerLease } from '../../replication/replica/index.ts'
import { settle } from './waits.ts'
import type { ArchiveWriter } from './writer.ts'

/** A process that wakes from a pause gets this long to renew the lease, and keeps its streams. */
const GRACE_MS = 1_000

const UNCONFIRMED: Failure = {
  ...failure('no-leader', 'this server cannot tell whether another has taken over its archive'),
  hint: 'Check the target of `backup`. Until it answers, only `serializable` reads work.',
}

export class ArchiveLease implements OwnerLease {
  readonly #world: World
  readonly #writer: Pick<ArchiveWriter, 'leaseMs' | 'confirmOwner'>
  readonly #listeners = new Set<() => void>()
  /** `starting`: no client is served yet, and the server's own reads must not wait for an archive that needs them. */
  #state: { readonly type: 'starting' | 'held' } | { readonly type: 'expired'; readonly sinceMs: number } = {
    type: 'starting',
  }
  /** When the lease was last seen to be held, by both clocks: the monotonic one stops while a machine sleeps. */
  #lastHeld = { monotonicMs: -Infinity, wallMs: -Infinity }

  constructor(world: World, writer: Pick<ArchiveWriter, 'leaseMs' | 'confirmOwner'>) {
    this.#world = world
    this.#writer = writer
  }

  /** Call it before the server serves. */
  enforce(): void {
    this.#state = { type: 'held' }
  }

  /** Call it in a turn after each renewal, and every second. */
  update(): void {
    if (this.#state.type === 'starting') return
    const now = { monotonicMs: this.#nowMs(), wallMs: this.#world.clock.wallMs() }
    if (this.remainingMs() > 0) {
      this.#state = { type: 'held' }
      this.#lastHeld = now
    } else if (this.#state.type === 'held') this.#state = { type: 'expired', sinceMs: this.#nowMs() }
    for (const listener of Array.from(this.#listeners)) listener()
  }

  remainingMs(): number {
    return this.#state.type === 'starting' ? Infinity : this.#writer.leaseMs()
  }

  stalenessMs(): number {
    if (this.remainingMs() > 0) return 0
    const { monotonicMs, wallMs } = this.#lastHeld
    return Math.max(1, this.#nowMs() - monotonicMs, this.#world.clock.wallMs() - wallMs)
  }

  loss(): Failure | undefined {
    const isOverdue = this.#state.type === 'expired' && this.#nowMs() - this.#state.sinceMs >= GRACE_MS
    return isOverdue && this.remainingMs() <= 0 ? UNCONFIRMED : undefined
  }

  confirm(deadlineMs: number, done: Done<void>): void {
    settle(this.#world, this.#writer.confirmOwner(deadlineMs - this.#nowMs()), (confirmed) =>
      done(confirmed.ok && confirmed.value ? ok() : err(UNCONFIRMED)),
    )
  }

  onUpdate(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  #nowMs(): number {
    return this.#world.clock.monotonicMs()
  }
}
