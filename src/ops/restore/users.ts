/** Restores users and roles from a backup into a space of a running cluster. Passwords are restored as hashes. */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client, PermissionType } from '../../client/index.ts'
import type { UserOrRole } from '../../replication/replica/index.ts'
import { PERMISSION_TYPE } from '../../protocol/etcd/index.ts'
import type { RestoreMarker } from './marker.ts'

export const hasAuthEnabled = (found: readonly UserOrRole[]): boolean =>
  found.some((one) => one.type === 'auth' && one.auth.isEnabled)

/**
 * Creates the backup's users and roles, but keeps existing ones; a new space already has root if `default` has
 * authentication enabled. A resumed restore repeats the grants, which the interrupted one may have missed.
 *
 * Enables authentication last, after deleting the restore-in-progress key, because later calls would need credentials.
 */
export async function restoreUsers(
  { users }: Client,
  found: readonly UserOrRole[],
  mark: RestoreMarker,
  isResumed: boolean,
): Promise<void> {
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
  const needsAuth = hasAuthEnabled(found) && !(await users.status()).enabled
  await mark.delete()
  if (!needsAuth) return
  try {
    await users.enable()
  } catch (error) {
    // Put the restore-in-progress key back, so that the restore can be resumed. If that fails too, the next attempt
    // reports that authentication is off.
    await mark.put().catch(() => {})
    throw error
  }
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
    // Servers of 0.1.0 have no users.
    if (error instanceof SkeinError && error.code === 'unimplemented') return false
    throw error
  }
}

export const isAccessDenied = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && (error.code === 'authentication-failed' || error.code === 'permission-denied')
