/**
 * A link: one lane to one peer. It redials until connected, then carries frames. Both sides dial, the lower member id
 * first; `collision.ts` resolves collisions.
 */
import { failure } from '../../platform/base/index.ts'
import type { Connection, ConnectionHandlers, Timer } from '../../platform/world/index.ts'
import type { Context, Remote } from './context.ts'
import { resolveCollision, type CurrentSession } from './collision.ts'
import { lengthOf, type Parts } from './framing.ts'
import { type SessionKeys, NO_SESSION, type AuthenticatedPeer } from './handshake.ts'
import { dialOut, type Outgoing } from './outgoing.ts'
import { createSession, endSession, type LinkSession, queuedBytes, sendOn } from './session.ts'
import type { Lane, LinkStats, SendOptions } from './types.ts'

type Open = CurrentSession & { readonly session: LinkSession; readonly protocol: number }

export type Link = {
  readonly context: Context
  readonly remote: Remote
  readonly lane: Lane
  /** Called for each new connection, before `LinksHandlers.onUp`. */
  readonly onUp: () => void
  /**
   * Whether this member's id is lower than the peer's. The lower id dials first, which makes connection collisions
   * rare.
   */
  readonly isLower: boolean
  open: Open | undefined
  outgoing: Outgoing | undefined
  /**
   * Our outgoing dial in whose favour we last rejected the peer's with `busy`. If the peer dials again, it never got
   * that dial's last message, so our dial loses its priority.
   */
  awaited: Outgoing | undefined
  redial: Timer | undefined
  /** How many dials have failed since the last connection. */
  failures: number
  /** Number of dials that timed out since the last connection. */
  slow: number
  /** Round-trip time of the last handshake. Undefined before the first connection. */
  roundTripMs: number | undefined
  isStopped: boolean
  /** When the previous connection last received data. */
  lastReceivedMs: number
  lastSession: Uint8Array
  dials: number
  /** Bytes sent and received on this link's earlier connections, for metrics. */
  sentBefore: number
  receivedBefore: number
}

export function createLink(context: Context, remote: Remote, lane: Lane, onUp: () => void): Link {
  return {
    context,
    remote,
    lane,
    onUp,
    isLower: context.localMember.self < remote.id,
    open: undefined,
    outgoing: undefined,
    awaited: undefined,
    redial: undefined,
    failures: 0,
    slow: 0,
    roundTripMs: undefined,
    isStopped: false,
    lastReceivedMs: 0,
    lastSession: NO_SESSION,
    dials: 0,
    sentBefore: 0,
    receivedBefore: 0,
  }
}

export function startLink(link: Link): void {
  dialAfter(link, link.isLower ? 0 : link.context.options.redialMinMs + backoffMs(link))
}

/** Skips the backoff and dials now, because the peer is known to be up or has a new address. */
export function redialNow(link: Link): void {
  if (link.redial === undefined && (link.open !== undefined || link.outgoing !== undefined)) return
  link.failures = 0
  dialAfter(link, link.isLower ? 0 : backoffMs(link))
}

export function sendFrame(
  { open, context, remote, lane }: Link,
  frame: Parts,
  options?: SendOptions,
): 'sent' | 'full' | 'down' {
  if (open === undefined) return 'down'
  const sizeBytes = lengthOf(frame)
  if (sizeBytes > context.options.maxFrameBytes) {
    context.world.diagnostics.log('error', 'peer-frame-too-large', { peer: remote.id, lane, sizeBytes })
    return 'full'
  }
  context.flushSoon(open.session)
  return sendOn(open.session, frame, options)
}

/** Decides whether an authenticated incoming connection wins over this link's open connection or outgoing dial. */
export function considerDialler(link: Link, peer: AuthenticatedPeer): 'accept' | 'busy' {
  const committedTo = link.outgoing === link.awaited ? undefined : link.outgoing?.committedTo
  const decision = resolveCollision(peer, link.open, committedTo, link.isLower)
  if (decision === 'busy') link.awaited = link.outgoing
  return decision
}

/** Takes over a connection whose handshake is done, and returns the handlers of its events. */
export function openLink(
  link: Link,
  connection: Connection,
  { process, attempt, protocol }: AuthenticatedPeer,
  agreement: SessionKeys,
  dialledBy: 'us' | 'them',
): ConnectionHandlers {
  const { context, remote, lane } = link
  const { world, options, handlers } = context
  stopDialling(link)
  link.failures = 0
  link.slow = 0
  if (link.open !== undefined) {
    retire(link, link.open, 'reset')
    const reason = failure('connection-lost', 'the connection was replaced by a newer one of the same peer')
    handlers.onDown(remote.id, lane, reason, link.lastReceivedMs)
  }
  // Heartbeats cannot overtake appends in the kernel's buffers, so a follower that reads them slowly causes elections.
  if (lane === 'control') connection.prioritize?.()
  const session: LinkSession = createSession(world, connection, agreement, options, {
    onFrame: (frame) => handlers.onFrame(remote.id, lane, frame),
    onDrain: () => handlers.onDrain(remote.id, lane),
    onWritable: () => context.flushSoon(session),
    onEnd(reason) {
      if (link.open?.session !== session) return
      retire(link, link.open)
      handlers.onDown(remote.id, lane, reason, link.lastReceivedMs)
      dialAfter(link, link.isLower ? backoffMs(link) / 2 : options.redialMinMs + backoffMs(link))
    },
  })
  // Extend the connection's first liveness deadline: the peer's first heartbeat takes a round trip to arrive.
  session.lastReceivedMs += link.roundTripMs ?? 0
  link.open = { session, id: agreement.id, process, dialledBy, attempt, protocol }
  link.lastSession = agreement.id
  context.refusals.forget(remote.id)
  link.onUp()
  handlers.onUp(remote.id, lane, protocol)
  // Frames may have come together with the last message of the handshake.
  if (agreement.rest.length > 0) session.handlers.onData(agreement.rest)
  return session.handlers
}

/** Closes the connection if its protocol version is below our current minimum. `onDown` follows. */
export function closeIfTooOld(link: Link): void {
  const { open, context, remote, lane } = link
  if (open === undefined || open.protocol >= context.localMember.lowest) return
  retire(link, open, 'reset')
  const reason = failure('version-mismatch', 'the peer does not support the cluster’s feature level')
  context.world.endOfTurn(() => context.handlers.onDown(remote.id, lane, reason, link.lastReceivedMs))
  dialAfter(link, context.options.redialMaxMs)
}

/** Closes a peer link and stops redialling. `onDown` follows if it was connected, unless `isSilent`. */
export function stopLink(link: Link, isSilent: boolean): void {
  const { open, context, remote, lane } = link
  link.isStopped = true
  stopDialling(link)
  if (open === undefined) return
  retire(link, open, 'close')
  if (!isSilent) context.world.endOfTurn(() => context.handlers.onDown(remote.id, lane, undefined, link.lastReceivedMs))
}

export function statsOf({ remote, lane, open, sentBefore, receivedBefore, dials }: Link): LinkStats {
  return {
    peer: remote.id,
    lane,
    up: open !== undefined,
    sentBytes: sentBefore + (open?.session.sentBytes ?? 0),
    receivedBytes: receivedBefore + (open?.session.receivedBytes ?? 0),
    queuedBytes: open === undefined ? 0 : queuedBytes(open.session),
    dials,
  }
}

/** Exponential backoff from `redialMinMs` to `redialMaxMs`, with jitter so that peers do not dial in lockstep. */
function backoffMs({ context, failures }: Link, isLongest = false): number {
  const { redialMinMs, redialMaxMs } = context.options
  const fullBackoffMs = isLongest ? redialMaxMs : Math.min(redialMaxMs, redialMinMs * 2 ** Math.min(failures, 30))
  return fullBackoffMs * (0.5 + 0.5 * context.world.random.fraction())
}

/**
 * The next dial's per-message timeout. Some dials get an exponentially longer one, in case the peer is distant. That
 * would delay recovery from a partition, so it is rarer once a round-trip time is known.
 */
function dialTimeoutMs({ context, slow, roundTripMs }: Link): number {
  const { handshakeTimeoutMs, longestHandshakeMs } = context.options
  const every = roundTripMs === undefined ? 2 : 8
  const doublings = (slow + 1) % every === 0 ? Math.min((slow + 1) / every, 30) : 0
  return Math.min(longestHandshakeMs, Math.max(handshakeTimeoutMs * 2 ** doublings, 2 * (roundTripMs ?? 0)))
}

function dialAfter(link: Link, delayMs: number): void {
  link.redial?.cancel()
  const isNeeded = !link.isStopped && link.open === undefined
  link.redial = isNeeded ? link.context.world.clock.setTimer(delayMs, () => dial(link)) : undefined
}

function dial(link: Link): void {
  const { context, remote, lane, failures } = link
  link.redial = undefined
  if (link.isStopped || link.open !== undefined || link.outgoing !== undefined) return
  const address = remote.address(failures)
  // The peer has no known address, so wait for it to dial us.
  if (address === undefined) return
  link.dials++
  const timeoutMs = dialTimeoutMs(link)
  const startMs = context.world.clock.monotonicMs()
  link.outgoing = dialOut(
    context,
    remote,
    lane,
    { addressAt: (dials) => remote.address(failures + dials) ?? address, timeoutMs },
    {
      last: () => link.lastSession,
      onOpen(connection, peer, agreement, roundTripMs) {
        link.outgoing = undefined
        link.roundTripMs = roundTripMs
        return openLink(link, connection, peer, agreement, 'us')
      },
      onFailed(reason, isRefused) {
        link.outgoing = undefined
        const delayMs = backoffMs(link, isRefused)
        link.failures++
        if (context.world.clock.monotonicMs() - startMs >= timeoutMs) link.slow++
        context.world.diagnostics.log('debug', 'peer-not-reached', { peer: remote.id, lane, message: reason.message })
        dialAfter(link, delayMs)
      },
    },
  )
}

function stopDialling(link: Link): void {
  link.redial?.cancel()
  link.redial = undefined
  link.outgoing?.abandon()
  link.outgoing = undefined
}

/** Detaches the link's current connection but keeps its byte counters. `how` closes or resets it first. */
function retire(link: Link, { session }: Open, how?: 'close' | 'reset'): void {
  link.lastReceivedMs = session.lastReceivedMs
  if (how !== undefined) endSession(session, how)
  link.sentBefore += session.sentBytes
  link.receivedBefore += session.receivedBytes
  link.open = undefined
}
