/** Restores users and roles from a backup into a space of a running cluster. Passwords are restored as hashes. */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client, Right } from '../../client/index.ts'
import type { UserOrRole } from '../../replication/replica/index.ts'
import { PERMISSION_TYPE } from '../../protocol/etcd/index.ts'
import type { Mark } from './restore-mark.ts'

export const hasLogins = (found: readonly UserOrRole[]): boolean =>
  found.some((one) => one.type === 'auth' && one.auth.isEnabled)

/**
 * A user or role that the space already has stays as it is. A new space has a user root if authentication is enabled for `default`.
 * If a restore `goesOn`, the earlier command may have made them without their rights, so these are given again.
 *
 * Authentication is enabled last. Every call needs a user after that, so the space cannot be marked as whole later, but only right before.
 */
export async function restoreUsers(
  { users }: Client,
  found: readonly UserOrRole[],
  mark: Pick<Mark, 'end' | 'undoEnd'>,
  goesOn: boolean,
): Promise<void> {
  for (const one of found) {
    if (one.type !== 'role') continue
    const { name, permissions } = one.role
    if (!(await isNew(users.roles.add(name))) && !goesOn) continue
    for (const { type, key, rangeEnd } of permissions)
      await users.roles.allow(name, RIGHTS[type] ?? 'read', { key, rangeEnd })
  }
  for (const one of found) {
    if (one.type !== 'user') continue
    const { name, passwordHash, roles } = one.user
    const added = users.add(name, passwordHash === '' ? undefined : { hash: passwordHash })
    if (!(await isNew(added)) && !goesOn) continue
    for (const role of roles) await users.grant(name, role)
  }
  const needsLogins = hasLogins(found) && !(await users.status()).enabled
  await mark.end()
  if (!needsLogins) return
  try {
    await users.enable()
  } catch (error) {
    // A repeated command then goes on here. If this fails as well, the repeated one finds a space without logins, and says so.
    await mark.undoEnd().catch(() => {})
    throw error
  }
}

const RIGHTS: Readonly<Record<number, Right>> = {
  [PERMISSION_TYPE.read]: 'read',
  [PERMISSION_TYPE.write]: 'write',
  [PERMISSION_TYPE.readWrite]: 'readwrite',
}

async function isNew(added: Promise<void>): Promise<boolean> {
  try {
    await added
    return true
  } catch (error) {
    if (error instanceof SkeinError && / already/.test(error.message)) return false
    throw error
  }
}
