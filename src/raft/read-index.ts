/**
 * Linearizable reads with ReadIndex (dissertation 6.4). The leader returns its commit index once a heartbeat round
 * confirms its leadership; followers forward to the leader. Reads wait for the term's first commit. No clock is
 * trusted; lease reads are in `leader-lease.ts`.
 */
import { logIndex, type LogIndex, type MemberId } from '../platform/base/index.ts'
import { send, type Core, type MessageOf } from './core.ts'
import { hasQuorum, reachedByQuorum } from './quorum.ts'
import type { Progress } from './progress.ts'
import { broadcastHeartbeat, sendHeartbeats } from './replication.ts'

/** Maximum ReadIndex requests forwarded by a follower. Above it the oldest fails, and its caller retries. */
const MAX_FORWARDED = 1024

/**
 * The share of a heartbeat interval that a minimal quorum gets to confirm ReadIndex reads, before all followers are
 * asked.
 */
const CONFIRM_WITH_ALL_AFTER = 0.1

type Reader = { readonly from: MemberId; readonly context: number }

export function requestReadIndex(core: Core, context: number): void {
  if (core.role === 'leader') enqueueRead(core, core.id, context)
  else if (core.leader === undefined) core.readsRefused.push(context)
  else {
    core.forwarded.set(core.nextForward, context)
    send(core, core.leader, { type: 'readIndex', context: core.nextForward })
    core.nextForward = (core.nextForward + 1) % Number.MAX_SAFE_INTEGER
    if (core.forwarded.size > MAX_FORWARDED) {
      const [oldest] = core.forwarded
      if (oldest !== undefined) failForwarded(core, oldest[0], oldest[1])
    }
  }
}

export function onReadIndex(core: Core, received: MessageOf<'readIndex'>): void {
  if (core.role !== 'leader') rejectRead(core, received)
  else if (isConfirmedBy(core, received.from)) releaseRead(core, received, core.commit)
  else enqueueRead(core, received.from, received.context)
}

/**
 * A follower's request proves, like a heartbeat reply, that it was still in this term after its read began. If it forms
 * a quorum with the leader, as among three voters, no newer leader can have existed by then, and no round is needed.
 */
function isConfirmedBy(core: Core, follower: MemberId): boolean {
  return hasCommittedInTerm(core) && hasQuorum(core.log.config, (id) => id === core.id || id === follower)
}

/** A leader that is a quorum by itself needs no round: its commit index is the read index. */
export function soleReadIndex(core: Core): LogIndex | undefined {
  const isSole = core.role === 'leader' && isConfirmedBy(core, core.id)
  return isSole ? core.commit : undefined
}

/** Before its first commit in this term, a leader does not know how far its predecessors have committed. */
function hasCommittedInTerm(core: Core): boolean {
  return core.log.termAt(core.commit) === core.term
}

function enqueueRead(core: Core, from: MemberId, context: number): void {
  if (core.reads?.request(from, context) !== true) rejectRead(core, { from, context })
}

/** Accepts a ReadIndex reply of any term: its index was confirmed after the read was requested, which stays true. */
export function onReadIndexReply(core: Core, received: MessageOf<'readIndexReply'>): void {
  const context = core.forwarded.get(received.context)
  if (context === undefined) return
  if (received.refused) failForwarded(core, received.context, context)
  else {
    core.forwarded.delete(received.context)
    core.readsDone.push({ context, index: received.index })
  }
}

function failForwarded(core: Core, forward: number, context: number): void {
  core.forwarded.delete(forward)
  core.readsRefused.push(context)
}

/** Fails the reads forwarded to a former leader. */
export function rejectForwarded(core: Core): void {
  for (const context of core.forwarded.values()) core.readsRefused.push(context)
  core.forwarded.clear()
}

export function rejectReads(core: Core, readers: readonly Reader[]): void {
  for (const reader of readers) rejectRead(core, reader)
}

export function rejectRead(core: Core, { from, context }: Reader): void {
  if (from === core.id) core.readsRefused.push(context)
  else send(core, from, { type: 'readIndexReply', context, index: logIndex(0), refused: true })
}

function releaseRead(core: Core, { from, context }: Reader, index: LogIndex): void {
  if (from === core.id) core.readsDone.push({ context, index })
  else send(core, from, { type: 'readIndexReply', context, index, refused: false })
}

/** Starts the reads that were requested since the last Ready. One round of heartbeats serves them all. */
export function startReads(core: Core): void {
  const { reads } = core
  if (reads === undefined || !reads.hasRequested() || !hasCommittedInTerm(core)) return
  reads.begin(core.commit)
  confirmWithQuorum(core)
  confirmReads(core)
}

/**
 * Confirms leadership for ReadIndex by heartbeats to a minimal quorum, the most recently heard followers. If one fails
 * to reply, all are asked shortly after. A joint configuration is short-lived, so it asks all.
 */
function confirmWithQuorum(core: Core): void {
  const { reads, progress, options } = core
  const { voters, votersOutgoing } = core.log.config
  if (reads === undefined) return
  const needed = Math.floor(voters.length / 2) + (voters.includes(core.id) ? 0 : 1)
  const responsive: Progress[] = []
  for (const peer of progress.values())
    if (core.now - peer.heardMs < options.electionTimeoutMs && voters.includes(peer.id)) responsive.push(peer)
  if (votersOutgoing.length > 0 || responsive.length <= needed) {
    broadcastHeartbeat(core)
    return
  }
  responsive.sort((a, b) => b.heardMs - a.heardMs)
  sendHeartbeats(core, reads, responsive.slice(0, needed))
  const deadline = core.now + options.heartbeatIntervalMs * CONFIRM_WITH_ALL_AFTER
  if (core.readsDeadline > deadline) watchReads(core, reads.round)
}

/** Sets the deadline at which reads still waiting on `round` or earlier trigger a heartbeat to all followers. */
function watchReads(core: Core, round: number): void {
  core.readsDeadline = core.now + core.options.heartbeatIntervalMs * CONFIRM_WITH_ALL_AFTER
  core.readsWatched = round
}

/** Sends a heartbeat to all followers if the minimal quorum has not replied in time. */
export function confirmWithAllFollowers(core: Core): void {
  const { reads } = core
  core.readsDeadline = Number.POSITIVE_INFINITY
  const oldest = reads?.oldestRound()
  if (reads === undefined || oldest === undefined) return
  if (oldest <= core.readsWatched) broadcastHeartbeat(core)
  else watchReads(core, reads.round)
}

export function confirmReads(core: Core): void {
  const { reads } = core
  if (reads === undefined) return
  for (const read of reads.confirm(quorumRound(core))) releaseRead(core, read, read.index)
}

/** The newest heartbeat round that a quorum has acknowledged. */
function quorumRound(core: Core): number {
  const { reads } = core
  if (reads === undefined) return 0
  return reachedByQuorum(core.log.config, (id) => (id === core.id ? reads.round : reads.ackedBy(id)))
}
