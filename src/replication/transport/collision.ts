/**
 * Resolves connection collisions, when both peers dial. A pure function, evaluated by the acceptor on the dialler's
 * authenticated claims.
 *
 * The new connection replaces the open one if the dialler restarted, redialled, or lost the open session. A dial that
 * was in flight when that session opened is rejected. If both sides have sent their last handshake message, the dial
 * from the lower member id wins.
 */
import { equalBytes } from '../../platform/base/index.ts'

/**
 * What the dialling peer reports in the handshake: its incarnation, its dial counter, and its last session on this
 * lane.
 */
export type Offer = { readonly process: Uint8Array; readonly attempt: number; readonly last: Uint8Array }

/** The currently open session: the peer's incarnation, which side dialled, and that dial's number. */
export type CurrentSession = {
  readonly id: Uint8Array
  readonly process: Uint8Array
  readonly dialledBy: 'us' | 'them'
  readonly attempt: number
}

/**
 * Accepts or rejects an incoming peer connection. `committedTo` is the peer incarnation to which our own dial has sent
 * its last handshake message.
 */
export function resolveCollision(
  offer: Offer,
  current: CurrentSession | undefined,
  committedTo: Uint8Array | undefined,
  isLower: boolean,
): 'accept' | 'busy' {
  if (current === undefined) {
    return isLower && committedTo !== undefined && equalBytes(committedTo, offer.process) ? 'busy' : 'accept'
  }
  if (!equalBytes(current.process, offer.process)) return 'accept'
  // A peer makes one dial at a time, so a higher dial number means that it has lost the connection from its earlier
  // dial.
  if (current.dialledBy === 'them') return offer.attempt > current.attempt ? 'accept' : 'busy'
  return equalBytes(offer.last, current.id) ? 'accept' : 'busy'
}
