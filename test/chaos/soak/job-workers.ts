/** The application's workers for `job-workloads.ts`: a queue, its schedules and BullMQ. */
import { setTimeout as pause } from 'node:timers/promises'
import { type Job, withBackend } from 'bullmq'
import type * as Backend from '../../../src/bullmq.ts'
import type * as Library from '../../../src/index.ts'
import { CONCURRENCY, completionOf, type Task, tasksOf } from '../../../src/lab/scenarios/queue-handlers.ts'
import { type Mail, MAILS, tickRunsOf, ticksOf } from './application-queues.ts'
import type { Application, Stoppable } from './application.ts'

/** Long enough for kills and redeploys to interrupt handlers. */
const SLOW_JOB_MS = 5_000

export async function startWorkers({
  client,
  workerOptions,
  load,
  reached,
}: Application): Promise<readonly Stoppable[]> {
  let slowHandlers = 0
  const workSlowly = async (): Promise<void> => {
    slowHandlers++
    await pause(SLOW_JOB_MS)
    slowHandlers--
  }
  const runTask = async (job: Library.Job<Task>): Promise<unknown> => {
    const { behaviour } = job.value
    if (job.attempt > 1 && behaviour === 'hang') reached('jobs redelivered')
    if (job.attempt > 1 && behaviour === 'throw-once') reached('jobs retried after an error')
    return completionOf(client, job, { jobs: new Map(), excusedAttempts: 0, hang: workSlowly })
  }
  const runMail = async (job: Job<Mail>): Promise<number> => {
    if (job.stalledCounter > 0) reached('stalled BullMQ jobs')
    const children = Object.keys(await job.getChildrenValues()).length
    if (job.data.isSlow) await workSlowly()
    return children
  }
  const { createSkeinBackend } = (await load('bullmq.js')) as typeof Backend
  const { Worker } = withBackend(createSkeinBackend)
  const mailer = new Worker(MAILS, runMail, {
    connection: { client },
    concurrency: CONCURRENCY,
    lockDuration: 1_000 * workerOptions.ttlSeconds,
    stalledInterval: 1_000 * workerOptions.ttlSeconds,
    maxStalledCount: 1_000,
  }).on('error', workerOptions.onError)
  const options = { ...workerOptions, concurrency: CONCURRENCY }
  return [
    tasksOf(client).work(runTask, options),
    ticksOf(client).work(async ({ id, value }) => tickRunsOf(client).op.put(`${value}/${id}`, ''), options),
    {
      async stop() {
        if (slowHandlers > 0) reached('stops with a running handler')
        await mailer.close()
      },
    },
  ]
}
