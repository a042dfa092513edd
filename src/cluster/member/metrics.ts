/**
 * The member's metrics for `/metrics`. Those with an etcd equivalent use etcd's names, types and labels (checked by
 * `test/integration/metrics.test.ts`).
 */
import type { MemberId, Metric } from '../../platform/base/index.ts'
import { MAX_SUPPORTED_LEVEL, Metrics } from '../../platform/base/index.ts'
import type { Engine } from '../../storage/engine/index.ts'
import type { Links } from '../../replication/transport/index.ts'
import type { WriteAheadLog } from '../../storage/wal/index.ts'
import type { ReplicaStats, ReplicaStatus, SnapshotStats } from '../../replication/replica/index.ts'
import type { KeyRequests } from './requests/key-requests.ts'
import type { TaskStatus } from '../../platform/tasks/index.ts'
import type { ServerStatus } from './types.ts'

export type Measured = {
  readonly server: ServerStatus
  readonly replica: ReplicaStatus
  readonly stats: ReplicaStats
  readonly compactedRevision: number
  readonly leaderChanges: number
  /** Peer handshakes rejected by either side. */
  readonly refusals: number
  readonly refused: ReadonlyMap<MemberId, string>
  readonly reads: ReturnType<KeyRequests['stats']>
  readonly quotaBytes: number
  readonly log: ReturnType<WriteAheadLog['stats']>
  readonly engine: ReturnType<Engine['stats']>
  readonly links: ReturnType<Links['stats']>
  readonly tasks: readonly TaskStatus[]
  readonly names: ReadonlyMap<MemberId, string>
  readonly versionOf: (peer: MemberId) => string | undefined
}

export function serverMetrics(measured: Measured): readonly Metric[] {
  const metrics = new Metrics()
  addConsensus(metrics, measured)
  addDisk(metrics, measured)
  addStore(metrics, measured)
  addPeers(metrics, measured)
  addTasks(metrics, measured.tasks)
  return metrics.list
}

function addConsensus(to: Metrics, { server, replica, stats, leaderChanges, reads }: Measured): void {
  to.gauge('etcd_server_has_leader', 'Whether this server knows a leader.', server.leader === undefined ? 0 : 1)
  to.gauge('etcd_server_is_leader', 'Whether this server leads.', server.role === 'leader' ? 1 : 0)
  to.gauge('etcd_server_is_learner', 'Whether this server has no vote.', server.isLearner ? 1 : 0)
  to.gauge('etcd_server_id', 'This server’s member id, in hex, as a label.', 1, {
    server_id: server.memberId.toString(16),
  })
  to.counter('etcd_server_leader_changes_seen_total', 'How often a leader came to be known.', leaderChanges)
  to.gauge('etcd_server_proposals_committed_total', 'Highest committed index.', server.commitIndex)
  to.gauge('etcd_server_proposals_applied_total', 'Highest applied index.', server.appliedIndex)
  to.gauge('etcd_server_proposals_pending', 'Writes of this server that wait for agreement.', replica.pendingProposals)
  to.counter('etcd_server_proposals_failed_total', 'Writes that were refused or not agreed.', stats.failedProposals)
  to.gauge('skein_raft_term', 'Term.', server.term)
  to.gauge('skein_raft_last_index', 'Highest index of the log.', server.lastIndex)
  to.gauge('skein_raft_apply_backlog', 'Committed and not applied.', server.commitIndex - server.appliedIndex)
  to.gauge('skein_reads_pending', 'Linearizable reads that wait for their index.', replica.pendingReads)
  to.gauge('skein_reads_open', 'Reads of the state that wait or are under way.', reads.open)
  to.counter('skein_reads_failed_total', 'Linearizable reads that no leader confirmed in time.', stats.failedReads)
  to.histogram('skein_apply_slice_seconds', 'One slice of applying what is committed.', stats.applySeconds)
  to.gauge('skein_cluster_level', 'What the cluster uses of what only newer versions know.', server.level)
  to.gauge('skein_known_level', 'What this server knows of that.', MAX_SUPPORTED_LEVEL)
  addSnapshots(to, 'sent', stats.snapshotsSent)
  addSnapshots(to, 'received', stats.snapshotsReceived)
}

function addSnapshots(to: Metrics, how: 'sent' | 'received', stats: SnapshotStats): void {
  to.gauge(`skein_snapshots_${how}_open`, 'Snapshots between members under way.', stats.open)
  to.counter(`skein_snapshots_${how}_total`, 'Snapshots between members that arrived.', stats.done)
  to.counter(`skein_snapshots_${how}_failed_total`, 'Snapshots between members that came to nothing.', stats.failed)
}

function addDisk(to: Metrics, { server, log, engine, quotaBytes }: Measured): void {
  to.gauge('etcd_server_quota_backend_bytes', 'Size of the storage engine at which writes are refused.', quotaBytes)
  to.histogram('etcd_disk_wal_fsync_duration_seconds', 'Writing and syncing one batch of the log.', log.syncSeconds)
  to.histogram('etcd_disk_backend_commit_duration_seconds', 'One commit of the engine.', engine.commitSeconds)
  const { overlayBytes } = engine
  to.gauge('etcd_mvcc_db_total_size_in_bytes', 'Bytes of the storage engine.', engine.diskBytes + overlayBytes)
  to.gauge(
    'etcd_mvcc_db_total_size_in_use_in_bytes',
    'Bytes of the storage engine in use.',
    engine.inUseBytes + overlayBytes,
  )
  to.gauge('skein_log_durable_index', 'How far the log is durable here.', server.durableIndex)
  to.gauge('skein_log_size_bytes', 'Bytes of the write-ahead log on disk.', log.sizeBytes)
  to.gauge('skein_log_segments', 'Files of the write-ahead log.', log.segments)
  to.gauge('skein_log_full', 'Whether writes wait for space on the disk.', log.full ? 1 : 0)
  to.gauge('skein_log_waiting_bytes', 'Bytes that wait to be durable in the log.', log.waitingBytes)
  to.counter('skein_log_batches_total', 'Batches appended to the log.', log.batches)
  to.counter('skein_log_syncs_total', 'Syncs of the log.', log.syncs)
  to.counter('skein_log_entries_total', 'Entries appended to the log.', log.entries)
  to.histogram('skein_log_batch_entries', 'Entries of one batch of the log.', log.batchEntries)
  to.histogram('skein_log_batch_bytes', 'Bytes of one batch of the log.', log.batchBytes)
  to.gauge('skein_engine_overlay_bytes', 'Applied and not yet checkpointed.', engine.overlayBytes)
  to.counter('skein_engine_checkpoints_total', 'Checkpoints of the storage engine.', engine.checkpoints)
}

function addStore(to: Metrics, { server, stats, compactedRevision, reads }: Measured): void {
  const { watches } = stats
  to.gauge('etcd_debugging_mvcc_current_revision', 'Revision of the store.', server.revision)
  to.gauge('etcd_debugging_mvcc_compact_revision', 'Last compacted revision.', compactedRevision)
  if (stats.keys !== undefined) to.gauge('etcd_debugging_mvcc_keys_total', 'Keys that there are.', stats.keys)
  to.counter('etcd_mvcc_put_total', 'Keys written.', watches.puts)
  to.counter('etcd_mvcc_delete_total', 'Keys deleted.', watches.deletes)
  to.counter('etcd_mvcc_range_total', 'Ranges read.', reads.ranges)
  to.counter('etcd_mvcc_txn_total', 'Transactions applied.', stats.transactions)
  to.gauge('etcd_debugging_mvcc_watcher_total', 'Watches that are open here.', watches.watchers)
  to.gauge('etcd_debugging_mvcc_slow_watcher_total', 'Watches that are being told what was.', watches.behind)
  to.gauge('etcd_debugging_mvcc_watch_stream_total', 'Streams with watches.', watches.streams)
  to.gauge('etcd_debugging_mvcc_pending_events_total', 'Events that wait to be told.', watches.pending)
  to.counter('etcd_debugging_mvcc_events_total', 'Events told to watches.', watches.sent)
  to.gauge('skein_leases', 'Leases that there are.', stats.leases)
  to.counter('etcd_debugging_lease_granted_total', 'Leases granted.', stats.leasesGranted)
  to.counter('etcd_debugging_lease_revoked_total', 'Leases that ended, revoked or expired.', stats.leasesRevoked)
  to.gauge('skein_alarms', 'Alarms that are raised.', stats.alarms)
}

function addTasks(to: Metrics, tasks: readonly TaskStatus[]): void {
  for (const { name: task, steps } of tasks)
    to.counter('skein_task_steps_total', 'Steps of work in the background that have ended.', steps, { task })
  for (const { name: task, failures } of tasks)
    to.counter('skein_task_failures_total', 'The same that failed. They are tried again.', failures, { task })
  for (const { name: task, busyMs } of tasks)
    to.counter('skein_task_busy_seconds_total', 'How long all steps took.', busyMs / 1_000, { task })
  const failing = 'For how long each step has failed, or 0.'
  for (const { name: task, failingMs = 0 } of tasks)
    to.gauge('skein_task_failing_seconds', failing, failingMs / 1_000, { task })
}

function addPeers(to: Metrics, { server, links, names, refusals, refused, versionOf }: Measured): void {
  const peers = [...new Set(links.map(({ peer }) => peer))]
  const sumOf = (peer: MemberId, of: (link: (typeof links)[number]) => number): number =>
    links.reduce((sum, link) => sum + (link.peer === peer ? of(link) : 0), 0)
  for (const peer of peers) {
    const isActive = links.some((link) => link.peer === peer && link.up)
    to.gauge('etcd_network_active_peers', 'Whether there is a connection with this peer.', isActive ? 1 : 0, {
      Local: server.memberId.toString(16),
      Remote: peer.toString(16),
    })
  }
  for (const peer of peers) {
    const sentBytes = sumOf(peer, (link) => link.sentBytes)
    to.counter('etcd_network_peer_sent_bytes_total', 'Bytes sent to a peer.', sentBytes, { To: peer.toString(16) })
  }
  for (const peer of peers) {
    const receivedBytes = sumOf(peer, (link) => link.receivedBytes)
    to.counter('etcd_network_peer_received_bytes_total', 'Bytes received from a peer.', receivedBytes, {
      From: peer.toString(16),
    })
  }
  const nameOf = (peer: MemberId): string => names.get(peer) ?? peer.toString(16)
  for (const peer of peers) {
    const version = versionOf(peer)
    if (version !== undefined)
      to.gauge('skein_peer_info', 'The version of a peer, as this server has heard it last.', 1, {
        peer: nameOf(peer),
        version,
      })
  }
  for (const [peer, code] of refused)
    // Skip removed members.
    if (peers.includes(peer))
      to.gauge('skein_peer_refused', 'Peers without a connection because one refuses the other, by the reason.', 1, {
        peer: nameOf(peer),
        code,
      })
  const labels = (link: (typeof links)[number]): Record<string, string> => ({
    peer: nameOf(link.peer),
    lane: link.lane,
  })
  for (const link of links)
    to.gauge('skein_link_up', 'Whether the connection with a peer stands.', link.up ? 1 : 0, labels(link))
  for (const link of links)
    to.counter('skein_link_sent_bytes_total', 'Bytes sent to a peer.', link.sentBytes, labels(link))
  for (const link of links)
    to.counter('skein_link_received_bytes_total', 'Bytes received from a peer.', link.receivedBytes, labels(link))
  for (const link of links)
    to.gauge('skein_link_queued_bytes', 'Bytes that wait to be sent to a peer.', link.queuedBytes, labels(link))
  for (const link of links)
    to.counter('skein_link_dials_total', 'Connections dialled to a peer.', link.dials, labels(link))
  to.counter('skein_peers_refused_total', 'Peers that refused this server or were refused by it.', refusals)
}
