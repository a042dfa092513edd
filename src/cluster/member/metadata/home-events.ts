/** Opens the local replica of the home group, and passes changes of the metadata on to the rest of the member. */
import { ok, type Done } from '../../../platform/base/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import type { GroupEnvironment } from '../groups/groups.ts'
import { HOME_GROUP, HOME_SPACE } from '../groups/home-group.ts'
import { replicaOptions } from '../groups/replica-options.ts'
import type { MemberState } from '../member.ts'
import { confirmFounders } from '../members/lost-disk.ts'
import { stopPermanently } from '../members/removal.ts'
import { forgetFormerPeers, pinPublishedInstances } from '../members/known-peers.ts'

export type HomeEvents = Required<Pick<GroupEnvironment, 'onChange' | 'onSpaces' | 'onMembers'>>

export function recheckPermissions({ permissionListeners }: MemberState): void {
  for (const recheck of permissionListeners) recheck()
}

export function homeEventsOf(member: MemberState): HomeEvents {
  const { world, directory, leaderless, publishing, self, listener } = member
  const isServing = (): boolean => member.metadata() !== undefined
  return {
    onChange({ role, leader, term }) {
      leaderless.changed(leader, term)
      if (leader !== undefined && isServing()) publishing.wake()
      listener().onLeader()
      if (role === 'leader') world.endOfTurn(member.automaticRaise.wake)
      const name = leader === undefined ? undefined : directory.nameOf(leader)
      world.diagnostics.log('info', 'raft-change', { role, leader: name, term })
      member.onEvent({ type: 'leader', leader, name, term })
    },
    onSpaces() {
      listener().onSpaces()
      recheckPermissions(member)
    },
    onMembers(membership) {
      member.levelAnnouncements.onMembers(membership)
      confirmFounders(member, membership)
      directory.changed(membership)
      forgetFormerPeers(member.identity, membership)
      pinPublishedInstances(member.identity, membership)
      listener().onMembers()
      if (membership.removed.has(self)) stopPermanently(member, 'removed')
      else if (isServing()) publishing.wake()
    },
  }
}

type OpenHomeOptions = {
  /** Whether the member still takes its metadata from the feed, not from this replica. */
  readonly isIgnored?: () => boolean
  /** Runs once the replica is recovered, before it takes part in Raft. */
  readonly prepare?: (home: Replica, done: Done<void>) => void
}

/** Recovers or creates the home group's replica, and lets it take part in Raft. */
export function openHomeReplica(
  member: MemberState,
  { isIgnored = () => false, prepare = (_home, done) => done(ok()) }: OpenHomeOptions,
  done: Done<Replica>,
): void {
  const { options, identity, groups, feedSource, listener } = member
  const { member: self, incarnation, joined, bootstrap } = identity.current
  const events = homeEventsOf(member)
  const environment: GroupEnvironment = {
    observer: options.witness,
    onChange(change) {
      feedSource.onLeader()
      if (!isIgnored()) events.onChange(change)
    },
    onSpaces: () => (isIgnored() ? undefined : events.onSpaces()),
    onMembers: (membership) => (isIgnored() ? undefined : events.onMembers(membership)),
    onMetadata: feedSource.onMetadata,
    mayHaveBlobs: (server) => listener().mayHaveBlobs(server),
  }
  const group = { group: HOME_GROUP, space: HOME_SPACE, self, incarnation, bootstrap: joined ? undefined : bootstrap }
  groups.open(replicaOptions(member, group), environment, (opened) => {
    if (!opened.ok) return done(opened)
    const home = opened.value
    home.onAuth(() => (isIgnored() ? undefined : recheckPermissions(member)))
    const serve: Done<void> = (saved) => {
      if (!saved.ok) return done(saved)
      groups.serve(home)
      return done(ok(home))
    }
    return prepare(home, (prepared) => {
      if (!prepared.ok || identity.current.founded) return serve(prepared)
      // Persist the identity's `founded` flag before the home group takes part in Raft, so that a missing WAL is later
      // detected as data loss.
      return identity.change({ founded: true }, serve)
    })
  })
}
