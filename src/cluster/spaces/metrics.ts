/** Per-space metrics of the local replicas, including `default`, labelled with the space name. */
import { Metrics, type Metric } from '../../platform/base/index.ts'
import type { Replica, ReplicaStats } from '../../replication/replica/index.ts'
import { shardedSpaceNameOf, shardNameOf, type IndexRecord, type ReplicaLagView } from '../../protocol/wire/index.ts'
import { quotaOf, quotaOptionOf, type ServerOptions } from '../member/index.ts'

export type MeasuredSpace = { readonly name: string; readonly replica: Replica }

export function spaceMetrics(spaces: readonly MeasuredSpace[]): readonly Metric[] {
  const metrics = new Metrics()
  const measured = spaces.map(({ name, replica }) => ({
    labels: { space: name },
    status: replica.status(),
    stats: replica.stats(),
    compactedRevision: replica.store.compactedRevision,
    isRestoring: replica.refusalOfClients()?.code === 'restoring',
  }))
  type Measured = (typeof measured)[number]
  const gauge = (name: string, help: string, valueOf: (space: Measured) => number): void => {
    for (const space of measured) metrics.gauge(name, help, valueOf(space), space.labels)
  }
  const counter = (name: string, help: string, valueOf: (space: Measured) => number): void => {
    for (const space of measured) metrics.counter(name, help, valueOf(space), space.labels)
  }
  gauge('skein_space_has_leader', 'Whether this replica of the space knows a leader.', ({ status }) =>
    status.leader === undefined ? 0 : 1,
  )
  gauge('skein_space_is_leader', 'Whether this server is the leader of the space.', ({ status }) =>
    status.role === 'leader' ? 1 : 0,
  )
  gauge('skein_space_voters', 'Voting replicas of the space.', ({ status }) => status.config.voters.length)
  gauge('skein_space_revision', 'Revision of the space.', ({ status }) => status.revision)
  gauge('skein_space_compact_revision', 'Last compacted revision of the space.', (space) => space.compactedRevision)
  gauge(
    'skein_space_apply_backlog',
    'Entries of the space committed but not yet applied on this server.',
    ({ status }) => status.commitIndex - status.appliedIndex,
  )
  gauge('skein_space_keys', 'Live keys in the space.', ({ stats }) => stats.keys ?? 0)
  gauge('skein_space_leases', 'Live leases in the space.', ({ stats }) => stats.leases)
  gauge('skein_space_alarms', 'Active alarms in the space.', ({ stats }) => stats.alarms)
  gauge('skein_space_restoring', 'Whether the space rejects clients until its restore completes.', (space) =>
    space.isRestoring ? 1 : 0,
  )
  gauge('skein_space_watchers', 'Open watches of the space on this server.', ({ stats }) => stats.watches.watchers)
  counter('skein_space_puts_total', 'Keys written in the space.', ({ stats }) => stats.watches.puts)
  counter('skein_space_deletes_total', 'Keys deleted in the space.', ({ stats }) => stats.watches.deletes)
  addIndexes(metrics, spaces)
  for (const { labels, status, stats } of measured) if (status.role === 'leader') addQueues(metrics, labels, stats)
  return metrics.list
}

/** Sums over a space's indexes: a label for each would publish its prefix, which may name a tenant. */
function addIndexes(metrics: Metrics, spaces: readonly MeasuredSpace[]): void {
  const gauge = (name: string, help: string, valueOf: (index: IndexRecord) => number): void => {
    for (const { name: space, replica } of spaces) {
      const values = replica.store.indexes().map(valueOf)
      const sum = values.reduce((total, value) => total + value, 0)
      if (values.length > 0) metrics.gauge(name, help, sum, { space })
    }
  }
  gauge('skein_space_indexes_failed', 'Secondary indexes that have failed. Absent without indexes.', ({ phase }) =>
    phase.type === 'failed' ? 1 : 0,
  )
  const oddHelp = 'Records with an overlong, composite or oversized indexed field, once for each index.'
  gauge('skein_space_index_odd_records', oddHelp, ({ totals }) => totals?.oddCount ?? 0)
  const unreadableHelp = 'Values under an index’s prefix that are no JSON objects, once for each index.'
  gauge('skein_space_index_unreadable_records', unreadableHelp, ({ totals }) => totals?.unreadableCount ?? 0)
}

/** A follower may lag, so only a shard's leader reports its intents. */
export function intentMetrics(spaces: readonly MeasuredSpace[], nowMs: number): readonly Metric[] {
  const metrics = new Metrics()
  const help = 'Age of a shard’s oldest intent, which only the shard `primary` can decide. Absent without intents.'
  for (const { name, replica } of spaces) {
    const [oldest] = replica.locks.intents.values()
    if (oldest === undefined || replica.status().role !== 'leader') continue
    const primary = shardNameOf(shardedSpaceNameOf(name) ?? name, oldest.txn.shard)
    metrics.gauge('skein_space_oldest_intent_seconds', help, (nowMs - oldest.sinceMs) / 1_000, { space: name, primary })
  }
  return metrics.list
}

/** Only a space's leader reports queue metrics, to avoid duplicates. */
function addQueues(metrics: Metrics, labels: { readonly space: string }, { queues }: ReplicaStats): void {
  const { nowMs, metrics: figures } = queues()
  const secondsSince = (ms: number): number => Math.max(0, nowMs - ms) / 1_000
  for (const { name, waitsSinceMs = nowMs } of figures) {
    const help = 'How long the next job has been ready, or 0. Only the leader reports it.'
    metrics.gauge('skein_queue_waits_seconds', help, secondsSince(waitsSinceMs), { ...labels, queue: name })
  }
  for (const { name: queue, unattendedSinceMs = nowMs } of figures) {
    const help =
      'How long a job or tick has been due without a worker or in a restore’s pause, or 0, also if a user has paused it. Only the leader reports it.'
    metrics.gauge('skein_queue_unattended_seconds', help, secondsSince(unattendedSinceMs), { ...labels, queue })
  }
  for (const { name: queue, isPausedByRestore } of figures) {
    const help = '1 if a restore has paused the queue, and it was not resumed yet. Only the leader reports it.'
    metrics.gauge('skein_queue_paused_by_restore', help, isPausedByRestore === true ? 1 : 0, { ...labels, queue })
  }
  for (const { name: queue, groups } of figures) {
    const help = 'Groups of a queue that have jobs or recent starts. Only the leader reports it.'
    metrics.gauge('skein_queue_groups', help, groups, { ...labels, queue })
  }
  for (const { name: queue, hungHandlers } of figures) {
    const help = 'Handlers that run on after their time limit or a lost claim. Only the leader reports it.'
    metrics.gauge('skein_queue_hung_handlers', help, hungHandlers, { ...labels, queue })
  }
  for (const { name: queue, ticks } of figures)
    for (const { name, dueMs } of ticks) {
      const help = 'How long the next run of a repeating job is overdue, or 0. Only the leader reports it.'
      metrics.gauge('skein_queue_tick_late_seconds', help, secondsSince(dueMs), { ...labels, queue, tick: name })
    }
}

export type MeasuredReplica = {
  readonly name: string
  readonly writes: number
  readonly distances: readonly ReplicaLagView[]
}

/** Metrics of the replicas of available spaces, from local knowledge only. */
export function availableMetrics(spaces: readonly MeasuredReplica[]): readonly Metric[] {
  const metrics = new Metrics()
  for (const { name, writes } of spaces)
    metrics.gauge('skein_space_writes', 'Writes that this replica of an available space has applied.', writes, {
      space: name,
    })
  const help = 'Replication lag of a replica of an available space, as far as this server knows.'
  for (const { name, distances } of spaces)
    for (const { name: replica, behindMs, awayMs, unknown } of distances) {
      // A replica that has never reported its progress counts as lagging for as long as it has been unreachable.
      const lagMs = unknown ? awayMs : behindMs
      metrics.gauge('skein_space_behind_seconds', help, lagMs / 1_000, { space: name, copy: replica })
    }
  return metrics.list
}

type Named = readonly { readonly name: string }[]

/** The local replicas that need an operator, or a repair that has not happened yet. */
export function blockedMetrics({
  damaged,
  stranded,
}: Readonly<Record<'damaged' | 'stranded', Named>>): readonly Metric[] {
  const metrics = new Metrics()
  const damagedHelp = 'Set while this server cannot open its replica of the space, because part of its files is lost.'
  for (const { name } of damaged) metrics.gauge('skein_space_replica_damaged', damagedHelp, 1, { space: name })
  const strandedHelp = 'Set while this server is drained, and no other server may take the last replica of the space.'
  for (const { name } of stranded) metrics.gauge('skein_space_replica_stranded', strandedHelp, 1, { space: name })
  return metrics.list
}

export function quotaMetrics(
  options: ServerOptions,
  spaces: readonly { readonly name: string; readonly sizeBytes: number }[],
): readonly Metric[] {
  const metrics = new Metrics()
  const sizeHelp = 'Size of the space with its history, as its quota counts it. 0 until measured.'
  for (const { name, sizeBytes } of spaces)
    metrics.gauge('skein_space_size_bytes', sizeHelp, sizeBytes, { space: name })
  const quotaHelp = 'Quota of the space on this server. Absent without one. The space .files is the object metadata.'
  for (const { name } of spaces) {
    const quotaBytes = quotaOf(quotaOptionOf(options, name))
    if (Number.isFinite(quotaBytes)) metrics.gauge('skein_space_quota_bytes', quotaHelp, quotaBytes, { space: name })
  }
  return metrics.list
}

export function objectMetadataMetrics(sizeBytes: number): readonly Metric[] {
  const metrics = new Metrics()
  const help =
    'Size of the object metadata, which includes small objects. 0 without a replica of it, and until measured.'
  metrics.gauge('skein_files_metadata_bytes', help, sizeBytes)
  return metrics.list
}
