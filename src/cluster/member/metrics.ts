/**
 * The member's metrics for `/metrics`. Those with an etcd equivalent use etcd's names, types and labels (checked by
 * `test/integration/metrics.long.test.ts`).
 */
import { MAX_SUPPORTED_LEVEL, Metrics, type Failure, type MemberId, type Metric } from '../../platform/base/index.ts'
import type { Engine } from '../../storage/engine/index.ts'
import type { Links } from '../../replication/transport/index.ts'
import type { WriteAheadLog } from '../../storage/wal/index.ts'
import type { CacheBudget, ReplicaStats, ReplicaStatus } from '../../replication/replica/index.ts'
import type { KeyRequests } from './requests/key-requests.ts'
import type { TaskStatus } from '../../platform/tasks/index.ts'
import type { Leaderless } from './groups/leaderless.ts'
import type { MemberState } from './member.ts'
import { quotaOf } from './storage/quota.ts'
import type { ServerStatus } from './types.ts'

export type Measurements = {
  readonly server: ServerStatus
  readonly replica: ReplicaStatus
  readonly stats: ReplicaStats
  readonly compactedRevision: number
  readonly leaderChanges: number
  /** Number of peer handshakes that this server or the peer rejected. */
  readonly refusals: number
  readonly refused: ReadonlyMap<MemberId, Failure>
  readonly notJoined: readonly string[]
  readonly reads: ReturnType<KeyRequests['stats']>
  readonly quotaBytes: number
  readonly tableCache: Pick<CacheBudget, 'usedBytes' | 'limitBytes' | 'totals'>
  readonly log: ReturnType<WriteAheadLog['stats']>
  readonly engine: ReturnType<Engine['stats']>
  readonly lacksRoomForSnapshot: boolean
  readonly links: ReturnType<Links['stats']>
  readonly tasks: readonly TaskStatus[]
  readonly acceptedKeyUses: Readonly<Record<string, number>>
  readonly names: ReadonlyMap<MemberId, string>
  /** The largest lead of a local replica's cluster time over the voters' clocks. */
  readonly timeAheadMs: number
  readonly versionOf: (peer: MemberId) => string | undefined
}

/** What every server measures, with or without a replica of the home group. */
type ServerMeasurements = Omit<Measurements, 'replica' | 'stats' | 'compactedRevision' | 'reads'>

export function measureServer(member: MemberState, server: ServerStatus, { changes }: Leaderless): ServerMeasurements {
  const { options, rejectedHandshakes, rejectedPeers, storage, links, tasks, directory, levels } = member
  return {
    server,
    leaderChanges: changes,
    refusals: rejectedHandshakes,
    refused: rejectedPeers,
    notJoined: member.discovery.notJoined(),
    quotaBytes: quotaOf(options.quotaBytes),
    tableCache: member.tableCache.budget,
    log: storage.log.stats(),
    engine: storage.engine.stats(),
    lacksRoomForSnapshot: member.groups.lackRoomForSnapshot(),
    links: links.stats().filter(({ peer, up }) => up || !directory.isOptional(peer)),
    tasks: tasks.status(),
    acceptedKeyUses: member.keys.acceptedUses,
    names: directory.names,
    timeAheadMs: timeAheadMs(member),
    versionOf: (peer) => levels.versionOf(peer),
  }
}

function timeAheadMs({ clocks, groups }: MemberState): number {
  const nowMs = clocks.agreedMs()
  if (nowMs === undefined) return 0
  return Array.from(groups.all()).reduce((most, { replica }) => Math.max(most, replica.timeMs() - nowMs), 0)
}

export function dataServerMetrics(measured: ServerMeasurements): readonly Metric[] {
  const metrics = new Metrics()
  addRole(metrics, measured)
  addLevels(metrics, measured)
  addTime(metrics, measured)
  addDisk(metrics, measured)
  addTableCache(metrics, measured)
  addPeers(metrics, measured)
  addNotJoined(metrics, measured)
  addKeys(metrics, measured)
  addTasks(metrics, measured.tasks)
  return metrics.list
}

export function serverMetrics(measured: Measurements): readonly Metric[] {
  const metrics = new Metrics()
  addConsensus(metrics, measured)
  addTime(metrics, measured)
  addDisk(metrics, measured)
  addStore(metrics, measured)
  addTableCache(metrics, measured)
  addPeers(metrics, measured)
  addNotJoined(metrics, measured)
  addKeys(metrics, measured)
  addTasks(metrics, measured.tasks)
  return metrics.list
}

function addRole(metrics: Metrics, { server, leaderChanges }: ServerMeasurements): void {
  metrics.gauge('etcd_server_has_leader', 'Whether this server knows a leader.', server.leader === undefined ? 0 : 1)
  metrics.gauge('etcd_server_is_leader', 'Whether this server is the leader.', server.role === 'leader' ? 1 : 0)
  metrics.gauge('etcd_server_is_learner', 'Whether this server is a learner.', server.isLearner ? 1 : 0)
  const isVoter = !server.isLearner && server.role !== 'data'
  metrics.gauge('skein_is_voter', 'Whether this server votes in the home group.', isVoter ? 1 : 0)
  metrics.gauge('etcd_server_id', 'This server’s member id, in hex, as a label.', 1, {
    server_id: server.memberId.toString(16),
  })
  metrics.counter('etcd_server_leader_changes_seen_total', 'Leader changes that this server has seen.', leaderChanges)
}

function addKeys(metrics: Metrics, { acceptedKeyUses }: ServerMeasurements): void {
  for (const [credential, uses] of Object.entries(acceptedKeyUses))
    metrics.counter(
      'skein_accepted_key_uses_total',
      'Credentials that only the second cluster key has verified.',
      uses,
      { credential },
    )
}

function addTime(metrics: Metrics, { timeAheadMs: aheadMs }: ServerMeasurements): void {
  const help = 'How far cluster time is ahead of the voters’ clocks, in the space where that is most.'
  metrics.gauge('skein_cluster_time_ahead_seconds', help, Math.floor(aheadMs / 1_000))
}

function addLevels(metrics: Metrics, { server }: ServerMeasurements): void {
  metrics.gauge('skein_cluster_level', 'Cluster feature level.', server.level)
  metrics.gauge('skein_known_level', 'Highest feature level that this server supports.', MAX_SUPPORTED_LEVEL)
}

function addConsensus(metrics: Metrics, measured: Measurements): void {
  const { server, replica, stats, reads } = measured
  addRole(metrics, measured)
  metrics.gauge('etcd_server_proposals_committed_total', 'Highest committed index.', server.commitIndex)
  metrics.gauge('etcd_server_proposals_applied_total', 'Highest applied index.', server.appliedIndex)
  metrics.gauge(
    'etcd_server_proposals_pending',
    'Proposals of this server that are not yet committed.',
    replica.pendingProposals,
  )
  metrics.counter(
    'etcd_server_proposals_failed_total',
    'Proposals that were rejected or not committed.',
    stats.failedProposals,
  )
  metrics.gauge('skein_raft_term', 'Current Raft term.', server.term)
  metrics.gauge('skein_raft_last_index', 'Last index of the Raft log.', server.lastIndex)
  metrics.gauge(
    'skein_raft_apply_backlog',
    'Entries committed but not yet applied.',
    server.commitIndex - server.appliedIndex,
  )
  metrics.gauge('skein_reads_pending', 'Linearizable reads waiting for their read index.', replica.pendingReads)
  metrics.gauge('skein_reads_open', 'Reads that are queued or in progress.', reads.open)
  metrics.counter('skein_reads_failed_total', 'Linearizable reads that no leader confirmed in time.', stats.failedReads)
  metrics.histogram(
    'skein_apply_slice_seconds',
    'Duration of one time slice of applying committed entries.',
    stats.applySeconds,
  )
  addLevels(metrics, measured)
  const { snapshotsSent: sent, snapshotsReceived: received } = stats
  metrics.gauge('skein_snapshots_sent_open', 'Raft snapshots being sent.', sent.open)
  metrics.counter('skein_snapshots_sent_total', 'Raft snapshots sent successfully.', sent.done)
  metrics.counter('skein_snapshots_sent_failed_total', 'Raft snapshots that failed while being sent.', sent.failed)
  metrics.gauge('skein_snapshots_received_open', 'Raft snapshots being received.', received.open)
  metrics.counter('skein_snapshots_received_total', 'Raft snapshots received successfully.', received.done)
  metrics.counter(
    'skein_snapshots_received_failed_total',
    'Raft snapshots that failed while being received.',
    received.failed,
  )
}

function addDisk(metrics: Metrics, measured: ServerMeasurements): void {
  const { server, log, engine, quotaBytes, lacksRoomForSnapshot } = measured
  metrics.gauge('etcd_server_quota_backend_bytes', 'Storage quota, above which writes are rejected.', quotaBytes)
  metrics.histogram(
    'etcd_disk_wal_fsync_duration_seconds',
    'Latency of writing and fsyncing one WAL batch.',
    log.syncSeconds,
  )
  metrics.histogram(
    'etcd_disk_backend_commit_duration_seconds',
    'Latency of one storage engine commit.',
    engine.commitSeconds,
  )
  const { overlayBytes } = engine
  metrics.gauge(
    'etcd_mvcc_db_total_size_in_bytes',
    'Size of the storage engine, including free pages.',
    engine.diskBytes + overlayBytes,
  )
  metrics.gauge(
    'etcd_mvcc_db_total_size_in_use_in_bytes',
    'Size of the storage engine, excluding free pages.',
    engine.inUseBytes + overlayBytes,
  )
  metrics.gauge('skein_log_durable_index', 'Highest Raft index that is durable on this server.', server.durableIndex)
  metrics.gauge('skein_log_size_bytes', 'Size of the write-ahead log (WAL) on disk.', log.sizeBytes)
  metrics.gauge('skein_log_segments', 'WAL segment files.', log.segments)
  metrics.gauge('skein_log_full', 'Whether WAL writes are blocked by a full disk.', log.full ? 1 : 0)
  metrics.gauge(
    'skein_snapshot_too_large',
    'Whether a replica cannot catch up, because its Raft snapshot does not fit on this server’s disk.',
    lacksRoomForSnapshot ? 1 : 0,
  )
  metrics.gauge('skein_log_waiting_bytes', 'WAL bytes that are not yet durable.', log.waitingBytes)
  metrics.counter('skein_log_batches_total', 'Batches appended to the WAL.', log.batches)
  metrics.counter('skein_log_syncs_total', 'WAL fsyncs.', log.syncs)
  metrics.counter('skein_log_entries_total', 'Entries appended to the WAL.', log.entries)
  metrics.histogram('skein_log_batch_entries', 'Entries per WAL batch.', log.batchEntries)
  metrics.histogram('skein_log_batch_bytes', 'Bytes per WAL batch.', log.batchBytes)
  metrics.gauge('skein_engine_overlay_bytes', 'Bytes applied but not yet checkpointed.', engine.overlayBytes)
  metrics.counter('skein_engine_checkpoints_total', 'Checkpoints of the storage engine.', engine.checkpoints)
}

function addStore(metrics: Metrics, { server, stats, compactedRevision, reads }: Measurements): void {
  const { watches } = stats
  metrics.gauge('etcd_debugging_mvcc_current_revision', 'Revision of the store.', server.revision)
  metrics.gauge('etcd_debugging_mvcc_compact_revision', 'Last compacted revision.', compactedRevision)
  if (stats.keys !== undefined) metrics.gauge('etcd_debugging_mvcc_keys_total', 'Live keys.', stats.keys)
  metrics.counter('etcd_mvcc_put_total', 'Keys written.', watches.puts)
  metrics.counter('etcd_mvcc_delete_total', 'Keys deleted.', watches.deletes)
  metrics.counter('etcd_mvcc_range_total', 'Ranges read.', reads.ranges)
  metrics.counter('etcd_mvcc_txn_total', 'Transactions applied.', stats.transactions)
  metrics.gauge('etcd_debugging_mvcc_watcher_total', 'Open watches on this server.', watches.watchers)
  metrics.gauge('etcd_debugging_mvcc_slow_watcher_total', 'Watches that are catching up from history.', watches.behind)
  metrics.gauge('etcd_debugging_mvcc_watch_stream_total', 'Open watch streams.', watches.streams)
  metrics.gauge('etcd_debugging_mvcc_pending_events_total', 'Watch events waiting to be sent.', watches.pending)
  metrics.counter('etcd_debugging_mvcc_events_total', 'Watch events sent.', watches.sent)
  metrics.gauge('skein_leases', 'Live leases.', stats.leases)
  metrics.counter('etcd_debugging_lease_granted_total', 'Leases granted.', stats.leasesGranted)
  metrics.counter('etcd_debugging_lease_revoked_total', 'Leases revoked or expired.', stats.leasesRevoked)
  metrics.gauge('skein_alarms', 'Active alarms.', stats.alarms)
}

function addTableCache(metrics: Metrics, { tableCache }: ServerMeasurements): void {
  const { hits, misses, builtRecords, refusals } = tableCache.totals
  metrics.gauge('skein_table_cache_bytes', 'Memory of the cached columns of tables.', tableCache.usedBytes)
  metrics.gauge('skein_table_cache_limit_bytes', 'Memory that those columns may take.', tableCache.limitBytes)
  metrics.counter('skein_table_cache_hits_total', 'Reads of a tenant’s table that columns have answered.', hits)
  metrics.counter('skein_table_cache_misses_total', 'Such reads that had to read records instead.', misses)
  metrics.counter('skein_table_cache_built_records_total', 'Records that were read into columns.', builtRecords)
  metrics.counter('skein_table_cache_refusals_total', 'Tables whose columns did not fit.', refusals)
}

function addTasks(metrics: Metrics, tasks: readonly TaskStatus[]): void {
  for (const { name: task, steps } of tasks)
    metrics.counter('skein_task_steps_total', 'Completed steps of a background task.', steps, { task })
  for (const { name: task, failures } of tasks)
    metrics.counter('skein_task_failures_total', 'Failed steps of a background task. They are retried.', failures, {
      task,
    })
  for (const { name: task, busyMs } of tasks)
    metrics.counter('skein_task_busy_seconds_total', 'Time spent in the steps of a background task.', busyMs / 1_000, {
      task,
    })
  const failingHelp = 'How long a background task has been failing, or 0.'
  for (const { name: task, failingMs = 0 } of tasks)
    metrics.gauge('skein_task_failing_seconds', failingHelp, failingMs / 1_000, { task })
}

function addPeers(
  metrics: Metrics,
  { server, links, names, refusals: rejectedHandshakes, refused: rejectedPeers, versionOf }: ServerMeasurements,
): void {
  const lanes = new Map<MemberId, typeof links>()
  for (const link of links) lanes.set(link.peer, [...(lanes.get(link.peer) ?? []), link])
  const peers = [...lanes.keys()]
  const sumOf = (peer: MemberId, valueOf: (link: (typeof links)[number]) => number): number =>
    lanes.get(peer)?.reduce((sum, link) => sum + valueOf(link), 0) ?? 0
  for (const peer of peers) {
    const isActive = lanes.get(peer)?.some(({ up }) => up) === true
    metrics.gauge('etcd_network_active_peers', 'Whether this server is connected to the peer.', isActive ? 1 : 0, {
      Local: server.memberId.toString(16),
      Remote: peer.toString(16),
    })
  }
  for (const peer of peers) {
    const sentBytes = sumOf(peer, (link) => link.sentBytes)
    metrics.counter('etcd_network_peer_sent_bytes_total', 'Bytes sent to a peer.', sentBytes, { To: peer.toString(16) })
  }
  for (const peer of peers) {
    const receivedBytes = sumOf(peer, (link) => link.receivedBytes)
    metrics.counter('etcd_network_peer_received_bytes_total', 'Bytes received from a peer.', receivedBytes, {
      From: peer.toString(16),
    })
  }
  const nameOf = (peer: MemberId): string => names.get(peer) ?? peer.toString(16)
  for (const peer of peers) {
    const version = versionOf(peer)
    if (version !== undefined)
      metrics.gauge('skein_peer_info', 'Last known version of a peer, as a label.', 1, {
        peer: nameOf(peer),
        version,
      })
  }
  for (const [peer, { code }] of rejectedPeers)
    // Do not export handshake rejections of members that have since been removed.
    if (peers.includes(peer))
      metrics.gauge(
        'skein_peer_refused',
        'Peers that are disconnected because either side rejects the handshake, by error code.',
        1,
        {
          peer: nameOf(peer),
          code,
        },
      )
  for (const [peer, { code, details }] of rejectedPeers)
    if (code === 'wrong-instance' && peers.includes(peer))
      metrics.gauge(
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
    metrics.gauge('skein_link_up', 'Whether the connection to a peer is up.', link.up ? 1 : 0, labels(link))
  for (const link of links)
    metrics.counter('skein_link_sent_bytes_total', 'Bytes sent to a peer.', link.sentBytes, labels(link))
  for (const link of links)
    metrics.counter('skein_link_received_bytes_total', 'Bytes received from a peer.', link.receivedBytes, labels(link))
  for (const link of links)
    metrics.gauge('skein_link_queued_bytes', 'Bytes queued for a peer.', link.queuedBytes, labels(link))
  for (const link of links)
    metrics.counter('skein_link_dials_total', 'Connections dialled to a peer.', link.dials, labels(link))
  metrics.counter('skein_peers_refused_total', 'Peer handshakes rejected by either side.', rejectedHandshakes)
}

function addNotJoined(metrics: Metrics, { notJoined }: ServerMeasurements): void {
  for (const peer of notJoined)
    metrics.gauge('skein_peer_not_joined', 'Servers that were added to the cluster list, but are no members.', 1, {
      peer,
    })
}
