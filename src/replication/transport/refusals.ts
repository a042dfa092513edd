/** Errors for rejected peer connections, on both sides, and rate limiting of their reports. */
import {
  failure,
  type Failure,
  levelOf,
  type MemberId,
  VERSION,
  versionKnowing,
  withTlsHint,
} from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Claimed, Party } from './handshake.ts'
import { type Refusal, REFUSAL_CODES, type Grounds } from './handshake-messages.ts'

/** Minimum interval between identical reports about one peer. */
const REPEAT_MS = 60_000
/** Maximum distinct reports per `REPEAT_MS`, for each peer and for all unknown hosts together. */
const MOST_TOLD = 64

const hex = (id: bigint | undefined): string => (id === undefined ? 'unknown' : id.toString(16))
const range = (of: { readonly lowest?: number; readonly highest?: number }): string =>
  of.lowest === undefined ? 'unknown protocols' : `protocols ${of.lowest} to ${of.highest}`

/** Says which server is too old and what to do. Operators see this message without a separate hint. */
function versions(theirs: Claimed, party: Party): string {
  const ranges = `that server speaks ${range(theirs)}, this one ${range(party)}`
  if (theirs.highest === undefined || theirs.lowest === undefined) return `${ranges}: install the same version on both`
  return theirs.highest < party.lowest
    ? `that server is too old for what this cluster uses (it runs ${versionKnowing(levelOf(theirs.highest))}; ${ranges}): install ${VERSION} there`
    : `this server is too old for what the cluster uses (it runs ${VERSION}; ${ranges}): install the cluster's version here`
}

/** The error for a peer that we reject. `expected` is the member that we dialled. */
export function ourRefusal(
  reason: Grounds,
  address: string,
  claimed: Claimed,
  party: Party,
  expected: bigint | undefined,
): Failure {
  const member = hex(claimed.member ?? expected)
  const details = {
    address,
    by: 'us',
    reason,
    ...(claimed.member === undefined ? {} : { member: claimed.member }),
  }
  const say = (message: string): Failure => failure(REFUSAL_CODES[reason], message, details)
  switch (reason) {
    case 'wrong-cluster':
      return say(`${address} belongs to cluster ${hex(claimed.cluster)}, this server to ${hex(party.cluster)}`)
    case 'wrong-member':
      return expected === undefined
        ? say(`member ${member} at ${address} takes this server for another member`)
        : say(`${address} is member ${hex(claimed.member)}, not ${hex(expected)}`)
    case 'unknown-member':
      return say(`member ${member} at ${address} is not a member that this server knows`)
    case 'version':
      return say(`the server at ${address} cannot take part: ${versions(claimed, party)}`)
    case 'proof':
      return say(`${address}, which says it is member ${member}, does not have this cluster's key`)
    case 'instance':
      return say(`member ${member} at ${address} has another instance id than before: it has lost its disk`)
    default:
      return reason satisfies never
  }
}

/** The error for a peer without a valid member certificate. `problem` completes the message. */
export function certificateRefusal(address: string, problem: string): Failure {
  const details = { address, by: 'us', reason: 'certificate' }
  return withTlsHint(failure('certificate-refused', `the member at ${address} ${problem}`, details))
}

/** The error for a peer rejecting us. Unauthenticated, except for `instance` in a `changed` message. */
export function theirRefusal(
  refusal: Claimed & Pick<Refusal, 'member'> & { readonly reason: Grounds },
  address: string,
  party: Party,
): Failure {
  const { reason, member } = refusal
  const say = (why: string): Failure =>
    failure(REFUSAL_CODES[reason], `${address} refuses this server: ${why}`, { address, by: 'them', reason, member })
  switch (reason) {
    case 'wrong-cluster':
      return say(`it belongs to cluster ${hex(refusal.cluster)}, this server to ${hex(party.cluster)}`)
    case 'wrong-member':
      return say(`it is member ${hex(member)}, or reached another member than it dialled`)
    case 'unknown-member':
      return say('it does not know this server as a member')
    case 'version':
      return say(versions(refusal, party))
    case 'proof':
      return say("this server does not have that cluster's key")
    case 'instance':
      return say('this server has another instance id than before: it has lost its disk')
    default:
      return reason satisfies never
  }
}

export interface Refusals {
  report(peer: MemberId | undefined, reason: Failure): void
  /** Resets a peer's rate limit. Call when it connects. */
  forget(peer: MemberId): void
}

/** Reports each rejection at most once a minute per peer or unknown host, in bounded memory. */
export function createRefusals(world: World, tell: (peer: MemberId | undefined, reason: Failure) => void): Refusals {
  const toldMs = new Map<MemberId | undefined, Map<string, number>>()

  const isNews = (peer: MemberId | undefined, key: string, nowMs: number): boolean => {
    let ofPeer = toldMs.get(peer)
    if (ofPeer === undefined) toldMs.set(peer, (ofPeer = new Map()))
    const last = ofPeer.get(key)
    if (last !== undefined && nowMs - last < REPEAT_MS) return false
    if (ofPeer.size >= MOST_TOLD) for (const [old, atMs] of ofPeer) if (nowMs - atMs >= REPEAT_MS) ofPeer.delete(old)
    if (ofPeer.size >= MOST_TOLD) return false
    ofPeer.set(key, nowMs)
    return true
  }

  return {
    report(peer, reason) {
      const { address, by } = reason.details ?? {}
      // Strip the ephemeral port.
      const host = peer === undefined ? String(address).replace(/:\d+$/, '') : ''
      if (isNews(peer, `${reason.code} ${String(by)} ${host}`, world.clock.monotonicMs())) tell(peer, reason)
    },
    forget: (peer) => void toldMs.delete(peer),
  }
}
