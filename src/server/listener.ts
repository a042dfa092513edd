/**
 * The events that a member reports to the part of the server which keeps copies of spaces. Messages between copies use
 * the member's connections, and the home group has the catalogue.
 */
import type { MemberId } from '../base/index.ts'
import type { Lane } from '../links/index.ts'
import type { ReplicaEnvironment } from '../replica/index.ts'
import type { PeerFrame, ServerSite } from '../wire/index.ts'

/** None of these is called before `createMember` has returned. */
export interface MemberListener {
  onFrame(from: MemberId, frame: Extract<PeerFrame, { type: 'spaces' | 'causal' }>): void
  onUp(peer: MemberId, lane: Lane): void
  onDown(peer: MemberId, lane: Lane): void
  /** The bulk connection to this member has room again. */
  onDrain(peer: MemberId): void
  /** The home group has another leader, or has lost its leader. */
  onLeader(): void
  /** The members have changed, or the level that all of them know. */
  onMembers(): void
  /** The catalogue of spaces has changed. */
  onSpaces(): void
  /**
   * Returns whether the server has large files, as far as this one has heard, or may have some because nothing
   * was heard.
   */
  hasFiles(server: MemberId): boolean
  /** Returns whether the server may have large files. The first answers are yes, until that was asked anew. */
  readonly mayHaveFiles: NonNullable<ReplicaEnvironment['mayHaveFiles']>
  /** Returns the zone and the machine of a server, or undefined if it has not told them. */
  siteOf(server: MemberId): ServerSite | undefined
  /** The member closes. Its groups are closed already, and its connections still exist. */
  close(): void
}
