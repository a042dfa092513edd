/** Lists a queue's waiting, active, delayed or completed jobs with their data. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import {
  type CallOptions,
  type AdminClient,
  codecs,
  type JobLabels,
  jobLabels,
  jobValues,
  waitingJobs,
} from '../../src/client/index.ts'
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

type ListedJob = Partial<JobSummary> & Pick<JobSummary, 'id'>
type JobSource = {
  readonly columns: { readonly detail?: string; readonly time: string }
  readonly list: (
    client: AdminClient,
    queue: string,
    options: CallOptions & { readonly limit: number },
  ) => Promise<readonly ListedJob[]>
}

const SOURCES = {
  waiting: {
    columns: { time: 'Waiting for' },
    list: waitingJobs,
  },
  active: {
    columns: { detail: 'Worker', time: 'Running for' },
    list: async (client, queue, { limit, ...options }) =>
      (await client.queue(queue, codecs.bytes).active(options)).slice(0, limit).map((job) => ({
        id: job.id,
        detail: (
          <>
            {nameOf(job)}
            {job.progress !== undefined && (
              <small>Progress: {escapeText(JSON.stringify(job.progress).slice(0, MAX_PROGRESS_LENGTH))}</small>
            )}
          </>
        ),
        time: ageOf(job.sinceMs),
      })),
  },
  delayed: {
    columns: { detail: 'Last error', time: 'Due at' },
    list: async (client, queue, options) =>
      (await client.queue(queue, codecs.bytes).delayed(options)).map(({ id, atMs, failure }) => ({
        id,
        failure,
        detail: failure && (
          <>
            <bdi class="error">{escapeText(failure.error)}</bdi>
            {failure.attempt !== undefined && <small>after {count(failure.attempt, 'attempt')}</small>}
          </>
        ),
        time: formatTimestamp(atMs),
      })),
  },
  completed: {
    columns: { detail: 'Attempts', time: 'Completed at' },
    async list(client, queue, options) {
      const jobs: ListedJob[] = []
      const done = client.queue(queue, codecs.bytes).list({ ...options, state: 'done' })
      for await (const { id, value, attempts, doneMs } of done)
        jobs.push({ id, value, detail: count(attempts, 'attempt'), time: formatTimestamp(doneMs) })
      return jobs
    },
  },
} as const satisfies Readonly<Record<string, JobSource>>

function ageIn(labels: JobLabels | undefined): string {
  return labels?.pushedMs === undefined ? '' : `${labels.isOlder === true ? 'over ' : ''}${ageOf(labels.pushedMs)}`
}

/** A waiting job's age has its own column. */
function noteOf(labels: JobLabels | undefined, state: string): string {
  const { priority = 0, group, pushedMs } = labels ?? {}
  return [
    priority !== 0 && `priority ${priority}`,
    group !== undefined && `group ${escapeText(group)}`,
    pushedMs !== undefined && state !== 'waiting' && `pushed ${ageIn(labels)} ago`,
  ]
    .filter(Boolean)
    .join(' · ')
}

export function JobList({
  queue,
  state,
}: {
  readonly queue: string
  readonly state: keyof typeof SOURCES
}): JSX.Element {
  const [limit, setLimit] = useState(FIRST)
  const { columns, list }: JobSource = SOURCES[state]
  const jobs = usePoll(
    async (client, signal) => {
      const options = { timeoutMs: LIST_MS, signal }
      const found = await list(client, queue, { ...options, limit: limit + 1 })
      const shown = found.slice(0, limit)
      const values = await jobValues(
        client,
        queue,
        shown.flatMap((job) => ('value' in job ? [] : [job.id])),
        options,
      )
      const pending = state === 'completed' ? [] : shown.map(({ id }) => id)
      return {
        shown,
        labels: await jobLabels(client, queue, pending, options),
        values,
        hasMore: found.length > limit,
      }
    },
    [queue, state, limit],
  )
  return (
    <PollResult of={jobs}>
      {({ shown, values, labels, hasMore }) =>
        shown.length === 0 ? (
          <p class="empty">There are no {state} jobs.</p>
        ) : (
          <>
            <JobColumns {...columns} />
            <ul class="jobs">
              {shown.map((job) => (
                <JobRow
                  key={job.id}
                  value={values.get(job.id)}
                  time={ageIn(labels.get(job.id))}
                  note={noteOf(labels.get(job.id), state)}
                  {...job}
                  actions={
                    (state === 'delayed' || state === 'waiting') && (
                      <PendingJobActions
                        queue={queue}
                        id={job.id}
                        isDelayed={state === 'delayed'}
                        onDone={jobs.refresh}
                      />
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
