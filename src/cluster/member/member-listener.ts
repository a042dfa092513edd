/** The events that a member reports to the spaces module, which relies on its peer connections and its catalogue. */
import type { MemberId } from '../../platform/base/index.ts'
import type { Lane } from '../../replication/transport/index.ts'
import type { ReplicaEnvironment } from '../../replication/replica/index.ts'
import type { PeerFrame, ServerSite } from '../../protocol/wire/index.ts'

/** Callbacks for a member's events. None is called before `createMember` has returned. */
export interface MemberListener {
  onFrame(
    from: MemberId,
    frame: Extract<PeerFrame, { type: 'spaces' | 'causal' | 'reports' | 'report' | 'backfill' }>,
  ): void
  onUp(peer: MemberId, lane: Lane): void
  onDown(peer: MemberId, lane: Lane): void
  /** The bulk connection to this peer is writable again. */
  onDrain(peer: MemberId): void
  /** The home group's leader changed or was lost. */
  onLeader(): void
  /** The membership or the cluster feature level changed. */
  onMembers(): void
  onSpaces(): void
  /** Whether a server stores blobs according to its last report. True if it has not reported yet. */
  hasBlobs(server: MemberId): boolean
  /** The size of the blobs on this server. */
  readonly blobBytes: () => number
  /** Whether a server may still store blobs. True until a fresh check shows that it has none. */
  readonly mayHaveBlobs: NonNullable<ReplicaEnvironment['mayHaveBlobs']>
  /** A server's zone and machine, if it has reported them. */
  siteOf(server: MemberId): ServerSite | undefined
  /** With sparse links, whether reports or marks show that a member runs, although this server has no link to it. */
  isReportedUp(server: MemberId): boolean
  /** The member is closing: its groups are closed, its peer connections still open. */
  close(): void
}
