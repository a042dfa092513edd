/**
 * Receives a Raft snapshot, stages it beside the live state and offers it to the core when complete.
 *
 * Guarantees: (1) one stream at a time: a newer one replaces an older one, and none starts during an install; (2) a
 * snapshot is offered only if all pairs arrived in order and belong to this space; (3) under engine backpressure no
 * progress is reported, so the sender stops at its window; (4) a snapshot is dropped if the core declines it or it
 * stalls for `snapshotTimeoutMs`, and rejected before it takes the disk's reserve.
 */
import type { Failure, LogIndex, MemberId } from '../../../platform/base/index.ts'
import { compareBytes, failure, invariant } from '../../../platform/base/index.ts'
import type { EngineRestore } from '../../../storage/engine/index.ts'
import { spaceInterval } from '../../../storage/mvcc/index.ts'
import { decodeConfig, type RaftMessage, type SnapshotMeta } from '../../../raft/index.ts'
import type { PeerFrame, SnapshotPair } from '../../../protocol/wire/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'
import type { ReplicaEnvironment, ReplicaOptions } from '../types.ts'

type Start = Extract<PeerFrame, { type: 'snapshotStart' }>
type Chunk = Extract<PeerFrame, { type: 'snapshotChunk' }>
type End = Extract<PeerFrame, { type: 'snapshotEnd' }>
type SnapshotFrame = Start | Chunk | End

type Incoming = {
  readonly from: MemberId
  readonly start: Start
  readonly meta: SnapshotMeta
  readonly restore: EngineRestore
  nextSequence: number
  ackedChunks: number
  pairs: number
  lastKey: Uint8Array | undefined
  timer: Timer
}

export type SnapshotReceiver = {
  readonly world: World
  readonly options: ReplicaOptions
  readonly environment: ReplicaEnvironment
  /** Offers a completely received snapshot to the Raft core. */
  readonly offer: (message: RaftMessage) => void
  incoming: Incoming | undefined
  /** Completely received snapshots that were offered to the Raft core in this turn. */
  staged: readonly Incoming[]
  /** Whether an accepted snapshot is being installed. */
  isInstalling: boolean
  /** The index of the last snapshot that did not fit on the disk; 0 if there was none. */
  oversizedIndex: number
  /** Numbers of snapshots installed and of failed snapshot transfers since startup, for metrics. */
  done: number
  failed: number
}

export function createSnapshotReceiver(
  world: World,
  options: ReplicaOptions,
  environment: ReplicaEnvironment,
  offer: (message: RaftMessage) => void,
): SnapshotReceiver {
  return {
    world,
    options,
    environment,
    offer,
    incoming: undefined,
    staged: [],
    isInstalling: false,
    oversizedIndex: 0,
    done: 0,
    failed: 0,
  }
}

export function receiveSnapshot(receiver: SnapshotReceiver, from: MemberId, frame: SnapshotFrame): void {
  switch (frame.type) {
    case 'snapshotStart':
      return begin(receiver, from, frame)
    case 'snapshotChunk':
      return add(receiver, from, frame)
    case 'snapshotEnd':
      return end(receiver, from, frame)
    default:
      return frame satisfies never
  }
}

/**
 * Returns a received snapshot that the Raft core has accepted, for installation. No new transfer starts until
 * `onInstalled`.
 */
export function takeSnapshot(receiver: SnapshotReceiver, index: LogIndex): EngineRestore {
  const staged = receiver.staged.find(({ meta }) => meta.index === index)
  invariant(staged !== undefined, 'snapshot-staged', `index ${index}`)
  receiver.staged = receiver.staged.filter((other) => other !== staged)
  receiver.isInstalling = true
  drop(receiver)
  return staged.restore
}

export function onInstalled(receiver: SnapshotReceiver): void {
  receiver.isInstalling = false
  receiver.oversizedIndex = 0
  receiver.done++
}

/** Number of snapshots currently being received or installed. */
export function openSnapshots({ incoming, isInstalling }: SnapshotReceiver): number {
  return (incoming === undefined ? 0 : 1) + (isInstalling ? 1 : 0)
}

export function senderDown(receiver: SnapshotReceiver, peer: MemberId): void {
  if (receiver.incoming?.from === peer) drop(receiver)
}

/**
 * Resends the snapshot progress ack after the control connection reconnects; if it was lost, the sender would stall.
 */
export function senderUp(receiver: SnapshotReceiver, peer: MemberId): void {
  if (receiver.incoming?.from === peer) sendProgress(receiver, receiver.incoming)
}

export function closeReceiver(receiver: SnapshotReceiver): void {
  drop(receiver)
  dropStaged(receiver)
}

function drop(receiver: SnapshotReceiver): void {
  if (receiver.incoming === undefined) return
  receiver.failed++
  const { restore, timer } = receiver.incoming
  receiver.incoming = undefined
  timer.cancel()
  restore.abort()
}

function dropStaged(receiver: SnapshotReceiver): void {
  for (const { restore } of receiver.staged) restore.abort()
  receiver.staged = []
}

function acknowledge({ options, environment }: SnapshotReceiver, to: MemberId, stream: number, why?: Failure): void {
  const frame = { type: 'snapshotAck', group: options.group, stream, accepted: why === undefined } as const
  environment.transport.sendControl(to, why === undefined ? frame : { ...frame, failure: why })
}

function reject(receiver: SnapshotReceiver, from: MemberId, stream: number, why: Failure): void {
  const { incoming, world } = receiver
  world.diagnostics.log('warn', 'snapshot-refused', { from, why: why.message })
  if (incoming?.from === from && incoming.start.stream === stream) drop(receiver)
  acknowledge(receiver, from, stream, why)
}

function startTimer(receiver: SnapshotReceiver): Timer {
  const { world, options } = receiver
  return world.clock.setTimer(options.snapshotTimeoutMs, () => {
    world.probe?.('snapshot-dropped')
    world.diagnostics.log('warn', 'snapshot-dropped', { from: receiver.incoming?.from, why: 'it makes no progress' })
    drop(receiver)
  })
}

function begin(receiver: SnapshotReceiver, from: MemberId, start: Start): void {
  const { world, options, environment } = receiver
  if (receiver.isInstalling) {
    const why = failure('too-many-requests', 'cannot receive a Raft snapshot while another one is being installed')
    return reject(receiver, from, start.stream, why)
  }
  const config = decodeConfig(start.config)
  if (!config.ok) return reject(receiver, from, start.stream, config.error)
  drop(receiver)
  const interval = spaceInterval(options.space)
  const restore = environment.engine.openRestore(options.group, interval.start, interval.end)
  if (restore.refusal !== undefined) {
    restore.abort()
    return reject(receiver, from, start.stream, restore.refusal)
  }
  world.diagnostics.log('info', 'snapshot-begins', { from, index: start.index })
  receiver.incoming = {
    from,
    start,
    meta: { index: start.index, term: start.indexTerm, config: config.value },
    restore,
    nextSequence: 0,
    ackedChunks: 0,
    pairs: 0,
    lastKey: undefined,
    timer: startTimer(receiver),
  }
  return undefined
}

function add(receiver: SnapshotReceiver, from: MemberId, frame: Chunk): void {
  const stream = receiver.incoming
  if (stream === undefined || stream.from !== from || stream.start.stream !== frame.stream) return
  const problem =
    frame.sequence === stream.nextSequence
      ? checkKeys(receiver, frame.pairs, stream.lastKey)
      : `chunk ${frame.sequence} of the Raft snapshot arrived where ${stream.nextSequence} was expected`
  if (problem !== undefined) return reject(receiver, from, frame.stream, failure('protocol-error', problem))
  stream.timer.cancel()
  stream.timer = startTimer(receiver)
  stream.nextSequence++
  stream.lastKey = frame.pairs.at(-1)?.key ?? stream.lastKey
  let hasRoom = true
  for (const pair of frame.pairs) hasRoom = stream.restore.add(pair.key, pair.value) && hasRoom
  stream.pairs += frame.pairs.length
  const shortage = stream.restore.checkRoom()
  if (shortage !== undefined) {
    if (shortage.code === 'disk-full') receiver.oversizedIndex = stream.meta.index
    // This tells the leader how much did fit.
    sendProgress(receiver, { ...stream, ackedChunks: frame.sequence })
    return reject(receiver, from, frame.stream, shortage)
  }
  if (hasRoom) return progressed(receiver, stream)
  // Backpressure: withhold the progress report until the engine drains, so the sender stops at its window. Keep
  // reading, because other groups share the connection.
  return stream.restore.onDrain(() => {
    if (receiver.incoming === stream) progressed(receiver, stream)
  })
}

function progressed(receiver: SnapshotReceiver, stream: Incoming): void {
  stream.ackedChunks = stream.nextSequence
  sendProgress(receiver, stream)
}

function sendProgress(
  { options, environment }: SnapshotReceiver,
  { from, start, ackedChunks: received }: Incoming,
): void {
  const progress = { group: options.group, stream: start.stream, received }
  environment.transport.sendControl(from, { type: 'snapshotProgress', ...progress })
}

/** Validates snapshot keys, since bad ones would violate an engine invariant and crash the server. */
function checkKeys(
  { options, environment }: SnapshotReceiver,
  pairs: readonly SnapshotPair[],
  last: Uint8Array | undefined,
): string | undefined {
  const interval = spaceInterval(options.space)
  let before = last
  for (const { key } of pairs) {
    if (key.length === 0 || key.length > environment.engine.maxKeyBytes)
      return `the Raft snapshot has a key of ${key.length} bytes`
    if (before !== undefined && compareBytes(key, before) <= 0) return 'the keys of the Raft snapshot are not in order'
    if (compareBytes(key, interval.start) < 0 || compareBytes(key, interval.end) >= 0)
      return 'the Raft snapshot has a key of another space'
    before = key
  }
  return undefined
}

function end(receiver: SnapshotReceiver, from: MemberId, frame: End): void {
  const stream = receiver.incoming
  if (stream === undefined || stream.from !== from || stream.start.stream !== frame.stream) return
  if (frame.pairs !== stream.pairs) {
    const why = failure(
      'protocol-error',
      `the Raft snapshot is incomplete: ${stream.pairs} of its ${frame.pairs} records arrived`,
    )
    return reject(receiver, from, frame.stream, why)
  }
  stream.timer.cancel()
  receiver.incoming = undefined
  receiver.world.probe?.('snapshot-received')
  receiver.staged = [...receiver.staged, stream]
  const { start, meta } = stream
  receiver.offer({ type: 'snapshot', from: start.from, to: start.to, term: start.term, meta })
  acknowledge(receiver, from, frame.stream)
  // The Raft core accepts the snapshot by the end of this turn, unless its log has overtaken it; then the snapshot is
  // dropped.
  receiver.world.endOfTurn(() => dropStaged(receiver))
}
