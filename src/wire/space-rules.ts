/** How many copies a space can have, and which names spaces, their parts and the places of servers can have. */
import type { GroupId } from '../base/index.ts'

/** The limit is the largest sensible number of voters. */
export const MAX_SPACE_COPIES = 7
/** While copies move, a space may have more of them than it wants. */
export const MAX_LISTED_COPIES: number = 2 * MAX_SPACE_COPIES

/** Names are DNS labels, so that they can be part of host names, file names and names in Kubernetes. */
const MAX_SPACE_NAME_BYTES = 63
const PART_NAME = /^([a-z0-9-]{1,63})\.[1-9][0-9]{0,4}$/

/** Returns the name under which a part is asked for. No user can give a space such a name. */
export const partNameOf = (space: string, number: GroupId): string => `${space}.${number}`

/**
 * Returns the name of the wide space to which a part with this name belongs, or undefined if no part has such a name.
 */
export const wideNameOf = (name: string): string | undefined => PART_NAME.exec(name)?.[1]

/**
 * The space in which files are kept. No user can give a space such a name, so it never meets one of theirs, and only
 * servers may ask it. Releases before its level end at a record with this name.
 */
export const FILES_SPACE = '.files'

/** Whether users can give a space this name. */
export function isSpaceName(name: string): boolean {
  return name.length <= MAX_SPACE_NAME_BYTES && /^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/.test(name)
}

/** Whether a space can have this name. */
export function isStoredSpaceName(name: string): boolean {
  return isSpaceName(name) || name === FILES_SPACE || wideNameOf(name) !== undefined
}

/**
 * Tells whether this can be the name of a zone or a machine. The rule is that of Kubernetes labels. An empty name means
 * that the server has none.
 */
export function isPlaceName(name: string): boolean {
  return /^[\w.-]{0,253}$/.test(name)
}

/**
 * How many more servers a group can lose. It is negative if the group is unavailable already. A Raft group needs a
 * quorum of its replicas; an available space or a placement group needs one replica.
 */
export function failureMargin(needs: 'quorum' | 'one', replicas: number, usable: number): number {
  return usable - (needs === 'one' ? 1 : Math.floor(replicas / 2) + 1)
}
