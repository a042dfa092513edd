/** A leader's handlers of its followers' answers. */
import { invariant, logIndex, type LogIndex } from '../platform/base/index.ts'
import { maybeCommit } from './commit.ts'
import type { Core, MessageOf } from './core.ts'
import { advance, becomeProbe, becomeReplicate, recordLatency, type Progress } from './progress.ts'
import { confirmReads } from './read-index.ts'
import { sendEmptyAppend } from './replication.ts'
import { continueTransfer } from './leader-transfer.ts'

export function onAppendReply(core: Core, received: MessageOf<'appendReply'>): void {
  const peer = core.progress.get(received.from)
  if (core.role !== 'leader' || peer === undefined) return
  peer.recentActive = true
  peer.heardMs = core.now
  if (received.rejected) onRejection(core, peer, received)
  else onAcceptance(core, peer, received.index)
}

function onRejection(core: Core, peer: Progress, received: MessageOf<'appendReply'>): void {
  if (peer.state === 'replicate') {
    // An append rejection whose index is not between the follower's match index and next index is stale.
    if (received.index > peer.match && received.index < peer.next) becomeProbe(peer)
    return
  }
  // A probing leader has only one append in flight per follower, so a rejection of any other append is stale.
  if (peer.state === 'snapshot' || received.index !== peer.next - 1) return
  // The hint names the follower's last entry that can match. Terms that this leader's log lacks there are skipped as a
  // whole (Raft 5.3).
  const agreed = core.log.lastAtOrBelow(received.hintIndex, received.hintTerm)
  peer.next = logIndex(Math.max(peer.match + 1, Math.min(received.index, agreed + 1)))
  peer.probeSent = false
}

function onAcceptance(core: Core, peer: Progress, index: LogIndex): void {
  const { log } = core
  invariant(index <= log.lastIndex, 'match-within-log', () => `member ${peer.id} says ${index}, last ${log.lastIndex}`)
  recordLatency(peer, index, core.now)
  const advanced = advance(peer, index)
  peer.movedAt = core.now
  if (peer.state === 'probe') {
    if (advanced || index === peer.match) becomeReplicate(peer)
  } else if (peer.state === 'snapshot' && peer.match >= log.base.index) {
    // The follower caught up without the snapshot, so stop waiting for it.
    becomeReplicate(peer)
  }
  if (advanced && peer.match > core.commit) maybeCommit(core)
  continueTransfer(core, peer)
}

export function onHeartbeatReply(core: Core, received: MessageOf<'heartbeatReply'>): void {
  const peer = core.progress.get(received.from)
  if (core.role !== 'leader' || peer === undefined || core.reads === undefined) return
  peer.recentActive = true
  peer.heardMs = core.now
  // Followers answer heartbeats faster than appends, which wait for their disks, and reads cause many heartbeats. So an
  // append is presumed lost only after a whole heartbeat interval.
  if (core.now - peer.movedAt >= core.options.heartbeatIntervalMs) probeForLostAppend(core, peer)
  core.reads.ack(received.from, received.round, received.isPromised)
  confirmReads(core)
}

/** Probes for a lost append: the follower is alive, but has acknowledged none for a heartbeat interval. */
function probeForLostAppend(core: Core, peer: Progress): void {
  if (peer.state === 'probe') peer.probeSent = false
  else if (peer.state === 'replicate' && peer.inflight.length > 0) {
    peer.movedAt = core.now
    sendEmptyAppend(core, peer)
  }
}
