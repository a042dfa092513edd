/** A user's permission on a whole available space. The numbers are persisted and on the wire, so they never change. */
export type SpacePermission = 'read' | 'write' | 'readwrite'

export const PERMISSIONS: readonly [undefined, ...SpacePermission[]] = [undefined, 'read', 'write', 'readwrite']

/** Encodes a space permission as its persisted number. 0 means no permission. */
export function permissionToNumber(permission: SpacePermission | undefined): number {
  return PERMISSIONS.indexOf(permission)
}

export function permissionFromNumber(number: number): SpacePermission | undefined | 'unknown' {
  return number < PERMISSIONS.length ? PERMISSIONS[number] : 'unknown'
}
