/**
 * Tests watches of an available space through real servers. One of the servers stops while a client watches through it.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { codecs, Skein, type AvailableChange, type AvailableSpace, type Client } from '../../src/index.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'

let cluster: TestCluster
const clients: Client[] = []
const cartsAt = (...servers: readonly number[]): AvailableSpace => {
  const endpoints = servers.map((server) => cluster.servers[server]?.address as string)
  const client = Skein.connect({ endpoints })
  clients.push(client)
  return client.space('carts', { kind: 'available' })
}

before(async () => {
  cluster = await startCluster(3)
  const client = Skein.connect({ endpoints: cluster.endpoints })
  clients.push(client)
  await client.spaces.create('carts', { kind: 'available' })
})
after(async () => {
  for (const client of clients) client.close()
  await cluster?.close()
})

async function take<T>(changes: AsyncIterator<AvailableChange<T>>, count: number): Promise<AvailableChange<T>[]> {
  const taken: AvailableChange<T>[] = []
  while (taken.length < count) {
    const step = await changes.next()
    assert.ok(step.done !== true, 'the watch has ended')
    taken.push(step.value)
  }
  return taken
}

test('a watch reports changes of every CRDT type, only for matching names', async () => {
  const [here, there] = [cartsAt(0), cartsAt(1)]
  const watch = here.watch({ prefix: 'ann' })
  await watch.started
  const changes = watch[Symbol.asyncIterator]()
  await there.set('bob').add('not watched')
  await there.set('ann').add('book')
  await there.set('ann').delete('book')
  await there.counter('anna').add(2)
  await there.register('ann').put('dark')
  await there.map('ann/profile').register('city').put('Oslo')
  // Replicas may coalesce several changes of one element.
  const found = await take(changes, 1)
  while (!JSON.stringify(found.at(-1)).includes('Oslo')) found.push(...(await take(changes, 1)))
  const last = new Map(found.map((change) => [JSON.stringify({ ...change, has: 0, value: 0, values: 0 }), change]))
  assert.deepEqual(Array.from(last.values()), [
    { type: 'set', name: 'ann', element: 'book', has: false },
    { type: 'counter', name: 'anna', value: 2 },
    { type: 'register', name: 'ann', values: ['dark'] },
    { type: 'register', name: 'city', map: 'ann/profile', values: ['Oslo'] },
  ])

  const inMap = here.map('ann/profile').watch({ name: 'city', existing: true })
  assert.deepEqual(await take(inMap[Symbol.asyncIterator](), 1), found.slice(-1))
  inMap.close()

  // Another client resumes from the token at another server, without a gap.
  await there.counter('anna').add(1)
  await take(changes, 1)
  const { token } = watch
  watch.close()
  assert.ok(token !== undefined)
  await there.counter('anna').add(1)
  const next = cartsAt(2).watch({ prefix: 'ann', after: token })
  assert.deepEqual(await take(next[Symbol.asyncIterator](), 1), [{ type: 'counter', name: 'anna', value: 4 }])
  next.close()
})

test('a slow reader applies backpressure and ends up with the latest values', async () => {
  const [here, there] = [cartsAt(0), cartsAt(1)]
  const watch = here.watch({ prefix: 'large', codec: codecs.bytes })
  await watch.started
  const large = new Uint8Array(500_000)
  for (let i = 0; i < 40; i += 4) {
    const puts = [i, i + 1, i + 2, i + 3].map(async (number) => {
      const value = large.slice()
      value[0] = number
      await there.register(`large ${number % 4}`, codecs.bytes).put(value)
    })
    await Promise.all(puts)
  }
  const newest = new Map<string, number | undefined>()
  for await (const change of watch) {
    assert.equal(change.type, 'register')
    if (change.type === 'register') newest.set(change.name, change.values[0]?.[0])
    if (newest.size === 4 && Math.min(...Array.from(newest.values(), Number)) === 36) break
  }
  assert.deepEqual(
    Array.from(newest.values()).toSorted((a, b) => Number(a) - Number(b)),
    [36, 37, 38, 39],
  )
})

test('a watch resumes at another server when its own stops', async () => {
  const both = cartsAt(2, 1)
  const watches = [both.watch({ name: 'moves' }), cartsAt(2, 0).watch({ name: 'moves' })]
  await Promise.all(watches.map(async ({ started }) => started))
  const readers = watches.map((watch) => watch[Symbol.asyncIterator]())
  const writer = cartsAt(1)
  await writer.counter('moves').add(1)
  for (const reader of readers) assert.deepEqual(await take(reader, 1), [{ type: 'counter', name: 'moves', value: 1 }])
  await new Promise<void>((resolve) => cluster.servers[2]?.running.stop(resolve))
  await writer.counter('moves').add(1)
  for (const reader of readers) assert.deepEqual(await take(reader, 1), [{ type: 'counter', name: 'moves', value: 2 }])
  for (const watch of watches) watch.close()
})

test('invalid watch options are rejected immediately', async () => {
  const carts = cartsAt(0)
  assert.throws(() => carts.watch({ name: 'a', prefix: 'b' }), { code: 'invalid-request' })
  assert.throws(() => carts.watch({ after: 'no token' }), { code: 'invalid-request' })
  await assert.rejects(carts.watch({ after: 'AAAA' }).started, { code: 'invalid-request' })
  const strong = (clients[0] as Client).space('default', { kind: 'available' })
  await assert.rejects(strong.watch().started, { code: 'space-kind' })
  await assert.rejects(
    async () => {
      for await (const _ of strong.watch());
    },
    { code: 'space-kind' },
  )
})

test('over-long names and prefixes are rejected', async () => {
  const carts = cartsAt(0, 1)
  for (const watch of [carts.watch({ prefix: 'x'.repeat(1_900) }), carts.watch({ name: 'x'.repeat(1_000_000) })]) {
    await assert.rejects(watch.started, { code: 'invalid-request', message: /bytes, the limit is 1900/ })
    await assert.rejects(watch[Symbol.asyncIterator]().next(), { code: 'invalid-request' })
  }
  const longest = carts.watch({ prefix: 'x'.repeat(1_899) })
  await longest.started
  longest.close()
})
