/** How BullMQ's classes get their client, and keep it when the cluster is replaced. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'
import { after, before, test } from 'node:test'
import { Queue, QueueEvents, withBackend } from 'bullmq'
import { Redis } from 'ioredis'
import { createSkeinBackend, createSkeinBackendFactory } from '../../../src/bullmq.ts'
import { poolClients } from '../../../src/client/bullmq/index.ts'
import { Skein } from '../../../src/index.ts'
import { startCluster, until, type TestCluster } from '../../support/cluster.testkit.ts'

let cluster: TestCluster
before(async () => void (cluster = await startCluster(1)))
after(async () => cluster.close())

test('equal options share a client until its last user has closed', async () => {
  const borrow = poolClients((options) => Skein.connect(options))
  const options = { endpoints: [...cluster.endpoints], metadata: { tenant: 'a' } }
  const [first, second] = [borrow(options), borrow(structuredClone(options))]
  options.metadata.tenant = 'b'
  const other = borrow(options)
  assert.deepEqual([second.client === first.client, other.client === first.client], [true, false])
  other.release()
  first.release()
  await second.client.put('key', 'value')
  second.release()
  await assert.rejects(second.client.get('key'), /closed/)
})

test('a bound factory serves a library that passes no connection or a Redis client', async (context) => {
  const redis = new Redis({ lazyConnect: true })
  const { Queue: Unbound } = withBackend(createSkeinBackend)
  assert.throws(() => new Unbound('bound', { connection: redis as never }), { hint: /endpoints.*Redis/ })
  const factory = createSkeinBackendFactory({ endpoints: cluster.endpoints })
  const warned = once(process, 'warning')
  const queues = [undefined, { connection: redis, streams: { events: { maxLen: 10 } } }].map(
    (options) => new Queue('bound', options as never, factory as never),
  )
  context.after(async () => Promise.all(queues.map(async (queue) => queue.close())))
  for (const queue of queues) await queue.add('job', {})
  assert.deepEqual(await Promise.all(queues.map(async (queue) => queue.count())), [2, 2])
  assert.match(String(await warned), /maxLen has no effect/)
})

test('a bound factory warns that it ignores the Redis database', async (context) => {
  const warned = once(process, 'warning')
  const factory = createSkeinBackendFactory({ endpoints: cluster.endpoints })
  const queue = new Queue('tenant', { connection: { db: 1 } }, factory as never)
  context.after(async () => queue.close())
  assert.match(String(await warned), /db 1.*prefix/)
})

test('QueueEvents follows its address to another cluster, and misses nothing there', async (context) => {
  const old = await startCluster(1)
  let target = old
  const proxy = createServer((inner) => {
    const outer = connect(Number(target.endpoints[0]?.split(':')[1]), '127.0.0.1')
    for (const [from, to] of [
      [inner, outer],
      [outer, inner],
    ] as const)
      from
        .on('error', () => undefined)
        .on('close', () => to.destroy())
        .pipe(to)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const factory = createSkeinBackendFactory({ endpoints: [`127.0.0.1:${(proxy.address() as AddressInfo).port}`] })
  const listener = new QueueEvents('moved', undefined as never, factory as never)
  const queueOn = ({ endpoints }: TestCluster): Queue =>
    new Queue('moved', undefined as never, createSkeinBackendFactory({ endpoints }) as never)
  const [first, second] = [queueOn(old), queueOn(cluster)]
  context.after(async () => {
    await Promise.all([listener.close(), second.close()])
    proxy.close()
  })
  const added: string[] = []
  listener.on('added', ({ name }) => added.push(name))
  await listener.waitUntilReady()
  await first.add('before', {})
  await until(() => added.length === 1)
  await first.close()
  // The servers date their revisions to about a second.
  const heardMs = Date.now()
  await until(() => Date.now() > heardMs + 2_000)
  await second.add('between', {})
  target = cluster
  await old.close()
  await second.add('after', {})
  await until(() => added.includes('after'))
  assert.deepEqual(added, ['before', 'between', 'after'])
})
