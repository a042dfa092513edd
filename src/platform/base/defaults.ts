/** The defaults that users most often look for. */

/** Timeout of a client call. */
export const DEFAULT_TIMEOUT_MS = 10_000
/** Lease TTL, and thus how long a crashed client keeps its lock, leadership or job. */
export const DEFAULT_TTL_SECONDS = 15
/** Failed attempts after which a job moves to the dead-letter queue. */
export const DEFAULT_ATTEMPTS = 10
/**
 * Replication factor of new spaces and of objects. Three tolerates one lost disk while another server is briefly down.
 */
export const DEFAULT_REPLICAS = 3
/** Minimum number of replicas that survives the loss of any one disk. Only a smaller cluster keeps fewer. */
export const MIN_SAFE_REPLICAS = 2

/** Replication factor of object metadata in clusters of at least this size, so that objects survive two failures. */
export const METADATA_REPLICAS = 5

/** Voters of the home group. Five survive two failures, and more would only slow down writes to `default`. */
export const DEFAULT_VOTERS = 5

/** Server options. They are here so that the command's help can state them without loading the server. */
export const SERVER_DEFAULTS = {
  electionTimeoutMs: 1_000,
  heartbeatIntervalMs: 100,
  spareCopyDelayMs: 5,
  replaceAfterMs: 600_000,
  watchProgressMs: 600_000,
  authTokenTtlMs: 300_000,
  bcryptCost: 10,
  /** 2 GiB, as etcd's `--quota-backend-bytes`. */
  quotaBytes: 2_147_483_648,
} as const
