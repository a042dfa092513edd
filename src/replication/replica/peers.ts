/** Handles messages from the group's other replicas, and provides the leader's view of their progress. */
import type { MemberId } from '../../platform/base/index.ts'
import type { RaftMessage, RaftStatus } from '../../raft/index.ts'
import type { PeerFrame } from '../../protocol/wire/index.ts'
import { checkForwardedWrite } from './requests.ts'
import { receiveSnapshot, senderDown, senderUp } from './snapshots/snapshot-receiver.ts'
import { neededForSnapshots, onSnapshotAck, onSnapshotProgress, receiverDown } from './snapshots/snapshot-sender.ts'
import { step, type ReplicaState } from './state.ts'

/** How long a follower is assumed to have waiting clients after it forwards a request. */
const CLIENTS_WAIT_MS = 1_000

/**
 * A follower has forwarded a request, and its clients wait until it learns of the commit. For a while, send it entries
 * and commit notices without batching delay.
 */
export function onClientsWait(replica: ReplicaState, from: MemberId): void {
  const untilMs = replica.world.clock.monotonicMs() + CLIENTS_WAIT_MS
  replica.commitNotices.expedite(from, untilMs)
  step(replica, { type: 'clientsWait', at: from, untilMs })
}

export function onRaft(replica: ReplicaState, message: RaftMessage): void {
  const { onOutdated } = replica.environment
  const evidence = rollbackEvidence(replica, message)
  if (evidence !== undefined && onOutdated !== undefined) return onOutdated(evidence)
  if (message.type === 'readIndex') onClientsWait(replica, message.from)
  step(replica, { type: 'message', message })
}

/** Finds a rollback of the disk that the handshake has missed: a short one, or one among servers of older versions. */
function rollbackEvidence({ raft, applier }: ReplicaState, message: RaftMessage): string | undefined {
  if (message.type === 'heartbeat' || message.type === 'commit') {
    const { term, lastIndex } = raft.basicStatus()
    // These messages commit only what this follower has acknowledged.
    const hasForgotten = message.term >= term && message.commit > lastIndex
    if (hasForgotten) return `it has acknowledged entry ${message.commit}, but its log ends at ${lastIndex}`
  }
  const isHeartbeat = message.type === 'heartbeat' || message.type === 'heartbeatReply'
  return isHeartbeat && applier.isSuperseded() ? 'the cluster has writes of a later start of it' : undefined
}

export function onFrame(replica: ReplicaState, from: MemberId, frame: PeerFrame): void {
  if (replica.isClosed) return undefined
  switch (frame.type) {
    case 'proposal':
      onClientsWait(replica, from)
      replica.routing.onProposal(from, frame, checkForwardedWrite(replica))
      return replica.schedule()
    case 'proposalRefused':
      replica.routing.onRejection(frame)
      return replica.schedule()
    case 'snapshotStart':
    case 'snapshotChunk':
    case 'snapshotEnd':
      return receiveSnapshot(replica.snapshotReceiver, from, frame)
    case 'snapshotProgress':
      return onSnapshotProgress(replica.snapshotSender, from, frame)
    case 'snapshotAck':
      return onSnapshotAck(replica.snapshotSender, from, frame)
    case 'leaseAsks':
      onClientsWait(replica, from)
      return replica.leases.onRequests(from, frame)
    case 'leaseAnswers':
      replica.leases.onReplies(frame)
      return replica.schedule()
    case 'hashRequest':
    case 'hashReply':
    case 'indexHash':
      return replica.consistency.onFrame(from, frame)
    case 'raft':
    case 'spaces':
    case 'causal':
    case 'version':
    case 'level':
    case 'mark':
    case 'markRequest':
    case 'addresses':
    case 'clock':
    case 'pastKnown':
    case 'pastEvents':
    case 'backfill':
    case 'reports':
    case 'report':
    case 'clocks':
    case 'metadataRequest':
    case 'metadataRecords':
    case 'metadataReply':
    case 'stopping':
    case 'upgradeNotice':
      // These frame types are not addressed to a replica; the server handles them.
      return undefined
    default:
      return frame satisfies never
  }
}

export function onPeerUp(replica: ReplicaState, peer: MemberId, lane: 'control' | 'bulk'): void {
  if (lane !== 'control') return
  senderUp(replica.snapshotReceiver, peer)
  if (replica.role === 'leader') step(replica, { type: 'reachable', to: peer })
  if (peer !== replica.leader) return
  // Resend forwarded requests: any that the leader had not read from the old connection are lost.
  replica.proposals.rewind()
  replica.leases.rewind()
  replica.schedule()
}

export function onPeerDown(replica: ReplicaState, peer: MemberId, lane: 'control' | 'bulk'): void {
  receiverDown(replica.snapshotSender, peer, lane)
  if (lane === 'bulk') return senderDown(replica.snapshotReceiver, peer)
  step(replica, { type: 'unreachable', to: peer })
  const stepMs = replica.options.leaderLostStepMs
  if (peer === replica.leader && stepMs !== undefined) step(replica, { type: 'leaderLost', stepMs })
  return undefined
}

type Peer = RaftStatus['progress'][number]

/**
 * Whether a follower is reachable. CheckQuorum clears `recentActive` until the next heartbeat response; `heardMs`
 * covers that gap.
 */
function isReachable({ world, options }: ReplicaState, { recentActive, heardMs }: Peer): boolean {
  return recentActive || world.clock.monotonicMs() - heardMs < options.raft.electionTimeoutMs
}

/** The best target for a leader transfer: the reachable voter with the longest log, except those in `excluded`. */
export function successor(replica: ReplicaState, excluded: ReadonlySet<MemberId>): MemberId | undefined {
  const { progress, config } = replica.raft.status()
  const candidates = progress.filter(
    (peer) =>
      peer.id !== replica.options.self &&
      !excluded.has(peer.id) &&
      config.voters.includes(peer.id) &&
      isReachable(replica, peer),
  )
  return candidates.reduce<Peer | undefined>(
    (best, peer) => (best && best.match >= peer.match ? best : peer),
    undefined,
  )?.id
}

/**
 * The index up to which the log may be compacted without hindering followers that are catching up. Otherwise a follower
 * could finish a snapshot only to need another, for ever.
 */
export function neededByFollowers(replica: ReplicaState, { progress }: RaftStatus): number {
  if (replica.role !== 'leader') return Number.POSITIVE_INFINITY
  let needed = neededForSnapshots(replica.snapshotSender)
  for (const peer of progress) {
    if (peer.id === replica.options.self || peer.state === 'snapshot' || !isReachable(replica, peer)) continue
    // A follower in Raft's `probe` state may have received everything before `next` by snapshot. In the other states,
    // entries after `match` may have to be sent again.
    needed = Math.min(needed, peer.state === 'probe' ? peer.next - 1 : peer.match)
  }
  return needed
}
