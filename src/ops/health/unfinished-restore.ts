/** Reports a restore of the whole cluster, or of a strong space, that has begun and not completed. */
import type { ClusterRestoreStatus, StatusResponse } from '../../protocol/etcd/index.ts'
import type { ClusterState } from './cluster-state.ts'
import type { Commands } from './commands.ts'
import type { Finding } from './findings.ts'
import type { Scrape } from './prometheus.ts'

type Scrapes = readonly (Scrape | undefined)[]

/** The restore that is running or was interrupted, according to the most up-to-date server. */
export function unfinishedRestoreIn({ probes }: ClusterState): ClusterRestoreStatus | undefined {
  const statuses = probes.flatMap(({ status }): readonly StatusResponse[] => (status === undefined ? [] : [status]))
  const { restore } = statuses.toSorted((a, b) => b.raftAppliedIndex - a.raftAppliedIndex)[0] ?? {}
  return restore !== undefined && restore.done < restore.steps ? restore : undefined
}

export function examineRestore(cluster: ClusterState, scrapes: Scrapes, line: Commands['line']): readonly Finding[] {
  const restore = unfinishedRestoreIn(cluster)
  if (restore === undefined) return restoringSpaces(scrapes, line)
  const { snapshot, done, steps } = restore
  const effect = done === 0 ? 'the space default rejects clients' : 'spaces or objects are missing'
  return [
    {
      code: 'restore-unfinished',
      severity: 'error',
      what: `The restore of this cluster is unfinished, at step ${done + 1} of ${steps}: ${effect}.`,
      evidence: [`${done} of ${steps} steps are done${snapshot === '' ? '' : `, from the snapshot ${snapshot}`}`],
      fix: `If it is not running, repeat it to resume: ${line('restore BACKUP --whole-cluster')}`,
    },
  ]
}

const RESTORING = 'skein_space_restoring'

function restoringSpaces(scrapes: Scrapes, line: Commands['line']): readonly Finding[] {
  const samples = scrapes.flatMap((metrics) => metrics?.get(RESTORING) ?? [])
  const spacesWith = (wanted: number): ReadonlySet<string> =>
    new Set(samples.flatMap(({ labels, value }) => (value === wanted ? (labels['space'] ?? []) : [])))
  // If one replica has completed the restore, the others only lag.
  const serving = spacesWith(0)
  return Array.from(spacesWith(1))
    .filter((space) => !serving.has(space))
    .map((space) => ({
      code: 'restore-unfinished',
      severity: 'error',
      what: `The restore of the space ${space} is unfinished, so it rejects clients.`,
      evidence: [`${RESTORING}{space="${space}"} 1`],
      fix: `If it is not running, repeat it to resume, or delete the space: ${line(`space delete ${space}`)}`,
    }))
}
