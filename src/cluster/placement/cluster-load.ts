/** The cluster's load as the home leader sees it. The unit is one fully busy thread. */
import { FLOOR_LEVEL, type GroupId, type MemberId } from '../../platform/base/index.ts'
import { checkShardLimit } from '../../replication/replica/index.ts'
import type { LoadReport, SpaceRecord } from '../../protocol/wire/index.ts'
import type { PlacementServer } from './server-selection.ts'

/** Requests count as waiting above this mean event loop delay. */
export const WAITING_MS = 5
/** The planner leaves a server with less load alone. */
export const OVERLOADED = 0.5
/** A lighter replica is not worth moving for its load. */
export const MIN_WEIGHT = 0.02
/** A heavier shard is split if it cannot move. */
export const SPLIT_WEIGHT = 0.25
/** The delay at which a server's load is twice its busy share. */
const DOUBLING_WAIT_MS = 20
const MAX_LOAD_FACTOR = 3
const MAX_SHARDS_PER_SERVER = 10

/**
 * The busy share alone misleads, because servers batch: one that is 90 % busy may take ten times its requests. Waiting
 * shows that it cannot.
 */
export const loadOf = (busyShare: number, waitMs: number): number =>
  busyShare * Math.min(MAX_LOAD_FACTOR, 1 + waitMs / DOUBLING_WAIT_MS)

/** Whether another split by load is allowed after `planned` ones. Shards never merge, so their number is limited. */
export function mayAddShard(
  spaces: readonly SpaceRecord[],
  sites: readonly PlacementServer[],
  planned: number,
): boolean {
  const shards = spaces.filter(({ part }) => part !== undefined).length + planned
  return (
    shards < MAX_SHARDS_PER_SERVER * sites.length && checkShardLimit(spaces, planned + 1, FLOOR_LEVEL) === undefined
  )
}

export type ServerLoad = Omit<LoadReport, 'replicas'> & {
  readonly server: MemberId
  /** The part of `load` that no move can spread: `relayLoad`, `otherLoad` and the groups with a `limit`. */
  readonly fixedLoad: number
}

/** Why no move or split can spread a group's load. */
export type LoadLimit =
  /** `default` stays on the home servers. */
  | { readonly type: 'default' }
  /** A space without shards overloads any server that it is on. */
  | { readonly type: 'unsharded' }
  | { readonly type: 'partition-key'; readonly key: Uint8Array; readonly share: number }
  /** The hot spot moves, or the cluster has its maximum of shards. */
  | { readonly type: 'unsplittable' }

export type GroupLoad = {
  readonly space: GroupId
  readonly name: string
  /** The server of the heaviest replica, and its weight. */
  readonly server: MemberId
  readonly weight: number
  readonly limit: LoadLimit | undefined
}

export type ClusterLoad = {
  readonly servers: readonly ServerLoad[]
  /** Servers without a recent report. Their load is unknown, not zero. */
  readonly unreported: readonly MemberId[]
  /** Groups above `MIN_WEIGHT`, heaviest first. */
  readonly groups: readonly GroupLoad[]
  /** The monotonic time at which the planner's last step ended; the present while one is under way. */
  readonly lastStepMs: number | undefined
}
