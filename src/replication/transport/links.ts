/** Manages all peer connections of one member: two lanes per peer, and their shared state. */
import { equalBytes, invariant, memberId, type MemberId, type Writable } from '../../platform/base/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import { createAdmission, type PeerAdmission } from './instance-pinning.ts'
import type { Context } from './context.ts'
import type { LocalMember } from './handshake.ts'
import { INSTANCE_BYTES, PROCESS_BYTES } from './handshake-messages.ts'
import { createIncoming } from './incoming.ts'
import { createLink, closeIfTooOld, redialNow, type Link, sendFrame, startLink, statsOf, stopLink } from './link.ts'
import { createRejectionReporter } from './rejections.ts'
import { flush, isOverdue, type LinkSession, pause, resume, tick, TICK_MS } from './session.ts'
import type { CreateLinks, Lane, Links, Peer } from './types.ts'

export const KEY_BYTES = 32

type PeerState = {
  readonly id: MemberId
  addresses: readonly string[]
  readonly admission: PeerAdmission
  readonly lanes: Readonly<Record<Lane, Link>>
}

export const createLinks: CreateLinks = (world, options, handlers) => {
  invariant(options.clusterKey.length === KEY_BYTES, 'cluster-key-length', `${options.clusterKey.length} bytes`)
  invariant(options.instance.length === INSTANCE_BYTES, 'instance-length', `${options.instance.length} bytes`)
  const peerStates = new Map<bigint, PeerState>()
  let removedMembers: ReadonlySet<bigint> = new Set()
  let closed = false
  let attempts = 0
  /** Peer connections with frames queued in this turn, to be flushed at its end. */
  let unwritten: LinkSession[] = []
  let ticker: Timer | undefined

  const localMember: Writable<LocalMember> = {
    cluster: options.cluster,
    self: options.self,
    instance: options.instance,
    process: world.random.bytes(PROCESS_BYTES),
    lowest: options.lowestProtocol,
    highest: options.highestProtocol,
    key: options.clusterKey,
    acceptedKey: options.acceptClusterKey,
    lastMarkOf: (peer) => (peer === 0n ? undefined : handlers.lineage?.().lastMarkOf(memberId(peer))),
  }
  const flushAll = (): void => {
    const sessions = unwritten
    unwritten = []
    for (const session of sessions) {
      session.isFlushPlanned = false
      if (flush(session)) context.flushSoon(session)
    }
  }
  const context: Context = {
    world,
    options,
    handlers,
    localMember,
    refusals: createRejectionReporter(world, (peer, reason) => handlers.onRefused(peer, reason)),
    nextAttempt: () => ++attempts,
    isTaken: (peer, process) => isTaken(peerStates.get(peer)?.lanes.control, process),
    flushSoon(session) {
      if (session.isFlushPlanned) return
      session.isFlushPlanned = true
      if (unwritten.push(session) === 1) world.endOfTurn(flushAll)
    },
  }
  const incoming = createIncoming(
    context,
    (authenticated) => peerStates.get(authenticated.member)?.lanes[authenticated.lane],
    (member) => removedMembers.has(member),
  )

  const addPeer = (peer: Peer): PeerState => {
    const admission = createAdmission(peer.id, peer.instance, (id, instance, done) =>
      handlers.onInstance(id, instance, done),
    )
    const remote = { id: peer.id, address: (failures: number) => addressAt(peerState, failures), admission }
    const laneOf = (lane: Lane, other: Lane): Link =>
      // When one of a peer's two connections comes up, the peer is reachable, so redial the other at once.
      createLink(context, remote, lane, () => redialNow(peerState.lanes[other]))
    const peerState: PeerState = {
      id: peer.id,
      addresses: addressesOf(peer),
      admission,
      lanes: { control: laneOf('control', 'bulk'), bulk: laneOf('bulk', 'control') },
    }
    peerStates.set(peer.id, peerState)
    for (const link of lanesOf(peerState)) startLink(link)
    return peerState
  }

  const remove = (peerState: PeerState): void => {
    peerStates.delete(peerState.id)
    context.refusals.forget(peerState.id)
    for (const link of lanesOf(peerState)) stopLink(link, false)
  }

  const tickFrom = (lastMs: number): void => {
    ticker = world.clock.setTimer(TICK_MS, () => {
      const nowMs = world.clock.monotonicMs()
      const stalledMs = Math.max(0, nowMs - lastMs - 2 * TICK_MS)
      tickFrom(nowMs)
      for (const peerState of peerStates.values()) {
        for (const { open } of lanesOf(peerState)) if (open !== undefined) tick(open.session, nowMs, stalledMs)
      }
    })
  }
  tickFrom(world.clock.monotonicMs())

  const sessionOf = (peer: MemberId, lane: Lane): LinkSession | undefined =>
    peerStates.get(peer)?.lanes[lane].open?.session

  const links: Links = {
    setPeers(peers, removed = new Set()) {
      if (closed) return
      removedMembers = removed
      const ids = new Set<bigint>(peers.map(({ id }) => id))
      for (const peerState of peerStates.values()) if (!ids.has(peerState.id)) remove(peerState)
      for (const peer of peers) {
        invariant(peer.id !== options.self, 'peer-is-another', `member ${peer.id}`)
        const known = peerStates.get(peer.id)
        const isOtherInstance = peer.instance !== undefined && known?.admission.expect(peer.instance) === false
        if (known === undefined || isOtherInstance) {
          if (known !== undefined) remove(known)
          addPeer(peer)
        } else if (known.addresses.join() !== addressesOf(peer).join()) {
          known.addresses = addressesOf(peer)
          for (const link of lanesOf(known)) redialNow(link)
        }
      }
    },
    send(to, lane, parts, sendOptions) {
      const link = peerStates.get(to)?.lanes[lane]
      return link === undefined ? 'down' : sendFrame(link, parts, sendOptions)
    },
    requireProtocol(lowest) {
      localMember.lowest = lowest
      for (const peerState of peerStates.values()) for (const link of lanesOf(peerState)) closeIfTooOld(link)
    },
    isUp: (peer, lane) => sessionOf(peer, lane) !== undefined,
    isIsolated: () => areAllSilent(peerStates),
    isCongested(peer, lane) {
      const session = sessionOf(peer, lane)
      return session !== undefined && (session.isBlocked || session.queue.isCongested)
    },
    stats: () => [...peerStates.values()].flatMap((peerState) => lanesOf(peerState).map(statsOf)),
    pause(peer, lane) {
      const session = sessionOf(peer, lane)
      if (session !== undefined) pause(session)
    },
    resume(peer, lane) {
      const session = sessionOf(peer, lane)
      if (session !== undefined) resume(session)
    },
    close() {
      if (closed) return
      closed = true
      ticker?.cancel()
      incoming.close()
      const all = [...peerStates.values()]
      peerStates.clear()
      for (const peerState of all) for (const link of lanesOf(peerState)) stopLink(link, true)
    },
  }
  return { links, accept: (connection, firstBytes) => incoming.accept(connection, firstBytes) }
}

function isTaken(control: Link | undefined, process: Uint8Array): boolean {
  if (control?.open === undefined) return false
  const { open, context, remote } = control
  if (equalBytes(open.process, process)) return false
  // A live process responds with a mark that its copy lacks. The connection of a dead one is reset or times out.
  context.handlers.lineage?.().onSecondProcess(remote.id)
  return true
}

function addressesOf({ address, alternatives = [] }: Peer): readonly string[] {
  return address === undefined ? [] : [...new Set([address, ...alternatives])]
}

function addressAt({ addresses }: PeerState, failures: number): string | undefined {
  return addresses[failures % addresses.length]
}

function lanesOf(peerState: PeerState): readonly Link[] {
  return [peerState.lanes.control, peerState.lanes.bulk]
}

function areAllSilent(peers: ReadonlyMap<bigint, PeerState>): boolean {
  for (const { lanes } of peers.values()) {
    const session = lanes.control.open?.session
    if (session !== undefined && !isOverdue(session)) return false
  }
  return peers.size > 0
}
