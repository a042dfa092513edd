/**
 * Everything that a leader sends to its followers: appends as far as their progress allows, snapshots and heartbeats.
 */
import { logIndex, type LogIndex, type MemberId, type Term } from '../platform/base/index.ts'
import { membersOf } from './config.ts'
import { send, type Core } from './core.ts'
import type { LeaderReads } from './read-index-queue.ts'
import { sizeOf } from './log-tail.ts'
import { becomeProbe, becomeSnapshot, createProgress, isPaused, type Progress } from './progress.ts'
import { leaseToRequestMs } from './leader-lease.ts'
import { delayAppendsUntil } from './lazy-replication.ts'
import type { Entry, RaftInput } from './types.ts'

const NONE: readonly Entry[] = []

/**
 * Updates the set of followers. A new one is added with the newest configuration in the log. A removed one stays until
 * its removal is committed, so that it learns of it and does not start elections.
 */
export function updatePeers(core: Core, recentActive: boolean): void {
  const { log, progress } = core
  const members = new Set(membersOf(log.config))
  if (log.configIndex > core.commit) for (const id of membersOf(log.configAt(core.commit))) members.add(id)
  for (const id of members) {
    if (id !== core.id && !progress.has(id)) {
      progress.set(id, createProgress(id, logIndex(log.lastIndex + 1), recentActive))
    }
  }
  for (const id of progress.keys()) if (!members.has(id)) progress.delete(id)
}

export function replicate(core: Core): void {
  core.heldUntilMs = Number.POSITIVE_INFINITY
  for (const peer of core.progress.values()) {
    const untilMs = delayAppendsUntil(core, peer)
    if (untilMs === undefined) sendAppends(core, peer)
    else if (untilMs < core.heldUntilMs) core.heldUntilMs = untilMs
  }
}

/**
 * Sends the commit index of a membership change to followers, also to those whose acknowledgement is still under way,
 * because a removed member gets no later message.
 */
export function broadcastCommit(core: Core): void {
  for (const peer of core.progress.values()) {
    sendAppends(core, peer)
    if (peer.state === 'replicate' && peer.sentCommit < core.commit) sendEmptyAppend(core, peer)
  }
}

export function sendAppends(core: Core, peer: Progress): void {
  const { log, options } = core
  while (!isPaused(peer, options)) {
    if (peer.next > log.lastIndex && peer.state === 'replicate') {
      // Send a commit message only once the follower has acknowledged the committed entries; that reply will trigger
      // it.
      if (peer.sentCommit >= core.commit || peer.match < core.commit) return
      send(core, peer.id, { type: 'commit', commit: core.commit })
      peer.sentCommit = core.commit
      return
    }
    const prevIndex = logIndex(peer.next - 1)
    const prevTerm = log.termAt(prevIndex)
    if (prevTerm === undefined || (prevIndex === 0 && options.prefersSnapshot?.() === true)) {
      sendSnapshot(core, peer)
      return
    }
    if (peer.next > log.lastIndex) {
      sendAppend(core, peer, prevIndex, prevTerm, NONE)
      return
    }
    const entries = log.sliceBytes(peer.next, options.maxAppendBytes)
    if (entries === undefined) {
      peer.reading = peer.next
      core.entriesWanted.push({
        to: peer.id,
        from: peer.next,
        through: log.lastIndex,
        maxBytes: options.maxAppendBytes,
      })
      return
    }
    sendAppend(core, peer, prevIndex, prevTerm, entries)
  }
}

function sendAppend(core: Core, peer: Progress, prevIndex: LogIndex, prevTerm: Term, entries: readonly Entry[]): void {
  const { commit } = core
  core.messages.push({
    type: 'append',
    from: core.id,
    to: peer.id,
    term: core.term,
    prevIndex,
    prevTerm,
    commit,
    entries,
  })
  peer.sentCommit = commit
  if (peer.state === 'probe') {
    pauseProbe(core, peer)
    return
  }
  const last = entries.at(-1)
  if (last === undefined) return
  let sizeBytes = 0
  for (const entry of entries) sizeBytes += sizeOf(entry)
  if (peer.inflight.length === 0) peer.movedAt = core.now
  peer.inflight.push({ last: last.index, sizeBytes, sentMs: core.now })
  peer.inflightBytes += sizeBytes
  peer.next = logIndex(last.index + 1)
  if (last.index < core.log.lastIndex) return
  peer.sentMs = core.now
  peer.sentBytes = core.proposedBytes
}

/**
 * Requests a snapshot for the follower, unless it has been silent: streaming a state to a server that is down would be
 * wasted work.
 */
function sendSnapshot(core: Core, peer: Progress): boolean {
  if (!peer.recentActive) return false
  becomeSnapshot(peer, core.log.base.index)
  send(core, peer.id, { type: 'snapshot', meta: core.log.base })
  return true
}

function pauseProbe(core: Core, peer: Progress): void {
  peer.probeSent = true
  peer.movedAt = core.now
}

/** Sends an empty append to a follower in state `replicate`. A rejection shows that an earlier append was lost. */
export function sendEmptyAppend(core: Core, peer: Progress): void {
  const prevIndex = logIndex(peer.next - 1)
  const prevTerm = core.log.termAt(prevIndex)
  if (prevTerm !== undefined) sendAppend(core, peer, prevIndex, prevTerm, NONE)
  // The entry before the follower's next index has been compacted, so fall back to probing.
  else becomeProbe(peer)
}

/** Sends a heartbeat to all followers. */
export function broadcastHeartbeat(core: Core): void {
  if (core.reads === undefined) return
  const { heartbeatIntervalMs: everyMs, alignHeartbeats = false } = core.options
  core.heartbeatDeadline = alignHeartbeats ? (Math.floor(core.now / everyMs) + 1) * everyMs : core.now + everyMs
  sendHeartbeats(core, core.reads, core.progress.values())
}

/**
 * Sends a new round of heartbeats to these followers. The commit index in it is never above what the follower is known
 * to have. The deadline of the next heartbeat to all stays as it is.
 */
export function sendHeartbeats(core: Core, reads: LeaderReads, peers: Iterable<Progress>): void {
  const promiseMs = leaseToRequestMs(core)
  const round = reads.nextRound(core.now, promiseMs > 0)
  for (const peer of peers) {
    const commit = peer.match < core.commit ? peer.match : core.commit
    core.messages.push({ type: 'heartbeat', from: core.id, to: peer.id, term: core.term, commit, round, promiseMs })
  }
}

export function onEntriesRead(core: Core, input: Extract<RaftInput, { type: 'entriesRead' }>): void {
  const peer = core.progress.get(input.to)
  if (peer === undefined || peer.reading !== input.from) return
  peer.reading = undefined
  if (peer.next !== input.from || peer.state === 'snapshot') return
  const { entries } = input
  const prevIndex = logIndex(input.from - 1)
  const prevTerm = core.log.termAt(prevIndex)
  if (entries === undefined || prevTerm === undefined) {
    if (sendSnapshot(core, peer)) return
    // The follower needs compacted entries but is silent. Pause until it responds: reading the log would only fail
    // again.
    becomeProbe(peer)
    pauseProbe(core, peer)
    return
  }
  const last = entries.at(-1)
  // Entries read from disk may have been requested in an earlier term and overwritten since. Then they are read again.
  if (entries[0]?.index !== input.from || last === undefined || core.log.termAt(last.index) !== last.term) return
  if (!isPaused(peer, core.options)) sendAppend(core, peer, prevIndex, prevTerm, entries)
}

export function onSnapshotSent(core: Core, input: Extract<RaftInput, { type: 'snapshotSent' }>): void {
  const peer = core.progress.get(input.to)
  if (peer === undefined || peer.state !== 'snapshot') return
  peer.pendingSnapshot = input.ok ? input.index : logIndex(0)
  becomeProbe(peer)
  // After a successful snapshot transfer, the follower's acknowledgement resumes replication. After a failed one, the
  // leader waits for a heartbeat reply.
  if (!input.ok) pauseProbe(core, peer)
}

export function onUnreachable(core: Core, to: MemberId): void {
  const peer = core.progress.get(to)
  if (peer?.state === 'replicate') becomeProbe(peer)
}

/** A follower that lost its connection is about to campaign (`onLeaderLost`). The regular heartbeat may come too late. */
export function onReachable(core: Core, to: MemberId): void {
  const peer = core.progress.get(to)
  if (peer !== undefined && core.reads !== undefined) sendHeartbeats(core, core.reads, [peer])
}
