/** The interface through which a sharded space and a Redis Cluster are benchmarked. */

export type Side = {
  readonly name: string
  /** How this side's guarantees and settings differ from the other's. */
  readonly about: string
  readonly pids: readonly number[]
  put(key: string): Promise<unknown>
  /** Bulk-loads the keys. */
  load(keys: readonly string[]): Promise<void>
  has(key: string): Promise<boolean>
  /** Picks the keys to reshard next, about a twelfth of all. */
  nextShare(): Promise<Share>
  /** Kills the leader of the key's shard. */
  killLeaderOf(key: string): Promise<void>
  stop(): Promise<void>
}

/** A set of keys that moves to another shard or server. */
export type Share = {
  has(key: string): boolean
  /** Resolves once all the keys have moved. */
  move(): Promise<void>
  /** Resolves once the child shard's replicas are rebalanced. Redis needs no such step. */
  readonly spread?: () => Promise<void>
}

export const SERVERS = 6
export const VALUE: string = 'v'.repeat(1_000)
/** The shard count, equal to the number of masters in a Redis Cluster of this size. */
export const PARTS = 3
/** The number of partition keys, initially spread evenly over the shards. */
export const FOLDERS = 12
export const FOLDERS_PER_PART: number = FOLDERS / PARTS
/** The maximum number of splits. Each shard keeps its first partition. */
export const MOST_MOVES: number = FOLDERS - PARTS

/** Partition keys sort in numeric order. */
export const folderOf = (n: number): string => `${1_000 + (n % FOLDERS)}/`
/** Spreads consecutive keys over all partitions. */
export const keyOf = (name: string, n: number): string => `${folderOf(n)}${name}/${n}`
