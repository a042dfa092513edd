/** One job's page: why it has not completed, its steps, its last failure and its data. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { utf8 } from '../../src/platform/base/index.ts'
import { codecs, describeStep, findJob, isPending, type JobStatus } from '../../src/client/index.ts'
import { Command } from './command.tsx'
import { Badge, Breadcrumbs, type Tone } from './controls.tsx'
import { DeadJobActions, type JobOutcome } from './dead-job.tsx'
import { escapeText } from './escape.ts'
import { Formatted } from './formatted-value.tsx'
import { JobLink, LastFailure } from './job-row.tsx'
import { whyNotDone } from './job-search.tsx'
import { JobSteps } from './job-steps.tsx'
import { usePage } from './page.tsx'
import { PendingJobActions } from './pending-job.tsx'
import { usePoll } from './poll.ts'
import { PollResult } from './poll-result.tsx'
import { readQueue } from './queue-state.ts'
import { hrefOf } from './route.ts'
import { formatTimestamp } from './units.ts'

const READ_JOB_MS = 10_000

type ShownJob = JobStatus<Uint8Array>

const TONES: Readonly<Record<ShownJob['state'], Tone>> = {
  waiting: 'info',
  active: 'info',
  delayed: 'info',
  dead: 'bad',
  done: 'good',
}

/** Why a job is gone that the operator has just acted on. */
const GONE: Readonly<Record<JobOutcome, string>> = {
  retried: 'The retry has succeeded, unless another client cancelled the job. This queue keeps no completed jobs.',
  deleted: 'The job was deleted.',
}

export function JobPage({ queue, id }: { readonly queue: string; readonly id: string }): JSX.Element {
  const { space, place } = usePage().route
  const poll = usePoll(
    async (client, signal) => {
      const options = { timeoutMs: READ_JOB_MS, signal }
      const [job, found, facts] = await Promise.all([
        client.queue(queue, codecs.bytes).get(id, options),
        findJob(client, queue, id, options),
        readQueue(client, queue, signal),
      ])
      const isStuck = facts.reason === 'paused' || facts.reason === 'no-worker'
      const wait = job?.state === 'delayed' ? waitOf(job) : undefined
      const obstacle = isStuck ? ` The queue ${facts.isPaused ? 'is paused' : 'has no workers'}.` : ''
      return {
        job,
        isGone: found.state === 'unknown',
        why: wait === undefined ? whyNotDone(found, facts) : wait + obstacle,
      }
    },
    [queue, id],
  )
  const [last, setLast] = useState<JobOutcome>()
  const onDone = (outcome: JobOutcome): void => {
    setLast(outcome)
    poll.refresh()
  }
  const parents = [
    { name: 'Queues', href: hrefOf({ view: 'queues', space }) },
    { name: escapeText(queue), href: hrefOf({ view: 'queues', space, place }) },
  ]
  return (
    <div class="stack job">
      <Breadcrumbs parents={parents} here={escapeText(id)} />
      <PollResult of={poll}>
        {({ job, why, isGone }) =>
          job === undefined ? (
            <p class="empty">{last !== undefined && isGone ? GONE[last] : why}</p>
          ) : (
            <Details queue={queue} job={job} why={why} onDone={onDone} />
          )
        }
      </PollResult>
      <Command words={['queue', 'show']} space={space} keys={[utf8(queue), utf8(id)]} takesHex={false} />
    </div>
  )
}

/** A suspended run is due at its next check, which says less than its steps do. */
function waitOf({ steps = [] }: ShownJob): string | undefined {
  const [first, ...others] = steps.filter(isPending)
  const more = others.length === 0 ? '' : ` Other unfinished steps: ${others.length}.`
  return first && escapeText(`The step “${first.name}” ${describeStep(first, formatTimestamp)}.${more}`)
}

type Props = {
  readonly queue: string
  readonly job: ShownJob
  readonly why: string
  readonly onDone: (outcome: JobOutcome) => void
}

function Details({ queue, job, why, onDone }: Props): JSX.Element {
  const { id, state, value, parent, pushedMs, steps = [], omittedSteps = 0 } = job
  return (
    <div class="stack">
      <section class="card">
        <p role="status">
          <Badge tone={TONES[state]}>{state === 'delayed' && job.run !== undefined ? 'suspended' : state}</Badge> {why}
        </p>
        {pushedMs !== undefined && <p class="dim">Pushed at {formatTimestamp(pushedMs)}.</p>}
        {parent !== undefined && (
          <p class="dim">
            Its parent is <JobLink {...parent} /> in <bdi>{escapeText(parent.queue)}</bdi>.
          </p>
        )}
        {state !== 'dead' && state !== 'done' && (
          <PendingJobActions queue={queue} id={id} state={state} onDone={onDone} />
        )}
      </section>
      {steps.length > 0 && <JobSteps steps={steps} omitted={omittedSteps} />}
      {job.state !== 'done' && job.failure !== undefined && (
        <section class="card">
          <h2>Last failure</h2>
          <LastFailure {...job.failure} />
        </section>
      )}
      {value !== undefined && (
        <section class="card">
          <h2>Data</h2>
          {state === 'dead' ? (
            <DeadJobActions queue={queue} job={{ id, value }} steps={steps} onDone={onDone} />
          ) : (
            <Formatted bytes={value} />
          )}
        </section>
      )}
    </div>
  )
}
