/** Health checks for a migration from etcd: replication progress, and whether the follower process is alive. */
import type { MigrationStatus } from '../../protocol/etcd/index.ts'
import type { Commands } from './commands.ts'
import type { Finding } from './findings.ts'
import { formatDuration } from './format.ts'
import type { ClusterState } from './cluster-state.ts'

/** The `skein follow` process counts as dead after this long without a heartbeat, which it sends every few seconds. */
const SILENT_MS = 30_000
const DISARM = 'etcdctl --endpoints=ADDRESS alarm disarm'

type MigrationState = MigrationStatus & { readonly revision: number }

/** The migration state from the most up-to-date server. Undefined if the cluster follows no etcd. */
export function migrationStateIn({ probes }: ClusterState): MigrationState | undefined {
  const state = probes.flatMap(({ status }) =>
    status?.following === undefined
      ? []
      : [{ applied: status.raftAppliedIndex, it: { ...status.following, revision: status.header?.revision ?? 0 } }],
  )
  return state.toSorted((a, b) => b.applied - a.applied)[0]?.it
}

const isSilent = ({ silentMs }: MigrationState): boolean => silentMs > SILENT_MS

function distance(state: MigrationState): string {
  const { seen, revision } = state
  // Only the follower sees the etcd's revision.
  if (isSilent(state) || state.etcd === 0n) return `at revision ${revision}, with an unknown lag`
  return `at revision ${revision}, ${seen > revision ? `${seen - revision} behind` : 'nothing behind'}`
}

/** Describes the migration for `skein status`. Empty if there is none. `line` builds a command for this cluster. */
export function describeMigration(cluster: ClusterState, line: Commands['line']): readonly string[] {
  const state = migrationStateIn(cluster)
  if (state === undefined) return []
  const [finding] = examineMigration(cluster, line)
  const problemLines = finding === undefined ? [] : [`${finding.what} ${finding.fix}`]
  if (state.phase === 'cancelled')
    return ['This cluster’s migration from etcd was cancelled. It rejects clients.', ...problemLines]
  if (state.etcd === 0n) return ['This cluster is to follow an etcd. Until then it refuses clients.', ...problemLines]
  const etcd = state.etcd.toString(16)
  const relation = state.phase === 'equal' ? `is equal to the etcd ${etcd}` : `follows the etcd ${etcd}`
  const lastReport = isSilent(state) ? '' : ` Its follower last reported ${formatDuration(state.silentMs)} ago.`
  return [
    `This cluster ${relation}, and has refused clients for ${formatDuration(state.lastsMs)}: ${distance(state)}.${lastReport}`,
    ...problemLines,
  ]
}

/** Reports that the cluster rejects clients because of a migration, even one that goes well. */
export function examineUnfinishedMigration(cluster: ClusterState, line: Commands['line']): readonly Finding[] {
  const state = migrationStateIn(cluster)
  if (state === undefined) return []
  const isCancelled = state.phase === 'cancelled'
  const etcd = state.etcd === 0n ? 'is to follow an etcd' : `follows the etcd ${state.etcd.toString(16)}`
  return [
    {
      code: 'follows-etcd',
      severity: 'warning',
      what: `This cluster rejects clients, because ${isCancelled ? 'its migration from etcd was cancelled' : `it ${etcd}`}.`,
      evidence: [`${state.phase}, ${distance(state)}`],
      fix: isCancelled
        ? `Delete the cluster, or follow the etcd again: ${line('follow run ADDRESS')}`
        : `Use the etcd until you cut over: ${line('follow finish ADDRESS')}`,
    },
  ]
}

/**
 * Reports a migration whose source etcd was left with writes blocked, or whose `skein follow` process is not running.
 */
export function examineMigration(cluster: ClusterState, line: Commands['line']): readonly Finding[] {
  const state = migrationStateIn(cluster)
  if (state === undefined) return []
  const evidence = [
    `${state.phase}, ${distance(state)}`,
    `the follower has not reported for ${formatDuration(state.silentMs)}`,
  ]
  if (state.alarm !== 0n && (isSilent(state) || state.phase === 'cancelled'))
    return [
      {
        code: 'etcd-stopped',
        severity: 'error',
        what: 'The etcd that this cluster follows may reject writes, because skein follow finish was interrupted.',
        evidence,
        fix: `Make the etcd writable again: ${line('follow cancel ADDRESS')}, or ${DISARM}`,
      },
    ]
  if (state.phase === 'cancelled' || (state.etcd !== 0n && !isSilent(state))) return []
  const hasStarted = state.etcd !== 0n
  return [
    {
      code: 'follower-missing',
      severity: 'warning',
      what: hasStarted
        ? `The follower of the etcd has not reported for ${formatDuration(state.silentMs)}.`
        : 'No follower of the etcd has started yet.',
      evidence,
      fix: `Start it${hasStarted ? ' again' : ''}: ${line('follow run ADDRESS')}`,
    },
  ]
}
