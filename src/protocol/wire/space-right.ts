/** A user's permission on a whole available space. The numbers are persisted and on the wire, so they never change. */
export type SpaceRight = 'read' | 'write' | 'readwrite'

export const RIGHTS: readonly [undefined, ...SpaceRight[]] = [undefined, 'read', 'write', 'readwrite']

/** Returns 0 for no permission. */
export function numberOfRight(right: SpaceRight | undefined): number {
  return RIGHTS.indexOf(right)
}

export function rightOfNumber(number: number): SpaceRight | undefined | 'unknown' {
  return number < RIGHTS.length ? RIGHTS[number] : 'unknown'
}
