/** The overview's notice about dead-lettered jobs, with a link to each queue that has some. */
import type { JSX } from 'preact'
import { utf8 } from '../../src/platform/base/index.ts'
import type { Cluster } from './cluster.ts'
import { Badge } from './controls.tsx'
import { escapeText } from './escape.ts'
import { createHistoryReader } from './history-reader.ts'
import { useMemo } from 'preact/hooks'
import { usePage } from './page.tsx'
import { usePolledRequest } from './poll.ts'
import { hrefOf } from './route.ts'
import { READ_MS } from './stale-reads.ts'
import { count } from './units.ts'

const EVERY_MS = 15_000
/** Each further space costs connections, of which a browser has few. */
const MAX_QUEUES = 8

type QueueName = { readonly space: string; readonly queue: string }

/** Undefined if the queue cannot be read, for example without a login to its space. */
async function deadIn(cluster: Cluster, { space, queue }: QueueName): Promise<number | undefined> {
  // `counts()` would read the whole backlog too.
  const dead = cluster.client(space).range({ prefix: `${queue}/dead/`, countOnly: true }, { timeoutMs: READ_MS })
  return (await dead.catch(() => undefined))?.count
}

export function DeadJobNotice(): JSX.Element | null {
  const { cluster, logins } = usePage()
  const reader = useMemo(() => createHistoryReader(cluster), [cluster])
  // The servers know which queues have dead-lettered a job in the last week, which saves a scan of all keys.
  const read = async (): Promise<readonly (QueueName & { readonly dead: number })[]> => {
    const all = (await reader.readSection('queues')).flatMap(({ queues = [] }) => queues)
    const failing = all.filter(({ failed }) => failed.some(Boolean))
    const names = [...new Map(failing.map((one) => [`${one.space} ${one.queue}`, one])).values()]
    const found = []
    for (const { space, queue } of names) {
      const dead = (await deadIn(cluster, { space, queue })) ?? 0
      if (dead > 0 && found.push({ space, queue, dead }) === MAX_QUEUES) break
    }
    return found
  }
  const { value: queues = [] } = usePolledRequest(read, [logins], { everyMs: EVERY_MS })
  if (queues.length === 0) return null
  return (
    <p class="card readable">
      <Badge tone="bad">Dead-letter</Badge>
      {queues.map(({ space, queue, dead }) => (
        <a key={`${space} ${queue}`} href={hrefOf({ view: 'queues', space, place: utf8(queue), item: utf8('dead') })}>
          {count(dead, 'job')} in <bdi>{escapeText(queue)}</bdi>
        </a>
      ))}
    </p>
  )
}
