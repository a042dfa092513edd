/**
 * The users of a strong space other than `default`. While its own authentication is off, it shares the users of `default`,
 * with the permissions that the catalogue grants them. Its log knows nothing of those users, so the server that takes a
 * request authorizes it, and proposes it without a user.
 */
import { err, failure, ok, type Done, type Failure, type Result } from '../../../platform/base/index.ts'
import { isDoKind, withoutOtherKey } from '../../../protocol/wire/index.ts'
import { authorizeValues, authorizeWrite, operationOf, type Replica } from '../../../replication/replica/index.ts'
import type { Metadata } from '../metadata/metadata.ts'
import type { Write } from '../requests.ts'
import type { Tokens } from './tokens.ts'
import { INVALID_TOKEN, isAsserted, type Caller, type Credentials, type Users } from './users.ts'

export type SpaceUsers = Users & {
  /** Calls back with the write's refusal, if any. A permitted write never waits. */
  authorizeWrite(write: Write, done: (refusal: Failure | undefined) => void): void
  /** A write's error as its caller may see it: a duplicate names the other record only to a user who may read. */
  redact(write: Write, error: Failure): Failure
}

export type SpaceUsersContext = {
  readonly name: string
  readonly replica: Pick<Replica, 'group' | 'auth' | 'store' | 'status' | 'linearizable'>
  readonly home: Pick<Metadata, 'auth' | 'permissionsIn' | 'status' | 'linearizable'>
  readonly own: Users
  /** The users of `default`, with `sharedTokens`. */
  readonly shared: Users
  /** Caps a deadline by the server's request timeout. */
  readonly limit: (deadlineMs: number) => number
}

type Need = 'read' | 'write' | 'any' | 'root'

/**
 * The tokens of `default`, and those by which a forwarding server vouches for a certificate in this space. A login to the
 * space itself never counts: its users may have the names of others.
 */
export function sharedTokens(ofDefault: Tokens, ofSpace: Tokens): Tokens {
  return {
    issue: (holder) => ofDefault.issue(holder),
    holderOf(token) {
      const holder = ofDefault.holderOf(token)
      if (holder !== undefined) return holder
      const vouched = ofSpace.holderOf(token)
      return vouched !== undefined && isAsserted(vouched) ? vouched : undefined
    },
  }
}

/** A write that can return values needs both permissions. A kind that is not listed needs root. */
function needsOf({ kind, bytes, decoded }: Write): readonly Need[] {
  if (kind === 'leaseGrant' || kind === 'leaseRevoke') return ['write']
  if (kind === 'txn' || kind === 'index' || isDoKind(kind)) return ['read', 'write']
  if (kind !== 'put' && kind !== 'deleteRange') return ['root']
  const operation = operationOf({ kind, body: bytes }, decoded)
  const isBlind = operation.ok && 'prevKv' in operation.value.request && !operation.value.request.prevKv
  return isBlind ? ['write'] : ['read', 'write']
}

const isShared = ({ replica, home }: SpaceUsersContext): boolean => !replica.auth.isEnabled && home.auth.isEnabled
const hasLeader = (group: SpaceUsersContext['home' | 'replica']): boolean => group.status().leader !== undefined

function permissionRefusal(context: SpaceUsersContext, caller: Caller | undefined, need: Need): Failure | undefined {
  const { home, replica, name } = context
  return authorizeValues(home.auth, caller, { name, permissions: home.permissionsIn(replica.group) }, need)
}

function sharedRefusal(context: SpaceUsersContext, by: Credentials, need: Need): Failure | undefined {
  const { shared, home } = context
  const caller = shared.callerOf(by)
  if (caller.ok && caller.value === undefined) return shared.refusal('user', by)
  const refusal =
    !caller.ok || need === 'root' ? shared.refusal('root', by) : permissionRefusal(context, caller.value, need)
  if (refusal === undefined || hasLeader(home)) return refusal
  // Another server may know a newer permission.
  return failure('no-leader', `this server knows no leader; as far as it knows, ${refusal.message}`)
}

function writeRefusal(context: SpaceUsersContext, write: Write): Failure | undefined {
  const { replica, own } = context
  if (isShared(context))
    return needsOf(write).reduce<Failure | undefined>(
      (found, need) => found ?? sharedRefusal(context, write.caller, need),
      undefined,
    )
  // The applier checks the space's own users too, but it admits everything if `auth disable` is committed first.
  const caller = own.callerOf(write.caller)
  if (!caller.ok) return caller.error
  const operation = operationOf({ kind: write.kind, body: write.bytes }, write.decoded)
  if (!operation.ok) return operation.error
  return authorizeWrite({ auth: replica.auth, leases: replica.store.leases }, caller.value, operation.value)
}

/** A read barrier on the space, and on `default` if the space uses its users. */
function catchUp(context: SpaceUsersContext, deadlineMs: number, done: Done<void>): void {
  const { replica, home, limit } = context
  replica.linearizable(limit(deadlineMs), (barrier) =>
    barrier.ok && isShared(context) ? home.linearizable(limit(deadlineMs), done) : done(barrier),
  )
}

/** A permission may just have been granted through another server, so only a refusal after a read barrier is final. */
function confirmRefusal(
  context: SpaceUsersContext,
  check: () => Failure | undefined,
  deadlineMs: number,
  done: (refusal: Failure | undefined) => void,
): void {
  const refusalNow = (): Failure | undefined => (context.home.auth.isEnabled ? check() : undefined)
  const refusal = refusalNow()
  if (refusal === undefined || refusal.code === 'no-leader') return done(refusal)
  // Not the barrier's own error: after `timed-out` a client must assume that its write may have been applied.
  return catchUp(context, deadlineMs, (barrier) =>
    done(barrier.ok ? refusalNow() : failure('no-leader', `no leader has confirmed that ${refusal.message}`)),
  )
}

export function createSpaceUsers(context: SpaceUsersContext): SpaceUsers {
  const { replica, home, own, shared } = context

  const callerOf = (by: Credentials): Result<Caller | undefined> => {
    if (!isShared(context)) return own.callerOf(by)
    const caller = shared.callerOf(by)
    return caller.ok ? ok(caller.value && { ...caller.value, isShared: true }) : caller
  }
  const refusal: Users['refusal'] = (access, by) =>
    isShared(context) ? sharedRefusal(context, by, access === 'user' ? 'any' : 'root') : own.refusal(access, by)

  const refusalOfLogin: Users['refusalOfLogin'] = (caller) => {
    if (caller === undefined || (!replica.auth.isEnabled && !home.auth.isEnabled)) return undefined
    // The space has changed between its own users and the shared ones since this login.
    if ((caller.isShared === true) !== isShared(context) && caller.passwordRevision !== undefined) return INVALID_TOKEN
    return (isShared(context) ? shared : own).refusalOfLogin(caller)
  }

  return {
    callerOf,
    refusal,
    refusalOfLogin,
    isBehind(by) {
      if (!isShared(context)) return own.isBehind(by)
      return hasLeader(home) && hasLeader(replica) && sharedRefusal(context, by, 'read') !== undefined
    },
    refusalOfRead: (by, request) =>
      isShared(context) ? sharedRefusal(context, by, 'read') : own.refusalOfRead(by, request),
    refusalOfLease: (by, lease, permission) =>
      isShared(context) ? sharedRefusal(context, by, permission) : own.refusalOfLease(by, lease, permission),
    refusalToContinue: (caller, keys) =>
      refusalOfLogin(caller) ??
      (isShared(context)
        ? permissionRefusal(context, caller && { ...caller, revision: home.auth.revision }, 'read')
        : own.refusalToContinue(caller, keys)),
    login(name, password, deadlineMs, done) {
      if (isShared(context) && !hasLeader(replica)) return shared.login(name, password, deadlineMs, done)
      return own.login(name, password, deadlineMs, (result) => {
        const mayBeShared = !replica.auth.isEnabled && (home.auth.isEnabled || hasLeader(home))
        return !result.ok && mayBeShared ? shared.login(name, password, deadlineMs, done) : done(result)
      })
    },
    change: (change, deadlineMs, done) =>
      confirmRefusal(
        context,
        () => refusal('root', change.by),
        deadlineMs,
        (refused) => (refused === undefined ? own.change(change, deadlineMs, done) : done(err(refused))),
      ),
    readAuth: (by, deadlineMs, done) =>
      catchUp(context, deadlineMs, (barrier) => {
        const caller = barrier.ok ? callerOf(by) : barrier
        if (!caller.ok) return done(caller)
        // A user of `default` has no record in this space, even if one has its name.
        const ownCaller = isShared(context) ? undefined : caller.value
        return done(ok({ auth: replica.auth, caller: ownCaller, rootRefusal: refusal('root', by) }))
      }),
    authorizeWrite: (write, done) =>
      confirmRefusal(context, () => writeRefusal(context, write), write.deadlineMs, done),
    redact({ caller }, error) {
      if (error.code !== 'unique-violation' || !isShared(context)) return error
      return sharedRefusal(context, caller, 'read') === undefined ? error : withoutOtherKey(error)
    },
  }
}
