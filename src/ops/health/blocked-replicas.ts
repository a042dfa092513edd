/** Reports replicas that a running server cannot open, and those that a drain cannot move. */
import type { ClusterState } from './cluster-state.ts'
import type { Commands } from './commands.ts'
import type { Finding } from './findings.ts'
import type { Scrape } from './prometheus.ts'

const MAX_NAMES = 5

function spacesIn(scrape: Scrape | undefined, metric: string): readonly string[] {
  const names = (scrape?.get(metric) ?? []).map(({ labels }) => labels['space'] ?? '')
  return names.length > MAX_NAMES ? [...names.slice(0, MAX_NAMES), `${names.length - MAX_NAMES} more`] : names
}

export function examineBlockedReplicas(
  { probes }: ClusterState,
  scrapes: readonly (Scrape | undefined)[],
  line: Commands['line'],
): readonly Finding[] {
  const findings: Finding[] = []
  for (const [index, { name }] of probes.entries()) {
    const damaged = spacesIn(scrapes[index], 'skein_space_replica_damaged')
    if (damaged.length > 0)
      findings.push({
        code: 'replica-damaged',
        severity: 'error',
        server: name,
        what: `${name} runs, but cannot open its replicas of ${damaged.join(', ')}: part of its files is lost.`,
        evidence: ['its log has the cause, in the event copy-lost'],
        fix: `A space that has a leader rebuilds the replica by itself. For any other, bring back its other servers, or put the files of ${name} back and restart it.`,
      })
    const stranded = spacesIn(scrapes[index], 'skein_space_replica_stranded')
    if (stranded.length > 0)
      findings.push({
        code: 'drain-blocked',
        severity: 'warning',
        server: name,
        what: `${name} is drained, but no other server may take its replicas of ${stranded.join(', ')}.`,
        evidence: ['every server is drained or being replaced'],
        fix: `Add a server, or undo a drain: ${line(`member undrain ${name}`)}`,
      })
  }
  return findings
}
