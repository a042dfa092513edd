/** Handles the events of peer connections. */
import { VERSION, type Failure, type MemberId } from '../../../platform/base/index.ts'
import type { LinksHandlers } from '../../../replication/transport/index.ts'
import type { MemberState } from '../member.ts'
import { stopIfBlank, stopIfFoundedAgain } from './lost-disk.ts'
import { stopPermanently } from './removal.ts'

/**
 * A first connection is an event only for a server with at most this many peers. Such events grow with the square of
 * the cluster's size, and would evict all others. In a small cluster they tell one broken link from a server that is down.
 */
const MAX_PEERS_WITH_FIRST_EVENTS = 8

export function linksHandlers(member: () => MemberState): LinksHandlers {
  return {
    lineage: () => member().lineage,
    onFrame: (from, _lane, bytes) => onFrame(member(), from, bytes),
    onUp(peer, lane, protocol) {
      const {
        world,
        directory,
        transport,
        gracefulShutdown,
        groups,
        levels,
        rejectedPeers,
        listener,
        clocks,
        eventHistory,
        eventExchange,
      } = member()
      member().levelAnnouncements.onUp(peer, lane)
      member().discovery.onConnected(peer)
      rejectedPeers.delete(peer)
      gracefulShutdown.onPeerUp(peer)
      levels.onHandshake(peer, protocol)
      world.diagnostics.log('info', 'peer-up', { peer: directory.nameOf(peer), lane, protocol })
      groups.onPeerUp(peer, lane)
      if (lane === 'control') transport.send(peer, { type: 'version', version: VERSION })
      listener().onUp(peer, lane)
      if (lane !== 'control') return
      member().lineage.onUp(peer)
      member().upgradeNotices.onUp(peer)
      if (member().metadata()?.status().role === 'leader') member().automaticRaise.wake()
      sendAddresses(member(), peer)
      clocks.onUp(peer)
      member().dataServer?.wake()
      eventExchange.onUp(peer)
      const isSmall = !directory.isSparse() && directory.peers.length <= MAX_PEERS_WITH_FIRST_EVENTS
      if (member().disconnectedPeers.delete(peer) || isSmall)
        eventHistory.record({ type: 'back', server: directory.nameOf(peer) })
    },
    onDown(peer, lane, reason, lastReceivedMs) {
      const { world, directory, groups, listener, eventHistory, eventExchange } = member()
      world.diagnostics.log('info', 'peer-down', { peer: directory.nameOf(peer), lane, reason: reason?.message })
      groups.onPeerDown(peer, lane)
      listener().onDown(peer, lane)
      if (lane !== 'control') return
      member().dataServer?.onDown(peer)
      eventExchange.onDown(peer)
      // The sparse links of data servers come and go. The leader records their absence when it marks them.
      if (directory.isSparse() && [peer, member().self].some((id) => directory.roleOf(id) === 'data')) return
      member().disconnectedPeers.add(peer)
      eventHistory.record({ type: 'away', server: directory.nameOf(peer), sinceMs: lastReceivedMs })
    },
    onDrain(peer, lane) {
      if (lane !== 'bulk') return
      member().groups.onBulkDrain(peer)
      member().listener().onDrain(peer)
    },
    onInstance(peer, instance, onPinned) {
      const { identity, directory } = member()
      // A removed member stays linked for a moment, and is then told of its removal in the handshake.
      if (directory.isRemoved(peer)) return onPinned(false)
      const peers = new Map([...identity.current.peers, [peer, instance]])
      // The peer may be removed, and so forgotten, before the file is written.
      const done = (isSaved: boolean): void => onPinned(isSaved && identity.current.peers.has(peer))
      identity.change({ peers }, (saved) => done(saved.ok))
    },
    onUnknownPeer: (id) => member().directory.admitGuest(id),
    onRemoved() {
      // An empty founder has the member id of its former self, which was removed or replaced.
      if (member().identity.current.joined || !stopIfBlank(member())) stopPermanently(member(), 'removed')
    },
    onInstanceChanged(peer) {
      if (!member().directory.knows(peer)) stopIfFoundedAgain(member())
    },
    onRefused: (peer, reason) => onRefused(member(), peer, reason),
  }
}

function onFrame(member: MemberState, from: MemberId, bytes: Uint8Array): void {
  const { transport, gracefulShutdown, groups, levels, listener, clocks, eventExchange, feedSource, dataServer } =
    member
  const frame = transport.decode(from, bytes)
  if (frame?.type === 'metadataRequest') member.directory.noteFed(from)
  if (frame?.type === 'stopping') gracefulShutdown.onPeerStopping(from)
  else if (frame?.type === 'spaces' || frame?.type === 'causal') listener().onFrame(from, frame)
  else if (frame?.type === 'reports' || frame?.type === 'report' || frame?.type === 'backfill')
    listener().onFrame(from, frame)
  else if (frame?.type === 'level') member.levelAnnouncements.onAnnouncement(frame.level)
  else if (frame?.type === 'upgradeNotice') member.upgradeNotices.onNotice(from, frame)
  else if (frame?.type === 'version') levels.onVersion(from, frame.version)
  else if (frame?.type === 'clock') clocks.onPeerClock(from, frame.wallMs)
  else if (frame?.type === 'clocks') for (const { server, wallMs } of frame.clocks) clocks.onPeerClock(server, wallMs)
  else if (frame?.type === 'pastKnown' || frame?.type === 'pastEvents') eventExchange.onFrame(from, frame)
  else if (frame?.type === 'metadataRequest') feedSource.onRequest(from, frame)
  else if (frame?.type === 'metadataRecords' || frame?.type === 'metadataReply') dataServer?.onFrame(from, frame)
  else if (frame?.type === 'mark') member.lineage.onMark(from, frame.mark)
  else if (frame?.type === 'markRequest') member.lineage.advance()
  else if (frame?.type === 'addresses') member.directory.learnAddresses(frame.servers, from)
  else if (frame !== undefined && member.discovery.admits(frame)) groups.onFrame(from, frame)
}

/** Publishing an address needs a leader. After all have moved, servers that know one common peer find each other here. */
function sendAddresses({ self, settings, directory, links, transport }: MemberState, peer: MemberId): void {
  const servers = [{ server: self, address: settings.address }]
  for (const server of directory.homeServers()) {
    const address = directory.lastAddressOf(server)
    if (server !== peer && address !== undefined && links.isUp(server, 'control')) servers.push({ server, address })
  }
  transport.send(peer, { type: 'addresses', servers })
}

function onRefused(member: MemberState, peer: MemberId | undefined, reason: Failure): void {
  const { world, directory } = member
  const { code, message } = reason
  const name = peer === undefined ? undefined : directory.nameOf(peer)
  if (isOutdated(member, peer, reason)) return world.diagnostics.log('info', 'peer-elsewhere', { peer: name, message })
  member.rejectedHandshakes++
  if (peer !== undefined) member.rejectedPeers.set(peer, reason)
  world.diagnostics.log('error', 'peer-refused', { peer: name, code, message })
  // Emit no `peer-refused` event if the peer just has not learned of this member yet, or if this server is already
  // reporting its own removal.
  if (reason.details?.['reason'] === 'unknown-member' || member.isLeaving) return
  member.onEvent({ type: 'peer-refused', reason })
  if (code === 'wrong-instance' && reason.details?.['isOneSided'] === true) stopIfBlank(member)
}

/**
 * Whether a `wrong-member` rejection is due to stale membership: another member has legitimately taken over the peer's
 * address. Only the dialling side decides this.
 */
function isOutdated({ directory, settings }: MemberState, peer: MemberId | undefined, { details }: Failure): boolean {
  const { reason, address, member } = { ...details }
  if (reason !== 'wrong-member') return false
  // An address in `join` names no member, and may be that of a load balancer.
  if (settings.join.includes(String(address))) return true
  return peer === undefined || directory.mayBeAt(String(address), member as bigint | undefined)
}
