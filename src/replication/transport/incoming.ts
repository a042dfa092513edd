/**
 * The acceptor's side of the handshake, for connections handed over by the listener. Unauthenticated connections are
 * bounded in number and time. At the limit the oldest is dropped, which is rarely a real member's: those need only two
 * round trips.
 */
import { failure, memberId } from '../../platform/base/index.ts'
import type { Connection, ConnectionHandlers } from '../../platform/world/index.ts'
import type { Context, Remote } from './context.ts'
import { createAcceptorHandshake, encodeRefusal, type AuthenticatedPeer, type Step } from './handshake.ts'
import { NONCE_BYTES, type ReportedReason } from './handshake-messages.ts'
import { considerDialler, type Link, openLink } from './link.ts'
import { certificateRejection, rejectedByUs, rejectedByPeer } from './rejections.ts'

export const MAX_UNAUTHENTICATED = 256

export interface Incoming {
  accept(connection: Connection, firstBytes: Uint8Array): ConnectionHandlers
  close(): void
}

/**
 * Accepts peer connections. `find` returns the link for a member and lane, or undefined for a non-member. `wasRemoved`
 * identifies former members.
 */
export function createIncoming(
  context: Context,
  find: (peer: AuthenticatedPeer) => Link | undefined,
  wasRemoved: (member: bigint) => boolean,
): Incoming {
  const { world, options, localMember, refusals } = context
  /** Unauthenticated connections, oldest first. */
  const unauthenticated = new Set<() => void>()
  let closed = false

  const accept = (connection: Connection, firstBytes: Uint8Array): ConnectionHandlers => {
    const address = connection.remoteAddress
    const handshake = createAcceptorHandshake(localMember, world.random.bytes(NONCE_BYTES))
    let isSettled = false
    let session: ConnectionHandlers | undefined
    let withdraw = (): void => {}

    /**
     * Marks the handshake as accepted or rejected. A rejected connection counts against `MAX_UNAUTHENTICATED` until it
     * closes.
     */
    const decide = (): boolean => {
      if (isSettled) return false
      isSettled = true
      withdraw()
      return true
    }
    const leave = (): void => {
      timer.cancel()
      unauthenticated.delete(drop)
    }
    const drop = (): void => {
      decide()
      leave()
      connection.reset()
    }
    const refuse = (bytes: Uint8Array): void => {
      if (!decide()) return
      connection.write(bytes)
      connection.close()
    }
    let timer = world.clock.setTimer(options.longestHandshakeMs, drop)
    let challengeSentMs = 0
    let roundTripMs = 0

    const refuseProven = (reason: ReportedReason, peer: AuthenticatedPeer, remote: Remote | undefined): void => {
      refuse(reason === 'instance' ? handshake.rejectInstance() : encodeRefusal(localMember, reason))
      refusals.report(remote?.id, rejectedByUs(reason, address, { member: peer.member }, localMember, undefined))
    }

    const admit = (peer: AuthenticatedPeer): void => {
      const remote = find(peer)?.remote
      if (remote === undefined && wasRemoved(peer.member)) return refuse(handshake.rejectRemoved())
      if (remote === undefined && context.handlers.onUnknownPeer(memberId(peer.member))) return admit(peer)
      if (remote === undefined) return refuseProven('unknown-member', peer, undefined)
      // The dialler is authenticated, so a flood of unauthenticated connections must not evict it.
      unauthenticated.delete(drop)
      withdraw = remote.admission.ask(peer.instance, (admitted) => {
        if (isSettled) return
        // Look the peer up again: the membership may have changed while its instance id was being persisted.
        const link = find(peer)
        if (link === undefined) return refuseProven('unknown-member', peer, undefined)
        if (!admitted) return refuseProven('instance', peer, remote)
        // Our minimum protocol version may have risen since the handshake began.
        if (peer.protocol < localMember.lowest) return refuseProven('version', peer, remote)
        const verdict = checkLineage(context, peer, address) ?? considerDialler(link, peer)
        if (verdict === 'outdated') return refuse(handshake.rejectOutdated())
        if (verdict === 'busy') return refuse(encodeRefusal(localMember, 'busy'))
        if (!decide()) return
        leave()
        const { bytes, agreement } = handshake.accept()
        connection.write(bytes)
        link.roundTripMs = roundTripMs
        session = openLink(link, connection, peer, agreement, 'them')
      })
    }

    const take = (step: Step): void => {
      switch (step.type) {
        case 'wait':
        case 'open':
        case 'removed':
        case 'outdated':
          return
        case 'send':
          connection.write(step.bytes)
          // Restart the handshake timeout (this happens once): a distant peer may need nearly all of it for each reply.
          timer.cancel()
          timer = world.clock.setTimer(options.longestHandshakeMs, drop)
          challengeSentMs = world.clock.monotonicMs()
          return
        case 'proved':
          roundTripMs = world.clock.monotonicMs() - challengeSentMs
          return admit(step.who)
        case 'refuse':
          refuse(step.bytes)
          return refusals.report(undefined, rejectedByUs(step.reason, address, step.claimed, localMember, undefined))
        case 'refused': {
          const { reason } = step.refusal
          drop()
          if (reason !== 'busy')
            refusals.report(undefined, rejectedByPeer({ ...step.refusal, reason }, address, localMember))
          return
        }
        case 'changed':
          drop()
          context.handlers.onInstanceChanged(memberId(step.by))
          return refusals.report(
            undefined,
            rejectedByPeer({ reason: 'instance', member: step.by }, address, localMember),
          )
        case 'malformed':
          world.diagnostics.log('info', 'peer-not-understood', { address, message: step.message })
          drop()
          return
        default:
          return step satisfies never
      }
    }

    const problem = options.tls === undefined ? undefined : connection.certificateProblem(options.tls)
    if (closed) {
      drop()
    } else if (problem !== undefined) {
      drop()
      // Report a bad TLS certificate only locally: the handshake has no rejection code for it, and older members would
      // not understand a new one.
      refusals.report(undefined, certificateRejection(address, problem))
    } else {
      const [oldest] = unauthenticated
      if (unauthenticated.size >= MAX_UNAUTHENTICATED) oldest?.()
      unauthenticated.add(drop)
      take(handshake.receive(firstBytes))
    }
    return {
      onData(bytes) {
        if (session !== undefined) session.onData(bytes)
        else if (!isSettled) take(handshake.receive(bytes))
      },
      onDrain: () => session?.onDrain(),
      onClose(reason) {
        if (session !== undefined) return session.onClose(reason)
        leave()
        if (!decide()) return
        const why = reason ?? failure('connection-lost', `${address} ended the connection`)
        world.diagnostics.log('debug', 'peer-handshake-ended', { address, message: why.message })
      },
    }
  }

  return {
    accept,
    close() {
      closed = true
      for (const drop of unauthenticated) drop()
    },
  }
}

/** Why the dialler is rejected, if it or this server runs on a copied or rolled-back directory. */
function checkLineage(context: Context, peer: AuthenticatedPeer, address: string): 'outdated' | 'busy' | undefined {
  const id = memberId(peer.member)
  const lineage = context.handlers.lineage?.()
  if (peer.mark !== undefined && lineage?.lacks(peer.mark) === true) {
    // If both lack a mark, the whole cluster was copied, and neither side can tell which is the original.
    if (peer.isBehind !== true) lineage.onDispute(id, 'them')
    return 'busy'
  }
  if (peer.isBehind !== true) return context.isTaken(id, peer.process) ? 'busy' : undefined
  lineage?.onOutdatedPeer(id, address)
  return 'outdated'
}
