/** Server-side job dispatch with a full quota, with auth, and after a snapshot or restore. */
import assert from 'node:assert/strict'
import { concatBytes, FLOOR_LEVEL, SkeinError, type Result } from '../../../platform/base/index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { codecs, connectClient, type Client, type ClientOptions } from '../../../client/index.ts'
import { startServer } from '../../../server/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { restoreServer, type RunningServer } from '../index.ts'
import { SMALL, clusterTest, type ClusterTest } from '../scenario.testkit.ts'

type Called = { readonly client: Client; readonly calls: Map<string, number> }

function open(it: ClusterTest, endpoints: readonly string[], auth?: ClientOptions['auth']): Called {
  const calls = new Map<string, number>()
  const client = connectClient(it.simulation.process('worker').world, {
    endpoints,
    ...(auth && { auth }),
    onCall: ({ method }) => void calls.set(method, (calls.get(method) ?? 0) + 1),
  })
  return { client, calls }
}

/** Waits until server-side job dispatch is enabled. */
async function ready(it: ClusterTest): Promise<void> {
  await it.leader()
  await it.until('the level is reached', () =>
    it.cluster.servers.every((server) => (server.running?.status().level ?? 0) >= FLOOR_LEVEL),
  )
  await it.simulation.sleep(2_000)
}

/** Claims and completes all ready jobs, and returns their values. */
async function drain({ client }: Called, name = 'mails'): Promise<string[]> {
  const queue = client.queue(name, codecs.text)
  const values: string[] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    values.push(job.value)
    await job.complete()
  }
  return values
}

async function push({ client }: Called, values: readonly string[]): Promise<void> {
  for (const value of values) await client.queue('mails', codecs.text).push(value)
}

clusterTest(
  'a full store hands out jobs until its queue is empty',
  { server: { ...SMALL, quotaBytes: 200_000 } },
  async (it) => {
    await ready(it)
    const pusher = open(it, it.cluster.endpoints)
    const values = Array.from({ length: 30 }, (_, i) => `${i}`)
    await push(pusher, values)
    let code = 'ok'
    for (let i = 0; code === 'ok' && i < 1_000; i++) code = await codeOf(pusher.client.put(`k${i}`, 'x'.repeat(1_000)))
    assert.equal(code, 'quota-exceeded')
    assert.equal(await codeOf(pusher.client.grantLease(60)), 'quota-exceeded')
    const worker = open(it, it.cluster.endpoints)
    const done: string[] = []
    const errors: unknown[] = []
    const work = worker.client
      .queue('mails', codecs.text)
      .work(async ({ value }) => void done.push(value), { onError: (error) => errors.push(error) })
    await it.until('all jobs are done', () => done.length === values.length)
    await work.stop()
    assert.deepEqual([done, errors], [values, []])
    assert.equal(await worker.client.queue('mails', codecs.text).size(), 0)
    for (const { client } of [pusher, worker]) client.close()
  },
)

/** Writes until the quota is exceeded. */
async function fill({ client }: Called): Promise<void> {
  for (let i = 0; i < 1_000; i++) {
    const code = await codeOf(client.put(`k${i}`, 'x'.repeat(1_000)))
    if (code === 'quota-exceeded') return
  }
  assert.fail('the store does not get full')
}

clusterTest(
  'a job that fails in a full store blocks no others, and is retried there (DISK-3)',
  { server: { ...SMALL, quotaBytes: 200_000 } },
  async (it) => {
    await ready(it)
    const { client, calls } = open(it, it.cluster.endpoints)
    const queue = client.queue('mails', codecs.text)
    for (const value of ['bad', 'given back', 'good']) await queue.push(value, { attempts: 5 })
    await fill({ client, calls })
    const seen: string[] = []
    const errors: string[] = []
    const worker = queue.work(
      async (job) => {
        seen.push(`${job.value} ${job.attempt}`)
        if (job.value === 'bad' && job.attempt === 1) throw new Error('no such address')
        if (job.value === 'given back' && seen.length === 2) await job.requeue()
      },
      { onError: (error) => errors.push(error instanceof SkeinError ? error.code : (error as Error).message) },
    )
    await it.until('all are done', () => seen.length === 5)
    assert.deepEqual(seen, ['bad 1', 'given back 1', 'given back 1', 'good 1', 'bad 2'])
    assert.deepEqual(errors, ['no such address'])
    await worker.stop()
    client.close()
  },
)

clusterTest('claiming jobs needs read and write permission on the whole queue', {}, async (it) => {
  await ready(it)
  const root = open(it, it.cluster.endpoints, { username: 'root', password: 'secret' })
  const { users } = open(it, it.cluster.endpoints).client
  await users.add('root', 'secret')
  await users.grant('root', 'root')
  const permissions = {
    all: ['readwrite', 'mails/'],
    reads: ['read', 'mails/'],
    part: ['readwrite', 'mails/jobs/'],
  } as const
  for (const [name, [right, prefix]] of Object.entries(permissions)) {
    await users.add(name, 'secret')
    await users.roles.add(name)
    await users.roles.allow(name, right, { prefix })
    await users.grant(name, name)
  }
  await users.enable()
  await push(root, ['a', 'b'])
  for (const name of ['reads', 'part']) {
    const called = open(it, it.cluster.endpoints, { username: name, password: 'secret' })
    assert.equal(await codeOf(drain(called)), 'permission-denied', name)
    called.client.close()
  }
  const all = open(it, it.cluster.endpoints, { username: 'all', password: 'secret' })
  assert.deepEqual(await drain(all), ['a', 'b'])
  assert.ok((all.calls.get('v1.Store/Do') ?? 0) > 0)
  assert.equal(await codeOf(drain(all, 'others')), 'permission-denied')
  await root.client.users.disable()
  for (const { client } of [root, all]) client.close()
})

clusterTest('a server that got its state by a snapshot hands out the same jobs as the others', {}, async (it) => {
  await ready(it)
  const worker = open(it, it.cluster.endpoints)
  await push(worker, ['a', 'b'])
  assert.deepEqual(await drain(worker), ['a', 'b'])
  const [behind] = (await it.followers()) as [SimServer]
  behind.crash()
  const leader = await it.leader()
  await push(worker, ['c', 'd', 'e'])
  const held = await worker.client.queue('mails', codecs.text).take()
  assert.equal(held.value, 'c')
  for (let i = 0; i < 4; i++) {
    await it.fill(leader, 100, 200)
    await it.simulation.sleep(400)
  }
  behind.start()
  const isLevel = (): boolean => new Set(it.cluster.servers.map((one) => one.running?.status().revision)).size === 1
  await it.until('it has caught up', isLevel)
  assert.equal(it.count('snapshot-sent', { success: true }), 1)
  await held.requeue()
  assert.deepEqual(await drain(worker), ['c', 'd', 'e'])
  await it.until('all are level', isLevel)
  const hashes = it.cluster.endpoints.map(async (one) => (await worker.client.maintenance.hashKv(one, 0)).hash)
  assert.equal(new Set(await Promise.all(hashes)).size, 1)
  worker.client.close()
})

clusterTest('a restored cluster hands out the jobs of its backup', {}, async (it) => {
  await ready(it)
  const before = open(it, it.cluster.endpoints)
  await push(before, ['a', 'b', 'c', 'd'])
  const queue = before.client.queue('mails', codecs.text)
  await (await queue.take()).complete()
  const held = await queue.take({ ttlSeconds: 5 })
  const parts: Uint8Array[] = []
  for await (const { bytes } of before.client.maintenance.snapshot()) parts.push(bytes)
  await held.complete()

  const { world } = it.simulation.process('restored')
  const cluster = [{ name: 'restored', address: 'restored:2379' }]
  const common = { name: 'restored', dataDirectory: 'data', cluster, clusterToken: 'new', engine: 'memory' } as const
  await new Promise((done) => world.disk.replace('backup', [concatBytes(parts)], done))
  const made = await new Promise<Result<unknown>>((done) => restoreServer(world, { ...common, file: 'backup' }, done))
  assert.ok(made.ok)
  const options = { ...common, listen: 'restored:2379', clusterKey: new Uint8Array(32), insecure: true }
  const started = await new Promise<Result<RunningServer>>((done) => startServer(world, options, () => undefined, done))
  assert.ok(started.ok)
  await it.simulation.sleep(3_000)
  const after = open(it, ['restored:2379'])
  const now = await drain(after)
  // This job's worker is gone, so wait for its lease to expire.
  await it.simulation.sleep(30_000)
  assert.deepEqual([now, await drain(after)], [['c', 'd'], ['b']])
  assert.ok((after.calls.get('v1.Store/Do') ?? 0) >= 4)
  for (const { client } of [before, after]) client.close()
  await new Promise<void>((done) => started.value.stop(done))
})
