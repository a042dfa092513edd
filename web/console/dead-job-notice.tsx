/** The overview's notice about dead-lettered jobs, with a link to each queue that has some. */
import type { JSX } from 'preact'
import { utf8 } from '../../src/platform/base/index.ts'
import type { QueueHistory } from '../../src/protocol/wire/index.ts'
import { type Cluster, HOME } from './cluster.ts'
import { Badge } from './controls.tsx'
import { escapeText } from './escape.ts'
import { createHistoryReader } from './history-reader.ts'
import type { RecentJobs } from './work-figures.ts'
import { useMemo } from 'preact/hooks'
import { usePage } from './page.tsx'
import { type PollState, usePolledRequest } from './poll.ts'
import { hrefOf } from './route.ts'
import { READ_MS } from './stale-reads.ts'
import { count } from './units.ts'

const EVERY_MS = 5_000
/** Longer than usual: a busy leader's silence would read as no dead jobs. */
const TIMEOUT_MS = 8_000
/** The most queues whose keys are counted. Each further space costs connections, of which a browser has few. */
const MAX_COUNTED = 8

type DeadLetterQueue = { readonly space: string; readonly queue: string; readonly dead: number }

/** Zero if the queue cannot be read, for example without a login to its space. */
async function deadIn(cluster: Cluster, { space, queue }: QueueHistory): Promise<number> {
  // `counts()` would read the whole backlog too.
  const dead = cluster.client(space).range({ prefix: `${queue}/dead/`, countOnly: true }, { timeoutMs: READ_MS })
  return (await dead.catch(() => undefined))?.count ?? 0
}

/** `deadLetters` are the dead-letter queues that have jobs, largest first. */
type QueueSummary = { readonly deadLetters: readonly DeadLetterQueue[]; readonly jobs: RecentJobs }

export function useQueueSummary(): PollState<QueueSummary> {
  const { cluster, logins } = usePage()
  const reader = useMemo(() => createHistoryReader(cluster), [cluster])
  const read = async (): Promise<QueueSummary> => {
    const all = (await reader.readSection('queues', TIMEOUT_MS)).flatMap(({ queues = [] }) => queues)
    const byName = (queues: readonly QueueHistory[]) => new Map(queues.map((one) => [`${one.space} ${one.queue}`, one]))
    const reported = byName(all.filter(({ dead }) => dead !== undefined))
    const found = [...reported.values()].map(({ space, queue, dead = 0 }) => ({ space, queue, dead }))
    // Without an index, the servers know only which queues have dead-lettered a job in the last week.
    for (const [name, one] of byName(all.filter(({ failed }) => failed.some(Boolean)))) {
      const dead = reported.has(name) ? 0 : await deadIn(cluster, one)
      if (dead > 0 && found.push({ ...one, dead }) === reported.size + MAX_COUNTED) break
    }
    const inLastHour = (outcome: keyof RecentJobs): number =>
      all.flatMap(({ minutes }) => minutes?.[outcome] ?? []).reduce<number>((sum, jobs) => sum + (jobs ?? 0), 0)
    return {
      deadLetters: found.toSorted((a, b) => b.dead - a.dead),
      jobs: { done: inLastHour('done'), failed: inLastHour('failed') },
    }
  }
  return usePolledRequest(read, [logins], { everyMs: EVERY_MS, times: 5 })
}

export function DeadJobNotice({ queues }: { readonly queues: readonly DeadLetterQueue[] }): JSX.Element | null {
  if (queues.length === 0) return null
  return (
    <p class="card readable">
      <Badge tone="bad">Dead-letter</Badge>
      {queues.map(({ space, queue, dead }) => (
        <a key={`${space} ${queue}`} href={hrefOf({ view: 'queues', space, place: utf8(queue), item: utf8('dead') })}>
          {count(dead, 'job')} in <bdi>{escapeText(queue)}</bdi>
          {space !== HOME && ` (${space})`}
        </a>
      ))}
    </p>
  )
}
