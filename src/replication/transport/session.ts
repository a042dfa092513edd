/**
 * An open, authenticated peer connection: a send queue, receive backpressure, and heartbeats. A peer silent for
 * `SILENCE_MS` is considered dead even if TCP is still open. Stalls of this process do not count as silence.
 */
import { failure, type Failure } from '../../platform/base/index.ts'
import type { Connection, ConnectionHandlers, World } from '../../platform/world/index.ts'
import {
  createFrameReader,
  createRecordWriter,
  type FrameReader,
  lengthOf,
  type Parts,
  type RecordWriter,
} from './framing.ts'
import type { SessionKeys } from './handshake.ts'
import { createTagger } from './secrets.ts'
import { SendQueue } from './send-queue.ts'
import type { SendOptions } from './types.ts'

/** Interval at which peer connections are checked for silence and for a due heartbeat. */
export const TICK_MS = 250
/** Idle time after which a heartbeat is sent. */
const HEARTBEAT_MS = 500
/**
 * Silence after which a peer is considered dead. Its connection closes at most `SILENCE_MS` + 2 `TICK_MS` after it was
 * last heard.
 */
export const SILENCE_MS = 3_000
/**
 * An incomplete record counts as a sign of life only for every so many bytes. If a middlebox has dropped or replayed
 * bytes, later heartbeats would otherwise trickle into it for minutes, on a link that looks healthy and delivers nothing.
 */
const MIN_PROGRESS_BYTES = 4_096
/** A turn stops writing to a connection after this many bytes, so that turns stay short. */
const WRITE_BYTES = 1_048_576

export interface SessionEvents {
  onFrame(frame: Uint8Array): void
  /** The send queue has room again after `sendOn` returned 'full'. */
  onDrain(): void
  /** The socket has room again for queued frames, so `flush` is due. */
  onWritable(): void
  /** The connection was lost or failed. Not called when it is closed locally with `endSession`. */
  onEnd(reason: Failure | undefined): void
}

type SessionLimits = { readonly maxFrameBytes: number; readonly maxQueuedBytes: number }

export type LinkSession = {
  readonly world: World
  readonly connection: Connection
  readonly limits: SessionLimits
  readonly events: SessionEvents
  readonly writer: RecordWriter
  readonly reader: FrameReader
  readonly handlers: ConnectionHandlers
  sentBytes: number
  receivedBytes: number
  queue: SendQueue
  isFlushPlanned: boolean
  /** True while the socket applies backpressure. Its buffered bytes then count as queued. */
  isBlocked: boolean
  /** A frame was rejected because the queue was full, so `onDrain` is due. */
  wantsDrain: boolean
  isPaused: boolean
  /** Guards against re-entrant delivery when a frame handler resumes the session. */
  isDelivering: boolean
  isEnded: boolean
  lastReceivedMs: number
  /** Bytes received since a record was last completed, or counted as progress. */
  uncountedBytes: number
  sentMs: number
}

export function createSession(
  world: World,
  connection: Connection,
  { sendKey, receiveKey }: SessionKeys,
  limits: SessionLimits,
  events: SessionEvents,
): LinkSession {
  const nowMs = world.clock.monotonicMs()
  const session: LinkSession = {
    world,
    connection,
    limits,
    events,
    writer: createRecordWriter(createTagger(sendKey, world.authenticate)),
    reader: createFrameReader(createTagger(receiveKey, world.authenticate), limits.maxFrameBytes),
    handlers: {
      onData: (bytes) => receive(session, bytes),
      onDrain() {
        session.isBlocked = false
        if (session.queue.isEmpty) notifyDrain(session)
        else events.onWritable()
      },
      onClose: (reason) =>
        finish(session, reason ?? failure('connection-lost', `${connection.remoteAddress} ended the connection`)),
    },
    sentBytes: 0,
    receivedBytes: 0,
    queue: new SendQueue(),
    isFlushPlanned: false,
    isBlocked: false,
    wantsDrain: false,
    isPaused: false,
    isDelivering: false,
    isEnded: false,
    lastReceivedMs: nowMs,
    uncountedBytes: 0,
    sentMs: nowMs,
  }
  return session
}

/** Queues a frame for the next socket write, or returns 'full' if the send queue is at its limit. */
export function sendOn(session: LinkSession, frame: Parts, options: SendOptions = {}): 'sent' | 'full' {
  const { queue } = session
  if (options.id !== undefined && queue.has(options.id)) return 'sent'
  // A full backlog must not cost an urgent frame.
  const aheadBytes = options.isUrgent === true ? queue.urgentBytes : queue.sizeBytes
  const waitingBytes = aheadBytes + (session.isBlocked ? session.connection.bufferedBytes() : 0)
  if (waitingBytes > 0 && waitingBytes + lengthOf(frame) > session.limits.maxQueuedBytes) {
    session.wantsDrain = true
    return 'full'
  }
  queue.add(frame, options)
  return 'sent'
}

/** Writes queued frames to the socket. Returns true if it could take more of them in the next turn. */
export function flush(session: LinkSession): boolean {
  if (session.isEnded || session.queue.isEmpty) return false
  const untilBytes = session.sentBytes + WRITE_BYTES
  const canWrite = (): boolean => !session.queue.isEmpty && !session.isBlocked
  do writeFrames(session, session.queue.take(session.isBlocked))
  while (canWrite() && session.sentBytes < untilBytes)
  if (session.queue.isEmpty) notifyDrain(session)
  return canWrite()
}

export function queuedBytes({ isEnded, queue, connection }: LinkSession): number {
  return isEnded ? 0 : queue.sizeBytes + connection.bufferedBytes()
}

/** Whether the peer has missed a heartbeat, even allowing for one that is sent late. */
export const isOverdue = ({ world, lastReceivedMs }: LinkSession): boolean =>
  world.clock.monotonicMs() - lastReceivedMs > 2 * HEARTBEAT_MS + TICK_MS

/** Closes the session if the peer is silent, and sends a heartbeat if idle. `stalledMs` is how late this tick is. */
export function tick(session: LinkSession, nowMs: number, stalledMs: number): void {
  if (session.isEnded) return
  session.lastReceivedMs += stalledMs
  // A paused connection reads nothing, so it cannot detect that the peer is silent.
  if (session.isPaused) session.lastReceivedMs = nowMs
  const silentMs = nowMs - session.lastReceivedMs
  if (silentMs > SILENCE_MS) {
    const peerAddress = session.connection.remoteAddress
    return fail(session, failure('connection-lost', `${peerAddress} has been silent for ${Math.round(silentMs)} ms`))
  }
  // Under backpressure a heartbeat would only queue; the pending bytes already show liveness.
  const isIdle = session.queue.isEmpty && !session.isBlocked
  if (isIdle && nowMs - session.sentMs >= HEARTBEAT_MS) write(session, session.writer.heartbeat())
}

export function pause(session: LinkSession): void {
  if (session.isEnded || session.isPaused) return
  session.isPaused = true
  session.connection.pause()
}

export function resume(session: LinkSession): void {
  if (session.isEnded || !session.isPaused) return
  session.isPaused = false
  session.lastReceivedMs = session.world.clock.monotonicMs()
  // Defer delivery, so that the caller gets no frames before `resume` returns. Frames buffered during the pause go
  // before new ones.
  session.world.endOfTurn(() => {
    if (isHeld(session)) return
    deliver(session)
    if (!isHeld(session)) session.connection.resume()
  })
}

/** Closes the connection without calling `onEnd`. `close` flushes the send queue first; `reset` drops it. */
export function endSession(session: LinkSession, how: 'close' | 'reset'): void {
  if (session.isEnded) return
  if (how === 'close') while (!session.queue.isEmpty) writeFrames(session, session.queue.take(false))
  session.connection[how]()
  stop(session)
}

function receive(session: LinkSession, bytes: Uint8Array): void {
  if (session.isEnded) return
  const recordsBefore = session.reader.records()
  session.receivedBytes += bytes.length
  session.uncountedBytes += bytes.length
  session.reader.push(bytes)
  deliver(session)
  const hasCompletedRecord = session.reader.records() > recordsBefore
  if (!hasCompletedRecord && session.uncountedBytes < MIN_PROGRESS_BYTES) return
  session.lastReceivedMs = session.world.clock.monotonicMs()
  session.uncountedBytes = 0
}

/** Delivers received frames until a handler pauses or closes the session. */
function deliver(session: LinkSession): void {
  if (session.isDelivering) return
  session.isDelivering = true
  while (!isHeld(session)) {
    const frame = session.reader.next()
    if (frame === undefined) break
    session.events.onFrame(frame)
  }
  session.isDelivering = false
  if (session.reader.failure !== undefined) fail(session, session.reader.failure)
}

function isHeld({ isEnded, isPaused }: LinkSession): boolean {
  return isEnded || isPaused
}

function writeFrames(session: LinkSession, frames: readonly Parts[]): void {
  if (frames.length > 0) write(session, session.writer.frames(frames))
}

function write(session: LinkSession, bytes: Uint8Array): void {
  session.sentBytes += bytes.length
  session.sentMs = session.world.clock.monotonicMs()
  session.isBlocked = !session.connection.write(bytes)
}

function notifyDrain(session: LinkSession): void {
  if (!session.wantsDrain || session.isBlocked || session.isEnded) return
  session.wantsDrain = false
  session.events.onDrain()
}

function fail(session: LinkSession, reason: Failure): void {
  if (session.isEnded) return
  session.connection.reset()
  finish(session, reason)
}

function finish(session: LinkSession, reason: Failure | undefined): void {
  if (session.isEnded) return
  stop(session)
  session.events.onEnd(reason)
}

function stop(session: LinkSession): void {
  session.isEnded = true
  session.queue = new SendQueue()
}
