/**
 * Authorization for available spaces. The catalogue grants permissions to users of `default`. Every server stores both,
 * so it can authorize from its last known state during a partition.
 */
import { err, failure, ok, type Failure, type Result } from '../../platform/base/index.ts'
import type { CommandUser } from '../../protocol/wire/index.ts'
import type { Caller, Credentials, Users } from '../member/index.ts'

/** `any` requires read or write permission, and `root` the role root. */
export type ValueAccess = 'read' | 'write' | 'any' | 'root'

export interface ValueUsers {
  /** Returns an error if the caller lacks the given permission on this available space. */
  refusal(access: ValueAccess, credentials: Credentials): Failure | undefined
  /**
   * Authorizes a long-lived read such as a watch, and returns a function that rechecks permission. The recheck ignores
   * token expiry, but not a password change.
   */
  authorizeStream(credentials: Credentials): Result<() => Failure | undefined>
  /** Returns the authenticated user if it has the given permission, or undefined if auth is disabled. */
  allowed(access: ValueAccess, credentials: Credentials): Result<Caller | undefined>
  /** Rechecks the access of a caller that was authorized earlier. */
  recheck(access: ValueAccess, caller: Caller | undefined): Failure | undefined
}

export type RefusalOfValues = (caller: CommandUser | undefined, access: ValueAccess) => Failure | undefined

export type ValueUsersContext = {
  /** The users of the space `default`, which available spaces share. */
  readonly users: Pick<Users, 'callerOf' | 'refusalOfLogin'>
  /** Checks a user's permission on this space. */
  readonly refusalOf: RefusalOfValues
  /** Whether this server is partitioned, so that its users and permissions may be stale. */
  readonly isLeaderless: () => boolean
}

export function createValueUsers({ users, refusalOf, isLeaderless }: ValueUsersContext): ValueUsers {
  /** During a partition, turns a denial into a retryable `no-leader`: another server may have newer permissions. */
  const retryableIfPartitioned = (refusal: Failure | undefined): Failure | undefined =>
    refusal === undefined || !isLeaderless()
      ? refusal
      : failure('no-leader', `this server knows no leader; as far as it knows, ${refusal.message}`)
  const check = (caller: Result<Caller | undefined>, access: ValueAccess): Failure | undefined => {
    if (!caller.ok) return retryableIfPartitioned(caller.error)
    const refusal = refusalOf(caller.value, access)
    return caller.value === undefined ? refusal : retryableIfPartitioned(refusal)
  }
  const recheck: ValueUsers['recheck'] = (access, caller) =>
    users.refusalOfLogin(caller) ??
    refusalOf(caller && { name: caller.name, revision: Number.POSITIVE_INFINITY }, access)
  return {
    refusal: (access, credentials) => check(users.callerOf(credentials), access),
    allowed(access, credentials) {
      const caller = users.callerOf(credentials)
      const refused = check(caller, access)
      return refused === undefined ? caller : err(refused)
    },
    recheck,
    authorizeStream(credentials) {
      const caller = users.callerOf(credentials)
      const refused = check(caller, 'read')
      if (refused !== undefined) return err(refused)
      const { value } = caller.ok ? caller : { value: undefined }
      return ok(() => recheck('read', value))
    },
  }
}
