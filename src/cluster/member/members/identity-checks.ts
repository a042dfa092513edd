/** The interfaces of the checks that a server is the member that it claims to be, in the cluster that was meant. */
import type { MemberId } from '../../../platform/base/index.ts'
import type { Address } from '../../../platform/world/index.ts'
import type { PeerFrame } from '../../../protocol/wire/index.ts'
import type { LineageMark } from '../../../protocol/wire/index.ts'
import type { LineageCheck } from '../../../replication/transport/index.ts'

/** See `lineage-tracker.ts`. */
export interface MemberLineage extends LineageCheck {
  /** Call when a peer's control lane connects. */
  onUp(peer: MemberId): void
  onMark(peer: MemberId, mark: LineageMark): void
  /** Makes a mark now, which outdates every copy so far. Does nothing during the probation. */
  advance(done?: () => void): void
  stopOutdated(evidence: string): void
  close(done: () => void): void
}

export type DiscoveredServer = {
  readonly clusterId: bigint
  readonly memberId: bigint
  readonly appliedIndex: number
  readonly hasSameKey: boolean
}

/** See `discovery.ts`. */
export interface Discovery {
  /** The addresses to ask now. None while all is well. */
  addresses(): readonly Address[]
  /** `server` is undefined if no Skein server has answered. */
  onResponse(address: Address, server: DiscoveredServer | undefined): void
  /** Call once all of these addresses have answered or timed out. */
  onAsked(addresses: readonly Address[]): void
  /** Call when a link is up, which shows that the peer accepts this server. */
  onConnected(peer: MemberId): void
  /** Whether the replicas may get this frame. One that shows a leader, past or present, ends the wait for the founders. */
  admits(frame: PeerFrame): boolean
  /** Whether this server may take part in Raft. Empty founders would otherwise elect a leader beside an old cluster. */
  mayVote(): boolean
  /** Why this server must not be ready, if so. */
  problem(): string | undefined
  /** The names that were added to a founder's `cluster` list, which makes no members of them. */
  notJoined(): readonly string[]
}
