/**
 * Authorization per RPC when auth is enabled. An RPC missing from the table requires root, so a new one is never open
 * by accident.
 *
 * Source: etcd 3.5 `server/etcdserver/api/v3rpc`.
 */
import { ok, type Failure, type Result } from '../../platform/base/index.ts'
import type { StreamHandler, StreamHandlers, UnaryHandler } from '../listener/index.ts'
import type { Credentials, Requests, Users } from '../../cluster/member/index.ts'
import type { ValueAccess, ValueUsers } from '../../cluster/spaces/index.ts'
import { ALARM_ACTION, ALARM_REQUEST, HEALTH_CHECK_PATH } from '../../protocol/etcd/index.ts'
import {
  ARCHIVED_PATH,
  AVAILABLE_PATHS,
  DESCRIBE_PATH,
  DO_PATH,
  OBJECT_BACKUP_PATHS,
  OBJECT_PATHS,
  FINISH_UPGRADE_PATH,
  SET_VOTERS_PATH,
  FOLLOW_PATH,
  HISTORY_PATH,
  IDENTIFY_PATH,
  INDEX_PATHS,
  PROVE_KEY_PATH,
  LOG_TAILS_PATH,
  SCALING_PATHS,
  SERIALIZABLE_METADATA,
  SPACE_PATHS,
} from '../../protocol/wire/index.ts'
import { GRPC_STATUS, type GrpcStatus } from '../../protocol/http/index.ts'
import type { World } from '../../platform/world/index.ts'
import { toStatus } from './errors.ts'

/**
 * The access that an RPC requires:
 * - `anybody`: none, not even a token.
 * - `keys`: permission for the keys in the request.
 * - `user`: any authenticated user.
 * - `root`: root of the call's space.
 * - `cluster`: root of the space `default` (RPCs on members or spaces).
 * - `server`: root of `default` (RPCs that load shared servers), or of the call's space if `default` has no users.
 */
type RequiredAccess = 'anybody' | 'keys' | 'user' | 'root' | 'cluster' | 'server'

const REQUIRED_ACCESS: ReadonlyMap<string, RequiredAccess> = new Map<string, RequiredAccess>([
  [HEALTH_CHECK_PATH, 'anybody'],
  [DESCRIBE_PATH, 'anybody'],
  [PROVE_KEY_PATH, 'anybody'],
  ...each('/etcdserverpb.KV/', 'keys', ['Range', 'RangeStream', 'Put', 'DeleteRange', 'Txn']),
  [DO_PATH, 'keys'],
  [HISTORY_PATH, 'keys'],
  ...each('', 'keys', Object.values(INDEX_PATHS)),
  ['/etcdserverpb.KV/Compact', 'root'],
  ['/etcdserverpb.Watch/Watch', 'keys'],
  ...each('/etcdserverpb.Lease/', 'keys', ['LeaseRevoke', 'LeaseKeepAlive']),
  // Permissions on a lease's attached keys are checked too, but a lease may have no keys, so these RPCs require an
  // authenticated user.
  ...each('/etcdserverpb.Lease/', 'user', ['LeaseGrant', 'LeaseTimeToLive', 'LeaseLeases']),
  ['/etcdserverpb.Cluster/MemberList', 'user'],
  ...each('/etcdserverpb.Cluster/', 'cluster', ['MemberAdd', 'MemberRemove', 'MemberUpdate', 'MemberPromote']),
  [IDENTIFY_PATH, 'user'],
  [ARCHIVED_PATH, 'user'],
  [FINISH_UPGRADE_PATH, 'cluster'],
  [SET_VOTERS_PATH, 'cluster'],
  [FOLLOW_PATH, 'cluster'],
  ['/etcdserverpb.Maintenance/Status', 'user'],
  ['/etcdserverpb.Maintenance/Downgrade', 'cluster'],
  ...each('/etcdserverpb.Maintenance/', 'server', ['Defragment', 'MoveLeader']),
  // Auth RPCs are authorized in their handlers or at apply time: anyone may authenticate, and users may read their own
  // record.
  ...each('/etcdserverpb.Auth/', 'anybody', ['Authenticate', 'AuthEnable', 'AuthDisable', 'AuthStatus']),
  ...each('/etcdserverpb.Auth/User', 'anybody', ['Add', 'Get', 'List', 'Delete', 'ChangePassword']),
  ...each('/etcdserverpb.Auth/User', 'anybody', ['GrantRole', 'RevokeRole']),
  ...each('/etcdserverpb.Auth/Role', 'anybody', ['Add', 'Get', 'List', 'Delete']),
  ...each('/etcdserverpb.Auth/Role', 'anybody', ['GrantPermission', 'RevokePermission']),
  [SCALING_PATHS.status, 'user'],
  [SPACE_PATHS.list, 'user'],
  [SPACE_PATHS.parts, 'user'],
])

function each(
  service: string,
  need: RequiredAccess,
  calls: readonly string[],
): readonly (readonly [string, RequiredAccess])[] {
  return calls.map((call) => [`${service}${call}`, need])
}

function rejectionOf(need: RequiredAccess, { users, clusterUsers }: Requests, by: Credentials): Failure | undefined {
  if (need === 'user' || need === 'root') return users.refusal(need, by)
  const hasUsers = clusterUsers.refusal('user', ANONYMOUS) !== undefined
  return need === 'cluster' || hasUsers ? clusterUsers.refusal('root', by) : users.refusal('root', by)
}

const ANONYMOUS: Credentials = { metadata: new Map() }

/** Wraps a unary handler in its authorization check. */
export function guarded(path: string, requests: Requests, handler: UnaryHandler): UnaryHandler {
  const need = REQUIRED_ACCESS.get(path) ?? 'root'
  if (need === 'anybody') return handler
  if (need === 'keys') return afterCatchUp(requests.users, handler)
  return afterCatchUp(need === 'cluster' ? requests.clusterUsers : requests.users, (message, call) => {
    const refusal = rejectionOf(path === ALARM && isAlarmList(message) ? 'user' : need, requests, call)
    if (refusal === undefined) handler(message, call)
    else call.fail(statusFor(path, refusal))
  })
}

/** Delays a call whose token is newer than this replica's users, as etcd does, instead of rejecting a valid token. */
export function afterCatchUp(users: Pick<Users, 'isBehind' | 'readAuth'>, handler: UnaryHandler): UnaryHandler {
  return (message, call) => {
    if (!users.isBehind(call)) return handler(message, call)
    return users.readAuth(call, call.deadlineMs, (current) =>
      current.ok ? handler(message, call) : call.fail(toStatus(current.error)),
    )
  }
}

/** RPCs open to any authenticated user, because they touch only the caller's own resources. */
const SELF_SERVICE_PATHS: ReadonlySet<string> = new Set([
  OBJECT_PATHS.createKey,
  OBJECT_PATHS.deleteKey,
  OBJECT_PATHS.listKeys,
  OBJECT_PATHS.listBuckets,
  OBJECT_PATHS.quota,
  // For the following RPCs, the space that stores the object metadata checks the caller's bucket permission.
  OBJECT_PATHS.undelete,
  OBJECT_PATHS.list,
  OBJECT_PATHS.measure,
  OBJECT_PATHS.address,
  OBJECT_PATHS.objectVersions,
  OBJECT_PATHS.deleteObject,
  OBJECT_PATHS.deleteObjects,
])

/** What a rescue backup reads beside snapshots. Like those, it is open to root as this server last knew it. */
const RESCUE_PATHS: ReadonlySet<string> = new Set([SPACE_PATHS.users, OBJECT_BACKUP_PATHS.readBlob, LOG_TAILS_PATH])

/**
 * Authorizes RPCs that change spaces. They are not checked at apply time, so a linearizable read first picks up any
 * revoked permission.
 */
export function guardedSpaces(
  requests: Requests,
  handlers: Iterable<readonly [path: string, handler: UnaryHandler]>,
): ReadonlyMap<string, UnaryHandler> {
  const { clusterUsers } = requests
  const guard =
    (path: string, handler: UnaryHandler): UnaryHandler =>
    (message, call) => {
      const serve = (refreshed: Result<unknown>): void => {
        const refusal = refreshed.ok
          ? clusterUsers.refusal(SELF_SERVICE_PATHS.has(path) ? 'user' : 'root', call)
          : refreshed.error
        if (refusal === undefined) handler(message, call)
        else call.fail(toStatus(refusal))
      }
      if (RESCUE_PATHS.has(path) && call.metadata.has(SERIALIZABLE_METADATA)) serve(ok())
      else clusterUsers.readAuth(call, call.deadlineMs, serve)
    }
  return new Map(
    Array.from(handlers, ([path, handler]) => [
      path,
      REQUIRED_ACCESS.get(path) === 'user' ? guarded(path, requests, handler) : guard(path, handler),
    ]),
  )
}

export function guardedAll(
  requests: Requests,
  handlers: Iterable<readonly [path: string, handler: UnaryHandler]>,
): ReadonlyMap<string, UnaryHandler> {
  return new Map(Array.from(handlers, ([path, handler]) => [path, guarded(path, requests, handler)]))
}

/** For these Maintenance RPCs etcd returns raw auth errors (gRPC code `unknown`), and clients expect that. */
const UNTRANSLATED = /Maintenance\/(?:Defragment|Hash|HashKV|Snapshot)$/

function statusFor(path: string, refusal: Failure): GrpcStatus {
  const status = toStatus(refusal)
  if (!UNTRANSLATED.test(path)) return status
  return { ...status, code: GRPC_STATUS.unknown, message: status.message.replace('etcdserver: ', 'auth: ') }
}

const ALARM = '/etcdserverpb.Maintenance/Alarm'

/** Any user may list the alarms. Only raising or clearing one needs root. */
function isAlarmList(message: Uint8Array): boolean {
  const request = ALARM_REQUEST.decode(message)
  return request.ok && request.value.action === ALARM_ACTION.get
}

/** Permission required by each RPC of an available space. Unlisted RPCs require write permission. */
const VALUE_ACCESS: ReadonlyMap<string, ValueAccess | 'anybody'> = new Map<string, ValueAccess | 'anybody'>([
  [AVAILABLE_PATHS.write, 'write'],
  [AVAILABLE_PATHS.read, 'read'],
  [AVAILABLE_PATHS.distance, 'any'],
  [DESCRIBE_PATH, 'anybody'],
])

/** Wraps the handlers of an available space in their authorization checks. */
export function guardedValues(
  users: ValueUsers,
  handlers: Iterable<readonly [path: string, handler: UnaryHandler]>,
): ReadonlyMap<string, UnaryHandler> {
  const guard =
    (access: ValueAccess, handler: UnaryHandler): UnaryHandler =>
    (message, call) => {
      const refusal = users.refusal(access, call)
      if (refusal === undefined) handler(message, call)
      else call.fail(toStatus(refusal))
    }
  return new Map(
    Array.from(handlers, ([path, handler]) => {
      const access = VALUE_ACCESS.get(path) ?? 'write'
      return [path, access === 'anybody' ? handler : guard(access, handler)]
    }),
  )
}

export function guardedStream(
  path: string,
  { world, requests }: { readonly world: World; readonly requests: Requests },
  handler: StreamHandler,
): StreamHandler {
  const need = REQUIRED_ACCESS.get(path) ?? 'root'
  if (need === 'anybody' || need === 'keys') {
    return (call) => {
      // Resolve the auth token now: it may expire before the client sends its first message.
      requests.users.callerOf(call)
      return handler(call)
    }
  }
  return (call) => {
    const refusal = rejectionOf(need, requests, call)
    // Reject at the end of the turn: a gRPC stream must not be finished before its handler returns.
    if (refusal !== undefined) {
      world.endOfTurn(() => call.finish(statusFor(path, refusal)))
      return NOOP_HANDLERS
    }
    const handlers = handler(call)
    return {
      ...handlers,
      onMessage(message) {
        // Authorize each message again: the caller's permission may have been revoked since the stream opened.
        const later = rejectionOf(need, requests, call)
        if (later === undefined) return handlers.onMessage(message)
        // Release the resources that the handler acquired for earlier messages of this stream.
        handlers.onCancel()
        return call.finish(statusFor(path, later))
      },
    }
  }
}

/** Cluster, maintenance, auth and health RPCs, which are served even while the cluster mirrors an etcd. */
const ALWAYS_ANSWERED = /^\/(?:etcdserverpb\.(?:Maintenance|Cluster|Auth)|skein\.v1\.Server|grpc\.health\.v1\.Health)\//

/** User and role RPCs. During a restore they would reveal the backup's users before authentication is enabled. */
const ABOUT_USERS = /^\/etcdserverpb\.Auth\/(?:User|Role)/

/**
 * Rejects client calls while the cluster mirrors an etcd (still the source of truth) or the space is being restored.
 */
export function unlessFollowing(path: string, requests: Requests, handler: UnaryHandler): UnaryHandler {
  const isAboutUsers = ABOUT_USERS.test(path)
  if (ALWAYS_ANSWERED.test(path) && !isAboutUsers) return handler
  const serve: UnaryHandler = (message, call) => {
    const refusal = requests.refusalOfClients()
    if (refusal === undefined || (isAboutUsers && refusal.code !== 'restoring')) handler(message, call)
    else call.fail(toStatus(refusal))
  }
  return (message, call) => {
    if (requests.refusalOfClients()?.code !== 'restoring') return serve(message, call)
    // The restore may be complete, and this replica behind. Clients do not retry `restoring`.
    const buffered = message.slice()
    return requests.catchUp(call.deadlineMs, (fresh) =>
      fresh.ok ? serve(buffered, call) : call.fail(toStatus(fresh.error)),
    )
  }
}

export function streamUnlessFollowing(
  path: string,
  { world, requests }: { readonly world: World; readonly requests: Requests },
  handler: StreamHandler,
): StreamHandler {
  if (ALWAYS_ANSWERED.test(path)) return handler
  return (call) => {
    const refusal = requests.refusalOfClients()
    if (refusal === undefined) return handler(call)
    // Reject at the end of the turn: a gRPC stream must not be finished before its handler returns.
    world.endOfTurn(() => call.finish(toStatus(refusal)))
    return NOOP_HANDLERS
  }
}

const NOOP_HANDLERS: StreamHandlers = { onMessage() {}, onHalfClose() {}, onWritable() {}, onCancel() {} }
