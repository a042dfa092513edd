/**
 * Authorization checks. Writes are checked at apply time, so that all replicas agree; reads by the serving replica,
 * against the state it reads. Follows etcd 3.5, which unlike 3.4 also checks nested transactions and lease keys.
 * Source: etcd 3.5 `server/etcdserver/apply_auth.go`.
 */
import {
  concatBytes,
  EMPTY,
  err,
  failure,
  fromLatin1,
  latin1,
  ok,
  text,
  utf8,
  type Failure,
  type Result,
} from '../../../platform/base/index.ts'
import type { Leases } from '../../../storage/mvcc/index.ts'
import {
  DECLARATIONS_PREFIX,
  indexedKeys,
  isLeaderCommand,
  isPinLeaseId,
  tenantOfKey,
  tenantPrefixOf,
  type CommandUser,
  type UserRecord,
} from '../../../protocol/wire/index.ts'
import { isReadOnlyAction, PACKED_ACTION } from '../../../protocol/etcd/index.ts'
import type { PutRequest, RequestOp, TakeRequest, TxnRequest } from '../../../protocol/etcd/index.ts'
import type { Auth } from './auth.ts'
import { isRoot, NO_USER_NAMED } from './auth-changes.ts'
import type { Operation } from '../apply/operations.ts'
import { covers, keyRange, rangeWith, type RangePermissions } from './permissions.ts'
import type { UserPermissions } from '../spaces/space-permissions.ts'

export type AccessState = { readonly auth: Auth; readonly leases: Pick<Leases, 'visitKeys' | 'isAttached'> }

type Keys = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }
const NO_RANGE_END = new Uint8Array(0)
/** No key is empty, so a zero byte is the first. */
const ALL_KEYS = { start: Uint8Array.of(0), end: undefined } as const

/** The authorization error for a write, or undefined if it is permitted. */
export function authorizeWrite(
  state: AccessState,
  user: CommandUser | undefined,
  operation: Operation,
): Failure | undefined {
  const isOfLeader = (operation.type === 'do' || operation.type === 'txn') && operation.isAutomatic === true
  if (!state.auth.isEnabled || isOfLeader) return undefined
  switch (operation.type) {
    case 'put':
      return withPrincipal(state, user, (principal) => authorizePut(principal, operation.request))
    case 'deleteRange':
      return withPrincipal(state, user, (principal) =>
        authorizeOp(principal, { type: 'deleteRange', deleteRange: operation.request }),
      )
    case 'txn':
    case 'do':
      return withPrincipal(state, user, (principal) => authorizeTxn(principal, operation.request))
    case 'leaseRevoke':
      return withPrincipal(state, user, (principal) => authorizeLease(principal, operation.request.id, 'write'))
    case 'index': {
      if (isLeaderCommand(operation.request)) return undefined
      const keys = indexedKeys(operation.request.type === 'guard' ? EMPTY : operation.request.definition.prefix)
      return withPrincipal(
        state,
        user,
        (principal) => authorizeKeys(principal, 'read', keys) ?? authorizeKeys(principal, 'write', keys),
      )
    }
    case 'auth':
    case 'follow':
      return authorizeRoot(state.auth, user)
    case 'restore':
      return operation.request.type === 'reserve' ? undefined : authorizeRoot(state.auth, user)
    // No permission check at apply time: servers propose these commands themselves, or have already authorized the
    // caller.
    case 'leaseGrant':
    case 'leaseExpiry':
    case 'leaseCheckpoints':
    case 'clock':
    case 'uptime':
    case 'dropQueue':
    case 'dropResponses':
    case 'compact':
    case 'alarm':
    case 'space':
    case 'bounds':
    case 'cut':
    case 'crossShard':
    case 'followed':
      return undefined
    default:
      return operation satisfies never
  }
}

/** The authorization error for a read, or undefined if it is permitted. */
export function authorizeRead(
  state: AccessState,
  user: CommandUser | undefined,
  request: Keys | TxnRequest,
): Failure | undefined {
  return withPrincipal(state, user, (principal) =>
    'compare' in request ? authorizeTxn(principal, request) : authorizeKeys(principal, 'read', request),
  )
}

const DECLARATIONS = indexedKeys(utf8(DECLARATIONS_PREFIX))

/**
 * Whether the request reads only declarations of tables, for a user who may read a whole tenant. Only the serving replica
 * checks this, so it needs no feature level.
 */
export function isTenantsReadOfDeclarations(
  { auth }: AccessState,
  user: CommandUser | undefined,
  request: Keys | TxnRequest,
): boolean {
  const record = recordOf(auth, user)
  if (!record.ok || 'compare' in request) return false
  if (!covers([keyRange(DECLARATIONS.key, DECLARATIONS.rangeEnd)], keyRange(request.key, request.rangeEnd)))
    return false
  const { read } = auth.permissionsOf(record.value)
  return read.some(({ start }) => {
    const tenant = tenantOfKey(latin1(start))
    if (tenant === undefined) return false
    const { key, rangeEnd } = indexedKeys(fromLatin1(tenantPrefixOf(tenant)))
    return covers(read, keyRange(key, rangeEnd))
  })
}

/**
 * The authorization error for listing a lease's keys (`read`), or for renewing it or changing a history pin (`write`),
 * if any. Only the serving replica checks this, so the rule for pins needs no feature level.
 */
export function authorizeLeaseUse(
  state: AccessState,
  user: CommandUser | undefined,
  lease: bigint,
  access: keyof RangePermissions,
): Failure | undefined {
  const changesPin = access === 'write' && isPinLeaseId(lease)
  return withPrincipal(state, user, (principal) =>
    changesPin ? authorizePin(principal) : authorizeLease(principal, lease, access),
  )
}

/** A pin keeps the history of every key in the space, and so can fill the quota for every writer. */
function authorizePin({ user, permissions }: Principal): Failure | undefined {
  if (covers(permissions.write, ALL_KEYS)) return undefined
  return denied(`the user ${user.name} may not write all keys of the space, which a history pin needs`)
}

/** The authorization error for a root-only operation. Undefined for root, or if authentication is disabled. */
export function authorizeRoot(auth: Auth, user: CommandUser | undefined): Failure | undefined {
  if (!auth.isEnabled) return undefined
  if (user === undefined || user.name === '') return NO_USER_NAMED
  const record = auth.user(user.name)
  if (record === undefined)
    return failure('authentication-failed', `there is no user ${user.name}`, { etcd: 'ErrUserNotFound' })
  return isRoot(record) ? undefined : denied(`the user ${user.name} does not have the role root`)
}

/**
 * The authorization error for accessing an available space, if any. `permissions` come from the catalogue; `any` accepts
 * either read or write permission.
 */
export function authorizeValues(
  auth: Auth,
  user: CommandUser | undefined,
  { name, permissions }: { readonly name: string; readonly permissions: UserPermissions },
  access: 'read' | 'write' | 'any' | 'root',
): Failure | undefined {
  if (!auth.isEnabled) return undefined
  const record = recordOf(auth, user)
  if (!record.ok) return record.error
  if (access === 'root' && !isRoot(record.value)) return denied(`only root may link the space ${name} with other sites`)
  const right = permissions.get(record.value.name)
  if (isRoot(record.value) || right === 'readwrite') return undefined
  if (access === 'any' ? right !== undefined : right === access) return undefined
  return denied(`the user ${record.value.name} may not ${access === 'any' ? 'use' : access} the space ${name}`)
}

type Principal = AccessState & { readonly user: UserRecord; readonly permissions: RangePermissions }

/** Resolves the user and runs the permission check `look`, unless the user is root or auth is disabled. */
function withPrincipal(
  state: AccessState,
  user: CommandUser | undefined,
  check: (principal: Principal) => Failure | undefined,
): Failure | undefined {
  const { auth, leases } = state
  if (!auth.isEnabled) return undefined
  const record = recordOf(auth, user)
  if (!record.ok) return record.error
  return isRoot(record.value)
    ? undefined
    : check({ auth, leases, user: record.value, permissions: auth.permissionsOf(record.value) })
}

function recordOf(auth: Auth, user: CommandUser | undefined): Result<UserRecord> {
  if (user === undefined) return err(NO_USER_NAMED)
  if (user.revision < auth.revision) {
    const message = 'users or roles have changed since the server authenticated the caller'
    return err(failure('authentication-failed', message, { etcd: 'ErrAuthOldRevision' }))
  }
  const record = auth.user(user.name)
  return record === undefined ? err(denied(`there is no user ${user.name}`)) : ok(record)
}

function denied(message: string): Failure {
  return failure('permission-denied', message, { etcd: 'ErrPermissionDenied' })
}

function authorizeKeys(
  { user, permissions }: Principal,
  access: keyof RangePermissions,
  { key, rangeEnd }: Keys,
): Failure | undefined {
  if (covers(permissions[access], keyRange(key, rangeEnd))) return undefined
  const keysText =
    rangeEnd.length === 0
      ? JSON.stringify(text(key))
      : `all keys of the requested range, which starts at ${JSON.stringify(text(key))}`
  return denied(`the user ${user.name} may not ${access} ${keysText}`)
}

function authorizePut(principal: Principal, { key, lease, prevKv }: PutRequest): Failure | undefined {
  const keys = { key, rangeEnd: NO_RANGE_END }
  return (
    authorizeKeys(principal, 'write', keys) ??
    // Attaching a key to a lease needs the same permission as revoking the lease.
    (lease === 0n ? undefined : authorizeLease(principal, lease, 'write')) ??
    (prevKv ? authorizeKeys(principal, 'read', keys) : undefined)
  )
}

/** Dequeuing jobs needs read and write permission on all keys of the queue. */
function authorizeTake(principal: Principal, { queue, lease }: TakeRequest): Failure | undefined {
  return (
    authorizeQueue(principal, 'read', queue) ??
    authorizeQueue(principal, 'write', queue) ??
    authorizeLease(principal, lease, 'write')
  )
}

function authorizeQueue(principal: Principal, access: keyof RangePermissions, queue: Uint8Array): Failure | undefined {
  // '0' follows '/' in ASCII, so this range is the prefix `QUEUE/`.
  const keys = { key: concatBytes([queue, utf8('/')]), rangeEnd: concatBytes([queue, utf8('0')]) }
  return authorizeKeys(principal, access, keys)
}

function authorizeTxn(
  principal: Principal,
  { compare, success, failure: failureOps }: TxnRequest,
): Failure | undefined {
  for (const keys of compare) {
    const rejection = authorizeKeys(principal, 'read', keys)
    if (rejection !== undefined) return rejection
  }
  for (const op of [...success, ...failureOps]) {
    const rejection = authorizeOp(principal, op)
    if (rejection !== undefined) return rejection
  }
  return undefined
}

function authorizeOp(principal: Principal, op: RequestOp): Failure | undefined {
  switch (op.type) {
    case 'range':
      return authorizeKeys(principal, 'read', op.range)
    case 'put':
      return authorizePut(principal, op.put)
    case 'deleteRange': {
      const rejection = op.deleteRange.prevKv ? authorizeKeys(principal, 'read', op.deleteRange) : undefined
      return rejection ?? authorizeKeys(principal, 'write', op.deleteRange)
    }
    case 'txn':
      return authorizeTxn(principal, op.txn)
    case 'take':
      return authorizeTake(principal, op.take)
    case 'enqueue':
      return authorizeQueue(principal, 'write', op.enqueue.queue)
    case 'packed':
      if (op.packed.action === PACKED_ACTION.queues)
        return authorizeKeys(principal, 'read', {
          key: op.packed.queue,
          rangeEnd: op.packed.query?.after ?? NO_RANGE_END,
        })
      return authorizeQueue(principal, isReadOnlyAction(op.packed.action) ? 'read' : 'write', op.packed.queue)
    case 'none':
      return undefined
    default:
      return op satisfies never
  }
}

/**
 * The user needs the permission on every key of the lease. A lease may have very many, so this skips from one permitted
 * range to the next instead of checking each key.
 */
function authorizeLease(
  { user, permissions, leases }: Principal,
  lease: bigint,
  access: keyof RangePermissions,
): Failure | undefined {
  let after: Uint8Array | undefined
  for (;;) {
    let key: Uint8Array | undefined
    leases.visitKeys(lease, after, 1, (next) => (key = next))
    if (key === undefined) return undefined
    const range = rangeWith(permissions[access], key)
    if (range === undefined || (range.end !== undefined && leases.isAttached(lease, range.end)))
      return denied(`the user ${user.name} may not ${access} all keys of lease ${lease.toString(16)}`)
    if (range.end === undefined) return undefined
    after = range.end
  }
}
