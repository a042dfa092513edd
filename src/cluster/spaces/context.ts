/** The context shared by the components of the spaces module. */
import type { MemberId } from '../../platform/base/index.ts'
import type { Address } from '../../platform/world/index.ts'
import type { MemberState, Metadata } from '../member/index.ts'
import type { AvailableReplicas } from './available-replicas.ts'
import type { ReplicaLocations } from './replica-locations.ts'
import type { Reports } from './reports.ts'
import type { CallShard } from './sharding/resolver.ts'

/** Brings a peer's catalogue up to date. Calls back only if that succeeds. */
export type RefreshPeer = (
  peer: { readonly id: MemberId; readonly address: Address },
  deadlineMs: number,
  onRefreshed: () => void,
) => void

/** Calls to other servers. They are replaced once the server has its routes, so do not keep them. */
export type PeerCalls = { readonly callShard: CallShard; readonly refreshPeer: RefreshPeer }

export type SpacesContext = PeerCalls & {
  /** Replica locations, as announced by their servers. */
  readonly served: ReplicaLocations
  /** The local replicas of available spaces. */
  readonly available: AvailableReplicas
  /** On a home server, the reports of all servers. */
  readonly reports: Reports
  readonly member: MemberState
  readonly home: Metadata
}
