/**
 * Authentication and authorization for one space. Every request carries credentials, and only `callerOf` reads them.
 */
import { err, failure, invariant, ok, utf8, type Failure, type Result } from '../../../platform/base/index.ts'
import type { Answer, Auth, Replica } from '../../../replication/replica/index.ts'
import {
  NO_USER_NAMED,
  authorizeLeaseUse,
  authorizeRead,
  isTenantsReadOfDeclarations,
  authorizeRoot,
} from '../../../replication/replica/index.ts'
import type { AuthChange, ClientSession, CommandUser } from '../../../protocol/wire/index.ts'
import type { RangeRequest, TxnRequest } from '../../../protocol/etcd/index.ts'
import { encodeAuthChange, FORWARDED_METADATA } from '../../../protocol/wire/index.ts'
import type { Metadata } from '../metadata/metadata.ts'
import type { Passwords } from './passwords.ts'
import type { Holder, Tokens } from './tokens.ts'

/** The fields of a call that identify its caller. */
export type Credentials = {
  readonly metadata: ReadonlyMap<string, string>
  /** The client certificate's common name, under mTLS. */
  readonly commonName?: string | undefined
}

/** `user` admits any authenticated user, `root` only root. */
export type Access = 'user' | 'root'

/** An authenticated user, with the auth revision at which it was resolved. */
export type Caller = Holder &
  CommandUser & {
    /** A user of `default` in another space, whose log must not name it. */
    readonly isShared?: true
  }

export type UserChange = {
  readonly change: AuthChange
  /** The new password, if the change has one. Only its hash goes into the log. */
  readonly password: string | undefined
  readonly by: Credentials
  readonly session: ClientSession | undefined
}

export type AuthView = {
  readonly auth: Auth
  readonly caller: Caller | undefined
  /** Why the caller may not read all users and roles, if so. */
  readonly rootRefusal: Failure | undefined
}

type Keys = Pick<RangeRequest, 'key' | 'rangeEnd'>

export interface Users {
  /**
   * The authenticated user, or undefined if the call is anonymous or auth is disabled. Fails for an invalid or expired
   * token.
   */
  callerOf(credentials: Credentials): Result<Caller | undefined>
  /**
   * Whether the call's token is for a password that this replica has not applied yet. Until `readAuth` has caught up, that
   * token cannot be told from a revoked one.
   */
  isBehind(by: Credentials): boolean
  /** Returns an error unless the caller is an authenticated user or root, as `access` requires. */
  refusal(access: Access, credentials: Credentials): Failure | undefined
  refusalOfRead(credentials: Credentials, request: Keys | TxnRequest): Failure | undefined
  refusalOfLease(credentials: Credentials, lease: bigint, permission: 'read' | 'write'): Failure | undefined
  /** Rechecks read permission after users or roles changed. Token expiry is ignored, a password change is not. */
  refusalToContinue(caller: Caller | undefined, keys: Keys): Failure | undefined
  /** An error if the user was deleted or changed password since authenticating. Token expiry is ignored. */
  refusalOfLogin(caller: Caller | undefined): Failure | undefined
  /**
   * Exchanges a password for a token. A partitioned server uses its last known users, so clients can still use
   * serializable reads and available spaces.
   */
  login(name: string, password: string, deadlineMs: number, done: (result: Result<string>) => void): void
  change(normalized: UserChange, deadlineMs: number, done: (result: Result<Answer>) => void): void
  /** Reads users and roles linearizably, and calls back with them and the caller. */
  readAuth(credentials: Credentials, deadlineMs: number, done: (result: Result<AuthView>) => void): void
}

export type UsersContext = {
  /** The space's replica, or the cluster's metadata, which has the users of `default` but not its leases. */
  readonly replica: Pick<Metadata, 'auth' | 'linearizable' | 'propose' | 'status'> & Partial<Pick<Replica, 'store'>>
  readonly tokens: Tokens
  readonly passwords: Passwords
  /** Caps a deadline by the server's request timeout. */
  readonly limit: (deadlineMs: number) => number
}

const ANONYMOUS: Result<undefined> = { ok: true, value: undefined }
export const INVALID_TOKEN: Failure = failure('authentication-failed', 'the token has expired: log in again', {
  etcd: 'ErrInvalidAuthToken',
})
const OLD_TOKEN = failure('authentication-failed', 'the password has changed since the login: log in again', {
  etcd: 'ErrAuthOldRevision',
})
const LOGIN_FAILED = failure('authentication-failed', 'there is no such user with this password', {
  etcd: 'ErrAuthFailed',
})
const NO_PASSWORD = failure('authentication-failed', 'the user has no password', { etcd: 'ErrNoPasswordUser' })
const NOT_ENABLED = failure('invalid-request', 'authentication is not enabled', { etcd: 'ErrAuthNotEnabled' })

/** bcrypt ignores input beyond this length. */
const MAX_PASSWORD_BYTES = 72
const PASSWORD_TOO_LONG = failure('invalid-request', `a password has at most ${MAX_PASSWORD_BYTES} bytes`, {
  etcd: 'ErrPasswordTooLong',
})

const tokenIn = (metadata: Credentials['metadata']): string | undefined =>
  metadata.get('token') ?? metadata.get('authorization')

/** Whether a server has vouched for this user, which has not logged in. */
export const isAsserted = ({ passwordRevision, revision }: Holder): boolean =>
  passwordRevision === undefined && revision === undefined

export function createUsers({ replica, tokens, passwords, limit }: UsersContext): Users {
  const isCurrent = ({ name, passwordRevision }: Holder): boolean =>
    passwordRevision === undefined || replica.auth.user(name)?.passwordRevision === passwordRevision

  const refusalOfLogin: Users['refusalOfLogin'] = (caller) =>
    replica.auth.isEnabled && caller !== undefined && !isCurrent(caller) ? INVALID_TOKEN : undefined

  /**
   * Users that a forwarding server authenticated by certificate, cached by the call's metadata. The client cannot renew
   * that server's token, so it stays valid for the whole call.
   */
  const forwardedUsers = new WeakMap<Credentials['metadata'], Holder>()

  const holderOf = (metadata: Credentials['metadata'], token: string): Holder | undefined => {
    const holder = forwardedUsers.get(metadata) ?? tokens.holderOf(token.replace(/^bearer /i, ''))
    if (holder !== undefined && isAsserted(holder) && metadata.has(FORWARDED_METADATA))
      forwardedUsers.set(metadata, holder)
    return holder
  }

  const callerOf: Users['callerOf'] = ({ metadata, commonName }) => {
    const { isEnabled, revision } = replica.auth
    if (!isEnabled) return ANONYMOUS
    const token = tokenIn(metadata)
    if (token === undefined) {
      // On a forwarded call the certificate is the forwarding server's, not the client's.
      if (commonName === undefined || commonName === '' || metadata.has(FORWARDED_METADATA)) return ANONYMOUS
      return ok({ name: commonName, passwordRevision: undefined, revision })
    }
    const holder = holderOf(metadata, token)
    if (holder === undefined || !isCurrent(holder)) return err(INVALID_TOKEN)
    const { name, passwordRevision, revision: issuedAt } = holder
    if (issuedAt === undefined) return ok({ name, passwordRevision, revision })
    const currentRevision = replica.auth.user(name)?.passwordRevision
    return currentRevision !== undefined && currentRevision > issuedAt
      ? err(OLD_TOKEN)
      : ok({ name, passwordRevision: currentRevision, revision: issuedAt })
  }

  const state = (): { readonly auth: Auth; readonly leases: Replica['store']['leases'] } => {
    const { auth, store } = replica
    invariant(store !== undefined, 'keys-authorized-at-replica', 'only a replica can authorize access to its keys')
    return { auth, leases: store.leases }
  }
  /** Wraps a permission check with caller lookup. Allows everything while auth is disabled. */
  const withCaller =
    <Rest extends readonly unknown[]>(check: (caller: Caller | undefined, ...rest: Rest) => Failure | undefined) =>
    (credentials: Credentials, ...rest: Rest): Failure | undefined => {
      if (!replica.auth.isEnabled) return undefined
      const caller = callerOf(credentials)
      return caller.ok ? check(caller.value, ...rest) : caller.error
    }
  const refusalOf = withCaller((caller: Caller | undefined, access: Access) =>
    access === 'root' ? authorizeRoot(replica.auth, caller) : caller === undefined ? NO_USER_NAMED : undefined,
  )

  const issue = (name: string, password: string, done: (result: Result<string>) => void): void => {
    const { auth } = replica
    if (!auth.isEnabled) return done(err(NOT_ENABLED))
    const user = auth.user(name)
    if (user?.passwordHash === '') return done(err(NO_PASSWORD))
    return passwords.check(password, user?.passwordHash, (checked) => {
      if (!checked.ok) return done(checked)
      // The password changed during verification: check against the new one.
      if (replica.auth.user(name)?.passwordRevision !== user?.passwordRevision) return issue(name, password, done)
      if (!checked.value || user === undefined) return done(err(LOGIN_FAILED))
      return done(tokens.issue({ name, passwordRevision: user.passwordRevision, revision: replica.auth.revision }))
    })
  }

  const withHash = (
    { change, password, by }: UserChange,
    deadlineMs: number,
    done: (result: Result<AuthChange>) => void,
  ): void => {
    if (password === undefined) return done(ok(change))
    // Password hashing is expensive, so first check that the caller is root.
    return replica.linearizable(limit(deadlineMs), (confirmed) => {
      const refusal = confirmed.ok ? refusalOf(by, 'root') : confirmed.error
      if (refusal !== undefined) return done(err(refusal))
      return passwords.hash(password, (hashed) =>
        done(hashed.ok ? ok({ ...change, passwordHash: hashed.value }) : hashed),
      )
    })
  }

  return {
    callerOf,
    isBehind({ metadata }) {
      const token = replica.auth.isEnabled ? tokenIn(metadata) : undefined
      if (token === undefined) return false
      return (holderOf(metadata, token)?.passwordRevision ?? 0) > replica.auth.revision
    },
    refusal: (access, credentials) => refusalOf(credentials, access),
    refusalOfRead: withCaller((caller, request: Keys | TxnRequest) => {
      const refusal = authorizeRead(state(), caller, request)
      return refusal && (isTenantsReadOfDeclarations(state(), caller, request) ? undefined : refusal)
    }),
    refusalOfLease: withCaller((caller, lease: bigint, permission: 'read' | 'write') =>
      authorizeLeaseUse(state(), caller, lease, permission),
    ),
    refusalToContinue: (caller, keys) =>
      refusalOfLogin(caller) ??
      authorizeRead(state(), caller && { name: caller.name, revision: replica.auth.revision }, keys),
    refusalOfLogin,
    login(rawName, rawPassword, deadlineMs, done) {
      const [name, password] = [withoutBom(rawName), withoutBom(rawPassword)]
      const loginLinearizably = (reason = ''): void =>
        replica.linearizable(limit(deadlineMs), (confirmed) => {
          if (confirmed.ok) return issue(name, password, done)
          const { error } = confirmed
          return done(err({ ...error, message: `${error.message}${reason}` }))
        })
      if (replica.status().leader !== undefined) return loginLinearizably()
      return issue(name, password, (result) => {
        if (result.ok || result.error.code === 'too-many-requests') return done(result)
        // The local users may be stale, so a failed login is not final: retry after a linearizable read.
        return loginLinearizably(`; as far as this server knows, ${result.error.message}`)
      })
    },
    change(given, deadlineMs, done) {
      const normalized = stripBoms(given)
      // The length limit applies only to new passwords. Longer ones set by earlier versions still work.
      if (utf8(normalized.password ?? '').length > MAX_PASSWORD_BYTES) return done(err(PASSWORD_TOO_LONG))
      return withHash(normalized, deadlineMs, (change) => {
        if (!change.ok) return done(change)
        const caller = callerOf(normalized.by)
        if (!caller.ok) return done(caller)
        const bytes = encodeAuthChange(change.value)
        const request = { kind: 'auth', bytes, session: normalized.session, user: caller.value } as const
        return replica.propose({ ...request, deadlineMs: limit(deadlineMs) }, done)
      })
    },
    readAuth(credentials, deadlineMs, done) {
      replica.linearizable(limit(deadlineMs), (confirmed) => {
        if (!confirmed.ok) return done(confirmed)
        const caller = callerOf(credentials)
        if (!caller.ok) return done(caller)
        const { auth } = replica
        return done(ok({ auth, caller: caller.value, rootRefusal: authorizeRoot(auth, caller.value) }))
      })
    },
  }
}

/**
 * Strips a leading BOM (U+FEFF) from a name or password, as one read from a file may have.
 */
const withoutBom = (text: string): string => text.replace(/^\uFEFF+/, '')

function stripBoms({ change, password, ...rest }: UserChange): UserChange {
  const { user, role } = change
  const names = {
    ...(user !== undefined && { user: withoutBom(user) }),
    ...(role !== undefined && { role: withoutBom(role) }),
  }
  return { ...rest, change: { ...change, ...names }, password: password && withoutBom(password) }
}
