/** Changes to a space's users and roles. Each applies atomically or is rejected with etcd's error. */
import type { Failure, Result, SpaceId } from '../../../platform/base/index.ts'
import { compareBytes, EMPTY, err, equalBytes, failure, ok, utf8, PHRASE } from '../../../platform/base/index.ts'
import type { EngineWriter } from '../../../storage/engine/index.ts'
import { MAX_KEY_BYTES } from '../../../storage/mvcc/index.ts'
import type { AuthChange, RoleRecord, UserRecord } from '../../../protocol/wire/index.ts'
import type { Permission } from '../../../protocol/etcd/index.ts'
import { AUTH_RECORD, ROLE_RECORD, USER_RECORD } from '../../../protocol/wire/index.ts'
import { recordKey } from '../metadata-records.ts'
import type { RangePermissions } from './permissions.ts'

/** Name of the superuser and of the role that grants every permission. */
export const ROOT = 'root'
/** Maximum length of a user or role name, which is part of an engine key. */
const MAX_NAME_BYTES = 256
/** Maximum total size of a space's users and roles, because they are held in memory. */
const MAX_BYTES = 4_194_304

export type AuthState = {
  readonly space: SpaceId
  readonly users: Map<string, UserRecord>
  readonly roles: Map<string, RoleRecord>
  /** Cache of each user's merged permissions, cleared whenever users or roles change. */
  readonly permissions: Map<string, RangePermissions>
  isEnabled: boolean
  /** The auth revision, which increases with each change of users and roles. */
  revision: number
  /** Number of auth changes since the state was loaded. */
  changes: number
  /** Total size of all user and role records. */
  sizeBytes: number
}

type Change = (auth: AuthState, change: AuthChange, writer: EngineWriter) => Result<void>

export const AUTH_CHANGES: Readonly<Record<AuthChange['type'], Change>> = {
  enable(auth, _change, writer) {
    if (auth.isEnabled) return ok()
    const root = auth.users.get(ROOT)
    if (root === undefined) return reject('ErrRootUserNotExist', 'there is no user root')
    if (!isRoot(root)) return reject('ErrRootRoleNotExist', 'the user root does not have the role root')
    auth.isEnabled = true
    return commitChange(auth, writer, false)
  },
  begin(auth, { passwordHash = '' }, writer) {
    auth.isEnabled = true
    return putUser(auth, { name: ROOT, passwordHash, passwordRevision: auth.revision + 1, roles: [ROOT] }, writer)
  },
  disable(auth, _change, writer) {
    if (!auth.isEnabled) return ok()
    auth.isEnabled = false
    return commitChange(auth, writer)
  },
  userAdd(auth, { user: name = '', passwordHash = '' }, writer) {
    if (name === '') return err(NO_USER_NAMED)
    if (utf8(name).length > MAX_NAME_BYTES) return TOO_LONG
    if (auth.users.has(name)) return reject('ErrUserAlreadyExist', `there is a user ${name} already`)
    return putUser(auth, { name, passwordHash, passwordRevision: auth.revision + 1, roles: [] }, writer)
  },
  userDelete(auth, { user: name = '' }, writer) {
    if (auth.isEnabled && name === ROOT) return ROOT_REQUIRED
    const user = auth.users.get(name)
    if (user === undefined) return unknownUser(name)
    auth.users.delete(name)
    auth.sizeBytes -= USER_RECORD.encode(user).length
    writer.remove(userKey(auth, name))
    return commitChange(auth, writer)
  },
  userChangePassword(auth, { user: name = '', passwordHash = '' }, writer) {
    const user = auth.users.get(name)
    if (user === undefined) return unknownUser(name)
    // A user without a password never gets one, as in etcd.
    const hash = user.passwordHash === '' ? '' : passwordHash
    return putUser(auth, { name, passwordHash: hash, passwordRevision: auth.revision + 1, roles: user.roles }, writer)
  },
  userGrantRole(auth, { user: name = '', role = '' }, writer) {
    const user = auth.users.get(name)
    if (user === undefined) return unknownUser(name)
    // The role root exists without being created, as in etcd.
    if (role !== ROOT && !auth.roles.has(role)) return unknownRole(role)
    if (user.roles.includes(role)) return ok()
    return putUser(auth, { ...user, roles: [...user.roles, role].sort(byBytes) }, writer)
  },
  userRevokeRole(auth, { user: name = '', role = '' }, writer) {
    if (auth.isEnabled && name === ROOT && role === ROOT) return ROOT_REQUIRED
    const user = auth.users.get(name)
    if (user === undefined) return unknownUser(name)
    if (!user.roles.includes(role))
      return reject('ErrRoleNotGranted', `the user ${name} does not have the role ${role}`)
    return putUser(auth, { ...user, roles: user.roles.filter((roleName) => roleName !== role) }, writer)
  },
  roleAdd(auth, { role: name = '' }, writer) {
    if (name === '') return reject('ErrRoleEmpty', 'the request names no role')
    if (utf8(name).length > MAX_NAME_BYTES) return TOO_LONG
    if (auth.roles.has(name)) return reject('ErrRoleAlreadyExist', `there is a role ${name} already`)
    return putRole(auth, { name, permissions: [] }, writer)
  },
  roleDelete(auth, { role: name = '' }, writer) {
    if (auth.isEnabled && name === ROOT) return ROOT_REQUIRED
    const role = auth.roles.get(name)
    if (role === undefined) return unknownRole(name)
    auth.roles.delete(name)
    auth.sizeBytes -= ROLE_RECORD.encode(role).length
    writer.remove(roleKey(auth, name))
    for (const user of auth.users.values()) {
      if (!user.roles.includes(name)) continue
      const updated = { ...user, roles: user.roles.filter((roleName) => roleName !== name) }
      auth.users.set(user.name, updated)
      put(auth, writer, userKey(auth, user.name), USER_RECORD.encode(user).length, USER_RECORD.encode(updated))
    }
    return commitChange(auth, writer)
  },
  roleGrantPermission(auth, { role: name = '', permission }, writer) {
    if (permission === undefined) return reject('ErrPermissionNotGiven', 'the request has no permission')
    const longest = Math.max(permission.key.length, permission.rangeEnd.length)
    if (longest > MAX_KEY_BYTES)
      return err(failure('invalid-request', `${PHRASE.keyTooLong} ${longest} bytes, the limit is ${MAX_KEY_BYTES}`))
    if (!isValidPermission(permission))
      return reject('ErrInvalidAuthMgmt', 'the permission is for no key: its range is empty')
    const role = auth.roles.get(name)
    if (role === undefined) return unknownRole(name)
    const others = role.permissions.filter((granted) => !isSameRange(granted, permission))
    return putRole(auth, { name, permissions: [...others, permission].sort(byRange) }, writer)
  },
  roleRevokePermission(auth, { role: name = '', permission }, writer) {
    const role = auth.roles.get(name)
    if (role === undefined) return unknownRole(name)
    const others = role.permissions.filter((granted) => permission === undefined || !isSameRange(granted, permission))
    if (others.length === role.permissions.length)
      return reject('ErrPermissionNotGranted', `the role ${name} has no permission for exactly these keys`)
    return putRole(auth, { name, permissions: others }, writer)
  },
}

/**
 * Persists the auth revision and clears the permission cache. Every successful change of users or roles must call it.
 */
function commitChange(auth: AuthState, writer: EngineWriter, isNewRevision = true): Result<void> {
  if (isNewRevision) auth.revision++
  auth.changes++
  auth.permissions.clear()
  writer.put(recordKey(auth.space, 'auth', EMPTY), AUTH_RECORD.encode(auth))
  return ok()
}

/**
 * Stores a user or role record unless the total would exceed `MAX_BYTES`. `before` is the size of the record it
 * replaces.
 */
function put(auth: AuthState, writer: EngineWriter, key: Uint8Array, before: number, record: Uint8Array): boolean {
  const growthBytes = record.length - before
  if (growthBytes > 0 && auth.sizeBytes + growthBytes > MAX_BYTES) return false
  auth.sizeBytes += growthBytes
  writer.put(key, record)
  return true
}

function putUser(auth: AuthState, user: UserRecord, writer: EngineWriter): Result<void> {
  const before = auth.users.get(user.name)
  const bytes = before === undefined ? 0 : USER_RECORD.encode(before).length
  if (!put(auth, writer, userKey(auth, user.name), bytes, USER_RECORD.encode(user))) return SIZE_LIMIT_EXCEEDED
  auth.users.set(user.name, user)
  return commitChange(auth, writer)
}

function putRole(auth: AuthState, role: RoleRecord, writer: EngineWriter): Result<void> {
  const before = auth.roles.get(role.name)
  const bytes = before === undefined ? 0 : ROLE_RECORD.encode(before).length
  if (!put(auth, writer, roleKey(auth, role.name), bytes, ROLE_RECORD.encode(role))) return SIZE_LIMIT_EXCEEDED
  auth.roles.set(role.name, role)
  return commitChange(auth, writer)
}

function userKey({ space }: AuthState, name: string): Uint8Array {
  return recordKey(space, 'authUser', utf8(name))
}

function roleKey({ space }: AuthState, name: string): Uint8Array {
  return recordKey(space, 'authRole', utf8(name))
}

export function isRoot(user: UserRecord): boolean {
  return user.roles.includes(ROOT)
}

function reject(etcd: string, message: string): Result<never> {
  return err(failure('invalid-request', message, { etcd }))
}

/** etcd's ErrUserEmpty, which etcd also returns for a request without credentials. */
export const NO_USER_NAMED: Failure = failure('authentication-failed', 'the call names no user', {
  etcd: 'ErrUserEmpty',
})
const ROOT_REQUIRED = reject('ErrInvalidAuthMgmt', 'while authentication is enabled, the user root keeps the role root')
const TOO_LONG: Result<never> = err(
  failure('invalid-request', `the name is too long: the name of a user or a role has at most ${MAX_NAME_BYTES} bytes`),
)
const SIZE_LIMIT_EXCEEDED: Result<never> = err(
  failure('invalid-request', `cannot store the change: the users and roles of a space have at most ${MAX_BYTES} bytes`),
)

export function unknownUser(name: string): Result<never> {
  return reject('ErrUserNotFound', `there is no user ${JSON.stringify(name)}`)
}

export function unknownRole(name: string): Result<never> {
  return reject('ErrRoleNotFound', `there is no role ${JSON.stringify(name)}`)
}

function isValidPermission({ key, rangeEnd }: Permission): boolean {
  if (key.length === 0) return false
  const isOpen = rangeEnd.length === 0 || (rangeEnd.length === 1 && rangeEnd[0] === 0)
  return isOpen || compareBytes(key, rangeEnd) < 0
}

function isSameRange(a: Permission, b: Permission): boolean {
  return equalBytes(a.key, b.key) && equalBytes(a.rangeEnd, b.rangeEnd)
}

function byRange(a: Permission, b: Permission): number {
  return compareBytes(a.key, b.key) || compareBytes(a.rangeEnd, b.rangeEnd)
}

export function byBytes(a: string, b: string): number {
  return compareBytes(utf8(a), utf8(b))
}
