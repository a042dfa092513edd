/** The context shared by the components of the spaces module. */
import type { Replica } from '../../replication/replica/index.ts'
import type { MemberState } from '../member/index.ts'
import type { AvailableCopies } from './available.ts'
import type { ServedCopies } from './whereabouts.ts'

export type SpaceKeeping = {
  /** Replica locations, as announced by their servers. */
  readonly served: ServedCopies
  /** The local replicas of available spaces. */
  readonly available: AvailableCopies
  readonly member: MemberState
  readonly home: Replica
}
