/**
 * The leader's append and commit logic. A commit may leave a joint configuration, make the leader step down, or free
 * proposal capacity.
 */
import { invariant, logIndex, type LogIndex } from '../platform/base/index.ts'
import { isJoint, isVoter, leaveJointConfig } from './config.ts'
import { encodeConfigEntry } from './config-codec.ts'
import { send, type Core } from './core.ts'
import type { Progress } from './progress.ts'
import { reachedByQuorum } from './quorum.ts'
import { broadcastCommit, updatePeers } from './replication.ts'
import { becomeFollower } from './roles.ts'
import type { Config } from './types.ts'

/** Appends a batch of 'normal' entries to the leader's log. Returns their first index. */
export function appendData(core: Core, data: readonly Uint8Array[]): LogIndex {
  const firstIndex = logIndex(core.log.lastIndex + 1)
  const { term } = core
  core.log.append(
    data.map((payload, i) => ({ index: (firstIndex + i) as LogIndex, term, type: 'normal', data: payload })),
  )
  return firstIndex
}

/** Appends a configuration. It is in force from this entry on, committed or not (dissertation 4.1). */
export function appendConfig(core: Core, config: Config, context?: Uint8Array): LogIndex {
  const index = logIndex(core.log.lastIndex + 1)
  core.log.append([{ index, term: core.term, type: 'config', data: encodeConfigEntry(config, context) }])
  updatePeers(core, true)
  return index
}

/** Commits the highest index that a quorum has on disk. In a joint configuration, both sets of voters need one. */
export function maybeCommit(core: Core): void {
  if (core.role !== 'leader') return
  const { log, progress } = core
  const reached = reachedByQuorum(log.config, (id) =>
    id === core.id ? log.persisted : (progress.get(id)?.match ?? 0),
  ) as LogIndex
  // A leader commits entries of earlier terms only together with one of its own (Raft 5.4.2, figure 8).
  if (reached > core.commit && log.termAt(reached) === core.term) commitTo(core, reached)
}

/**
 * Removes committed, locally durable proposals from the `maxUncommittedBytes` count. Commit alone is not enough: fast
 * followers would let the leader's disk queue grow without bound.
 */
export function settleProposals(core: Core): void {
  const through = core.commit < core.log.persisted ? core.commit : core.log.persisted
  let settled = 0
  for (; settled < core.uncommitted.length; settled++) {
    const batch = core.uncommitted[settled] as Core['uncommitted'][number]
    if (batch.last > through) break
    core.uncommittedBytes -= batch.sizeBytes
  }
  if (settled === core.uncommitted.length) core.uncommitted.length = 0
  else if (settled > 0) core.uncommitted.splice(0, settled)
}

export function commitTo(core: Core, index: LogIndex): void {
  if (index <= core.commit) return
  const { log } = core
  // A follower that lacks entries that it has acknowledged has lost its disk. It must not continue.
  invariant(index <= log.lastIndex, 'commit-within-log', () => `commit ${index}, last ${log.lastIndex}`)
  const configWasOpen = log.configIndex > core.commit
  core.commit = index
  if (core.role !== 'leader') return
  settleProposals(core)
  if (log.configIndex > index) return
  if (configWasOpen) {
    // Send the commit index to members that the new configuration removes, before the leader stops tracking them.
    broadcastCommit(core)
    updatePeers(core, true)
  }
  const { config } = log
  if (isJoint(config)) {
    if (config.autoLeave) appendConfig(core, leaveJointConfig(config))
  } else if (!isVoter(config, core.id)) stepDownAfterRemoval(core)
}

/** Steps down after its own removal commits, sending TimeoutNow to the most up-to-date voter (dissertation 4.2.2). */
function stepDownAfterRemoval(core: Core): void {
  let best: Progress | undefined
  for (const peer of core.progress.values()) {
    if (isVoter(core.log.config, peer.id) && (best === undefined || peer.match > best.match)) best = peer
  }
  if (best !== undefined) send(core, best.id, { type: 'timeoutNow' })
  becomeFollower(core, core.term, undefined)
}
