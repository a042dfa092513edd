/** What `read-grants.ts` is asked, and what it hands to the thread that embeds the server. */
import type { ClusterId, MemberId, SpaceId } from '../../../platform/base/index.ts'
import type { KeyRanges } from '../../../replication/replica/index.ts'
import type { SharedLocation } from '../../../storage/engine/index.ts'

/** Plain data, because it crosses threads. */
export type ReadGrant = {
  /** Equal for the grants of one share, and unique among a server's. */
  readonly shareId: number
  readonly location: SharedLocation
  /** Readers add to its only word, so that a share which serves too few reads can end. */
  readonly readCount: Int32Array
  readonly space: SpaceId
  readonly clusterId: ClusterId
  readonly memberId: MemberId
  readonly readable: KeyRanges
  readonly hasUsers: boolean
  /** The budget of the reader's thread for the columns of tables, in all spaces. */
  readonly tableCacheBytes: number
}

/** `onEnd` is called when the share ends, if this call has begun it. Then it has the id `shareId`. */
export type GrantRequest = {
  readonly by: { readonly metadata: ReadonlyMap<string, string> }
  readonly shareId: number
  readonly onEnd: () => void
}
export type GrantReads = (request: GrantRequest) => ReadGrant | undefined
