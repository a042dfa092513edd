/** The steady loads of the scenario `ageing`. Each cycle leaves the live data as it was, once its TTLs have expired. */
import { openBackend, type SkeinBackend } from '../../../client/bullmq/index.ts'
import type { Client, JobQueue } from '../../../client/index.ts'

export type Cycle = {
  readonly client: Client
  /** Unique in a run, and ascending. */
  readonly id: number
  readonly wallMs: () => number
  readonly connect: () => Client
}

export const YEAR_SECONDS: number = 365 * 86_400
/** The prefix of all that the loads leave behind on purpose, which the teardown deletes. */
export const KEPT = 'kept-'

export async function prepareLoads(client: Client): Promise<void> {
  await client.spaces.create('carts', { kind: 'available' })
  await client.spaces.createSharded('users')
  await client.buckets.create('files')
  // A new queue searches a fixed number of the latest changes, so the first round needs as many as the last.
  const rows = client.with({ prefix: `${KEPT}rows/` })
  await client.writeMany(Array.from({ length: 2_000 }, (_, i) => rows.op.put(`${i}`, i)))
  await client.queue(`${KEPT}grouped`).configure({ groups: { concurrency: 1 }, keepDone: '2s' })
}

/** Works until one job has completed or is dead. */
async function workOne<T>(
  queue: JobQueue<T>,
  handler: Parameters<JobQueue<T>['work']>[0] = async () => undefined,
): Promise<void> {
  let onFinished: (() => void) | undefined
  const worker = queue.work(handler, {
    onError: () => undefined,
    onEvent: ({ type }) => (type === 'completed' || type === 'dead' ? onFinished?.() : undefined),
  })
  await new Promise<void>((resolve) => (onFinished = resolve))
  await worker.stop()
}

export const LOADS: Readonly<Record<string, (cycle: Cycle) => Promise<unknown>>> = {
  async 'open orders'({ client, id }) {
    const open = client.with({ prefix: 'open/' })
    await client.writeMany(Array.from({ length: 10 }, (_, i) => open.op.put(`${id}-${i}`, i)))
    await open.scan({ limit: 10 }).all()
    await open.scan({ limit: 20, reverse: true }).all()
    await client.deleteRange({ prefix: 'open/' })
  },
  async transact({ client, id }) {
    const tenant = client.with({ prefix: `tenant/${id}/` })
    await client.transact(async (tx) => tx.do(tenant.op.put('a', (await tx.get(tenant, 'a')) ?? 1)))
    await tenant.delete('a')
  },
  'computed TTL': async ({ client, id }) => client.put(`${KEPT}token`, '', { ttlSeconds: YEAR_SECONDS - id }),
  lock: async ({ client, id }) => (await client.lock(`order/${id}`)).release(),
  election: async ({ client, id }) => (await client.election(`leader/${id}`).campaign('me')).resign(),
  'rate limit': async ({ client, id }) => client.rateLimiter('logins', { limit: 5, windowMs: 500 }).take(`${id}`),
  counter: async ({ client, id }) => client.counter(`hits/${id}`).add(1, { ttlSeconds: 2 }),
  async watch({ client, id }) {
    const config = client.with({ prefix: 'config/' })
    const { revision } = await config.put(`${id}`, id)
    for await (const _ of config.watch({ key: `${id}`, startRevision: revision })) break
    await config.delete(`${id}`)
  },
  async 'queue per import'({ client, id }) {
    const queue = client.queue(`import-${id}`)
    await queue.push('first', { attempts: 2 })
    await workOne(queue)
  },
  async 'grouped job'({ client, id }) {
    const queue = client.queue(`${KEPT}grouped`)
    await queue.push('job', { id: `j${id}`, group: `g${id}`, delayMs: 5 })
    await queue.counts()
    await workOne(queue)
  },
  async schedule({ client, id }) {
    const queue = client.queue(`${KEPT}ticking`)
    await queue.schedules.set(`s${id}`, { everyMs: 1_000 }, 'tick')
    await workOne(queue)
    await queue.schedules.delete(`s${id}`)
  },
  async steps({ client }) {
    const queue = client.queue('runs')
    await queue.push('run')
    await workOne(queue, async (job) => {
      await job.step('a', () => 1)
      await job.sleep('b', 5)
    })
  },
  async bullmq({ client, id, wallMs }) {
    const host = { applicationMs: wallMs, loadBullmq: () => undefined, borrow: () => ({ client, release() {} }) }
    const backend = openBackend(host, 'mails', { connection: { client }, prefix: `${KEPT}bull` }, {})
    const job = { name: 'mail', data: '{}', opts: {}, timestamp: wallMs() }
    await backend.addJob(job as Parameters<SkeinBackend['addJob']>[0], `j${id}`)
    await backend.moveToActive('token')
    await backend.moveToCompleted(
      { id: `j${id}` } as Parameters<SkeinBackend['moveToCompleted']>[0],
      '',
      true,
      'token',
      false,
    )
    await backend.close()
  },
  async 'short-lived client'({ client, connect }) {
    await client.queue('batch').push('x'.repeat(2_000))
    const own = connect()
    await (await own.queue('batch').take({ ttlSeconds: 2 })).complete()
    own.close()
  },
  async crdt({ client, id }) {
    const carts = client.space('carts', { kind: 'available' })
    await carts.register(`r${id}`).put('x', { ttlSeconds: 1 })
    await carts.counter('visits').add(1)
  },
  async shard({ client, id }) {
    const users = client.space('users', { kind: 'sharded' })
    await users.put(`${id}/name`, 'x')
    await users.delete(`${id}/name`)
  },
  async object({ client, id }) {
    await client.bucket('files').put(`${id}`, new Uint8Array(2_000))
    await client.bucket('files').delete(`${id}`)
  },
}
