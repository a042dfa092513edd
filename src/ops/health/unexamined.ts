/** Warnings for metrics or spaces that the health check could not read, so that missing data does not look healthy. */
import type { Scrape } from './prometheus.ts'
import type { Finding } from './findings.ts'
import type { ClusterState } from './cluster-state.ts'

/** Reports servers that answer, but whose metrics could not be read. `scrapes` are in the order of the servers. */
export function unreadMetrics({ probes }: ClusterState, scrapes: readonly (Scrape | undefined)[]): readonly Finding[] {
  const withoutMetrics = probes.filter(({ status }, i) => status !== undefined && scrapes[i] === undefined)
  return withoutMetrics.map(({ name, address }) => ({
    code: 'metrics-unread',
    severity: 'warning',
    server: name,
    what: `The metrics of ${name} could not be read, so its disk, its load and its objects were not examined.`,
    evidence: [`no answer from ${address}/metrics`],
    fix: 'Retry. If it persists, check whether the server is overloaded or behind a proxy.',
  }))
}

export function unreadSpaces(problem: string): Finding {
  return {
    code: 'spaces-unread',
    severity: 'warning',
    what: 'The spaces could not be listed, so they were not examined.',
    evidence: [problem],
    fix: 'Retry as a user who may list them.',
  }
}
