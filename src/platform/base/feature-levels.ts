/**
 * Cluster feature levels. Servers of different versions can share a cluster, so a new log command, peer frame or
 * on-disk record may be used only once every member supports it. Each such feature has a level here, and `Levels.need`
 * (cluster/member/members/feature-levels.ts) requests it.
 *
 * A new feature gets the next number. Numbers are never changed or reused.
 */
import { failure, type Failure } from './failure.ts'
import { firstVersionWith, versionAtLevel } from './releases.ts'
import { VERSION } from './version.ts'

const FEATURES = {
  spaces: 1,
  /** Available spaces: their catalogue entries and replication frames. */
  available: 2,
  auth: 3,
  /** Per-user permissions on available spaces, in the catalogue. */
  spacePermissions: 4,
  /** Servers exchange their versions after connecting, whatever the cluster's feature level. */
  versions: 5,
  /**
   * `do` commands, which assign queue jobs to workers, and clock exchange between members. Ordinary calls never raise
   * the cluster to this feature level: new clusters start with it, others need `skein upgrade finish`.
   */
  commands: 6,
  /** Preferred leader zones of spaces, in the catalogue. */
  zones: 7,
  /** The object metadata space, whose name older versions reject in the catalogue. */
  objects: 8,
  /** `clock` log commands, which timestamp revisions, and client names on leases. New clusters start at this level. */
  revisionTimes: 9,
  /** Sharded spaces: shards in the catalogue, and the command that sets a shard's key range. */
  sharding: 10,
  /** Blob placement records, and the calls that transfer blobs. */
  blobs: 11,
  /** Shard splits: their log entries, and child shards in the catalogue. */
  shardSplits: 12,
  /** User ids in the catalogue, referenced by access keys and bucket permissions. */
  grants: 13,
  /**
   * Checksums on plaintext traffic between servers' client ports. No call requires this feature level; servers use it
   * once the cluster has it.
   */
  checksums: 14,
  /**
   * Marks a replaced member in its record, so that its successor can itself be replaced before it has left. No call
   * requires this feature level; servers use it once the cluster has it.
   */
  replacedMembers: 15,
  /**
   * Snapshots in etcd's format for etcd clients (older servers send Skein's). Gated so that all servers switch together
   * when the upgrade is finished.
   */
  snapshots: 16,
  /**
   * Backup pins, which keep the blobs of objects deleted during a backup; an older leader would free them. No call
   * raises the cluster to this feature level, or a nightly backup would rule out a downgrade.
   */
  backupPins: 17,
  /** Log entries for replicating from an etcd. Only used by a cluster created from an etcd snapshot. */
  follow: 18,
  /**
   * Frames for exchanging event history. Sent to members whose handshake supports them; no call requires this level.
   */
  events: 19,
  /**
   * Versioned buckets. Older servers would not find them: their records have other keys and their data lies elsewhere.
   */
  bucketVersioning: 20,
  /** Heartbeats that request a leader lease. Below this feature level a lease read falls back to ReadIndex. */
  leaderLeases: 21,
  /**
   * Log entries that restore a strong space with its revisions, or a whole cluster, and spaces reserved for a restore.
   * A restore raises only an empty cluster to this feature level: below it, only keys and values are restored.
   */
  restores: 22,
  /** Batched queues: `doBatched` commands. No call raises the cluster to this feature level. */
  batches: 23,
  /**
   * Data servers: their member records and changes, and the metadata feed. Joining never raises the cluster to this
   * feature level: below it, every new member is a home server.
   */
  dataServers: 24,
  /** Rebalancing by load: load reports, and preferred leaders in the catalogue. No call requires this level. */
  loads: 25,
  /** The scaling policy and the leader's advice, in the catalogue. No call raises the cluster to this level. */
  scaling: 26,
  /** The file `member`, which keeps etcd out of the data directory of `skein etcd`. No call requires this level. */
  etcdGuard: 27,
  /** The cluster's random identity, in the catalogue. No call raises the cluster to this level. */
  identity: 28,
  /**
   * A data server that an operator replaces leaves only once its replacement has started, so that the command can be
   * undone. No call requires this level.
   */
  replacements: 29,
  /** `autoCompact` commands, which yield to a history pin at apply time. No call requires this level. */
  historyPins: 30,
  /**
   * Bucket policy records, and POST uploads. Making a prefix public raises the cluster to this level. A form does not,
   * because a web site's visitor must not rule out a rollback.
   */
  publicAccess: 31,
  /** Default options, groups and limits of queues: `doControlled` commands. No call raises the cluster to this level. */
  flowControl: 32,
  /** Claims that a `take` exempts from a queue's concurrency in a full store. No call raises the cluster to this level. */
  parkedClaims: 33,
  /**
   * Wide priorities, pushes to the front, `keepDead` and the listing of jobs: `doOrdered` commands. No call raises the
   * cluster to this level.
   */
  jobOrder: 34,
  /** Snapshots and transactions across shards: `crossShard` commands. No call raises the cluster to this level. */
  crossShard: 35,
  /** Intents that lock whole partition keys on a transaction's secondary shards. No call requires this level. */
  partitionLocks: 36,
  /** Auth tokens that name the cluster's identity. No call requires this level. */
  boundTokens: 37,
  /**
   * Packs of small objects: an older server would take a pointer for damaged content. No call raises the cluster to this
   * level.
   */
  packs: 38,
  /**
   * Automatic packing of jobs, their options in segments, and counts from the queue index: `doPacked` commands. No call
   * raises the cluster to this level.
   */
  jobPacking: 39,
  /**
   * Whether a leaving replica of a placement group was ever complete, which an older server would drop from the record.
   * No call requires this level.
   */
  leavingReplicas: 40,
  /** The stored uptime that maintenance counts: `uptime` commands. No call raises the cluster to this level. */
  uptime: 41,
  /**
   * Lineage marks in the handshake, and the frames that announce marks and addresses. Sent to members whose handshake
   * supports them; no call requires this level.
   */
  lineage: 42,
  /** The target utilisation of a scaling policy. No call raises the cluster to this level. */
  scalingTarget: 43,
  /** Tombstones of deleted spaces, in the catalogue. No call requires this level. */
  tombstones: 44,
  /**
   * A joining member copies its replicas first, and then requests its vote. Used unless a member reports a lower level; no
   * call requires this one.
   */
  newcomers: 45,
  /** Removal of finished queues and old responses: `dropQueue` and `dropResponses`. No call raises the cluster to this level. */
  sweeps: 46,
  /** Secondary indexes, and compares of a range's count: `index` and `doCounted`. No call raises the cluster to this level. */
  indexes: 47,
  /** The `skip` command, with which a restore from an archive continues. No call raises the cluster to this level. */
  archive: 48,
  /**
   * Writes that NOSPACE spares, `partialExpiry`, and the reason of a compaction. No call raises the cluster to this
   * level.
   */
  fullStores: 49,
  /**
   * Indexes that accept every record, `lower` and defaults in their definitions, and guards of large counts. No call
   * raises the cluster to this level.
   */
  totalIndexes: 50,
  /** Transactions beyond etcd's limit of 128 operations. No call raises the cluster to this level. */
  largeTransactions: 51,
  /**
   * Text search, indexes with `perPartition`, `under` or `indexNestedKeys`, indexes in sharded spaces, and `doNonces`. No call
   * raises the cluster to this level.
   */
  search: 52,
  /** The frame `upgradeNotice`. Sent to members whose handshake supports it; no call requires this level. */
  upgradeNotices: 53,
} as const

/**
 * The highest level of the previous release. A cluster below it rises by itself, and accepts no writes until then. Only
 * recovery and the applier may test a lower level.
 */
export const FLOOR_LEVEL: number = 52

export type GatedFeature = keyof typeof FEATURES
export const LEVELS: Readonly<Record<GatedFeature, number>> = FEATURES

/** The highest feature level that this version supports. Every version supports level 0. */
export const MAX_SUPPORTED_LEVEL: number = Math.max(...Object.values(LEVELS))

/** The feature with the highest level. New clusters start with it; `skein upgrade finish` raises others to it. */
export const NEWEST_FEATURE: GatedFeature = (Object.keys(LEVELS) as GatedFeature[]).reduce((newest, name) =>
  LEVELS[name] > LEVELS[newest] ? name : newest,
)

/** The peer protocol version of feature level 0. Earlier versions have no leases, in frames or in the log. */
const FIRST_PROTOCOL = 2

/** The peer protocol version that corresponds to a feature level. */
export const protocolOf = (level: number): number => FIRST_PROTOCOL + level
export const levelOf = (protocol: number): number => protocol - FIRST_PROTOCOL

/** Formats a feature level, as in `level 1 (spaces)`. */
export function describeLevel(level: number): string {
  const names = Object.entries(LEVELS).flatMap(([name, at]) => (at === level ? [name] : []))
  return names.length === 0 ? `level ${level}` : `level ${level} (${names.join(', ')})`
}

/** A server that keeps the cluster from raising its feature level. `level` is undefined if it has not reported one. */
export type OldServer = {
  readonly name: string
  readonly level: number | undefined
  readonly version?: string | undefined
  /** The member id in hex, if the server was replaced and is leaving. Its successor may have the same name. */
  readonly leavesAs?: string | undefined
}

/** The error for a feature that some servers do not support yet. */
export function needsUpgrade(level: number, servers: readonly OldServer[]): Failure {
  const list = (names: readonly string[]): string => names.join(', ')
  const staying = servers.filter(({ leavesAs }) => leavesAs === undefined)
  const leaving = servers.flatMap(({ name, leavesAs }) => (leavesAs === undefined ? [] : [{ name, id: leavesAs }]))
  const old = staying.flatMap((server) =>
    server.level === undefined ? [] : [`${server.name} (${server.version ?? versionAtLevel(server.level)})`],
  )
  const unreported = staying.filter((server) => server.level === undefined).map(({ name }) => name)
  const remedies = [
    ...(old.length > 0 ? [`install ${firstVersionWith(level)} or newer on ${list(old)}`] : []),
    ...(unreported.length > 0 ? [`start or remove ${list(unreported)}, which has not reported its feature level`] : []),
    ...leaving.map(
      ({ name, id }) =>
        `wait until ${name} (${id}) has left, which was replaced; if its disk is gone: skein member remove ${id} --disk-lost`,
    ),
  ]
  const what = describeLevel(level)
  return failure('unimplemented', `not every server of this cluster knows ${what} yet: ${remedies.join('; ')}`)
}

/** The error for data or a backup from a cluster whose feature level this version does not support. */
export function unsupportedLevel(level: number, what: string): Failure {
  return failure(
    'data-newer',
    `${what}: the cluster uses ${describeLevel(level)}; version ${VERSION} knows up to ${MAX_SUPPORTED_LEVEL}`,
  )
}
