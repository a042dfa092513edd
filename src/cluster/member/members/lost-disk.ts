/**
 * Stops an embedded server that finds that it has lost its disk. Servers with empty directories
 * accept each other, so a majority of them would otherwise serve a new cluster beside the old one.
 */
import { equalBytes, memberId } from '../../../platform/base/index.ts'
import type { Member } from '../../../protocol/etcd/index.ts'
import type { Membership } from '../../../replication/replica/index.ts'
import type { MemberState } from '../member.ts'
import { stopPermanently, stopUntilRestart } from './removal.ts'

/** Peers redial every second, so one with the old data finds an empty founder long before this. */
const PROBATION_MS = 30_000

/** Call with each applied membership. A member can publish its instance id only through a leader that has accepted it. */
export function confirmFounders({ identity, self }: MemberState, { members }: Membership): void {
  const { awaitsFounders, bootstrap, joined } = identity.current
  if (awaitsFounders !== true || members.length === 0) return
  const unstarted = members.filter(({ id, instance }) => id !== self && instance === undefined)
  // A joined server's `bootstrap` also lists added members. Only a founder votes before it has started.
  const hasFounder = unstarted.some(({ id, role }) =>
    joined ? role === 'voter' : bootstrap.some((founder) => founder.id === id),
  )
  if (hasFounder) return
  identity.change({ awaitsFounders: false }, () => undefined)
}

/** Whether the founders have yet to confirm each other, and no client has written a key, a user or a space. */
export function isBlank({ identity, homeReplica }: MemberState): boolean {
  const { isData, awaitsFounders, hasHostedReplicas } = identity.current
  // After a crash, replicas can hold data before the catalogue that lists them is replayed.
  if (isData === true || awaitsFounders !== true || hasHostedReplicas === true) return false
  const home = homeReplica()
  return home?.status().revision === 1 && home.auth.revision === 1 && home.spaces().length === 0
}

/**
 * Call when a peer rejects this server's instance id or member id. The peer may have pinned a wrong instance id, so a
 * server with data keeps running. Returns whether the server stops.
 */
export function stopIfBlank(member: MemberState): boolean {
  if (member.options.isEmbedded !== true || !isBlank(member)) return false
  stopPermanently(member, 'lostDisk', true)
  return true
}

/**
 * Call when a server that is no member here has pinned another instance id for this one. A sole founder would lead an
 * empty cluster, and so would several embedded ones. Later such a report may be stale, and the operator decides.
 */
export function stopIfFoundedAgain(member: MemberState): void {
  const { joined, bootstrap, incarnation } = member.identity.current
  const isNew = incarnation === 1n && member.world.clock.monotonicMs() - member.startedMs < PROBATION_MS
  if (joined) return
  if (bootstrap.length === 1) stopPermanently(member, 'lostDisk')
  else if (member.options.isEmbedded === true && isNew) stopPermanently(member, 'lostDisk', isBlank(member))
}

/** Compares this server with what the other founders know, because peers with new member ids do not recognise it. */
export interface FormerSelfCheck {
  isPending(): boolean
  /** Takes a founder's member list, with instance ids. */
  onMembers(members: readonly Member[]): void
}

/** False once all founders have started in this cluster. */
export function isUnconfirmedFounder(member: MemberState): boolean {
  const { options, identity } = member
  if (options.isEmbedded !== true || identity.current.joined || member.isClosed || member.isLeaving) return false
  return identity.current.awaitsFounders === true
}

export function createFormerSelfCheck(member: MemberState): FormerSelfCheck {
  const { identity, self } = member
  const isUnconfirmed = (): boolean => isUnconfirmedFounder(member)
  return {
    isPending: isUnconfirmed,
    onMembers(members) {
      if (!isUnconfirmed()) return
      const listed = members.find(({ id }) => id === self)
      const isOtherInstance = listed?.instance !== undefined && !equalBytes(listed.instance, identity.current.instance)
      const isGone = listed === undefined && members.length > 0
      // A founder with data that is not listed was removed, which its peers report in the handshake.
      const isReplaced = isOtherInstance || (isGone && (isBlank(member) || hasUnknownMember(member, members)))
      // The other founder may be the one that is wrong, so a directory with data stays usable.
      if (isReplaced && !stopIfBlank(member)) stopUntilRestart(member)
    },
  }
}

const hasUnknownMember = ({ directory }: MemberState, members: readonly Member[]): boolean =>
  members.some(({ id }) => !directory.knows(memberId(id)))
