/** One outgoing connection attempt: the dial and the dialler's side of the handshake, with a timeout per message. */
import { failure, type Failure, tlsHintFor } from '../../platform/base/index.ts'
import type { Connection, ConnectionHandlers, Timer } from '../../platform/world/index.ts'
import { connect, type DialPlan } from './dial.ts'
import type { Context, Remote } from './context.ts'
import { type SessionKeys, createDiallerHandshake, type AuthenticatedPeer, type Step } from './handshake.ts'
import { NONCE_BYTES } from './handshake-messages.ts'
import { rejectedByUs, rejectedByPeer, rejectedByTrustedPeer } from './rejections.ts'
import type { Lane } from './types.ts'

export interface OutgoingEvents {
  /**
   * Returns the id of the previous session on this lane. Called once the peer is authenticated and its instance id
   * accepted.
   */
  last(): Uint8Array
  /** Takes over the authenticated connection and returns its event handlers. */
  onOpen(
    connection: Connection,
    peer: AuthenticatedPeer,
    agreement: SessionKeys,
    roundTripMs: number,
  ): ConnectionHandlers
  /** The connection attempt failed. `refused` means that an immediate retry will not help. */
  onFailed(reason: Failure, refused: boolean): void
}

export interface Outgoing {
  /**
   * The peer's incarnation id, set once our last handshake message is sent and the peer may consider the connection
   * established.
   */
  readonly committedTo: Uint8Array | undefined
  /** Cancels the connection attempt without calling any event handler. */
  abandon(): void
}

export function dialOut(
  context: Context,
  remote: Remote,
  lane: Lane,
  plan: DialPlan,
  events: OutgoingEvents,
): Outgoing {
  const { world, localMember, refusals, handlers } = context
  const { timeoutMs } = plan
  let address = plan.addressAt(0)
  const attempt = context.nextAttempt()
  const handshake = createDiallerHandshake(localMember, remote.id, lane, attempt, world.random.bytes(NONCE_BYTES))
  let connection: Connection | undefined
  let isSettled = false
  let session: ConnectionHandlers | undefined
  let peer: AuthenticatedPeer | undefined
  let committedTo: Uint8Array | undefined
  let withdraw = (): void => {}

  const settle = (): boolean => {
    if (isSettled) return false
    isSettled = true
    timer.cancel()
    stopConnecting()
    withdraw()
    return true
  }
  const fail = (reason: Failure, refused: boolean): void => {
    if (!settle()) return
    connection?.reset()
    events.onFailed(reason, refused)
  }
  const refused = (why: Failure): void => {
    if (!isSettled) refusals.report(remote.id, why)
    fail(why, true)
  }
  const refuse = (bytes: Uint8Array, why: Failure): void => {
    if (!settle()) return
    connection?.write(bytes)
    connection?.close()
    refusals.report(remote.id, why)
    events.onFailed(why, true)
  }
  const limit = (): Timer =>
    world.clock.setTimer(timeoutMs, () =>
      fail(failure('unreachable', `${address} has not continued the handshake within ${timeoutMs} ms`), false),
    )
  let timer = limit()
  /** Restart the handshake timeout for each message: a distant peer may need nearly all of it for each reply. */
  const renew = (): void => {
    timer.cancel()
    timer = limit()
  }

  let helloSentMs = 0
  let roundTripMs = 0
  const admit = (proven: AuthenticatedPeer): void => {
    peer = proven
    withdraw = remote.admission.ask(proven.instance, (admitted) => {
      if (isSettled) return
      if (!admitted) {
        const why = rejectedByUs('instance', address, { member: proven.member }, localMember, remote.id)
        return refuse(handshake.rejectInstance(), why)
      }
      if (context.isTaken(remote.id, proven.process))
        return fail(failure('connection-lost', `${address} is a second process of a connected member`), false)
      const isBehind = proven.mark !== undefined && handlers.lineage?.().lacks(proven.mark) === true
      committedTo = proven.process
      connection?.write(handshake.finish(events.last(), isBehind ? 'behind' : 'finish'))
    })
  }

  const take = (step: Step): void => {
    switch (step.type) {
      case 'wait':
      case 'send':
        return
      case 'proved':
        renew()
        roundTripMs = world.clock.monotonicMs() - helloSentMs
        return admit(step.who)
      case 'open':
        if (connection === undefined || peer === undefined) return
        // Our minimum protocol version may have risen since the handshake began. The next dial reports the full reason.
        if (peer.protocol < localMember.lowest) {
          return fail(failure('version-mismatch', `${address} speaks only protocol ${peer.protocol}`), true)
        }
        if (!settle()) return
        session = events.onOpen(connection, peer, step.agreement, roundTripMs)
        return
      case 'refuse':
        return refuse(step.bytes, rejectedByUs(step.reason, address, step.claimed, localMember, remote.id))
      case 'refused': {
        const { reason } = step.refusal
        if (reason === 'busy')
          return fail(failure('connection-lost', `${address} already has a connection with this server`), false)
        return refused(rejectedByPeer({ ...step.refusal, reason }, address, localMember))
      }
      case 'changed':
        handlers.onInstanceChanged(remote.id)
        return refused(rejectedByTrustedPeer(remote.id, address, localMember))
      case 'removed':
        fail(failure('member-removed', `${address} reports that this server was removed from the cluster`), true)
        handlers.onRemoved(remote.id)
        return
      case 'outdated':
        fail(failure('wrong-instance', `${address} has seen a later state of this server`), true)
        return handlers.lineage?.().onDispute(remote.id, 'us')
      case 'malformed':
        fail(failure('protocol-error', `the handshake with ${address} failed: ${step.message}`), false)
        return
      default:
        return step satisfies never
    }
  }

  const stopConnecting = connect(context, plan, (dialled, reached) => {
    address = reached
    if (!dialled.ok) {
      const why = dialled.error
      // Report TLS errors: they are not transient, and would go unnoticed in a working server's log.
      if (!isSettled && tlsHintFor(why.message) !== undefined)
        refusals.report(remote.id, { ...why, code: 'certificate-refused' })
      fail(why, false)
      return undefined
    }
    connection = dialled.value
    renew()
    helloSentMs = world.clock.monotonicMs()
    connection.write(handshake.hello)
    return {
      onData(bytes) {
        if (session !== undefined) session.onData(bytes)
        else if (!isSettled) take(handshake.receive(bytes))
      },
      onDrain: () => session?.onDrain(),
      onClose(reason) {
        if (session !== undefined) session.onClose(reason)
        else fail(reason ?? failure('connection-lost', `${address} ended the connection during the handshake`), false)
      },
    }
  })

  return {
    get committedTo() {
      return isSettled ? undefined : committedTo
    },
    abandon() {
      if (settle()) connection?.reset()
    },
  }
}
