/** One queue: its jobs by state, job lookup, and pause and resume. */
import type { ComponentChildren, JSX } from 'preact'
import { utf8 } from '../../src/platform/base/index.ts'
import { codecs, type DelayedJob, type RepeatedJob, type WaitingJob, waitingJobs } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { Command } from './command.tsx'
import { DeadJobs } from './dead-jobs.tsx'
import { JobSearch } from './job-search.tsx'
import { escapeText } from './escape.ts'
import { useClient, usePage } from './page.tsx'
import { usePoll } from './poll.ts'
import { ageOf, nameOf, type QueueFacts, readQueue, workersOf } from './queue-state.ts'
import { useWeeks, WholeWeek } from './queue-week.tsx'
import { READ_MS } from './stale-reads.ts'
import { hrefOf } from './route.ts'
import { PollResult } from './poll-result.tsx'
import { count, formatTimestamp } from './units.ts'

/** Maximum number of jobs listed per state, to keep the dead-letter list below in view. */
const LISTED = 8

type Jobs = {
  readonly waiting: readonly WaitingJob[]
  readonly delayed: readonly DelayedJob[]
  readonly repeated: readonly RepeatedJob[]
}

export function Queue({ name }: { readonly name: string }): JSX.Element {
  const { space } = usePage().route
  const week = useWeeks()?.get(name)
  const queue = usePoll(
    async (client, signal): Promise<QueueFacts & Jobs> => {
      const options = { timeoutMs: READ_MS, signal, limit: LISTED }
      const facts = await readQueue(client, name, signal)
      const jobs = client.queue(name, codecs.bytes)
      const [waiting, delayed, repeated] = await Promise.all([
        facts.counts.waiting > 0 ? waitingJobs(client, name, options) : [],
        facts.counts.delayed > 0 ? jobs.delayed(options) : [],
        jobs.repeated({ timeoutMs: READ_MS, signal }),
      ])
      return { ...facts, waiting, delayed, repeated }
    },
    [name],
  )
  return (
    <section>
      <p>
        <a href={hrefOf({ view: 'queues', space })}>All queues</a>
      </p>
      <h1>
        <bdi>{escapeText(name)}</bdi>
      </h1>
      <PollResult of={queue}>
        {(facts) => (
          <>
            <Pause facts={facts} onDone={queue.refresh} />
            <JobSearch queue={name} />
            <div class="columns">
              <ActiveJobs facts={facts} />
              <Waiting facts={facts} />
              <DelayedJobs facts={facts} />
              <Repeated jobs={facts.repeated} />
            </div>
            {week !== undefined && <WholeWeek week={week} />}
            {facts.counts.dead > 0 && <DeadJobs queue={name} total={facts.counts.dead} onDone={queue.refresh} />}
          </>
        )}
      </PollResult>
    </section>
  )
}

function Pause({ facts, onDone }: { readonly facts: QueueFacts; readonly onDone: () => void }): JSX.Element {
  const { space } = usePage().route
  const client = useClient()
  const { name, isPaused, counts, oldestMs } = facts
  const oldest = oldestMs === undefined ? '' : ` (the oldest for ${ageOf(oldestMs)})`
  const run = async (): Promise<void> => {
    const queue = client.queue(name, codecs.bytes)
    await (isPaused ? queue.resume() : queue.pause())
    onDone()
  }
  return (
    <>
      <p>
        {isPaused && <strong>Paused: no jobs are dispatched. </strong>}
        {count(counts.waiting, 'job waits', 'jobs wait')}
        {oldest}, {counts.active.toLocaleString('en-US')} active, {counts.delayed.toLocaleString('en-US')} delayed,{' '}
        {counts.dead.toLocaleString('en-US')} dead. {workersOf(facts) !== '' && <>Workers: {workersOf(facts)}.</>}
      </p>
      <div class="actions">
        <Action does="pause a queue" at={utf8(`${name}/settings`)} run={run}>
          {isPaused ? 'Resume' : 'Pause'}
        </Action>
        {!isPaused && <span class="dim">Active jobs continue. Workers before version 0.3.0 ignore a pause.</span>}
      </div>
      <Command
        words={['queue', isPaused ? '--resume' : '--pause']}
        space={space}
        keys={[utf8(name)]}
        takesHex={false}
      />
    </>
  )
}

type PartProps = {
  readonly title: string
  readonly total: number
  readonly listed: number
  readonly children: ComponentChildren
}

function Part({ title, total, listed, children }: PartProps): JSX.Element | null {
  if (total === 0) return null
  return (
    <section>
      <h2>{title}</h2>
      <table>
        <tbody>{children}</tbody>
      </table>
      {total > listed && <p class="dim">{count(total - listed, 'more job is', 'more jobs are')} not listed.</p>}
    </section>
  )
}

function ActiveJobs({ facts: { active, counts } }: { readonly facts: QueueFacts }): JSX.Element {
  const listed = active.slice(0, LISTED)
  return (
    <Part title="Active" total={counts.active} listed={listed.length}>
      {listed.map((job) => (
        <tr key={job.id}>
          <th scope="row">
            <bdi>{escapeText(job.id)}</bdi>
            {job.progress !== undefined && <small>{escapeText(JSON.stringify(job.progress).slice(0, 200))}</small>}
          </th>
          <td>
            {nameOf(job)}
            {job.sinceMs !== undefined && <small>for {ageOf(job.sinceMs)}</small>}
          </td>
        </tr>
      ))}
    </Part>
  )
}

function Waiting({ facts: { waiting, counts } }: { readonly facts: QueueFacts & Jobs }): JSX.Element {
  return (
    <Part title="Waiting" total={counts.waiting} listed={waiting.length}>
      {waiting.map(({ id, sinceMs }) => (
        <tr key={id}>
          <th scope="row">
            <bdi>{escapeText(id)}</bdi>
          </th>
          <td>{sinceMs !== undefined && `for ${ageOf(sinceMs)}`}</td>
        </tr>
      ))}
    </Part>
  )
}

function DelayedJobs({ facts: { delayed, counts } }: { readonly facts: QueueFacts & Jobs }): JSX.Element {
  return (
    <Part title="Delayed" total={counts.delayed} listed={delayed.length}>
      {delayed.map(({ id, atMs }) => (
        <tr key={id}>
          <th scope="row">
            <bdi>{escapeText(id)}</bdi>
          </th>
          <td>at {formatTimestamp(atMs)}</td>
        </tr>
      ))}
    </Part>
  )
}

function Repeated({ jobs }: { readonly jobs: readonly RepeatedJob[] }): JSX.Element {
  const listed = jobs.slice(0, LISTED)
  return (
    <Part title="Repeated" total={jobs.length} listed={listed.length}>
      {listed.map(({ name, lastMs, nextMs }) => (
        <tr key={name}>
          <th scope="row">
            <bdi>{escapeText(name)}</bdi>
          </th>
          <td>
            {nextMs !== undefined && `next at ${formatTimestamp(nextMs)}`}
            <small>{lastMs === 0 ? 'not added so far' : `last at ${formatTimestamp(lastMs)}`}</small>
          </td>
        </tr>
      ))}
    </Part>
  )
}
