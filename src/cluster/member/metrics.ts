/**
 * The member's metrics for `/metrics`. Those with an etcd equivalent use etcd's names, types and labels (checked by
 * `test/integration/metrics.long.test.ts`).
 */
import { MAX_SUPPORTED_LEVEL, Metrics, type Failure, type MemberId, type Metric } from '../../platform/base/index.ts'
import type { Engine } from '../../storage/engine/index.ts'
import type { Links } from '../../replication/transport/index.ts'
import type { WriteAheadLog } from '../../storage/wal/index.ts'
import type { ReplicaStats, ReplicaStatus } from '../../replication/replica/index.ts'
import type { KeyRequests } from './requests/key-requests.ts'
import type { TaskStatus } from '../../platform/tasks/index.ts'
import type { Leaderless } from './groups/leaderless.ts'
import type { MemberState } from './member.ts'
import { quotaOf } from './storage/quota.ts'
import type { ServerStatus } from './types.ts'

export type Measured = {
  readonly server: ServerStatus
  readonly replica: ReplicaStatus
  readonly stats: ReplicaStats
  readonly compactedRevision: number
  readonly leaderChanges: number
  /** Number of peer handshakes that this server or the peer rejected. */
  readonly refusals: number
  readonly refused: ReadonlyMap<MemberId, Failure>
  readonly reads: ReturnType<KeyRequests['stats']>
  readonly quotaBytes: number
  readonly log: ReturnType<WriteAheadLog['stats']>
  readonly engine: ReturnType<Engine['stats']>
  readonly links: ReturnType<Links['stats']>
  readonly tasks: readonly TaskStatus[]
  readonly names: ReadonlyMap<MemberId, string>
  readonly versionOf: (peer: MemberId) => string | undefined
}

/** What every server measures, with or without a replica of the home group. */
type MeasuredServer = Omit<Measured, 'replica' | 'stats' | 'compactedRevision' | 'reads'>

export function measureServer(member: MemberState, server: ServerStatus, { changes }: Leaderless): MeasuredServer {
  const { options, refusals, refused, storage, links, tasks, directory, levels } = member
  return {
    server,
    leaderChanges: changes,
    refusals,
    refused,
    quotaBytes: quotaOf(options.quotaBytes),
    log: storage.log.stats(),
    engine: storage.engine.stats(),
    links: links.stats().filter(({ peer, up }) => up || !directory.isOptional(peer)),
    tasks: tasks.status(),
    names: directory.names,
    versionOf: (peer) => levels.versionOf(peer),
  }
}

export function dataServerMetrics(measured: MeasuredServer): readonly Metric[] {
  const metrics = new Metrics()
  addRole(metrics, measured)
  addLevels(metrics, measured)
  addDisk(metrics, measured)
  addPeers(metrics, measured)
  addTasks(metrics, measured.tasks)
  return metrics.list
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

function addRole(to: Metrics, { server, leaderChanges }: MeasuredServer): void {
  to.gauge('etcd_server_has_leader', 'Whether this server knows a leader.', server.leader === undefined ? 0 : 1)
  to.gauge('etcd_server_is_leader', 'Whether this server is the leader.', server.role === 'leader' ? 1 : 0)
  to.gauge('etcd_server_is_learner', 'Whether this server is a learner.', server.isLearner ? 1 : 0)
  const isVoter = !server.isLearner && server.role !== 'data'
  to.gauge('skein_is_voter', 'Whether this server votes in the home group.', isVoter ? 1 : 0)
  to.gauge('etcd_server_id', 'This server’s member id, in hex, as a label.', 1, {
    server_id: server.memberId.toString(16),
  })
  to.counter('etcd_server_leader_changes_seen_total', 'Leader changes that this server has seen.', leaderChanges)
}

function addLevels(to: Metrics, { server }: MeasuredServer): void {
  to.gauge('skein_cluster_level', 'Cluster feature level.', server.level)
  to.gauge('skein_known_level', 'Highest feature level that this server supports.', MAX_SUPPORTED_LEVEL)
}

function addConsensus(to: Metrics, measured: Measured): void {
  const { server, replica, stats, reads } = measured
  addRole(to, measured)
  to.gauge('etcd_server_proposals_committed_total', 'Highest committed index.', server.commitIndex)
  to.gauge('etcd_server_proposals_applied_total', 'Highest applied index.', server.appliedIndex)
  to.gauge(
    'etcd_server_proposals_pending',
    'Proposals of this server that are not yet committed.',
    replica.pendingProposals,
  )
  to.counter(
    'etcd_server_proposals_failed_total',
    'Proposals that were rejected or not committed.',
    stats.failedProposals,
  )
  to.gauge('skein_raft_term', 'Current Raft term.', server.term)
  to.gauge('skein_raft_last_index', 'Last index of the Raft log.', server.lastIndex)
  to.gauge(
    'skein_raft_apply_backlog',
    'Entries committed but not yet applied.',
    server.commitIndex - server.appliedIndex,
  )
  to.gauge('skein_reads_pending', 'Linearizable reads waiting for their read index.', replica.pendingReads)
  to.gauge('skein_reads_open', 'Reads that are queued or in progress.', reads.open)
  to.counter('skein_reads_failed_total', 'Linearizable reads that no leader confirmed in time.', stats.failedReads)
  to.histogram(
    'skein_apply_slice_seconds',
    'Duration of one time slice of applying committed entries.',
    stats.applySeconds,
  )
  addLevels(to, measured)
  const { snapshotsSent: sent, snapshotsReceived: received } = stats
  to.gauge('skein_snapshots_sent_open', 'Raft snapshots being sent.', sent.open)
  to.counter('skein_snapshots_sent_total', 'Raft snapshots sent successfully.', sent.done)
  to.counter('skein_snapshots_sent_failed_total', 'Raft snapshots that failed while being sent.', sent.failed)
  to.gauge('skein_snapshots_received_open', 'Raft snapshots being received.', received.open)
  to.counter('skein_snapshots_received_total', 'Raft snapshots received successfully.', received.done)
  to.counter(
    'skein_snapshots_received_failed_total',
    'Raft snapshots that failed while being received.',
    received.failed,
  )
}

function addDisk(to: Metrics, { server, log, engine, quotaBytes }: MeasuredServer): void {
  to.gauge('etcd_server_quota_backend_bytes', 'Storage quota, above which writes are rejected.', quotaBytes)
  to.histogram(
    'etcd_disk_wal_fsync_duration_seconds',
    'Latency of writing and fsyncing one WAL batch.',
    log.syncSeconds,
  )
  to.histogram(
    'etcd_disk_backend_commit_duration_seconds',
    'Latency of one storage engine commit.',
    engine.commitSeconds,
  )
  const { overlayBytes } = engine
  to.gauge(
    'etcd_mvcc_db_total_size_in_bytes',
    'Size of the storage engine, including free pages.',
    engine.diskBytes + overlayBytes,
  )
  to.gauge(
    'etcd_mvcc_db_total_size_in_use_in_bytes',
    'Size of the storage engine, excluding free pages.',
    engine.inUseBytes + overlayBytes,
  )
  to.gauge('skein_log_durable_index', 'Highest Raft index that is durable on this server.', server.durableIndex)
  to.gauge('skein_log_size_bytes', 'Size of the write-ahead log (WAL) on disk.', log.sizeBytes)
  to.gauge('skein_log_segments', 'WAL segment files.', log.segments)
  to.gauge('skein_log_full', 'Whether WAL writes are blocked by a full disk.', log.full ? 1 : 0)
  to.gauge('skein_log_waiting_bytes', 'WAL bytes that are not yet durable.', log.waitingBytes)
  to.counter('skein_log_batches_total', 'Batches appended to the WAL.', log.batches)
  to.counter('skein_log_syncs_total', 'WAL fsyncs.', log.syncs)
  to.counter('skein_log_entries_total', 'Entries appended to the WAL.', log.entries)
  to.histogram('skein_log_batch_entries', 'Entries per WAL batch.', log.batchEntries)
  to.histogram('skein_log_batch_bytes', 'Bytes per WAL batch.', log.batchBytes)
  to.gauge('skein_engine_overlay_bytes', 'Bytes applied but not yet checkpointed.', engine.overlayBytes)
  to.counter('skein_engine_checkpoints_total', 'Checkpoints of the storage engine.', engine.checkpoints)
}

function addStore(to: Metrics, { server, stats, compactedRevision, reads }: Measured): void {
  const { watches } = stats
  to.gauge('etcd_debugging_mvcc_current_revision', 'Revision of the store.', server.revision)
  to.gauge('etcd_debugging_mvcc_compact_revision', 'Last compacted revision.', compactedRevision)
  if (stats.keys !== undefined) to.gauge('etcd_debugging_mvcc_keys_total', 'Live keys.', stats.keys)
  to.counter('etcd_mvcc_put_total', 'Keys written.', watches.puts)
  to.counter('etcd_mvcc_delete_total', 'Keys deleted.', watches.deletes)
  to.counter('etcd_mvcc_range_total', 'Ranges read.', reads.ranges)
  to.counter('etcd_mvcc_txn_total', 'Transactions applied.', stats.transactions)
  to.gauge('etcd_debugging_mvcc_watcher_total', 'Open watches on this server.', watches.watchers)
  to.gauge('etcd_debugging_mvcc_slow_watcher_total', 'Watches that are catching up from history.', watches.behind)
  to.gauge('etcd_debugging_mvcc_watch_stream_total', 'Open watch streams.', watches.streams)
  to.gauge('etcd_debugging_mvcc_pending_events_total', 'Watch events waiting to be sent.', watches.pending)
  to.counter('etcd_debugging_mvcc_events_total', 'Watch events sent.', watches.sent)
  to.gauge('skein_leases', 'Live leases.', stats.leases)
  to.counter('etcd_debugging_lease_granted_total', 'Leases granted.', stats.leasesGranted)
  to.counter('etcd_debugging_lease_revoked_total', 'Leases revoked or expired.', stats.leasesRevoked)
  to.gauge('skein_alarms', 'Active alarms.', stats.alarms)
}

function addTasks(to: Metrics, tasks: readonly TaskStatus[]): void {
  for (const { name: task, steps } of tasks)
    to.counter('skein_task_steps_total', 'Completed steps of a background task.', steps, { task })
  for (const { name: task, failures } of tasks)
    to.counter('skein_task_failures_total', 'Failed steps of a background task. They are retried.', failures, { task })
  for (const { name: task, busyMs } of tasks)
    to.counter('skein_task_busy_seconds_total', 'Time spent in the steps of a background task.', busyMs / 1_000, {
      task,
    })
  const failing = 'How long a background task has been failing, or 0.'
  for (const { name: task, failingMs = 0 } of tasks)
    to.gauge('skein_task_failing_seconds', failing, failingMs / 1_000, { task })
}

function addPeers(to: Metrics, { server, links, names, refusals, refused, versionOf }: MeasuredServer): void {
  const lanes = new Map<MemberId, typeof links>()
  for (const link of links) lanes.set(link.peer, [...(lanes.get(link.peer) ?? []), link])
  const peers = [...lanes.keys()]
  const sumOf = (peer: MemberId, of: (link: (typeof links)[number]) => number): number =>
    lanes.get(peer)?.reduce((sum, link) => sum + of(link), 0) ?? 0
  for (const peer of peers) {
    const isActive = lanes.get(peer)?.some(({ up }) => up) === true
    to.gauge('etcd_network_active_peers', 'Whether this server is connected to the peer.', isActive ? 1 : 0, {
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
      to.gauge('skein_peer_info', 'Last known version of a peer, as a label.', 1, {
        peer: nameOf(peer),
        version,
      })
  }
  for (const [peer, { code }] of refused)
    // Do not export handshake rejections of members that have since been removed.
    if (peers.includes(peer))
      to.gauge(
        'skein_peer_refused',
        'Peers that are disconnected because either side rejects the handshake, by error code.',
        1,
        {
          peer: nameOf(peer),
          code,
        },
      )
  for (const [peer, { code, details }] of refused)
    if (code === 'wrong-instance' && peers.includes(peer))
      to.gauge(
        'skein_peer_instance_changed',
        'Which side of a rejected handshake has another data directory than the other side has pinned: self or peer.',
        1,
        { peer: nameOf(peer), of: details?.['by'] === 'them' ? 'self' : 'peer' },
      )
  const labels = (link: (typeof links)[number]): Record<string, string> => ({
    peer: nameOf(link.peer),
    lane: link.lane,
  })
  for (const link of links)
    to.gauge('skein_link_up', 'Whether the connection to a peer is up.', link.up ? 1 : 0, labels(link))
  for (const link of links)
    to.counter('skein_link_sent_bytes_total', 'Bytes sent to a peer.', link.sentBytes, labels(link))
  for (const link of links)
    to.counter('skein_link_received_bytes_total', 'Bytes received from a peer.', link.receivedBytes, labels(link))
  for (const link of links)
    to.gauge('skein_link_queued_bytes', 'Bytes queued for a peer.', link.queuedBytes, labels(link))
  for (const link of links)
    to.counter('skein_link_dials_total', 'Connections dialled to a peer.', link.dials, labels(link))
  to.counter('skein_peers_refused_total', 'Peer handshakes rejected by either side.', refusals)
}
