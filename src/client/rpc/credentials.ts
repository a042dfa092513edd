/**
 * The client's auth token: fetched lazily with user name and password, sent with every call, and refreshed when
 * rejected.
 *
 * Never: stores the password elsewhere, or puts it in an error.
 * Source: etcd 3.4 `clientv3/client.go` (getToken), `etcdserver/api/v3rpc/rpctypes`.
 */
import { failure, SkeinError, type Failure } from '../../platform/base/index.ts'
import type { Metadata } from '../../protocol/http/index.ts'
import { AUTHENTICATE_PATH, AUTHENTICATE_RESPONSE, AUTHENTICATE_REQUEST } from '../../protocol/etcd/index.ts'

/** A user's credentials. */
export type UserOptions = {
  /** The user's name. */
  readonly username: string
  /** The user's password. */
  readonly password: string
  /** An auth token from `users.login`. The client falls back to the password once servers reject the token. */
  readonly token?: string
}

/** Sends the Authenticate RPC, which itself needs no auth token. */
export type Authenticate = (path: string, message: Uint8Array) => Promise<Uint8Array>

export interface Credentials {
  /** The gRPC metadata for calls that carry no auth token. */
  readonly open: Metadata
  /** The gRPC metadata for authenticated calls; undefined if an auth token must be fetched first. */
  readonly metadata: Metadata | undefined
  /** Fetches an auth token if there is none. Rejects with `authentication-failed` if the password is wrong. */
  fetch(): Promise<Metadata>
  /**
   * Whether a new auth token may fix this error; if so, invalidates the token in the metadata `used`. Set `isVague` if
   * the server does not distinguish an unknown token from a missing permission.
   */
  renew(cause: Failure, used: Metadata, isAmbiguous?: boolean): boolean
}

/** etcd's error text for a login while authentication is disabled. Calls then need no auth token. */
const NOT_ENABLED = 'authentication is not enabled'
/** etcd's error text for a wrong user or password. */
const WRONG_PASSWORD = 'authentication failed'
/**
 * etcd's errors for an unknown token (expired, or the server restarted) and for a missing one (auth was just enabled).
 */
const UNKNOWN_TOKEN = /invalid auth token|user name is empty/
/** etcd's errors if users or roles changed after a JWT was issued or, with mTLS auth, during the call. */
const CHANGED_USERS = /revision of auth store is old|revision in header is old/

export function createCredentials(
  base: Metadata,
  user: UserOptions | undefined,
  authenticate: Authenticate,
): Credentials {
  let current: Metadata | undefined =
    user === undefined ? base : user.token === undefined ? undefined : new Map([...base, ['token', user.token]])
  let fetching: Promise<Metadata> | undefined

  const authenticated = async (of: UserOptions): Promise<Metadata> => {
    try {
      const response = await authenticate(
        AUTHENTICATE_PATH,
        AUTHENTICATE_REQUEST.encode({ name: of.username, password: of.password }),
      )
      const decoded = AUTHENTICATE_RESPONSE.decode(response)
      if (!decoded.ok) throw new SkeinError(decoded.error)
      return new Map([...base, ['token', decoded.value.token]])
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      if (error.message.includes(NOT_ENABLED)) return base
      if (!error.message.includes(WRONG_PASSWORD) || error.details['maybeProxy'] === true) throw error
      const text = `the servers reject the user ${JSON.stringify(of.username)} with this password`
      throw new SkeinError({
        ...failure('authentication-failed', text),
        hint: 'Check the options username and password.',
      })
    }
  }

  return {
    open: base,
    get metadata() {
      return current
    },
    async fetch() {
      if (current !== undefined) return current
      if (user === undefined) return base
      fetching ??= authenticated(user).finally(() => (fetching = undefined))
      current = await fetching
      return current
    },
    renew(cause, used, isAmbiguous = false) {
      if (user === undefined) return CHANGED_USERS.test(cause.message)
      if (!isAmbiguous && !UNKNOWN_TOKEN.test(cause.message) && !CHANGED_USERS.test(cause.message)) return false
      // Discard the auth token only if it is still the rejected one: a concurrent call may already have replaced it.
      if (current === used) current = undefined
      return true
    },
  }
}
