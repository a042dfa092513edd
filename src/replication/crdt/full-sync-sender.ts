/**
 * Sending side of full-state anti-entropy: streams a snapshot of all CRDT entries, with its version vector, to a peer
 * that cannot catch up from the log.
 */
import type { LogIndex, MemberId } from '../../platform/base/index.ts'
import type { EngineCursor, EngineSnapshot } from '../../storage/engine/index.ts'
import type { CrdtMessage, CrdtEntry, VersionVector } from '../../protocol/wire/index.ts'
import { entryRange, entryPrefixBytes, decodeValues, readVector } from './state.ts'
import { covers } from './version-vector.ts'
import type { CrdtEnvironment, CrdtReplicaOptions } from './types.ts'

const MESSAGE_BYTES = 262_144
/**
 * Limit on engine snapshots for outgoing full-state transfers. Further peers catch up from the replicas served first.
 * If all replicas waited for each other, no transfer would complete.
 */
const MAX_SNAPSHOTS = 2
/** Flow-control window of a full-state transfer, in unacknowledged messages. */
const WINDOW = 4
/**
 * A replica that closes during a full-state transfer may never acknowledge its start, although its link stays up. Its
 * successor's sync requests are served again after this timeout.
 */
const START_ACK_TIMEOUT_MS = 10_000

type Stream = {
  readonly number: number
  readonly peer: MemberId
  readonly snapshot: EngineSnapshot
  readonly cursor: EngineCursor
  readonly vector: VersionVector
  sequence: number
  taken: number
  unsent: Extract<CrdtMessage, { type: 'cells' }> | undefined
}

export interface FullSyncSender {
  /** Starts a full-state transfer. Returns false if the engine cannot open another snapshot. */
  start(peer: MemberId): boolean
  onMore(peer: MemberId, stream: number, taken: number): void
  /** Resumes the full-state transfer to this peer after the send buffer has drained. */
  onDrain(peer: MemberId): void
  /** Cancels the full-state transfer to this peer. Returns whether one was in progress. */
  end(peer: MemberId): boolean
  /**
   * Whether the peer sent this sync request before our full-state transfer reached it. It asks again after merging, so
   * a second transfer would be redundant.
   */
  predatesTransfer(peer: MemberId, vector: VersionVector): boolean
  onDown(peer: MemberId): void
  /** The log must retain all entries after this index: peers that received the full state need them next. */
  readonly neededFrom: number
  readonly isBusy: boolean
  close(): void
}

export function createFullSyncSender(
  options: CrdtReplicaOptions,
  { world, engine, send }: CrdtEnvironment,
): FullSyncSender {
  const streams = new Map<MemberId, Stream>()
  /** Applied index of the snapshot sent to each peer, kept until that peer's next sync request. */
  const sentIndexes = new Map<MemberId, LogIndex>()
  /** Per peer, the latest full-state transfer whose start it has not acknowledged. */
  const unacknowledged = new Map<
    MemberId,
    { readonly number: number; readonly vector: VersionVector; readonly untilMs: number }
  >()
  let lastStreamNumber = 0

  const end = (peer: MemberId): boolean => {
    const stream = streams.get(peer)
    streams.delete(peer)
    stream?.cursor.close()
    stream?.snapshot.close()
    return stream !== undefined
  }

  const pump = (stream: Stream): void => {
    while (streams.get(stream.peer) === stream && stream.sequence - stream.taken < WINDOW) {
      const message = stream.unsent ?? nextMessage(stream)
      stream.unsent = message
      const outcome = send(stream.peer, message)
      if (outcome === 'full') return
      stream.unsent = undefined
      stream.sequence++
      if (outcome === 'down' || message.isLast) end(stream.peer)
    }
  }

  const nextMessage = ({ number, cursor, vector, sequence }: Stream): Extract<CrdtMessage, { type: 'cells' }> => {
    const entries: CrdtEntry[] = []
    let sizeBytes = 0
    let isLast = false
    while (sizeBytes < MESSAGE_BYTES && !isLast) {
      isLast = !cursor.next()
      if (isLast) break
      const { key, value } = cursor
      entries.push({ key: key.subarray(entryPrefixBytes(options)), held: decodeValues(value) })
      sizeBytes += key.length + value.length
    }
    return { type: 'cells', stream: number, sequence, vector, cells: entries, isLast }
  }

  return {
    start(peer) {
      end(peer)
      const opened = engine.openSnapshot(MAX_SNAPSHOTS)
      if (!opened.ok) return false
      const snapshot = opened.value
      const { start, end: last } = entryRange(options)
      const stream: Stream = {
        number: ++lastStreamNumber,
        peer,
        snapshot,
        cursor: snapshot.reader.scan(start, last),
        vector: readVector(snapshot.reader, options),
        sequence: 0,
        taken: 0,
        unsent: undefined,
      }
      streams.set(peer, stream)
      unacknowledged.set(peer, { ...stream, untilMs: world.clock.monotonicMs() + START_ACK_TIMEOUT_MS })
      sentIndexes.set(peer, snapshot.appliedIndex(options.group))
      pump(stream)
      return true
    },
    onMore(peer, number, taken) {
      if (unacknowledged.get(peer)?.number === number) unacknowledged.delete(peer)
      const stream = streams.get(peer)
      if (stream?.number !== number || taken > stream.sequence) return
      stream.taken = Math.max(stream.taken, taken)
      pump(stream)
    },
    onDrain(peer) {
      const stream = streams.get(peer)
      if (stream !== undefined) pump(stream)
    },
    end(peer) {
      sentIndexes.delete(peer)
      return end(peer)
    },
    predatesTransfer(peer, vector) {
      const transfer = unacknowledged.get(peer)
      if (transfer === undefined) return false
      const isSettled = covers(vector, transfer.vector) || world.clock.monotonicMs() >= transfer.untilMs
      if (isSettled) unacknowledged.delete(peer)
      return !isSettled
    },
    onDown(peer) {
      unacknowledged.delete(peer)
      sentIndexes.delete(peer)
      end(peer)
    },
    get neededFrom() {
      return Math.min(...sentIndexes.values())
    },
    get isBusy() {
      return streams.size > 0
    },
    close() {
      for (const peer of Array.from(streams.keys())) end(peer)
    },
  }
}
