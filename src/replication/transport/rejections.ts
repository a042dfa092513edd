/** Errors for rejected peer connections, on both sides, and rate limiting of their reports. */
import {
  failure,
  type Failure,
  levelOf,
  type MemberId,
  VERSION,
  versionAtLevel,
  withTlsHint,
  PHRASE,
} from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Claimed, LocalMember } from './handshake.ts'
import { type Refusal, REFUSAL_CODES, type ReportedReason } from './handshake-messages.ts'

/** Minimum interval between identical rejection reports about one peer. */
const REPEAT_MS = 60_000
/** Maximum distinct rejection reports per `REPEAT_MS`, for each peer and for all unknown hosts together. */
const MAX_REPORTS = 64

const hex = (id: bigint | undefined): string => (id === undefined ? 'unknown' : id.toString(16))
const range = (of: { readonly lowest?: number; readonly highest?: number }): string =>
  of.lowest === undefined ? 'unknown protocols' : `protocols ${of.lowest} to ${of.highest}`

/**
 * Message for a protocol version mismatch: which server is too old and what to install. Operators see it without a
 * separate hint.
 */
function versions(peerRange: Claimed, localMember: LocalMember): string {
  const ranges = `that server speaks ${range(peerRange)}, this one ${range(localMember)}`
  if (peerRange.highest === undefined || peerRange.lowest === undefined)
    return `${ranges}: install the same version on both`
  return peerRange.highest < localMember.lowest
    ? `that server is too old for what this cluster uses (it runs ${versionAtLevel(levelOf(peerRange.highest))}; ${ranges}): stop it, install ${VERSION} there, and start it on the same data`
    : `this server is too old for what the cluster uses (it runs ${VERSION}; ${ranges}): install the cluster's version here`
}

/** The error for a peer that we reject. `expected` is the member that we dialled. */
export function rejectedByUs(
  reason: ReportedReason,
  address: string,
  claimed: Claimed,
  localMember: LocalMember,
  expected: bigint | undefined,
): Failure {
  const member = hex(claimed.member ?? expected)
  const details = {
    address,
    by: 'us',
    reason,
    ...(claimed.member === undefined ? {} : { member: claimed.member }),
  }
  const toFailure = (message: string): Failure => failure(REFUSAL_CODES[reason], message, details)
  switch (reason) {
    case 'wrong-cluster':
      return toFailure(
        `${address} belongs to cluster ${hex(claimed.cluster)}, this server to ${hex(localMember.cluster)}`,
      )
    case 'wrong-member':
      return expected === undefined
        ? toFailure(`member ${member} at ${address} takes this server for another member`)
        : toFailure(`${address} is member ${hex(claimed.member)}, not ${hex(expected)}`)
    case 'unknown-member':
      return toFailure(`member ${member} at ${address} is not a member that this server knows`)
    case 'version':
      return toFailure(`the server at ${address} cannot take part: ${versions(claimed, localMember)}`)
    case 'proof':
      return toFailure(`${address}, which says it is member ${member}, does not have this cluster's key`)
    case 'instance':
      return toFailure(
        `member ${member} at ${address} ${PHRASE.otherInstance} than before: it runs on another data directory`,
      )
    default:
      return reason satisfies never
  }
}

/** The error for a peer without a valid member certificate. `problem` completes the message. */
export function certificateRejection(address: string, problem: string): Failure {
  const details = { address, by: 'us', reason: 'certificate' }
  return withTlsHint(failure('certificate-refused', `the member at ${address} ${problem}`, details))
}

/**
 * The error when a peer rejects our handshake. The peer's reason is unauthenticated, except for a changed instance id.
 */
export function rejectedByPeer(
  refusal: Claimed & Pick<Refusal, 'member'> & { readonly reason: ReportedReason },
  address: string,
  localMember: LocalMember,
): Failure {
  const { reason, member } = refusal
  const toFailure = (why: string): Failure =>
    failure(REFUSAL_CODES[reason], `${address} refuses this server: ${why}`, { address, by: 'them', reason, member })
  switch (reason) {
    case 'wrong-cluster':
      return toFailure(`it belongs to cluster ${hex(refusal.cluster)}, this server to ${hex(localMember.cluster)}`)
    case 'wrong-member':
      return toFailure(`it is member ${hex(member)}, or reached another member than it dialled`)
    case 'unknown-member':
      return toFailure('it does not know this server as a member')
    case 'version':
      return toFailure(versions(refusal, localMember))
    case 'proof':
      return toFailure("this server does not have that cluster's key")
    case 'instance':
      return toFailure(`${PHRASE.ownOtherInstance} than before: it runs on another data directory`)
    default:
      return reason satisfies never
  }
}

/**
 * The error when a peer rejects our instance id after we have accepted its own. Only this shows which side has lost its
 * disk: two servers can reject each other, if one of them first met the other on an empty directory.
 */
export function rejectedByTrustedPeer(member: MemberId, address: string, localMember: LocalMember): Failure {
  const rejection = rejectedByPeer({ reason: 'instance', member }, address, localMember)
  return { ...rejection, details: { ...rejection.details, isOneSided: true } }
}

export interface RejectionReporter {
  report(peer: MemberId | undefined, reason: Failure): void
  /** Resets the rate limit on rejection reports about a peer. Call when it connects. */
  forget(peer: MemberId): void
}

/** Reports each rejection at most once a minute per peer or unknown host, in bounded memory. */
export function createRejectionReporter(
  world: World,
  onReport: (peer: MemberId | undefined, reason: Failure) => void,
): RejectionReporter {
  const reportedMs = new Map<MemberId | undefined, Map<string, number>>()

  const shouldReport = (peer: MemberId | undefined, key: string, nowMs: number): boolean => {
    let ofPeer = reportedMs.get(peer)
    if (ofPeer === undefined) reportedMs.set(peer, (ofPeer = new Map()))
    const last = ofPeer.get(key)
    if (last !== undefined && nowMs - last < REPEAT_MS) return false
    if (ofPeer.size >= MAX_REPORTS) for (const [old, atMs] of ofPeer) if (nowMs - atMs >= REPEAT_MS) ofPeer.delete(old)
    if (ofPeer.size >= MAX_REPORTS) return false
    ofPeer.set(key, nowMs)
    return true
  }

  return {
    report(peer, reason) {
      const { address, by } = reason.details ?? {}
      // Rate-limit unknown peers by host, without the ephemeral port.
      const host = peer === undefined ? String(address).replace(/:\d+$/, '') : ''
      if (shouldReport(peer, `${reason.code} ${String(by)} ${host}`, world.clock.monotonicMs())) onReport(peer, reason)
    },
    forget: (peer) => void reportedMs.delete(peer),
  }
}
