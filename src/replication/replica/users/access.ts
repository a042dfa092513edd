/**
 * Decides whether a user may do what a request asks for. Writes are judged when they are applied, so that all replicas
 * agree which ones were refused. Reads are judged by the server that answers them, from the state that it answers from.
 *
 * etcd 3.4 and 3.5 differ in some rules. This follows 3.5, which also checks nested transactions and the keys of
 * leases.
 * Source: etcd 3.5 `server/etcdserver/apply_auth.go`.
 */
import type { Failure, Result } from '../../../platform/base/index.ts'
import { concatBytes, err, failure, ok, text, utf8 } from '../../../platform/base/index.ts'
import type { Leases } from '../../../storage/mvcc/index.ts'
import type { CommandUser, UserRecord } from '../../../protocol/wire/index.ts'
import type { PutRequest, RequestOp, TakeRequest, TxnRequest } from '../../../protocol/etcd/index.ts'
import type { Auth } from './auth.ts'
import { isRoot, NO_USER_NAMED } from './auth-changes.ts'
import type { Operation } from '../applying/operations.ts'
import type { Rights } from './rights.ts'
import { covers, keyRange, rangeWith } from './rights.ts'
import type { UserRights } from '../spaces/space-rights.ts'

export type AccessState = { readonly auth: Auth; readonly leases: Pick<Leases, 'visitKeys' | 'isAttached'> }

type Keys = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }
const ONE_KEY = new Uint8Array(0)

/** Says why a write may not be applied, or returns undefined if it may. */
export function refusalOfWrite(
  state: AccessState,
  user: CommandUser | undefined,
  operation: Operation,
): Failure | undefined {
  if (!state.auth.isEnabled) return undefined
  switch (operation.type) {
    case 'put':
      return judge(state, user, (judged) => refusalOfPut(judged, operation.request))
    case 'deleteRange':
      return judge(state, user, (judged) =>
        refusalOfOp(judged, { type: 'deleteRange', deleteRange: operation.request }),
      )
    case 'txn':
    case 'do':
      return judge(state, user, (judged) => refusalOfTxn(judged, operation.request))
    case 'leaseRevoke':
      return judge(state, user, (judged) => refusalOfLease(judged, operation.request.id, 'write'))
    case 'auth':
    case 'follow':
      return refusalOfRoot(state.auth, user)
    case 'restore':
      return operation.request.type === 'reserve' ? undefined : refusalOfRoot(state.auth, user)
    // Servers propose these themselves, or have checked the caller's rights before.
    case 'leaseGrant':
    case 'leaseExpiry':
    case 'leaseCheckpoints':
    case 'clock':
    case 'compact':
    case 'alarm':
    case 'space':
    case 'bounds':
    case 'cut':
    case 'followed':
      return undefined
    default:
      return operation satisfies never
  }
}

/** Says why the user may not read what the request asks for, or returns undefined if that is allowed. */
export function refusalOfRead(
  state: AccessState,
  user: CommandUser | undefined,
  request: Keys | TxnRequest,
): Failure | undefined {
  return judge(state, user, (judged) =>
    'compare' in request ? refusalOfTxn(judged, request) : refusalOfKeys(judged, 'read', request),
  )
}

/** Says why the user may not see the keys of a lease (`read`), or end or renew the lease (`write`). */
export function refusalOfLeaseUse(
  state: AccessState,
  user: CommandUser | undefined,
  lease: bigint,
  right: keyof Rights,
): Failure | undefined {
  return judge(state, user, (judged) => refusalOfLease(judged, lease, right))
}

/**
 * Says why the user may not do what only root may do. Returns undefined for root, and if authentication is not enabled.
 */
export function refusalOfRoot(auth: Auth, user: CommandUser | undefined): Failure | undefined {
  if (!auth.isEnabled) return undefined
  if (user === undefined || user.name === '') return NO_USER_NAMED
  const found = auth.user(user.name)
  if (found === undefined)
    return failure('authentication-failed', `there is no user ${user.name}`, { etcd: 'ErrUserNotFound' })
  return isRoot(found) ? undefined : denied(`the user ${user.name} does not have the role root`)
}

/**
 * Why the user may not do this with the values of an available space; undefined if that is allowed. `rights` are what
 * the catalogue says of the space, and `any` asks for one of the two rights.
 */
export function refusalOfValues(
  auth: Auth,
  user: CommandUser | undefined,
  { name, rights }: { readonly name: string; readonly rights: UserRights },
  wanted: 'read' | 'write' | 'any',
): Failure | undefined {
  if (!auth.isEnabled) return undefined
  const found = recordOf(auth, user)
  if (!found.ok) return found.error
  const right = rights.get(found.value.name)
  if (isRoot(found.value) || right === 'readwrite') return undefined
  if (wanted === 'any' ? right !== undefined : right === wanted) return undefined
  return denied(`the user ${found.value.name} may not ${wanted === 'any' ? 'use' : wanted} the space ${name}`)
}

type Judged = AccessState & { readonly user: UserRecord; readonly rights: Rights }

/** Calls `look` only for users who are not root, because root may do everything. */
function judge(
  state: AccessState,
  user: CommandUser | undefined,
  look: (judged: Judged) => Failure | undefined,
): Failure | undefined {
  const { auth, leases } = state
  if (!auth.isEnabled) return undefined
  const found = recordOf(auth, user)
  if (!found.ok) return found.error
  return isRoot(found.value) ? undefined : look({ auth, leases, user: found.value, rights: auth.rightsOf(found.value) })
}

function recordOf(auth: Auth, user: CommandUser | undefined): Result<UserRecord> {
  if (user === undefined) return err(NO_USER_NAMED)
  if (user.revision < auth.revision) {
    const message = 'users or roles have changed since the server looked who calls'
    return err(failure('authentication-failed', message, { etcd: 'ErrAuthOldRevision' }))
  }
  const found = auth.user(user.name)
  return found === undefined ? err(denied(`there is no user ${user.name}`)) : ok(found)
}

function denied(message: string): Failure {
  return failure('permission-denied', message, { etcd: 'ErrPermissionDenied' })
}

function refusalOfKeys({ user, rights }: Judged, right: keyof Rights, { key, rangeEnd }: Keys): Failure | undefined {
  if (covers(rights[right], keyRange(key, rangeEnd))) return undefined
  const which =
    rangeEnd.length === 0
      ? JSON.stringify(text(key))
      : `all keys that are asked for from ${JSON.stringify(text(key))} on`
  return denied(`the user ${user.name} may not ${right} ${which}`)
}

function refusalOfPut(judged: Judged, { key, lease, prevKv }: PutRequest): Failure | undefined {
  const keys = { key, rangeEnd: ONE_KEY }
  return (
    refusalOfKeys(judged, 'write', keys) ??
    // Attaching a key to a lease needs the same right as ending the lease.
    (lease === 0n ? undefined : refusalOfLease(judged, lease, 'write')) ??
    (prevKv ? refusalOfKeys(judged, 'read', keys) : undefined)
  )
}

/** Taking jobs reads and writes any key of the queue. */
function refusalOfTake(judged: Judged, { queue, lease }: TakeRequest): Failure | undefined {
  // The character after the slash ends the keys that begin with the queue's name and a slash.
  const keys = { key: concatBytes([queue, utf8('/')]), rangeEnd: concatBytes([queue, utf8('0')]) }
  return (
    refusalOfKeys(judged, 'read', keys) ??
    refusalOfKeys(judged, 'write', keys) ??
    refusalOfLease(judged, lease, 'write')
  )
}

function refusalOfTxn(judged: Judged, { compare, success, failure: otherwise }: TxnRequest): Failure | undefined {
  for (const keys of compare) {
    const refusal = refusalOfKeys(judged, 'read', keys)
    if (refusal !== undefined) return refusal
  }
  for (const op of [...success, ...otherwise]) {
    const refusal = refusalOfOp(judged, op)
    if (refusal !== undefined) return refusal
  }
  return undefined
}

function refusalOfOp(judged: Judged, op: RequestOp): Failure | undefined {
  switch (op.type) {
    case 'range':
      return refusalOfKeys(judged, 'read', op.range)
    case 'put':
      return refusalOfPut(judged, op.put)
    case 'deleteRange': {
      const refusal = op.deleteRange.prevKv ? refusalOfKeys(judged, 'read', op.deleteRange) : undefined
      return refusal ?? refusalOfKeys(judged, 'write', op.deleteRange)
    }
    case 'txn':
      return refusalOfTxn(judged, op.txn)
    case 'take':
      return refusalOfTake(judged, op.take)
    case 'none':
      return undefined
    default:
      return op satisfies never
  }
}

/**
 * The user needs the right for every key of the lease. A lease may have very many keys, so this does not check each
 * one. It takes the first key, finds the range of the user's rights that contains it, and goes on with the first key
 * after that range.
 */
function refusalOfLease({ user, rights, leases }: Judged, lease: bigint, right: keyof Rights): Failure | undefined {
  let after: Uint8Array | undefined
  for (;;) {
    let key: Uint8Array | undefined
    leases.visitKeys(lease, after, 1, (next) => (key = next))
    if (key === undefined) return undefined
    const range = rangeWith(rights[right], key)
    if (range === undefined || (range.end !== undefined && leases.isAttached(lease, range.end)))
      return denied(`the user ${user.name} may not ${right} all keys of lease ${lease.toString(16)}`)
    if (range.end === undefined) return undefined
    after = range.end
  }
}
