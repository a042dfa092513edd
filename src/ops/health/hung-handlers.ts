/** Reports the queues whose workers have lost slots to handlers that do not return. */
import type { Finding } from './findings.ts'
import type { Scrape } from './prometheus.ts'

const METRIC = 'skein_queue_hung_handlers'

export function examineHungHandlers(scrapes: readonly (Scrape | undefined)[]): readonly Finding[] {
  const samples = scrapes.flatMap((metrics) => metrics?.get(METRIC) ?? []).filter(({ value }) => value > 0)
  return samples.map(({ labels: { queue = '', space = '' }, value }) => ({
    code: 'hung-handlers',
    severity: 'warning',
    what: `Hung handlers occupy ${value} of the worker slots of the queue ${JSON.stringify(queue)}: they run on after their time limit or the loss of their claim.`,
    evidence: [`${METRIC}{space="${space}"} ${value}`],
    fix: `Restart the workers that the keys under ${JSON.stringify(`${queue}/hung/`)} name, and pass job.signal to whatever the handler waits for.`,
  }))
}
