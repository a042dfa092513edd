/** A follower's handlers of its leader's messages: appends, heartbeats, commits and snapshots. */
import { invariant, logIndex, term as makeTerm, type LogIndex, type MemberId } from '../platform/base/index.ts'
import { commitTo } from './commit.ts'
import type { Core, MessageOf } from './core.ts'
import { truncateLog, capOutstanding, sendOnceDurable, sendOnceTermIsDurable } from './core.ts'
import { isGrantDurable, grantLease } from './leader-lease.ts'
import { onLeaderContact } from './roles.ts'
import type { Entry, RaftMessage } from './types.ts'

export function onAppend(core: Core, received: MessageOf<'append'>): void {
  onLeaderContact(core, received.from)
  const { log } = core
  const through = logIndex(received.prevIndex + received.entries.length)
  if (received.prevIndex < core.commit) {
    // Committed entries equal those of every later leader, so only the entries above the commit index are compared.
    if (through > core.commit) acceptEntries(core, received.entries.slice(core.commit - received.prevIndex))
  } else if (log.termAt(received.prevIndex) === received.prevTerm) {
    acceptEntries(core, received.entries)
  } else {
    reject(core, received)
    return
  }
  commitTo(core, received.commit < through ? received.commit : through)
  acknowledge(core, received.from, through > core.commit ? through : core.commit)
}

/**
 * Appends new entries. Existing ones are removed only if they conflict, because a delayed, shorter append must not
 * shorten the log (Raft 5.3).
 */
function acceptEntries(core: Core, entries: readonly Entry[]): void {
  const { log } = core
  let newEntries = 0
  while (newEntries < entries.length) {
    const entry = entries[newEntries] as Entry
    if (log.termAt(entry.index) !== entry.term) break
    newEntries++
  }
  const first = entries[newEntries]
  if (first === undefined) return
  if (first.index <= log.lastIndex) {
    invariant(first.index > core.commit, 'committed-never-cut', () => `entry ${first.index}, commit ${core.commit}`)
    truncateLog(core, logIndex(first.index - 1))
  }
  log.append(newEntries === 0 ? entries : entries.slice(newEntries))
}

/**
 * Rejects an append, with the last local entry that may match the leader's log as a hint. Later entries cannot match,
 * because their terms are newer than the leader's at those indexes.
 */
function reject(core: Core, received: MessageOf<'append'>): void {
  const { log } = core
  const at = received.prevIndex < log.lastIndex ? received.prevIndex : log.lastIndex
  const hintIndex = log.lastAtOrBelow(at, received.prevTerm)
  const hintTerm = log.termAt(hintIndex) ?? makeTerm(0)
  sendOnceTermIsDurable(core, received.from, {
    type: 'appendReply',
    index: received.prevIndex,
    rejected: true,
    hintIndex,
    hintTerm,
  })
}

/** Acknowledges entries up to `index` once they are durable. Coalesces acknowledgements within a turn. */
function acknowledge(core: Core, to: MemberId, index: LogIndex): void {
  const outbox =
    index <= core.log.persisted && core.durableTerm >= core.term ? core.messages : core.messagesAfterPersist
  const reply: RaftMessage = {
    type: 'appendReply',
    from: core.id,
    to,
    term: core.term,
    index,
    rejected: false,
    hintIndex: 0 as LogIndex,
    hintTerm: makeTerm(0),
  }
  const last = outbox.at(-1)
  const covered =
    last?.type === 'appendReply' && last.to === to && last.term === core.term && !last.rejected && last.index <= index
  if (covered) outbox[outbox.length - 1] = reply
  else outbox.push(reply)
}

export function onHeartbeat(core: Core, received: MessageOf<'heartbeat'>): void {
  const { from, round, promiseMs } = received
  const isLeaseRequested = promiseMs > 0
  if (isLeaseRequested) grantLease(core, promiseMs)
  onLeaderContact(core, from)
  commitTo(core, received.commit)
  const isLeaseGranted = isLeaseRequested && isGrantDurable(core)
  sendOnceTermIsDurable(core, from, { type: 'heartbeatReply', round, isPromised: isLeaseGranted })
  // The immediate heartbeat reply shows liveness even if the disk hangs; a second one grants the lease once that is
  // durable.
  if (isLeaseRequested && !isLeaseGranted)
    sendOnceDurable(core, from, { type: 'heartbeatReply', round, isPromised: true })
}

/**
 * Advances the commit index. The leader sends only indexes that this follower acknowledged in its term, so no log
 * matching check is needed.
 */
export function onCommit(core: Core, received: MessageOf<'commit'>): void {
  onLeaderContact(core, received.from)
  commitTo(core, received.commit)
}

/** Installs a snapshot, which the replica has already staged, if it is ahead of this server's commit index. */
export function onSnapshot(core: Core, received: MessageOf<'snapshot'>): void {
  onLeaderContact(core, received.from)
  const { meta } = received
  const { log } = core
  if (meta.index > core.commit) {
    if (log.termAt(meta.index) === meta.term) commitTo(core, meta.index)
    // Only one snapshot is installed at a time. Otherwise a second one, which can be large, would have to be kept until
    // the first is durable.
    else if (!core.outstanding.some((ready) => ready.snapshot)) install(core, meta)
  }
  acknowledge(core, received.from, core.commit)
}

function install(core: Core, meta: MessageOf<'snapshot'>['meta']): void {
  const isLogRetained = core.commit
  core.log.reset(meta, isLogRetained)
  capOutstanding(core, isLogRetained)
  core.commit = meta.index
  core.applied = meta.index
  core.handedLast = meta.index
  core.handedCommit = meta.index
  core.snapshot = meta
}
