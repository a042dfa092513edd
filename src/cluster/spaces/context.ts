/** The context shared by the components of the spaces module. */
import type { MemberState, Metadata } from '../member/index.ts'
import type { AvailableReplicas } from './available-replicas.ts'
import type { ReplicaLocations } from './replica-locations.ts'
import type { Reports } from './reports.ts'
import type { CallShard } from './sharding/resolver.ts'

export type SpacesContext = {
  /** Replica locations, as announced by their servers. */
  readonly served: ReplicaLocations
  /** The local replicas of available spaces. */
  readonly available: AvailableReplicas
  /** On a home server, the reports of all servers. */
  readonly reports: Reports
  readonly member: MemberState
  readonly home: Metadata
  /** Replaced once the server has its routes, so do not keep it. */
  readonly callShard: CallShard
}
