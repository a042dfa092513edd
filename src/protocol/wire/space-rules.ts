/** Limits on the replication factor, and valid names for spaces, shards, zones and machines. */
import type { GroupId } from '../../platform/base/index.ts'

/** The largest sensible number of Raft voters. */
export const MAX_REPLICATION_FACTOR = 7
/** Maximum replicas in a space's record: during a move, it may have more than its replication factor. */
export const MAX_LISTED_REPLICAS: number = 2 * MAX_REPLICATION_FACTOR

/** Space names are DNS labels, so that they can be part of host names, file names and names in Kubernetes. */
const MAX_SPACE_NAME_BYTES = 63
const SHARD_NAME = /^([a-z0-9-]{1,63})\.[1-9][0-9]{0,4}$/

/** The name by which a shard is addressed. It is not a valid name for a user's space. */
export const shardNameOf = (space: string, number: GroupId): string => `${space}.${number}`

/** The name of a shard's sharded space, or undefined if `name` is not a shard name. */
export const shardedSpaceNameOf = (name: string): string | undefined => SHARD_NAME.exec(name)?.[1]

/**
 * The object metadata space, which only servers may access. Its name cannot collide with a user's space. Releases older
 * than its feature level exit on a record with this name.
 */
export const OBJECT_METADATA_SPACE = '.files'

/** Whether a user may give a space this name. */
export function isSpaceName(name: string): boolean {
  return name.length <= MAX_SPACE_NAME_BYTES && /^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/.test(name)
}

/** Whether the name is valid in the catalogue, which includes shards and the object metadata space. */
export function isStoredSpaceName(name: string): boolean {
  return isSpaceName(name) || name === OBJECT_METADATA_SPACE || shardedSpaceNameOf(name) !== undefined
}

/** Whether this is a valid zone or machine name, by the rule for Kubernetes labels. Empty means unset. */
export function isFailureDomainName(name: string): boolean {
  return /^[\w.-]{0,253}$/.test(name)
}

/**
 * How many more servers a group can lose. It is negative if the group is unavailable already. A Raft group needs a
 * quorum of its replicas; an available space or a placement group needs one replica.
 */
export function failureMargin(needs: 'quorum' | 'one', replicas: number, usable: number): number {
  return usable - (needs === 'one' ? 1 : Math.floor(replicas / 2) + 1)
}
