/**
 * Classifies every gRPC method by what happens if it runs twice. Clients and forwarding servers both decide by this
 * table whether a call may go to a second server. `test/integration/call-effects.long.test.ts` fails for a method that is missing here.
 */
import { AUTHENTICATE_PATH, HEALTH_CHECK_PATH } from '../etcd/index.ts'
import { ARCHIVED_PATH } from './archive.ts'
import { AVAILABLE_PATHS } from './available-service.ts'
import { BLOB_PATHS } from './blob-service.ts'
import { IDENTIFY_PATH } from './cluster-identity.ts'
import { SHARD_PATHS } from './cross-shard.ts'
import { DEVICE_PATHS } from './device-service.ts'
import { OBJECT_BACKUP_PATHS } from './objects-backup-paths.ts'
import { OBJECT_PATHS } from './objects-service.ts'
import { FOLLOW_PATH } from './etcd-migration.ts'
import { INDEX_PATHS } from './index-service.ts'
import { HISTORY_PATH } from './key-history-service.ts'
import { PROVE_KEY_PATH } from './cluster-key-proof.ts'
import { GET_KEY_PATH } from './peer-service.ts'
import { RESTORE_PATH } from './restore.ts'
import { LOG_TAILS_PATH } from './log-tails.ts'
import { SCALING_PATHS } from './scaling-service.ts'
import { DESCRIBE_PATH } from './session-handshake.ts'
import { AWAIT_JOB_PATH, DO_PATH, FINISH_UPGRADE_PATH, RELEASE_PATH, SET_VOTERS_PATH } from './store-service.ts'
import { SPACE_PATHS } from './space-service.ts'

/**
 * How a gRPC method behaves when it is sent twice. `read`: it has no effect.
 * - `session`: the servers deduplicate it by the client's session, and answer a duplicate like the original.
 * - `sequenced`: the request carries a sequence number of its own, by which the servers deduplicate it.
 * - `at-most-once`: nothing deduplicates it. That it is idempotent is not enough: a duplicate gets another answer, and
 *   a late one can undo what the client did next.
 */
export type CallEffect = 'read' | 'session' | 'sequenced' | 'at-most-once'

const etcd = (service: string, methods: string): readonly string[] =>
  methods.split(' ').map((method) => `/etcdserverpb.${service}/${method}`)

const METHODS: Readonly<Record<CallEffect, readonly string[]>> = {
  read: [
    ...etcd('KV', 'Range RangeStream'),
    ...etcd('Watch', 'Watch'),
    ...etcd('Lease', 'LeaseTimeToLive LeaseLeases'),
    ...etcd('Cluster', 'MemberList'),
    ...etcd('Maintenance', 'Status Hash HashKV Snapshot'),
    ...etcd('Auth', 'AuthStatus UserGet UserList RoleGet RoleList'),
    '/v3electionpb.Election/Leader',
    '/v3electionpb.Election/Observe',
    // Issuing an auth or device token counts as a read, because tokens are signed, not stored.
    AUTHENTICATE_PATH,
    DEVICE_PATHS.token,
    DEVICE_PATHS.pull,
    HEALTH_CHECK_PATH,
    DESCRIBE_PATH,
    IDENTIFY_PATH,
    PROVE_KEY_PATH,
    GET_KEY_PATH,
    HISTORY_PATH,
    INDEX_PATHS.query,
    INDEX_PATHS.list,
    INDEX_PATHS.select,
    LOG_TAILS_PATH,
    ARCHIVED_PATH,
    AWAIT_JOB_PATH,
    AVAILABLE_PATHS.read,
    AVAILABLE_PATHS.watch,
    AVAILABLE_PATHS.distance,
    SCALING_PATHS.status,
    SHARD_PATHS.query,
    SPACE_PATHS.list,
    SPACE_PATHS.parts,
    SPACE_PATHS.users,
    OBJECT_PATHS.listBuckets,
    OBJECT_PATHS.listRestoring,
    OBJECT_PATHS.quota,
    OBJECT_PATHS.listKeys,
    OBJECT_PATHS.listUsers,
    OBJECT_PATHS.check,
    OBJECT_PATHS.list,
    OBJECT_PATHS.measure,
    OBJECT_PATHS.address,
    OBJECT_PATHS.objectVersions,
    OBJECT_BACKUP_PATHS.snapshot,
    OBJECT_BACKUP_PATHS.readBlob,
    BLOB_PATHS.read,
    BLOB_PATHS.tallies,
    // A scrub changes nothing that a client can read, and its id makes a duplicate start none.
    OBJECT_PATHS.scrub,
    BLOB_PATHS.scrub,
  ],
  session: [
    ...etcd('KV', 'Put DeleteRange Txn Compact'),
    ...etcd('Lease', 'LeaseGrant LeaseRevoke'),
    ...etcd('Cluster', 'MemberAdd MemberRemove MemberUpdate MemberPromote'),
    ...etcd('Maintenance', 'Alarm'),
    ...etcd('Auth', 'AuthEnable AuthDisable UserAdd UserDelete UserChangePassword UserGrantRole UserRevokeRole'),
    ...etcd('Auth', 'RoleAdd RoleDelete RoleGrantPermission RoleRevokePermission'),
    DO_PATH,
    INDEX_PATHS.change,
    SCALING_PATHS.setPolicy,
    SHARD_PATHS.step,
    SPACE_PATHS.create,
    SPACE_PATHS.createAvailable,
    SPACE_PATHS.reserve,
    SPACE_PATHS.createWide,
    SPACE_PATHS.cut,
    SPACE_PATHS.delete,
    SPACE_PATHS.resize,
    SPACE_PATHS.move,
    SPACE_PATHS.drain,
    SPACE_PATHS.lead,
    SPACE_PATHS.allow,
  ],
  // An offline client's push is deduplicated by its batch number; an etcd migration entry, by its revision or
  // transition id; an imported CRDT change, by its dot.
  sequenced: [RESTORE_PATH, DEVICE_PATHS.push, FOLLOW_PATH, AVAILABLE_PATHS.exchange],
  'at-most-once': [
    // A reopened LeaseKeepAlive stream sends new renewals, and does not resend the old ones.
    ...etcd('Lease', 'LeaseKeepAlive'),
    ...etcd('Maintenance', 'Defragment Downgrade MoveLeader'),
    '/v3lockpb.Lock/Lock',
    '/v3lockpb.Lock/Unlock',
    '/v3electionpb.Election/Campaign',
    '/v3electionpb.Election/Proclaim',
    '/v3electionpb.Election/Resign',
    FINISH_UPGRADE_PATH,
    SET_VOTERS_PATH,
    RELEASE_PATH,
    AVAILABLE_PATHS.write,
    OBJECT_PATHS.createBucket,
    OBJECT_PATHS.deleteBucket,
    OBJECT_PATHS.createKey,
    OBJECT_PATHS.deleteKey,
    OBJECT_PATHS.allow,
    OBJECT_PATHS.makePublic,
    OBJECT_PATHS.makePrivate,
    OBJECT_PATHS.keep,
    OBJECT_PATHS.undelete,
    OBJECT_PATHS.deleteObject,
    OBJECT_PATHS.deleteObjects,
    OBJECT_BACKUP_PATHS.hold,
    OBJECT_BACKUP_PATHS.writeBlob,
    OBJECT_BACKUP_PATHS.restoreBatch,
    OBJECT_BACKUP_PATHS.restoreFile,
    OBJECT_BACKUP_PATHS.restoreBucket,
    OBJECT_BACKUP_PATHS.restoreKey,
    OBJECT_BACKUP_PATHS.noteBackup,
    BLOB_PATHS.write,
  ],
}

export const CALL_EFFECTS: ReadonlyMap<string, CallEffect> = new Map(
  Object.entries(METHODS).flatMap(([effect, paths]) => paths.map((path) => [path, effect as CallEffect] as const)),
)

/** gRPC methods that write, but for which some requests only read, such as a read-only Txn or a dry run. */
const SOMETIMES_READS: ReadonlySet<string> = new Set([
  ...etcd('KV', 'Txn'),
  DO_PATH,
  SPACE_PATHS.drain,
  OBJECT_PATHS.keep,
  OBJECT_PATHS.undelete,
  OBJECT_BACKUP_PATHS.restoreFile,
])

/** Whether no request of this method may be hedged or retried like a read, whatever its caller says. */
export function alwaysWrites(path: string): boolean {
  const effect = CALL_EFFECTS.get(path)
  return effect !== 'read' && effect !== 'sequenced' && !SOMETIMES_READS.has(path)
}
