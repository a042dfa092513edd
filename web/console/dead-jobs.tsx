/** A queue's dead-letter list, with bulk retry and delete for the selected or all listed jobs. */
import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { failure, SkeinError, utf8 } from '../../src/platform/base/index.ts'
import { type CallOptions, codecs, idsInOrderOfDeath, isErrorOfOneJob, type JobQueue } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { type Dead, DeadJobRow, JobCommand } from './dead-job.tsx'
import { escapeText } from './escape.ts'
import { JobColumns } from './job-row.tsx'
import { useClient, usePage } from './page.tsx'
import { usePoll } from './poll.ts'
import { PollResult } from './poll-result.tsx'
import { count } from './units.ts'

const FIRST = 50
/** Dead jobs are listed with their values, so they are polled less often than the counts. */
const EVERY_MS = 10_000
const LIST_MS = 10_000
/** Retries go one by one, because their order is the order in which the jobs run. */
const CONCURRENCY = { Retry: 1, Delete: 8 } as const

type Props = { readonly queue: string; readonly total: number; readonly onDone: () => void }

async function readDeadJobs(
  queue: Pick<JobQueue<Uint8Array>, 'list'>,
  limit: number,
  options: CallOptions,
): Promise<readonly Dead[]> {
  const found: Dead[] = []
  for await (const job of queue.list({ ...options, state: 'dead', limit })) found.push(job)
  return found
}

export function DeadJobs({ queue, total, onDone }: Props): JSX.Element {
  const [most, setMost] = useState(FIRST)
  const [ticked, setTicked] = useState<ReadonlySet<string>>(new Set())
  const dead = usePoll(
    async (client, signal) => readDeadJobs(client.queue(queue, codecs.bytes), most, { timeoutMs: LIST_MS, signal }),
    [queue, most],
    { everyMs: EVERY_MS },
  )
  useEffect(() => {
    if (dead.value !== undefined) dead.refresh()
  }, [total])
  const done = (): void => {
    dead.refresh()
    onDone()
  }
  const tick = (id: string, isTicked: boolean): void => {
    const others = [...ticked].filter((one) => one !== id)
    setTicked(new Set(isTicked ? [...others, id] : others))
  }
  return (
    <PollResult of={dead}>
      {(jobs) =>
        jobs.length === 0 ? (
          <p class="empty">There are no dead-lettered jobs.</p>
        ) : (
          <>
            {jobs.length > 1 && <BulkActions queue={queue} jobs={jobs} ticked={ticked} onDone={done} />}
            <JobColumns detail="Error" time="Failed at" />
            <ul class="jobs">
              {jobs.map((job) => (
                <DeadJobRow
                  key={job.id}
                  queue={queue}
                  job={job}
                  isTicked={ticked.has(job.id)}
                  onTick={(isTicked) => tick(job.id, isTicked)}
                  onDone={done}
                />
              ))}
            </ul>
            {total > jobs.length && jobs.length === most && (
              <>
                <button type="button" class="more" onClick={() => setMost(most * 2)}>
                  Show more of {count(total, 'job')}
                </button>
                <JobCommand queue={queue} verb="retry" />
              </>
            )}
          </>
        )
      }
    </PollResult>
  )
}

type TogetherProps = {
  readonly queue: string
  readonly jobs: readonly Dead[]
  readonly ticked: ReadonlySet<string>
  readonly onDone: () => void
}

/** Bulk retry or delete. Affects only the jobs listed when the confirmation opened, not ones that failed since. */
function BulkActions({ queue, jobs, ticked, onDone }: TogetherProps): JSX.Element {
  const { ask } = usePage()
  const { dead } = useClient().queue(queue, codecs.bytes)
  const [progress, setProgress] = useState('')
  const some = jobs.filter(({ id }) => ticked.has(id))
  const wanted = some.length > 0 ? some : jobs
  const many = count(wanted.length, 'job')
  const each = async (verb: 'Retry' | 'Delete', act: (id: string) => Promise<unknown>): Promise<void> => {
    if (
      !(await ask({
        title: `${verb} ${many}?`,
        action: `${verb} ${many}`,
        count: wanted.length,
        name: escapeText(queue),
      }))
    )
      return
    const left: SkeinError[] = []
    const note = (error: unknown): void => {
      if (!isErrorOfOneJob(error)) throw error
      if (error.code !== 'not-found') left.push(error)
    }
    try {
      const ids = await idsInOrderOfDeath(wanted)
      for (let i = 0; i < ids.length; i += CONCURRENCY[verb]) {
        setProgress(`${i} of ${many} are done.`)
        await Promise.all(ids.slice(i, i + CONCURRENCY[verb]).map(async (id) => act(id).catch(note)))
      }
    } finally {
      setProgress('')
      onDone()
    }
    const [first] = left
    if (first === undefined) return
    const reasons = left.map(({ message }) => message).join('; ')
    throw new SkeinError({ ...failure(first.code, `${count(left.length, 'job')} left: ${reasons}`), hint: first.hint })
  }
  const at = utf8(`${queue}/dead/`)
  const which = some.length > 0 ? 'the selected' : 'these'
  return (
    <div class="actions">
      <Action does="retry a job" at={at} run={async () => each('Retry', async (id) => dead.retry(id))}>
        Retry {which} {many}
      </Action>
      <Action does="delete a job" at={at} run={async () => each('Delete', async (id) => dead.delete(id))}>
        Delete {which} {many}
      </Action>
      <span role="status">{progress}</span>
    </div>
  )
}
