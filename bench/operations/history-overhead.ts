/**
 * Measures the overhead of recording event history and metrics, as a share of event-loop busy time. Both numbers
 * include preemption, so the ratio holds on a busy machine too.
 */
import { httpGetText } from '../../src/client/index.ts'
import { parseMetrics } from '../../src/ops/health/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import type { Cluster } from '../cluster.ts'

const TASKS: ReadonlySet<string> = new Set(['keep-figures', 'count-outages', 'compare-past'])

/** The event-loop busy time of all servers since they started. */
export type BusySeconds = { readonly all: number; readonly history: number }

export async function busySeconds({ endpoints }: Cluster): Promise<BusySeconds> {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const each = endpoints.map(async (address): Promise<BusySeconds> => {
    const text = await httpGetText(world, { address, path: '/metrics', timeoutMs: 10_000, maxBytes: 8 * 1024 * 1024 })
    if (text === undefined) throw new Error(`${address} does not serve its metrics`)
    const figures = parseMetrics(text)
    const tasks = figures.get('skein_task_busy_seconds_total') ?? []
    return {
      all: figures.get('skein_loop_busy_seconds_total')?.[0]?.value ?? 0,
      history: tasks.reduce((sum, { labels, value }) => sum + (TASKS.has(labels['task'] ?? '') ? value : 0), 0),
    }
  })
  const readings = await Promise.all(each)
  world.stop()
  const sum = (of: keyof BusySeconds): number => readings.reduce((so, one) => so + one[of], 0)
  return { all: sum('all'), history: sum('history') }
}
