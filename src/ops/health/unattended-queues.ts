/** Reports the queues whose jobs or schedules are overdue because no worker runs, and those that a restore has left paused. */
import type { Finding } from './findings.ts'
import { count } from './format.ts'
import type { Sample, Scrape } from './prometheus.ts'

const METRIC = 'skein_queue_unattended_seconds'
const PAUSED_METRIC = 'skein_queue_paused_by_restore'
/** Longer than the restart of a worker that keeps up. A backlog is reported as soon as it has no worker. */
const OVERDUE_SECONDS = 60
const MAX_NAMED = 10

const queueOf = ({ labels: { space = '', queue = '' } }: Sample): string =>
  `space="${space}",queue=${JSON.stringify(queue)}`

export function examineUnattendedQueues(scrapes: readonly (Scrape | undefined)[]): readonly Finding[] {
  const samplesOf = (name: string): readonly Sample[] => scrapes.flatMap((metrics) => metrics?.get(name) ?? [])
  const paused = new Set(
    samplesOf(PAUSED_METRIC)
      .filter(({ value }) => value > 0)
      .map(queueOf),
  )
  const withoutWorker = samplesOf(METRIC)
    .filter((sample) => sample.value >= OVERDUE_SECONDS && !paused.has(queueOf(sample)))
    .map(({ labels: { queue = '', space = '' }, value }): Finding => ({
      code: 'queue-unattended',
      severity: 'warning',
      what: `The queue ${JSON.stringify(queue)} has no worker, and a job or schedule has been due for ${Math.floor(value / 60)} min.`,
      evidence: [`${METRIC}{space="${space}"} ${Math.round(value)}`],
      fix: 'Start its workers. If it is meant to wait, pause it.',
    }))
  if (paused.size === 0) return withoutWorker
  const forgotten: Finding = {
    code: 'queues-paused-by-restore',
    severity: 'warning',
    what: `A restore has paused ${count(paused.size, 'queue')}, so no worker takes their jobs.`,
    evidence: Array.from(paused, (labels) => `${PAUSED_METRIC}{${labels}} 1`).slice(0, MAX_NAMED),
    fix: 'Cancel the jobs that have run since the backup, then: skein queue resume --restored',
  }
  return [forgotten, ...withoutWorker]
}
