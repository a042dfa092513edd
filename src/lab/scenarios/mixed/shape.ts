/** The cluster of a mixed run. */
import { MAX_SUPPORTED_LEVEL, RELEASED } from '../../../platform/base/index.ts'
import type { Mix } from '../../scenario.ts'

export type ClusterShape = Omit<Mix, 'workloads' | 'operators'> & {
  readonly servers: number
  readonly dataServers: number
  readonly mayJoin?: boolean
}

/** Fault-free time in which data servers join and spaces are created. */
export const SET_UP_MS: number = 2_000

/** The releases whose clusters have an upgrade to finish. A release need not add a feature level. */
export const OLDER_LEVELS: typeof RELEASED = RELEASED.filter(({ level }) => level < MAX_SUPPORTED_LEVEL)

/** The feature level at which the cluster starts. Workloads may raise it, as applications do. */
export const levelOfMix = ({ release }: Pick<Mix, 'release'>): number =>
  RELEASED.find(({ version }) => version === release)?.level ?? MAX_SUPPORTED_LEVEL
