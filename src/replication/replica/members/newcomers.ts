/**
 * A newcomer is a joining member that will add a vote. A platform discards an instance that was never ready, so no quorum
 * may depend on it while it copies: it requests its promotion when it has finished (`cluster/spaces/vote-request.ts`).
 * This is the home leader's side.
 */
import { deleteWhere, memoize, type MemberId } from '../../../platform/base/index.ts'
import type { PeerProgress } from '../../../raft/index.ts'
import { memberWithId, type Membership } from './members.ts'

/** A newcomer that is unreachable for this long is abandoned: it stays a member, but nothing waits for it. */
export const NEWCOMER_ABANDONED_MS = 60_000
/** Fewer voters have no failure margin. */
const MIN_VOTERS_TO_SPARE = 3
/** A request counts for this many election timeouts. The newcomer repeats it while it has nothing to copy. */
const REQUEST_TIMEOUTS = 3

export const newcomersIn: (membership: Membership) => ReadonlySet<MemberId> = memoize((membership: Membership) => {
  const isVoter = (id: MemberId | undefined): boolean =>
    id !== undefined && memberWithId(membership, id)?.role === 'voter'
  const adding = membership.members.filter(
    ({ role, leaves, replaces }) => role === 'joining' && !leaves && !isVoter(replaces),
  )
  return new Set(adding.map(({ id }) => id))
})

export const hasFewVoters = ({ members }: Membership): boolean =>
  members.filter(({ role }) => role === 'voter').length < MIN_VOTERS_TO_SPARE

type Newcomer = {
  /** Its last response, or when this leader first saw it. */
  lastSeenMs: number
  hasStarted: boolean
  requestedMs: number
}

export class NewcomerTracker {
  readonly #newcomers = new Map<MemberId, Newcomer>()
  readonly #membership: () => Membership
  readonly #nowMs: () => number
  readonly #requestMs: number

  constructor(membership: () => Membership, nowMs: () => number, electionTimeoutMs: number) {
    this.#membership = membership
    this.#nowMs = nowMs
    this.#requestMs = REQUEST_TIMEOUTS * electionTimeoutMs
  }

  /** Call before each of the other methods. */
  observe(progress: readonly PeerProgress[]): void {
    const membership = this.#membership()
    const current = newcomersIn(membership)
    deleteWhere(this.#newcomers, (id) => !current.has(id))
    for (const id of current) {
      const newcomer = this.#newcomers.get(id) ?? {
        lastSeenMs: this.#nowMs(),
        hasStarted: false,
        requestedMs: -Infinity,
      }
      const heardMs = progress.find((peer) => peer.id === id)?.heardMs ?? -Infinity
      newcomer.lastSeenMs = Math.max(newcomer.lastSeenMs, heardMs)
      newcomer.hasStarted ||= heardMs > -Infinity || memberWithId(membership, id)?.instance !== undefined
      this.#newcomers.set(id, newcomer)
    }
  }

  clear(): void {
    this.#newcomers.clear()
  }

  onRequest(id: MemberId): void {
    const newcomer = this.#newcomers.get(id)
    if (newcomer !== undefined) newcomer.requestedMs = this.#nowMs()
  }

  isAbandoned(id: MemberId): boolean {
    const newcomer = this.#newcomers.get(id)
    return newcomer?.hasStarted === true && this.#nowMs() - newcomer.lastSeenMs >= NEWCOMER_ABANDONED_MS
  }

  /** Below three voters the newcomers vote together: a platform that gives up on one discards all. */
  isVoteHeld(id: MemberId): boolean {
    const own = this.#newcomers.get(id)
    if (own === undefined) return false
    if (!this.#hasRequested(own)) return true
    const membership = this.#membership()
    if (!hasFewVoters(membership)) return false
    const replaced = new Set(membership.members.map(({ replaces }) => replaces))
    return Array.from(this.#newcomers).some(
      ([other, newcomer]) =>
        newcomer.hasStarted && !this.#hasRequested(newcomer) && !this.isAbandoned(other) && !replaced.has(other),
    )
  }

  #hasRequested({ requestedMs }: Newcomer): boolean {
    return this.#nowMs() - requestedMs < this.#requestMs
  }
}
