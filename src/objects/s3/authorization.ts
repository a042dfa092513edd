/**
 * Authorizes access keys against this server's view of the users. Per-bucket permissions are checked inside metadata
 * transactions (`guard.ts`).
 */
import { ok, type Result } from '../../platform/base/index.ts'
import type { Call, UnaryHandler } from '../../api/listener/index.ts'
import { issuerOf, ownerOf } from './access-keys.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { Store } from './store.ts'

/** The cluster's users. Access keys and bucket grants refer to them by user number, because a name can be reused. */
export type S3Users = {
  /**
   * Waits until this server has applied all user changes made before it started. Until then it may accept a deleted
   * user, or believe that auth is disabled.
   */
  readonly learn: (untilMs: number, done: (known: Result<void>) => void) => void
  /** A read barrier: waits until this server has applied every user change so far. */
  readonly catchUp: (untilMs: number, done: (barrier: Result<void>) => void) => void
  readonly isAuthEnabled: () => boolean
  /** Returns the authenticated caller, or undefined if auth is disabled. */
  readonly callerOf: (call: Call) => { readonly name: string; readonly isRoot: boolean } | undefined
  /** A user's status: `root` has all permissions, `gone` was deleted, and `later` is not yet known to this server. */
  readonly statusOf: (number: number) => 'root' | 'user' | 'gone' | 'later'
  /** The cluster's identity, once this server knows it. */
  readonly identity: () => bigint | undefined
  readonly nameOf: (number: number) => string | undefined
  readonly numberOf: (name: string) => number | undefined
  /** Calls back with the user's numeric id, assigning one if needed. */
  readonly number: (name: string, deadlineMs: number, done: (result: Result<number>) => void) => void
}

/** Returns the user whose bucket permissions apply, or undefined if the access key is unrestricted. */
export function userOf(users: S3Users, accessKey: string): Result<number | undefined, S3Error> {
  const owner = ownerOf(accessKey)
  const issuer = issuerOf(accessKey, users.identity())
  if (issuer === 'other') return LINK_PREDATES_RESTORE
  if (issuer === 'unknown') return USER_NOT_YET_KNOWN
  if (owner === 'root') return ok(undefined)
  if (owner === 'open') return users.isAuthEnabled() ? KEY_PREDATES_AUTH : ok(undefined)
  const status = users.statusOf(owner)
  if (status === 'gone') return USER_DELETED
  if (status === 'later') return USER_NOT_YET_KNOWN
  return ok(status === 'root' || !users.isAuthEnabled() ? undefined : owner)
}

/** Like `userOf`, for a request that cannot wait yet. `authorizedStore` verifies a user that is still unknown. */
export function provisionalUserOf(users: S3Users, accessKey: string): Result<number | undefined, S3Error> {
  const owner = ownerOf(accessKey)
  return typeof owner === 'number' && users.statusOf(owner) === 'later' ? ok(owner) : userOf(users, accessKey)
}

const KEY_PREDATES_AUTH = s3Error(
  'AccessDenied',
  'This access key was created before authentication was enabled: root can create another.',
)
const LINK_PREDATES_RESTORE = s3Error(
  'AccessDenied',
  'This URL was presigned by another cluster, or before a restore: ask for a new one.',
)
const USER_DELETED = s3Error('InvalidAccessKeyId', 'The user of this access key was deleted.')
export const USER_NOT_YET_KNOWN: ReturnType<typeof s3Error> = s3Error(
  'ServiceUnavailable',
  'This server does not know the user of this access key yet: try again.',
)
const USERS_STALE = s3Error('ServiceUnavailable', 'This server does not know the newest users yet: try again.')
const CHANGED = s3Error('ServiceUnavailable', 'The permissions of this access key have just changed: try again.')

/** Wraps the store for one request, to reauthorize the user on every read and write: an upload may take hours. */
export function authorizedStore(store: Store, users: S3Users, accessKey: string, user: number | undefined): Store {
  const rejection = (): Result<never, S3Error> | undefined => {
    const now = userOf(users, accessKey)
    if (!now.ok) return now
    return now.value === user ? undefined : CHANGED
  }
  const authorize = (untilMs: number, refuse: (reason: Result<never, S3Error>) => void, run: () => void): void =>
    users.learn(untilMs, (supported) => {
      const decide = (refused: Result<never, S3Error> | undefined): void =>
        refused === undefined ? run() : refuse(refused)
      const refused = supported.ok ? rejection() : USERS_STALE
      if (refused === USER_NOT_YET_KNOWN) users.catchUp(untilMs, () => decide(rejection()))
      else decide(refused)
    })
  return {
    revision: store.revision,
    read: (ranges, untilMs, done) => authorize(untilMs, done, () => store.read(ranges, untilMs, done)),
    commit: (request, options, done) => authorize(options.untilMs, done, () => store.commit(request, options, done)),
  }
}

/** A user's first grant assigns its number, and a lagging server would deny the calls that follow it. */
export const withCallerNumber =
  (users: S3Users, handler: UnaryHandler): UnaryHandler =>
  (message, call) => {
    const caller = users.callerOf(call)
    if (caller === undefined || caller.isRoot || users.numberOf(caller.name) !== undefined) handler(message, call)
    else users.catchUp(call.deadlineMs, () => handler(message, call))
  }
