/**
 * Tracks one write across its attempts: whether it may have been applied, its session and sequence number, and thus
 * which servers it may be resent to.
 */
import { memoize, type Failure } from '../../platform/base/index.ts'
import { SequencedMetadata, type Metadata } from '../../protocol/http/index.ts'
import type { ServerIdentity } from './connection.ts'
import type { Sessions, Slot } from './sessions.ts'

export interface WriteTracker {
  /** The error of an earlier attempt of this write whose outcome is unknown, if there is one. */
  readonly open: Failure | undefined
  /** The write has a session, so servers can deduplicate a retry. */
  readonly isRepeatable: boolean
  /** Returns the write's gRPC metadata for this server, or undefined if the write must not be sent there. */
  choose(server: ServerIdentity): Metadata | undefined
  mayHaveEffect(error: Failure): void
  /** Records an attempt that stays in flight during retries. `error` is reported if its outcome stays unknown. */
  isInFlight(serverIndex: number, error: Failure): void
  /** Records that the attempt on this server has completed. */
  ended(serverIndex: number): void
  /** Discards a deduplication session that the cluster has evicted. The write's next attempt gets a new one. */
  renew(): void
  release(): void
}

export function createWriteTracker(sessions: Sessions, metadata: Metadata, resendWrites: boolean): WriteTracker {
  return new SessionWriteTracker(sessions, metadata, resendWrites)
}

/** The same object for all writes of a session, so that a connection encodes it once. */
const withSession = memoize((session: Slot['session']) =>
  memoize((metadata: Metadata): Metadata => new Map(metadata).set('skein-session', session.id)),
)

/** A class for speed: each write allocates one, and an object literal with getters is several times slower. */
class SessionWriteTracker implements WriteTracker {
  readonly #sessions: Sessions
  readonly #metadata: Metadata
  readonly #resendWrites: boolean
  #slot: Slot | undefined
  #lost: Failure | undefined
  #underWay: Map<number, Failure> | undefined

  constructor(sessions: Sessions, metadata: Metadata, resendWrites: boolean) {
    this.#sessions = sessions
    this.#metadata = metadata
    this.#resendWrites = resendWrites
  }

  get open(): Failure | undefined {
    return this.#lost ?? this.#underWay?.values().next().value
  }

  get isRepeatable(): boolean {
    return this.#slot !== undefined
  }

  choose(server: ServerIdentity): Metadata | undefined {
    const isOpen = this.open !== undefined
    if (server === undefined || !this.#resendWrites) {
      if (!isOpen) this.release()
      return isOpen ? undefined : this.#metadata
    }
    if (this.#slot !== undefined && this.#slot.session.clusterId !== server.clusterId) {
      if (isOpen) return undefined
      this.release()
    }
    if (this.#slot === undefined && !isOpen) this.#slot = this.#sessions.take(server)
    if (this.#slot === undefined) return isOpen ? undefined : this.#metadata
    const { session, sequence } = this.#slot
    return new SequencedMetadata(withSession(session)(this.#metadata), sequence)
  }

  mayHaveEffect(error: Failure): void {
    this.#lost ??= error
  }

  isInFlight(serverIndex: number, error: Failure): void {
    this.#underWay ??= new Map()
    if (!this.#underWay.has(serverIndex)) this.#underWay.set(serverIndex, error)
  }

  ended(serverIndex: number): void {
    this.#underWay?.delete(serverIndex)
  }

  renew(): void {
    if (this.#slot !== undefined) this.#sessions.retire(this.#slot.session)
    this.release()
  }

  release(): void {
    if (this.#slot !== undefined) this.#sessions.settle(this.#slot)
    this.#slot = undefined
  }
}
