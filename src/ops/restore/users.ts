/** Restores users and roles from a backup into a space of a running cluster. Passwords are restored as hashes. */
import { SkeinError, toHex } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Client, ClientOptions, PermissionType } from '../../client/index.ts'
import type { UserOrRole } from '../../replication/replica/index.ts'
import { PERMISSION_TYPE } from '../../protocol/etcd/index.ts'
import { RESTORE_USER } from '../../protocol/wire/index.ts'

export type Credentials = NonNullable<ClientOptions['auth']>

export const hasAuthEnabled = (found: readonly UserOrRole[]): boolean =>
  found.some((one) => one.type === 'auth' && one.auth.isEnabled)

/**
 * Creates the backup's users and roles, but keeps existing ones; before level 53, a new space already has root if
 * `default` has authentication enabled. A resumed restore repeats the grants, which the interrupted one may have missed.
 */
export async function restoreUsers({ users }: Client, found: readonly UserOrRole[], isResumed: boolean): Promise<void> {
  for (const one of found) {
    if (one.type !== 'role') continue
    const { name, permissions } = one.role
    if (!(await isNew(users.roles.add(name), name, users.roles)) && !isResumed) continue
    for (const { type, key, rangeEnd } of permissions)
      await users.roles.allow(name, PERMISSIONS[type] ?? 'read', { key, rangeEnd })
  }
  for (const one of found) {
    if (one.type !== 'user') continue
    const { name, passwordHash, roles } = one.user
    const added = users.add(name, passwordHash === '' ? undefined : { hash: passwordHash })
    if (!(await isNew(added, name, users)) && !isResumed) continue
    for (const role of roles) await users.grant(name, role)
  }
}

/** Resolves with the credentials of a temporary user with the role root. Its password is never stored or shown. */
export async function enableAuth({ random }: World, space: Client): Promise<Credentials> {
  const password = toHex(random.bytes(24))
  await deleteRestoreUser(space)
  await space.users.add(RESTORE_USER, password)
  await space.users.grant(RESTORE_USER, 'root')
  await space.users.enable()
  return { username: RESTORE_USER, password }
}

export async function deleteRestoreUser({ users }: Client): Promise<void> {
  if (!(await users.list()).includes(RESTORE_USER)) return
  await users.delete(RESTORE_USER).catch((error: unknown) => {
    // A user that has deleted itself is rejected if the client retries the call.
    if (!isAccessDenied(error)) throw error
  })
}

const PERMISSIONS: Readonly<Record<number, PermissionType>> = {
  [PERMISSION_TYPE.read]: 'read',
  [PERMISSION_TYPE.write]: 'write',
  [PERMISSION_TYPE.readWrite]: 'readwrite',
}

async function isNew(added: Promise<void>, name: string, existing: Pick<Client['users'], 'list'>): Promise<boolean> {
  try {
    await added
    return true
  } catch (error) {
    // A duplicate has no error code of its own.
    const isRejected = error instanceof SkeinError && error.code === 'invalid-request'
    if (isRejected && (await existing.list()).includes(name)) return false
    throw error
  }
}

/** Whether a space has authentication enabled. A rejected status request counts as yes. */
export async function requiresAuth({ users }: Client): Promise<boolean> {
  try {
    return (await users.status()).enabled
  } catch (error) {
    if (isAccessDenied(error)) return true
    // etcd 3.4 lacks this call.
    if (error instanceof SkeinError && error.code === 'unimplemented') return false
    throw error
  }
}

export const isAccessDenied = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && (error.code === 'authentication-failed' || error.code === 'permission-denied')
