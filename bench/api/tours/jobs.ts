/** The tours of queues, schedules, durable steps and BullMQ's API. */
import { Queue, withBackend, Worker } from 'bullmq'
import type { Redis } from 'ioredis'
import { createSkeinBackend } from '../../../src/bullmq.ts'
import type { Client, PushOptions } from '../../../src/index.ts'
import { CODEC, ticketsOf, type Ticket } from '../tickets.ts'
import { countdown, countOf, each, IN_FLIGHT, type Tour, type Walk } from '../tour.ts'

type Backend = { readonly Queue: typeof Queue; readonly Worker: typeof Worker }

const connectionOf = ({ options }: Redis) => ({ host: '127.0.0.1', port: options.port ?? 0 })

/** Pushes all jobs, and then runs them. */
async function runJobs(client: Client, name: string, size: number, optionsOf: (ticket: Ticket) => PushOptions) {
  const queue = client.queue(name, CODEC)
  const { tick, done } = countdown(size)
  await each(ticketsOf(size), (ticket) => queue.push(ticket, optionsOf(ticket)))
  const worker = queue.work(async () => tick(), { concurrency: IN_FLIGHT })
  await done
  await worker.stop()
}

async function runBullmqJobs(
  backend: Backend,
  connection: object,
  size: number,
  optionsOf: (ticket: Ticket) => object,
) {
  const queue = new backend.Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } })
  const { tick, done } = countdown(size)
  await each(ticketsOf(size), (ticket) => queue.add('job', ticket, optionsOf(ticket)))
  const worker = new backend.Worker('jobs', async () => tick(), { connection, concurrency: IN_FLIGHT })
  await done
  await worker.close()
  await queue.close()
}

async function failJobs(client: Client, size: number) {
  const queue = client.queue('failing', CODEC)
  const { tick, done } = countdown(size)
  await queue.pushMany(ticketsOf(size))
  const worker = queue.work(
    async (job) => {
      tick()
      return job.fail(new Error('refused'), { final: true })
    },
    { concurrency: IN_FLIGHT, onError: () => undefined },
  )
  await done
  await worker.stop()
}

export const QUEUES: Tour = {
  name: 'queues',
  guides: ['queues'],
  size: 100,
  async client({ client, size, read, write }) {
    await client.queue('grouped').configure({ groups: { concurrency: 1 } })
    await write('job', size, () => runJobs(client, 'plain', size, () => ({})))
    await write('job with an id', size, () => runJobs(client, 'named', size, ({ id }) => ({ id })))
    await write('job with a delay', size, () => runJobs(client, 'delayed', size, () => ({ delayMs: 1 })))
    await write('job in an ordered group', size, () =>
      runJobs(client, 'grouped', size, (one) => ({ group: one.month })),
    )
    await write('job that is dead-lettered', size, () => failJobs(client, size))
    await read('list', size, () => countOf(client.queue('failing', CODEC).list({ state: 'dead' })))
  },
  async command({ client, size, read, write, skein }) {
    await failJobs(client, size)
    await read('list', size, async () => void (await skein('queue', 'jobs', 'failing', '--limit', '0')))
    await write('requeue', size, async () => void (await skein('queue', 'retry', 'failing', '--all-dead')))
  },
  async Redis({ size, write }, redis) {
    const run = (optionsOf: (ticket: Ticket) => object) => () =>
      runBullmqJobs({ Queue, Worker }, connectionOf(redis), size, optionsOf)
    await write(
      'job',
      size,
      run(() => ({})),
    )
    await write(
      'job with an id',
      size,
      run(({ id }) => ({ jobId: id })),
    )
    await write(
      'job with a delay',
      size,
      run(() => ({ delay: 1 })),
    )
  },
}

export const SCHEDULES: Tour = {
  name: 'schedules',
  guides: ['schedules'],
  size: 50,
  async client({ client, size, read, write }) {
    const { schedules } = client.queue('digests', CODEC)
    await write('set', size, () => each(ticketsOf(size), (one) => schedules.set(one.id, '0 9 1 1 *', one)))
    await read('list', size, () => countOf(schedules.list()))
    await write('delete', size, () => each(ticketsOf(size), ({ id }) => schedules.delete(id)))
  },
  async Redis({ size, read, write }, redis) {
    const queue = new Queue('digests', { connection: connectionOf(redis) })
    await write('set', size, () =>
      each(ticketsOf(size), (data) => queue.upsertJobScheduler(data.id, { pattern: '0 9 1 1 *' }, { data })),
    )
    await read('list', size, async () => (await queue.getJobSchedulers()).length)
    await write('delete', size, () => each(ticketsOf(size), ({ id }) => queue.removeJobScheduler(id)))
    await queue.close()
  },
}

export const STEPS: Tour = {
  name: 'steps',
  guides: ['steps'],
  size: 30,
  async client({ client, size, write }) {
    const tickets = ticketsOf(size)
    const [runs, children] = [client.queue<string>('runs'), client.queue('children', CODEC)]
    const workers = [
      children.work(async (job) => job.value.cents, { concurrency: IN_FLIGHT }),
      runs.work(
        async (job) => {
          if (job.value === 'map') return (await job.map('all', children, tickets)).length
          if (job.value === 'sleep') await job.sleep('rest', '1ms')
          for (const ticket of job.value === 'long' ? tickets : tickets.slice(0, 2))
            await job.step(ticket.id, () => ticket)
          return 0
        },
        { concurrency: IN_FLIGHT },
      ),
    ]
    const run = async (kind: string) => runs.result(await runs.push(kind, { keepResult: '1h' }))
    await write('run with a sleep and two steps', size, () => each(tickets, () => run('sleep')))
    await write('step of one long run', size, () => run('long'))
    await write('child of a map', size, () => run('map'))
    for (const worker of workers) await worker.stop()
  },
}

async function walkBullmq({ size, read, write }: Walk, backend: Backend, connection: object): Promise<void> {
  await write('job', size, () => runBullmqJobs(backend, connection, size, () => ({})))
  const queue = new backend.Queue('waiting', { connection })
  const jobs = ticketsOf(size).map((data) => ({ name: 'job', data }))
  await write('addBulk', size, async () => (await queue.addBulk(jobs)).length)
  await read('getJobs', size, async () => (await queue.getJobs(['waiting'])).length)
  await write('drain', size, () => queue.drain())
  await queue.close()
}

export const BULLMQ: Tour = {
  name: 'bullmq',
  guides: ['bullmq'],
  size: 100,
  client: (walk) => walkBullmq(walk, withBackend(createSkeinBackend) as unknown as Backend, { client: walk.client }),
  Redis: (walk, redis) => walkBullmq(walk, { Queue, Worker }, connectionOf(redis)),
}
