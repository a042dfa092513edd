/** Lists the queues of a space, with job counts and workers. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { EMPTY, SkeinError, text, utf8 } from '../../src/platform/base/index.ts'
import { type AdminClient, listQueuesIn } from '../../src/client/index.ts'
import { Command } from './command.tsx'
import { Badge } from './controls.tsx'
import { escapeText } from './escape.ts'
import { JobPage } from './job.tsx'
import { jobIdIn } from './job-row.tsx'
import { usePage } from './page.tsx'
import { usePoll } from './poll.ts'
import { Queue } from './queue.tsx'
import { ageOf, type QueueFacts, readQueue, REASON_TITLES, toneOf, workersOf } from './queue-state.ts'
import { type Activity, Sparkline, useActivity } from './queue-activity.tsx'
import { rangesId, rangesUnder } from './readable-ranges.ts'
import { hrefOf } from './route.ts'
import { PollResult } from './poll-result.tsx'
import { count } from './units.ts'

const FIRST = 50
/** The number of queues read concurrently. */
const CONCURRENCY = 8
/** Timeout for listing queues, which may have to scan all keys. */
const NAMES_MS = 10_000

export function Queues(): JSX.Element {
  const { route } = usePage()
  const { place } = route
  const id = jobIdIn(route)
  if (id !== undefined) return <JobPage key={hrefOf(route)} queue={text(place)} id={id} />
  return place.length === 0 ? <List /> : <Queue key={place.join()} name={text(place)} />
}

type Listed = QueueFacts | { readonly name: string; readonly problem: string }

/** Reads a queue's state. A name collision, or a role that covers only part of a queue, must not hide the other queues. */
async function readListed(client: AdminClient, name: string, signal: AbortSignal): Promise<Listed> {
  try {
    return await readQueue(client, name, signal)
  } catch (error) {
    if (!(error instanceof SkeinError) || !['invalid-request', 'permission-denied'].includes(error.code)) throw error
    return { name, problem: error.message }
  }
}

function List(): JSX.Element {
  const { route, permissions } = usePage()
  const { space } = route
  const ranges = rangesUnder(EMPTY, permissions)
  const [most, setMost] = useState(FIRST)
  const activity = useActivity()
  const queues = usePoll(
    async (client, signal) => {
      const options = { timeoutMs: NAMES_MS, signal }
      const byRange = await Promise.all(ranges.map(async (range) => listQueuesIn(client, range, options)))
      const names = [...new Set(byRange.flat())]
      const facts: Listed[] = []
      for (let i = 0; i < Math.min(most, names.length); i += CONCURRENCY) {
        const some = names.slice(i, Math.min(most, i + CONCURRENCY))
        facts.push(...(await Promise.all(some.map(async (name) => readListed(client, name, signal)))))
      }
      return { total: names.length, facts }
    },
    [most, rangesId(ranges)],
  )
  return (
    <section>
      <h1>Queues in {space}</h1>
      <PollResult of={queues}>
        {({ total, facts }) => (
          <>
            {total === 0 ? (
              <p class="empty">There is no queue with jobs or workers.</p>
            ) : (
              <Table facts={facts} activity={activity} />
            )}
            {total > most && (
              <button type="button" class="more" onClick={() => setMost(most * 2)}>
                Show more of {count(total, 'queue')}
              </button>
            )}
          </>
        )}
      </PollResult>
      <Command words={['queue', 'list']} space={space} />
    </section>
  )
}

type QueuesProps = {
  readonly facts: readonly Listed[]
  readonly activity: Activity | undefined
}

function Table({ facts, activity }: QueuesProps): JSX.Element {
  return (
    <table class="queues">
      <thead>
        <tr>
          <th>Queue</th>
          <th class="number">Waiting</th>
          <th class="number">Active</th>
          <th class="number">Delayed</th>
          <th class="number">Dead-letter</th>
          <th class="number">Oldest job</th>
          <th>Workers</th>
          <th>Last hour</th>
        </tr>
      </thead>
      <tbody>
        {facts.map((one) =>
          'problem' in one ? (
            <tr key={one.name}>
              <th scope="row">
                <bdi>{escapeText(one.name)}</bdi>
              </th>
              <td colSpan={7}>{escapeText(one.problem)}</td>
            </tr>
          ) : (
            <Row key={one.name} facts={one} activity={activity} />
          ),
        )}
      </tbody>
    </table>
  )
}

type RowProps = { readonly facts: QueueFacts; readonly activity: Activity | undefined }

function Row({ facts, activity }: RowProps): JSX.Element {
  const { space } = usePage().route
  const { name, counts, reason, oldestMs } = facts
  const number = (title: string, value: number): JSX.Element => (
    <td class="number" data-title={title}>
      {title === 'Dead-letter' && value > 0 ? (
        <Badge tone="bad">{value.toLocaleString('en-US')}</Badge>
      ) : (
        value.toLocaleString('en-US')
      )}
    </td>
  )
  return (
    <tr>
      <th scope="row">
        <a href={hrefOf({ view: 'queues', space, place: utf8(name) })}>
          <bdi>{escapeText(name)}</bdi>
        </a>{' '}
        {reason !== undefined && <Badge tone={toneOf(reason)}>{REASON_TITLES[reason].toLowerCase()}</Badge>}
      </th>
      {number('Waiting', counts.waiting)}
      {number('Active', counts.active)}
      {number('Delayed', counts.delayed)}
      {number('Dead-letter', counts.dead)}
      <td class="number" data-title="Oldest job">
        {ageOf(oldestMs)}
      </td>
      <td data-title="Workers" class="wide">
        {workersOf(facts)}
      </td>
      <td data-title="Last hour" class="wide">
        {activity && <Sparkline activity={activity} name={name} />}
      </td>
    </tr>
  )
}
