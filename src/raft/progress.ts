/**
 * A leader's knowledge about the log of one follower. In state `probe`, it sends one append at a time until the logs
 * match. In state `replicate`, appends are pipelined, limited in number and bytes. In state `snapshot`, nothing is sent
 * until the snapshot has arrived. Source: etcd-io/raft tracker/progress; Raft section 5.3.
 */
import { logIndex, type LogIndex, type MemberId } from '../platform/base/index.ts'

export interface Progress {
  readonly id: MemberId
  state: 'probe' | 'replicate' | 'snapshot'
  /** The highest index that is known to be durable at the follower. */
  match: LogIndex
  /** The next index to send. */
  next: LogIndex
  /**
   * In state `probe`: an append is in flight, and the next one waits for its reply, or for a heartbeat reply at least
   * one heartbeat interval later.
   */
  probeSent: boolean
  /** When replication to this follower last moved: a probe was sent, or an append acknowledged or checked for loss. */
  movedAt: number
  /** The last index, the size and the time of each append that is not answered yet, oldest first. */
  inflight: { readonly last: LogIndex; readonly sizeBytes: number; readonly sentMs: number }[]
  inflightBytes: number
  /** Used in state `snapshot`: the index of the snapshot that was streamed. */
  pendingSnapshot: LogIndex
  /** The index from which entries for this follower are being read from disk, if any. Sending pauses meanwhile. */
  reading: LogIndex | undefined
  /** Whether the follower has answered since the leader last checked its quorum. */
  recentActive: boolean
  /** When the follower last answered, or -Infinity if it has not done so in this leadership. */
  heardMs: number
  /** The commit index that was last sent to the follower. */
  sentCommit: LogIndex
  /** Moving average (EWMA) of the follower's append latency. Infinity until the first acknowledgement. */
  latencyMs: number
  /** When the follower was last sent the end of the log, and the leader's `proposedBytes` at that time. */
  sentMs: number
  sentBytes: number
  /**
   * Lazy replication (`lazy-replication.ts`): since when sending is delayed, and whether the last entries sent had been delayed.
   */
  heldSinceMs: number | undefined
  wasHeld: boolean
  /** Until this time, clients on the follower's server are assumed to be waiting, so its appends are not delayed. */
  awaitedUntilMs: number
}

/** EWMA weight of a new latency sample. A larger one would let each GC pause reorder the followers. */
const LATENCY_EWMA_WEIGHT = 1 / 8

export function createProgress(id: MemberId, next: LogIndex, recentActive: boolean): Progress {
  return {
    id,
    state: 'probe',
    match: logIndex(0),
    next,
    probeSent: false,
    movedAt: 0,
    inflight: [],
    inflightBytes: 0,
    pendingSnapshot: logIndex(0),
    reading: undefined,
    recentActive,
    heardMs: Number.NEGATIVE_INFINITY,
    sentCommit: logIndex(0),
    latencyMs: Number.POSITIVE_INFINITY,
    sentMs: Number.NEGATIVE_INFINITY,
    sentBytes: 0,
    heldSinceMs: undefined,
    wasHeld: false,
    awaitedUntilMs: Number.NEGATIVE_INFINITY,
  }
}

export function becomeProbe(progress: Progress): void {
  // After a snapshot, assume that the follower has the log up to the snapshot's index. The next probe verifies that.
  const from = progress.state === 'snapshot' ? Math.max(progress.match, progress.pendingSnapshot) : progress.match
  progress.state = 'probe'
  progress.next = logIndex(from + 1)
  clear(progress)
}

export function becomeReplicate(progress: Progress): void {
  progress.state = 'replicate'
  progress.next = logIndex(progress.match + 1)
  clear(progress)
}

export function becomeSnapshot(progress: Progress, index: LogIndex): void {
  progress.state = 'snapshot'
  clear(progress)
  progress.pendingSnapshot = index
}

function clear(progress: Progress): void {
  progress.probeSent = false
  progress.inflight = []
  progress.inflightBytes = 0
  progress.pendingSnapshot = logIndex(0)
  progress.reading = undefined
}

/** Updates the follower's latency estimate from an acknowledgement of `index`. Call before `advance`. */
export function recordLatency(progress: Progress, index: LogIndex, nowMs: number): void {
  const oldest = progress.inflight[0]
  if (oldest === undefined || oldest.last > index) return
  const tookMs = nowMs - oldest.sentMs
  const { latencyMs: usualMs } = progress
  progress.latencyMs =
    usualMs === Number.POSITIVE_INFINITY ? tookMs : usualMs + (tookMs - usualMs) * LATENCY_EWMA_WEIGHT
}

/**
 * Advances the follower's match index to `index` and frees its acknowledged appends. Returns false if it did not
 * advance.
 */
export function advance(progress: Progress, index: LogIndex): boolean {
  let freed = 0
  while (freed < progress.inflight.length && (progress.inflight[freed] as { last: number }).last <= index) {
    progress.inflightBytes -= (progress.inflight[freed] as { sizeBytes: number }).sizeBytes
    freed++
  }
  if (freed === progress.inflight.length) progress.inflight.length = 0
  else if (freed > 0) progress.inflight.splice(0, freed)
  if (progress.next <= index) progress.next = logIndex(index + 1)
  if (index <= progress.match) return false
  progress.match = index
  return true
}

/** Whether replication to this follower is paused by flow control, a probe, a snapshot or a pending disk read. */
export function isPaused(
  progress: Progress,
  limits: { readonly maxInflightMessages: number; readonly maxInflightBytes: number },
): boolean {
  if (progress.reading !== undefined) return true
  switch (progress.state) {
    case 'probe':
      return progress.probeSent
    case 'replicate':
      return progress.inflight.length >= limits.maxInflightMessages || progress.inflightBytes >= limits.maxInflightBytes
    case 'snapshot':
      return true
    default:
      return progress.state satisfies never
  }
}
