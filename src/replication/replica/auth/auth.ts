/**
 * The users and roles of a space, and whether authentication is enabled. This is replicated state, stored in the engine
 * beside the keys, so that snapshots and backups contain it. It is kept in memory as well, because every request of a
 * space with authentication needs it.
 *
 * Source: etcd 3.4 and 3.5 `auth/store.go`. The errors are the same.
 */
import {
  EMPTY,
  fromLatin1,
  invariant,
  latin1,
  memoizeRecent,
  type Result,
  type SpaceId,
} from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { AuthChange, RoleRecord, UserRecord } from '../../../protocol/wire/index.ts'
import { AUTH_RECORD, ROLE_RECORD, USER_RECORD } from '../../../protocol/wire/index.ts'
import { recordEnd, recordKey } from '../metadata-records.ts'
import { AUTH_CHANGES, byBytes, isRoot, ROOT, type AuthState } from './auth-changes.ts'
import { coversPartly, mergePermissions, type RangePermissions } from './permissions.ts'

export interface Auth {
  readonly isEnabled: boolean
  /** The auth revision, which increases with each change of users and roles. */
  readonly revision: number
  /** Number of changes to users and roles since they were loaded from the engine. */
  readonly changes: number
  user(name: string): UserRecord | undefined
  role(name: string): RoleRecord | undefined
  /** User names, sorted bytewise. */
  userNames(): readonly string[]
  roleNames(): readonly string[]
  permissionsOf(user: UserRecord): RangePermissions
  /** Whether a user may read or write only some keys of a queue. `prefix` is its name and a slash. */
  hasNarrowUser(prefix: Uint8Array): boolean
  /** The hash of root's password, which is empty if root has none. Undefined if authentication is not enabled. */
  rootPasswordHash(): string | undefined
  /** Applies a change of users or roles atomically, or rejects it. Call inside the engine's `applyBatch`. */
  apply(change: AuthChange, writer: EngineWriter): Result<void>
}

export function openAuth(engine: EngineReader, space: SpaceId): Auth {
  const stored = engine.get(recordKey(space, 'auth', EMPTY))
  const { isEnabled, revision } = stored === undefined ? INITIAL_AUTH : unwrapRecord(AUTH_RECORD.decode(stored))
  const users = new Map(load(engine, space, 'authUser', USER_RECORD.decode).map((user) => [user.name, user]))
  const roles = new Map(load(engine, space, 'authRole', ROLE_RECORD.decode).map((role) => [role.name, role]))
  const auth: AuthState = { space, users, roles, permissions: new Map(), isEnabled, revision, changes: 0, sizeBytes: 0 }
  for (const user of users.values()) auth.sizeBytes += USER_RECORD.encode(user).length
  for (const role of roles.values()) auth.sizeBytes += ROLE_RECORD.encode(role).length

  const permissionsOf = (user: UserRecord): RangePermissions => {
    const cached = auth.permissions.get(user.name)
    if (cached !== undefined) return cached
    const found = mergePermissions(user.roles.flatMap((role) => roles.get(role)?.permissions ?? []))
    auth.permissions.set(user.name, found)
    return found
  }
  const findNarrowUser = (prefix: string): boolean => {
    // '0' follows '/' in ASCII.
    const keys = { start: fromLatin1(prefix), end: fromLatin1(`${prefix.slice(0, -1)}0`) }
    const isNarrow = ({ read, write }: RangePermissions): boolean =>
      coversPartly(read, keys) || coversPartly(write, keys)
    return [...users.values()].some((user) => !isRoot(user) && isNarrow(permissionsOf(user)))
  }
  let hasNarrowUser = memoizeRecent(MAX_CACHED_QUEUES, findNarrowUser)

  return {
    get isEnabled() {
      return auth.isEnabled
    },
    get revision() {
      return auth.revision
    },
    get changes() {
      return auth.changes
    },
    user: (name) => users.get(name),
    role: (name) => roles.get(name),
    userNames: () => Array.from(users.keys()).sort(byBytes),
    roleNames: () => Array.from(roles.keys()).sort(byBytes),
    permissionsOf,
    hasNarrowUser: (prefix) => users.size > 0 && hasNarrowUser(latin1(prefix)),
    rootPasswordHash: () => (auth.isEnabled ? (users.get(ROOT)?.passwordHash ?? '') : undefined),
    apply(change, writer) {
      hasNarrowUser = memoizeRecent(MAX_CACHED_QUEUES, findNarrowUser)
      return AUTH_CHANGES[change.type](auth, change, writer)
    },
  }
}

const MAX_CACHED_QUEUES = 10_000
const INITIAL_AUTH = { isEnabled: false, revision: 1 } as const

function load<T>(
  engine: EngineReader,
  space: SpaceId,
  kind: 'authUser' | 'authRole',
  decode: (bytes: Uint8Array) => Result<T>,
): T[] {
  const found: T[] = []
  const cursor = engine.scan(recordKey(space, kind, EMPTY), recordEnd(space, kind))
  while (cursor.next()) found.push(unwrapRecord(decode(cursor.value)))
  cursor.close()
  return found
}

function unwrapRecord<T>(record: Result<T>): T {
  invariant(record.ok, 'auth-record', () => (record.ok ? '' : record.error.message))
  return record.value
}
