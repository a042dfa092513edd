/** The cluster of a mixed run. */
import { firstVersionWith, FLOOR_LEVEL, RELEASED } from '../../../platform/base/index.ts'
import type { Mix } from '../../scenario.ts'

export type ClusterShape = Omit<Mix, 'workloads' | 'operators'> & {
  readonly servers: number
  readonly dataServers: number
  readonly mayJoin?: boolean
}

/** Fault-free time in which data servers join and spaces are created. */
export const SET_UP_MS: number = 2_000

/** The release whose clusters are at the floor, and have an upgrade to finish. */
export const PREVIOUS_RELEASE: string = firstVersionWith(FLOOR_LEVEL)

/** The floor of the servers' first processes, if they play a release below today's. */
export const lowerFloorOf = ({ release }: Pick<Mix, 'release'>): number | undefined =>
  RELEASED.find(({ version, level }) => version === release && level < FLOOR_LEVEL)?.level
