/**
 * Decides which user each call needs if authentication is enabled. A call that is missing in this table needs root, so
 * that a new one is never open to everybody by mistake.
 *
 * Source: etcd 3.5 `server/etcdserver/api/v3rpc`.
 */
import type { Failure } from '../base/index.ts'
import type { StreamHandler, StreamHandlers, UnaryHandler } from '../port/index.ts'
import type { Credentials, Requests } from '../server/index.ts'
import type { ValueAccess, ValueUsers } from '../spaces/index.ts'
import type { GrpcStatus } from '../http/index.ts'
import { ALARM_ACTION, decodeAlarmRequest, HEALTH_CHECK_PATH } from '../messages/index.ts'
import {
  AVAILABLE_PATHS,
  DESCRIBE_PATH,
  DO_PATH,
  FILES_PATHS,
  FINISH_UPGRADE_PATH,
  FOLLOW_PATH,
  HISTORY_PATH,
  PROVE_KEY_PATH,
  SPACE_PATHS,
} from '../wire/index.ts'
import { GRPC_STATUS } from '../http/index.ts'
import type { World } from '../world/index.ts'
import { toStatus } from './errors.ts'

/**
 * What a caller needs for a call:
 * - `anybody`: every client, even without a login.
 * - `keys`: the server checks the caller's rights to the keys in the request.
 * - `user`: every user who has logged in.
 * - `root`: the user root of the call's space.
 * - `cluster`: the user root of the space `default`, because the call concerns members or spaces.
 * - `server`: the same, because the call burdens servers that all spaces share. If `default` has no users, the call
 *   needs the user root of its space.
 */
type Need = 'anybody' | 'keys' | 'user' | 'root' | 'cluster' | 'server'

const NEEDS: ReadonlyMap<string, Need> = new Map<string, Need>([
  [HEALTH_CHECK_PATH, 'anybody'],
  [DESCRIBE_PATH, 'anybody'],
  [PROVE_KEY_PATH, 'anybody'],
  ...each('/etcdserverpb.KV/', 'keys', ['Range', 'Put', 'DeleteRange', 'Txn']),
  [DO_PATH, 'keys'],
  [HISTORY_PATH, 'keys'],
  ['/etcdserverpb.KV/Compact', 'root'],
  ['/etcdserverpb.Watch/Watch', 'keys'],
  ...each('/etcdserverpb.Lease/', 'keys', ['LeaseRevoke', 'LeaseKeepAlive']),
  // The server also checks the keys of these leases, but a lease may have no keys.
  ...each('/etcdserverpb.Lease/', 'user', ['LeaseGrant', 'LeaseTimeToLive', 'LeaseLeases']),
  ['/etcdserverpb.Cluster/MemberList', 'user'],
  ...each('/etcdserverpb.Cluster/', 'cluster', ['MemberAdd', 'MemberRemove', 'MemberUpdate', 'MemberPromote']),
  [FINISH_UPGRADE_PATH, 'cluster'],
  [FOLLOW_PATH, 'cluster'],
  ['/etcdserverpb.Maintenance/Status', 'user'],
  ['/etcdserverpb.Maintenance/Downgrade', 'cluster'],
  ...each('/etcdserverpb.Maintenance/', 'server', ['Defragment', 'MoveLeader']),
  // The handlers and the log decide about these calls: users may ask about themselves, and everybody may log in.
  ...each('/etcdserverpb.Auth/', 'anybody', ['Authenticate', 'AuthEnable', 'AuthDisable', 'AuthStatus']),
  ...each('/etcdserverpb.Auth/User', 'anybody', ['Add', 'Get', 'List', 'Delete', 'ChangePassword']),
  ...each('/etcdserverpb.Auth/User', 'anybody', ['GrantRole', 'RevokeRole']),
  ...each('/etcdserverpb.Auth/Role', 'anybody', ['Add', 'Get', 'List', 'Delete']),
  ...each('/etcdserverpb.Auth/Role', 'anybody', ['GrantPermission', 'RevokePermission']),
  [SPACE_PATHS.list, 'user'],
  [SPACE_PATHS.parts, 'user'],
])

function each(service: string, need: Need, calls: readonly string[]): readonly (readonly [string, Need])[] {
  return calls.map((call) => [`${service}${call}`, need])
}

function refusalOf(need: Need, { users, clusterUsers }: Requests, by: Credentials): Failure | undefined {
  if (need === 'user' || need === 'root') return users.refusal(need, by)
  const hasUsers = clusterUsers.refusal('user', NOBODY) !== undefined
  return need === 'cluster' || hasUsers ? clusterUsers.refusal('root', by) : users.refusal('root', by)
}

const NOBODY: Credentials = { metadata: new Map() }

/** Refuses a unary call whose caller may not make it. */
export function guarded(path: string, requests: Requests, handler: UnaryHandler): UnaryHandler {
  const need = NEEDS.get(path) ?? 'root'
  if (need === 'anybody' || need === 'keys') return handler
  return (message, call) => {
    const refusal = refusalOf(path === ALARM && isQuestion(message) ? 'user' : need, requests, call)
    if (refusal === undefined) handler(message, call)
    else call.fail(statusFor(path, refusal))
  }
}

/** Every user may make these calls, because they concern only what belongs to the caller. */
const OWN: ReadonlySet<string> = new Set([
  FILES_PATHS.createKey,
  FILES_PATHS.deleteKey,
  FILES_PATHS.listKeys,
  FILES_PATHS.listBuckets,
  // The space for files judges the right to the bucket.
  FILES_PATHS.undelete,
  FILES_PATHS.list,
  FILES_PATHS.measure,
  FILES_PATHS.address,
])

/**
 * Guards calls that change the cluster's spaces. The log does not judge them, so this server first learns of everything
 * that was acknowledged: it may not have heard yet that somebody lost a right.
 */
export function guardedSpaces(
  requests: Requests,
  handlers: Iterable<readonly [path: string, handler: UnaryHandler]>,
): ReadonlyMap<string, UnaryHandler> {
  const { clusterUsers } = requests
  const guard =
    (path: string, handler: UnaryHandler): UnaryHandler =>
    (message, call) =>
      clusterUsers.look(call, call.deadlineMs, (looked) => {
        const refusal = looked.ok ? clusterUsers.refusal(OWN.has(path) ? 'user' : 'root', call) : looked.error
        if (refusal === undefined) handler(message, call)
        else call.fail(toStatus(refusal))
      })
  return new Map(
    Array.from(handlers, ([path, handler]) => [
      path,
      path === SPACE_PATHS.list || path === SPACE_PATHS.parts ? guarded(path, requests, handler) : guard(path, handler),
    ]),
  )
}

export function guardedAll(
  requests: Requests,
  handlers: Iterable<readonly [path: string, handler: UnaryHandler]>,
): ReadonlyMap<string, UnaryHandler> {
  return new Map(Array.from(handlers, ([path, handler]) => [path, guarded(path, requests, handler)]))
}

/** etcd does not translate its errors for these calls, so clients expect this form. */
const UNTRANSLATED = /Maintenance\/(?:Defragment|Hash|HashKV|Snapshot)$/

function statusFor(path: string, refusal: Failure): GrpcStatus {
  const status = toStatus(refusal)
  if (!UNTRANSLATED.test(path)) return status
  return { ...status, code: GRPC_STATUS.unknown, message: status.message.replace('etcdserver: ', 'auth: ') }
}

const ALARM = '/etcdserverpb.Maintenance/Alarm'

/** Every user may list the alarms. Only changing them needs root. */
function isQuestion(message: Uint8Array): boolean {
  const request = decodeAlarmRequest(message)
  return request.ok && request.value.action === ALARM_ACTION.get
}

/** The calls of an available space. One that is not in this table needs the right to write. */
const VALUE_ACCESS: ReadonlyMap<string, ValueAccess | 'anybody'> = new Map<string, ValueAccess | 'anybody'>([
  [AVAILABLE_PATHS.write, 'write'],
  [AVAILABLE_PATHS.read, 'read'],
  [AVAILABLE_PATHS.distance, 'any'],
  [DESCRIBE_PATH, 'anybody'],
])

/** Refuses calls for an available space whose callers may not make them. */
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
  const need = NEEDS.get(path) ?? 'root'
  if (need === 'anybody' || need === 'keys') {
    return (call) => {
      // The server learns who calls while the token is new. The client may send its first message much later.
      requests.users.callerOf(call)
      return handler(call)
    }
  }
  return (call) => {
    const refusal = refusalOf(need, requests, call)
    // A call must not end before this function has returned.
    if (refusal !== undefined) {
      world.endOfTurn(() => call.finish(statusFor(path, refusal)))
      return IGNORES
    }
    const handlers = handler(call)
    return {
      ...handlers,
      onMessage(message) {
        // The right may have been taken back since the stream was opened.
        const later = refusalOf(need, requests, call)
        if (later === undefined) return handlers.onMessage(message)
        // What earlier messages have opened must not stay open.
        handlers.onCancel()
        return call.finish(statusFor(path, later))
      },
    }
  }
}

/**
 * The calls of clients that have an answer also while the cluster follows an etcd: they are about the cluster, or let
 * somebody log in.
 */
const ALWAYS_ANSWERED = /^\/(?:etcdserverpb\.(?:Maintenance|Cluster|Auth)|skein\.v1\.Server|grpc\.health\.v1\.Health)\//

/** During a restore these would reveal the backup's users before authentication is enabled. */
const ABOUT_USERS = /^\/etcdserverpb\.Auth\/(?:User|Role)/

/**
 * Refuses clients while the cluster follows an etcd, because the etcd still decides what is true, and while the space is
 * being restored.
 */
export function unlessFollowing(path: string, requests: Requests, handler: UnaryHandler): UnaryHandler {
  const isAboutUsers = ABOUT_USERS.test(path)
  if (ALWAYS_ANSWERED.test(path) && !isAboutUsers) return handler
  return (message, call) => {
    const refusal = requests.refusalOfClients()
    if (refusal === undefined || (isAboutUsers && refusal.code !== 'restoring')) handler(message, call)
    else call.fail(toStatus(refusal))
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
    // A call must not end before this function has returned.
    world.endOfTurn(() => call.finish(toStatus(refusal)))
    return IGNORES
  }
}

const IGNORES: StreamHandlers = { onMessage() {}, onHalfClose() {}, onWritable() {}, onCancel() {} }
