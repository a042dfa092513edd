/** Reports the queues whose jobs or schedules are overdue because no worker runs. */
import type { Finding } from './findings.ts'
import type { Scrape } from './prometheus.ts'

const METRIC = 'skein_queue_unattended_seconds'
/** Longer than the restart of a worker that keeps up. A backlog is reported as soon as it has no worker. */
const OVERDUE_SECONDS = 60

export function examineUnattendedQueues(scrapes: readonly (Scrape | undefined)[]): readonly Finding[] {
  const samples = scrapes.flatMap((metrics) => metrics?.get(METRIC) ?? [])
  return samples
    .filter(({ value }) => value >= OVERDUE_SECONDS)
    .map(({ labels: { queue = '', space = '' }, value }) => ({
      code: 'queue-unattended',
      severity: 'warning',
      what: `The queue ${JSON.stringify(queue)} has no worker, and a job or schedule has been due for ${Math.floor(value / 60)} min.`,
      evidence: [`${METRIC}{space="${space}"} ${Math.round(value)}`],
      fix: 'Start its workers. If it is meant to wait, pause it.',
    }))
}
