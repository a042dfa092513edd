/** Lists a queue's waiting, active, delayed or completed jobs with their data. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { type CallOptions, codecs, describeSuspension, type JobQueue, type JobStatus } from '../../src/client/index.ts'
import { escapeText } from './escape.ts'
import { JobColumns, JobRow, type JobSummary } from './job-row.tsx'
import { PendingJobActions } from './pending-job.tsx'
import { usePoll } from './poll.ts'
import { PollResult } from './poll-result.tsx'
import { ageOf, nameOf } from './queue-state.ts'
import { count, formatTimestamp } from './units.ts'

const FIRST = 20
const LIST_MS = 10_000
const MAX_PROGRESS_LENGTH = 200

type Job = JobStatus<Uint8Array>
type ListedJob = JobSummary & { readonly note: string }

const TABS = {
  waiting: { state: 'waiting', columns: { time: 'Waiting for' } },
  active: { state: 'active', columns: { detail: 'Worker', time: 'Running for' } },
  delayed: { state: 'delayed', columns: { detail: 'Reason', time: 'Due at' } },
  completed: { state: 'done', columns: { detail: 'Attempts', time: 'Completed at' } },
} as const

async function readJobs(
  queue: Pick<JobQueue<Uint8Array>, 'list'>,
  state: Job['state'],
  { limit, ...options }: CallOptions & { readonly limit: number },
): Promise<readonly ListedJob[]> {
  const jobs: ListedJob[] = []
  for await (const job of queue.list({ ...options, state, limit }))
    jobs.push({ id: job.id, value: job.value, note: noteOf(job), ...cellsOf(job) })
  return jobs
}

function cellsOf(job: Job): Omit<JobSummary, 'id' | 'value'> {
  if (job.state === 'done') return { detail: count(job.attempts, 'attempt'), time: formatTimestamp(job.doneMs) }
  if (job.state === 'active') {
    const progress = job.progress === undefined ? undefined : JSON.stringify(job.progress).slice(0, MAX_PROGRESS_LENGTH)
    const detail = (
      <>
        {nameOf(job)}
        {progress !== undefined && <small>Progress: {escapeText(progress)}</small>}
      </>
    )
    return { detail, time: ageOf(job.sinceMs) }
  }
  if (job.state !== 'delayed') return { time: ageOf(job.pushedMs) }
  const { failure, atMs, run } = job
  const error = failure && (
    <>
      <bdi class="error">{escapeText(failure.error)}</bdi>
      {failure.attempt !== undefined && <small>after {count(failure.attempt, 'attempt')}</small>}
    </>
  )
  const isSuspended = run !== undefined && (run.waitsFor.length > 0 || failure === undefined)
  const detail = isSuspended ? <bdi>Suspended: {escapeText(describeSuspension(run))}</bdi> : error
  return { failure, detail, time: atMs === undefined ? '' : formatTimestamp(atMs) }
}

/** A waiting job's age has its own column. */
function noteOf(job: Job): string {
  if (job.state === 'done') return ''
  const { priority, group, pushedMs, state } = job
  return [
    priority !== 0 && `priority ${priority}`,
    group !== undefined && `group ${escapeText(group)}`,
    pushedMs !== undefined && state !== 'waiting' && `pushed ${ageOf(pushedMs)} ago`,
  ]
    .filter(Boolean)
    .join(' · ')
}

export function JobList({ queue, state }: { readonly queue: string; readonly state: keyof typeof TABS }): JSX.Element {
  const [limit, setLimit] = useState(FIRST)
  const { columns, state: listed } = TABS[state]
  const jobs = usePoll(
    async (client, signal) => {
      const options = { timeoutMs: LIST_MS, signal }
      const found = await readJobs(client.queue(queue, codecs.bytes), listed, { ...options, limit: limit + 1 })
      return { shown: found.slice(0, limit), hasMore: found.length > limit }
    },
    [queue, state, limit],
  )
  return (
    <PollResult of={jobs}>
      {({ shown, hasMore }) =>
        shown.length === 0 ? (
          <p class="empty">There are no {state} jobs.</p>
        ) : (
          <>
            <JobColumns {...columns} />
            <ul class="jobs">
              {shown.map((job) => (
                <JobRow
                  key={job.id}
                  {...job}
                  actions={
                    state !== 'completed' && (
                      <PendingJobActions queue={queue} id={job.id} state={state} onDone={jobs.refresh} />
                    )
                  }
                />
              ))}
            </ul>
            {hasMore && (
              <button type="button" class="more" onClick={() => setLimit(limit * 2)}>
                Show more
              </button>
            )}
          </>
        )
      }
    </PollResult>
  )
}
