/** Reports background tasks that keep failing. */
import type { FailureCode } from '../../platform/base/index.ts'
import { isFull, isWritable, type ClusterState } from './cluster-state.ts'
import { seconds, type Finding } from './findings.ts'

/** Errors of a server's own files, which no other finding explains. */
const FILE_ERRORS: ReadonlySet<string> = new Set<FailureCode>([
  'disk-failed',
  'log-damaged',
  'not-found',
  'permission-denied',
])
/** Other errors are normal during a failover, and show until the task's backoff has passed. */
const PERSISTENT_MS = 120_000

export function examineTasks(cluster: ClusterState): readonly Finding[] {
  const hasQuorum = isWritable(cluster)
  return cluster.probes.flatMap((server, i) => {
    const isOtherwiseHealthy = hasQuorum && cluster.isParticipating[i] === true && !isFull(server)
    return (server.status?.tasks ?? []).flatMap(({ name, failingMs, problem, code = '' }): Finding[] => {
      const isFileError = FILE_ERRORS.has(code)
      if (!isFileError && !(isOtherwiseHealthy && failingMs >= PERSISTENT_MS)) return []
      return [
        {
          code: 'task-failing',
          severity: 'warning',
          server: server.name,
          what: `The background task "${name}" keeps failing on ${server.name}.`,
          evidence: [`for ${seconds(failingMs)}: ${problem}`],
          fix: isFileError
            ? 'Check the disk, and the owner and mode of that file. The server retries by itself; replace it if the file stays damaged.'
            : 'Remove the cause that the error names. The server retries by itself.',
        },
      ]
    })
  })
}
