/** The permission that each console action needs. The console only hides buttons: the servers enforce access. */
import { compareBytes, EMPTY } from '../../src/platform/base/index.ts'
import type { RolePermission } from '../../src/client/index.ts'
import type { Cluster } from './cluster.ts'

export const REQUIRED_PERMISSIONS = {
  'save a value': 'write',
  'delete a key': 'write',
  revert: 'write',
  'add a job': 'write',
  'retry a job': 'write',
  'delete a job': 'write',
  'pause a queue': 'write',
  'release a lock': 'write',
  'keep a value': 'write',
} as const
export type ActionName = keyof typeof REQUIRED_PERMISSIONS

/** `all` if the space has no authentication, or if the user is root. */
export type UserPermissions = 'all' | readonly RolePermission[]

/** Whether the user may perform the action on `key`, or on at least one key if `key` is omitted. */
export function isAllowed(permissions: UserPermissions, action: ActionName, key?: Uint8Array): boolean {
  if (permissions === 'all') return true
  return permissions.some(
    (one) =>
      (one.right === 'readwrite' || one.right === REQUIRED_PERMISSIONS[action]) &&
      (key === undefined || covers(one, key)),
  )
}

function covers({ key: from, rangeEnd }: RolePermission, key: Uint8Array): boolean {
  const order = compareBytes(key, from)
  if (compareBytes(rangeEnd, EMPTY) === 0) return order === 0
  const hasNoEnd = rangeEnd.length === 1 && rangeEnd[0] === 0
  return order >= 0 && (hasNoEnd || compareBytes(key, rangeEnd) < 0)
}

/** Reads the user's permissions. With certificate authentication the name is unknown, so nothing is hidden. */
export async function readPermissions(cluster: Cluster, space: string): Promise<UserPermissions> {
  const { users } = cluster.client(space)
  const name = cluster.userOf(space)
  if (name === undefined) return 'all'
  const roles = await users.get(name)
  if (roles.includes('root')) return 'all'
  return (await Promise.all(roles.map(async (role) => users.roles.get(role)))).flat()
}
