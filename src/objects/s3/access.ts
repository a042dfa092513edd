/**
 * Authorizes access keys against this server's view of the users. Per-bucket permissions are checked inside metadata
 * transactions (`guard.ts`).
 */
import type { Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { Call } from '../../api/listener/index.ts'
import { ownerOf } from './access-keys.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import type { Store } from './store.ts'

/** The cluster's users. Records refer to them by number, because a name can be reused. */
export type FileUsers = {
  /**
   * Waits until this server has applied all user changes made before it started. Until then it may accept a deleted
   * user, or believe that auth is disabled.
   */
  readonly learn: (untilMs: number, done: (known: Result<void>) => void) => void
  /** Whether auth is enabled. */
  readonly areNeeded: () => boolean
  /** Returns the authenticated caller, or undefined if auth is disabled. */
  readonly callerOf: (call: Call) => { readonly name: string; readonly isRoot: boolean } | undefined
  /** `root` has all permissions, `gone` was deleted, and `later` is not yet known to this server. */
  readonly standingOf: (number: number) => 'root' | 'user' | 'gone' | 'later'
  readonly nameOf: (number: number) => string | undefined
  readonly numberOf: (name: string) => number | undefined
  /** Calls back with the user's number, assigning one if needed. */
  readonly number: (name: string, deadlineMs: number, done: (result: Result<number>) => void) => void
}

/** Returns the user whose bucket permissions apply, or undefined if the access key is unrestricted. */
export function userOf(users: FileUsers, accessKey: string): Result<number | undefined, Problem> {
  const owner = ownerOf(accessKey)
  if (owner === 'root') return ok(undefined)
  if (owner === 'open') return users.areNeeded() ? TOO_OLD : ok(undefined)
  const standing = users.standingOf(owner)
  if (standing === 'gone') return GONE
  if (standing === 'later') return LATER
  return ok(standing === 'root' || !users.areNeeded() ? undefined : owner)
}

const TOO_OLD = problem('AccessDenied', 'This access key was made before the cluster had users: root can make another.')
const GONE = problem('InvalidAccessKeyId', 'The user of this access key was deleted.')
const LATER = problem('ServiceUnavailable', 'This server has not heard of the user of this access key yet: try again.')
const UNHEARD = problem('ServiceUnavailable', 'This server has not heard of the newest users yet: try again.')
const CHANGED = problem('ServiceUnavailable', 'The rights of this access key have changed just now: try again.')

/** Wraps the store for one request, to reauthorize the user on every read and write: an upload may take hours. */
export function storeFor(store: Store, users: FileUsers, accessKey: string, user: number | undefined): Store {
  const refusal = (): Result<never, Problem> | undefined => {
    const now = userOf(users, accessKey)
    if (!now.ok) return now
    return now.value === user ? undefined : CHANGED
  }
  const judge = (untilMs: number, refuse: (why: Result<never, Problem>) => void, run: () => void): void =>
    users.learn(untilMs, (known) => {
      const refused = known.ok ? refusal() : UNHEARD
      if (refused === undefined) run()
      else refuse(refused)
    })
  return {
    revision: store.revision,
    read: (ranges, untilMs, done) => judge(untilMs, done, () => store.read(ranges, untilMs, done)),
    commit: (request, patience, done) => judge(patience.untilMs, done, () => store.commit(request, patience, done)),
  }
}
