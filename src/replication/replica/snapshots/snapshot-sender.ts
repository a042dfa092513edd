/**
 * Streams Raft snapshots to followers, from an engine snapshot over the bulk connection.
 *
 * Guarantees: (1) one stream per follower; (2) a stream is one consistent state with its index, term and configuration;
 * (3) at most `WINDOW_CHUNKS` chunks are in flight, so a slow follower slows only itself; (4) every stream ends and
 * releases its engine snapshot: acknowledged, rejected, replaced, on loss of connection or leadership, or after
 * stalling for `snapshotTimeoutMs`; (5) a turn spends at most one time slice on chunks; (6) a follower that had no
 * room on its disk gets the next stream after a backoff, or once it reconnects.
 */
import type { LogIndex, MemberId } from '../../../platform/base/index.ts'
import { equalBytes, invariant, workSlice } from '../../../platform/base/index.ts'
import { stagingBackoffMs, type EngineCursor, type EngineSnapshot } from '../../../storage/engine/index.ts'
import { spaceInterval } from '../../../storage/mvcc/index.ts'
import { encodeConfig, type Config, type RaftMessage } from '../../../raft/index.ts'
import type { PeerFrame, SnapshotPair } from '../../../protocol/wire/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import { decodePosition, encodePosition, positionKey } from '../metadata-records.ts'
import type { OversizedSnapshot, Replica, ReplicaEnvironment, ReplicaOptions } from '../types.ts'

const CHUNK_BYTES = 64 * 1024
/** Maximum key-value pairs per chunk: many small pairs cost more than a few large ones. */
const CHUNK_PAIRS = 512
/** Per-turn budget for producing snapshot chunks. */
const SLICE = { maxMs: 4, maxSteps: 8 } as const
/** Flow control window: maximum unacknowledged chunks (about 1 MiB). */
const WINDOW_CHUNKS = 16
/** Delay before reporting that a snapshot could not start, so that the Raft core does not retry in a tight loop. */
const FAILURE_DELAY_MS = 100

type Stream = {
  readonly to: MemberId
  readonly id: number
  readonly index: LogIndex
  readonly startedMs: number
  readonly snapshot: EngineSnapshot
  readonly cursor: EngineCursor
  nextSequence: number
  /** Number of snapshot chunks that the follower has acknowledged. */
  received: number
  pairs: number
  sentBytes: number
  /** The sizes of the chunks that are not acknowledged yet. */
  readonly unackedBytes: number[]
  /** A frame that did not fit in the connection's buffer; sent first once it drains. */
  unsentFrame: PeerFrame | undefined
  isSent: boolean
  isPumping: boolean
  timer: Timer
}

type SnapshotMessage = Extract<RaftMessage, { type: 'snapshot' }>
type Progress = Extract<PeerFrame, { type: 'snapshotProgress' }>
type Ack = Extract<PeerFrame, { type: 'snapshotAck' }>
type Rejection = NonNullable<Ack['failure']>

export type SnapshotSender = {
  readonly world: World
  readonly options: ReplicaOptions
  readonly environment: Pick<ReplicaEnvironment, 'transport'>
  readonly handlers: {
    readonly onDone: (to: MemberId, index: LogIndex, ok: boolean) => void
    /** A follower could not complete a partly applied write from a snapshot. */
    readonly ifWhole: Replica['ifWhole']
  }
  readonly streams: Map<MemberId, Stream>
  /** The Raft core learns of these failures when their timers fire, and until then sends no other snapshot. */
  readonly backoffs: Map<MemberId, { readonly index: LogIndex; readonly timer: Timer }>
  /** By follower, until it accepts a snapshot, disconnects or is removed. */
  readonly oversized: Map<MemberId, OversizedSnapshot>
  nextId: number
  done: number
  failed: number
  isClosed: boolean
}

export function createSnapshotSender(
  world: World,
  options: ReplicaOptions,
  environment: Pick<ReplicaEnvironment, 'transport'>,
  handlers: SnapshotSender['handlers'],
): SnapshotSender {
  return {
    world,
    options,
    environment,
    handlers,
    streams: new Map(),
    backoffs: new Map(),
    oversized: new Map(),
    nextId: 1,
    done: 0,
    failed: 0,
    isClosed: false,
  }
}

export function sendSnapshot(sender: SnapshotSender, message: SnapshotMessage): void {
  const { streams, handlers } = sender
  if (sender.isClosed) return
  // Abort any earlier transfer to this follower: the Raft core requests a new snapshot only if the old one no longer
  // matters.
  const earlier = streams.get(message.to)
  if (earlier !== undefined) end(sender, earlier, 'replaced by a newer one')
  cancelBackoff(sender, message.to)
  const opened = handlers.ifWhole()?.openSnapshot()
  if (opened?.ok !== true) return reportFailureLater(sender, message)
  const stream = streamOf(sender, message, opened.value)
  streams.set(message.to, stream)
  pump(sender, stream)
}

export function onSnapshotProgress(sender: SnapshotSender, from: MemberId, frame: Progress): void {
  const stream = sender.streams.get(from)
  if (stream === undefined || stream.id !== frame.stream || frame.received > stream.nextSequence) return
  if (frame.received <= stream.received) return
  stream.unackedBytes.splice(0, frame.received - stream.received)
  stream.received = frame.received
  stream.timer.cancel()
  stream.timer = startTimer(sender, () => stream)
  if (!stream.isSent) pump(sender, stream)
}

export function onSnapshotAck(sender: SnapshotSender, from: MemberId, frame: Ack): void {
  const stream = sender.streams.get(from)
  if (stream === undefined || stream.id !== frame.stream) return
  const { failure } = frame
  if (failure !== undefined && lacksRoom(stream, failure)) return backOff(sender, stream, failure)
  const isInstalled = frame.accepted && stream.isSent
  if (isInstalled) sender.oversized.delete(from)
  return finish(sender, stream, isInstalled ? '' : (failure?.message ?? 'refused'))
}

/** A follower that is busy for another reason rejects a stream at its start. */
const lacksRoom = ({ received }: Stream, { code }: Rejection): boolean =>
  code === 'disk-full' || (code === 'too-many-requests' && received > 0)

function backOff(sender: SnapshotSender, stream: Stream, failure: Rejection): void {
  const { clock, random } = sender.world
  const { to, index } = stream
  end(sender, stream, failure.message)
  const roomBytes = stream.unackedBytes.reduce((rest, bytes) => rest - bytes, stream.sentBytes)
  if (failure.code === 'disk-full') sender.oversized.set(to, { to, roomBytes, isRepeated: sender.oversized.has(to) })
  const backoffMs = stagingBackoffMs(clock.monotonicMs() - stream.startedMs, random.fraction())
  sender.backoffs.set(to, { index, timer: clock.setTimer(backoffMs, () => endBackoff(sender, to)) })
}

function endBackoff(sender: SnapshotSender, to: MemberId): void {
  const index = sender.backoffs.get(to)?.index
  cancelBackoff(sender, to)
  if (index !== undefined) sender.handlers.onDone(to, index, false)
}

function cancelBackoff({ backoffs }: SnapshotSender, to: MemberId): void {
  backoffs.get(to)?.timer.cancel()
  backoffs.delete(to)
}

export function oversizedSnapshots({ oversized }: SnapshotSender, config: Config): readonly OversizedSnapshot[] {
  const isMember = (id: MemberId): boolean =>
    [config.voters, config.votersOutgoing, config.learners].some((ids) => ids.includes(id))
  for (const id of oversized.keys()) if (!isMember(id)) oversized.delete(id)
  return Array.from(oversized.values())
}

/** Resumes a snapshot stream once the bulk connection has drained. */
export function resumeSending(sender: SnapshotSender, peer: MemberId): void {
  const stream = sender.streams.get(peer)
  if (stream !== undefined) pump(sender, stream)
}

export function receiverDown(sender: SnapshotSender, peer: MemberId, lane: 'control' | 'bulk'): void {
  // The follower may return with a larger disk.
  sender.oversized.delete(peer)
  endBackoff(sender, peer)
  const stream = sender.streams.get(peer)
  // The follower's final snapshot ack arrives on the control connection, so losing that after the last frame may lose
  // the ack.
  if (stream !== undefined && (lane === 'bulk' || stream.isSent)) finish(sender, stream, `lost the ${lane} connection`)
}

/** The index after which log entries must be kept for followers receiving a snapshot; Infinity if there are none. */
export function neededForSnapshots({ streams }: SnapshotSender): number {
  let lowest = Number.POSITIVE_INFINITY
  for (const { index } of streams.values()) lowest = Math.min(lowest, index)
  return lowest
}

/** The most bytes that a running snapshot has sent; 0 if none runs. */
export const mostSentBytes = ({ streams }: SnapshotSender): number =>
  Math.max(0, ...Array.from(streams.values(), ({ sentBytes }) => sentBytes))

/** Aborts all snapshot streams without notifying the Raft core. */
export function stopSending(sender: SnapshotSender, why: string): void {
  for (const stream of sender.streams.values()) end(sender, stream, why)
  for (const to of sender.backoffs.keys()) cancelBackoff(sender, to)
  sender.oversized.clear()
}

export function closeSender(sender: SnapshotSender): void {
  sender.isClosed = true
  stopSending(sender, 'this server is shutting down')
}

function streamOf(sender: SnapshotSender, message: SnapshotMessage, snapshot: EngineSnapshot): Stream {
  const { options } = sender
  const { from, to, term, meta } = message
  const index = snapshot.appliedIndex(options.group)
  const bytes = snapshot.reader.get(positionKey(options.space))
  invariant(bytes !== undefined && index >= meta.index, 'snapshot-covers-log', `index ${index}, wanted ${meta.index}`)
  const position = decodePosition(bytes)
  const interval = spaceInterval(options.space)
  const id = sender.nextId++
  const stream: Stream = {
    to,
    id,
    index,
    startedMs: sender.world.clock.monotonicMs(),
    snapshot,
    cursor: snapshot.reader.scan(interval.start, interval.end),
    nextSequence: 0,
    received: 0,
    pairs: 0,
    sentBytes: 0,
    unackedBytes: [],
    unsentFrame: {
      type: 'snapshotStart',
      group: options.group,
      stream: id,
      from,
      to,
      term,
      index,
      indexTerm: position.term,
      config: encodeConfig(position.config),
    },
    isSent: false,
    isPumping: false,
    timer: startTimer(sender, () => stream),
  }
  return stream
}

/**
 * Ends a snapshot transfer and releases its timer, cursor and engine snapshot. Returns false if it had already ended.
 */
function end(sender: SnapshotSender, stream: Stream, why: string): boolean {
  if (sender.streams.get(stream.to) !== stream) return false
  sender.streams.delete(stream.to)
  stream.timer.cancel()
  stream.cursor.close()
  stream.snapshot.close()
  const isDone = why === ''
  if (isDone) sender.done++
  else sender.failed++
  const { to, index, pairs } = stream
  const level = isDone ? 'info' : 'warn'
  sender.world.diagnostics.log(level, 'snapshot-sent', { to, index, pairs, success: isDone, why })
  return true
}

/** Ends a snapshot transfer and reports the outcome to the Raft core. `why` is the failure reason, empty on success. */
function finish(sender: SnapshotSender, stream: Stream, why: string): void {
  if (end(sender, stream, why) && !sender.isClosed) sender.handlers.onDone(stream.to, stream.index, why === '')
}

function startTimer(sender: SnapshotSender, stream: () => Stream): Timer {
  const { snapshotTimeoutMs } = sender.options
  return sender.world.clock.setTimer(snapshotTimeoutMs, () =>
    finish(sender, stream(), `no progress in ${snapshotTimeoutMs} ms`),
  )
}

/** Schedules sending more snapshot chunks at the end of the turn. */
function pump(sender: SnapshotSender, stream: Stream): void {
  if (stream.isPumping) return
  const { world, streams } = sender
  stream.isPumping = true
  world.endOfTurn(() => {
    stream.isPumping = false
    if (streams.get(stream.to) !== stream || stream.isSent) return
    if (
      !workSlice(
        () => world.clock.monotonicMs(),
        SLICE,
        () => sendOne(sender, stream),
      )
    )
      pump(sender, stream)
  })
}

/** Sends a snapshot transfer's next frame. Returns true if it can send no more now: it is blocked or has ended. */
function sendOne(sender: SnapshotSender, stream: Stream): boolean {
  if (stream.unsentFrame === undefined && stream.nextSequence - stream.received >= WINDOW_CHUNKS) return true
  const frame = stream.unsentFrame ?? nextFrame(sender.options, stream)
  const outcome = sender.environment.transport.sendBulk(stream.to, frame)
  stream.unsentFrame = outcome === 'full' ? frame : undefined
  if (outcome === 'down') finish(sender, stream, 'no connection')
  if (outcome === 'sent' && frame.type === 'snapshotEnd') stream.isSent = true
  return outcome !== 'sent' || stream.isSent
}

function nextFrame({ group, space }: ReplicaOptions, stream: Stream): PeerFrame {
  const pairs: SnapshotPair[] = []
  let sizeBytes = 0
  while (sizeBytes < CHUNK_BYTES && pairs.length < CHUNK_PAIRS && stream.cursor.next()) {
    const { key } = stream.cursor
    const value = equalBytes(key, positionKey(space))
      ? encodePosition({ ...decodePosition(stream.cursor.value), restored: true })
      : stream.cursor.value
    pairs.push({ key, value })
    sizeBytes += key.length + value.length
  }
  if (pairs.length === 0) return { type: 'snapshotEnd', group, stream: stream.id, pairs: stream.pairs }
  stream.pairs += pairs.length
  stream.sentBytes += sizeBytes
  stream.unackedBytes.push(sizeBytes)
  return { type: 'snapshotChunk', group, stream: stream.id, sequence: stream.nextSequence++, pairs }
}

function reportFailureLater(sender: SnapshotSender, { to, meta }: SnapshotMessage): void {
  sender.world.clock.setTimer(FAILURE_DELAY_MS, () => {
    if (!sender.isClosed) sender.handlers.onDone(to, meta.index, false)
  })
}
