/** What the parts that keep copies of spaces on a server have in common. */
import type { Replica } from '../../replication/replica/index.ts'
import type { MemberState } from '../member/index.ts'
import type { AvailableCopies } from './available.ts'
import type { ServedCopies } from './whereabouts.ts'

export type SpaceKeeping = {
  /** The places of all copies of spaces, as their servers tell them. */
  readonly served: ServedCopies
  /** The copies of available spaces here. */
  readonly available: AvailableCopies
  readonly member: MemberState
  readonly home: Replica
}
