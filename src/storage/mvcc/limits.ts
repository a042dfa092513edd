/**
 * The limits of the store. A limit that decides the result of a request must be equal on all replicas, so these are
 * constants and not options.
 */

/**
 * The limits of `protocol/etcd/txn-size.ts` for Skein's clients, with the feature `largeTransactions`. They leave room
 * beside 2,000 reads and writes for a job's completion, and for each write to be a nested transaction.
 */
export const MAX_LARGE_TXN_OPS: number = 2_176
export const MAX_TOTAL_LARGE_TXN_OPS: number = 32_768

/**
 * Maximum key-value pairs that one write may read; at this limit it can block other writes for seconds. Old versions
 * and tombstones do not count: replicas remove them at different times but must get the same result.
 */
export const MAX_PAIRS_PER_WRITE: number = 1_000_000

/** Maximum jobs with their own keys that one dequeue (`take`) claims, and delayed jobs of one lane that it makes ready. */
export const MAX_TAKEN: number = 16

/** Maximum delayed jobs that it makes ready in all, and lanes (pairs of a group and a priority) that it looks at. */
export const MAX_PROMOTED: number = 256

/**
 * Maximum total size of the jobs that one dequeue claims, and of the delayed jobs it makes ready. A single job may
 * exceed it.
 */
export const MAX_TAKEN_BYTES: number = 1024 * 1024

/** A dequeue (`take`) response counts at most this many remaining unclaimed jobs. */
export const MAX_WAITING_COUNTED: number = 20

/** The same for packed jobs, which are cheaper to count and worth prefetching in larger batches. */
export const MAX_PACKED_COUNTED: number = 100

/** Maximum jobs in a page of a queue's listing. */
export const MAX_LISTED: number = 256

/** Maximum size of a position in that listing, which is part of an engine key. */
export const MAX_POSITION_BYTES: number = 1_950

/** Maximum dead jobs that one dequeue deletes because they are older than the queue's `keepDead`. */
export const MAX_EXPIRED: number = 64

/** Maximum size of a Range response that is sent in slices. As in etcd, it is that of a protobuf message. */
export const MAX_RANGE_BYTES: number = 2 * 1024 * 1024 * 1024

/** Maximum size of any other response, and of the key-value pairs buffered to sort a range. */
export const MAX_RESPONSE_BYTES: number = 64 * 1024 * 1024

/** Maximum key-value pairs buffered to sort a range by anything but ascending key. */
export const MAX_SORTED_PAIRS: number = 100_000

/** Maximum leases per space. The leader needs about 200 bytes of memory for each. */
export const MAX_LEASES: number = 1_000_000

/** Maximum lease TTL in seconds (about 285 years), as in etcd. */
export const MAX_LEASE_TTL: number = 9_000_000_000

/** Maximum changes and bytes that one time slice reads for unsynced watchers. It always finishes a revision. */
export const MAX_CHANGES_PER_SLICE: number = 1_000
export const MAX_SLICE_BYTES: number = 1024 * 1024

/** Maximum unsynced watchers that catch up in one time slice. */
export const MAX_WATCHERS_PER_SLICE: number = 1_000

/**
 * Maximum watch events delivered per turn, where an event for three watchers counts as three. A revision that was begun
 * is still completed.
 */
export const MAX_DELIVERIES_PER_TURN: number = 20_000

/** After a compaction, removal of old versions waits at most this many turns for lagging watchers. */
export const MAX_GRACE_TURNS: number = 200

/**
 * Maximum ids of watchers cancelled by compaction that a watch stream remembers. An id is dropped when the client
 * cancels it too.
 */
export const MAX_COMPACTED_IDS: number = 1_000

/** Maximum watchers on one replica, across all watch streams. */
export const MAX_WATCHERS: number = 200_000
