/** The life cycle of embedded servers, through `Skein.start` in the simulator. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Skein, type EmbeddedServer, type ServerEvent, type SkeinError, type StartOptions } from '../../src/index.ts'
import { lab, type Scene } from '../../src/lab.ts'

type Instances = {
  readonly world: Scene
  readonly events: readonly ServerEvent[]
  /** Starts S`number`. Another `dataDirectory` stands for a lost disk. */
  readonly start: (number: number, options?: Partial<StartOptions>) => Promise<EmbeddedServer>
  /** Starts S1 to S`count`, and waits for the feature level. */
  readonly startAll: (count?: number) => Promise<[EmbeddedServer, EmbeddedServer, EmbeddedServer, ...EmbeddedServer[]]>
}

const addressOf = (number: number): string => `127.0.0.1:${7700 + number}`

function simulated(name: string, founders: number, body: (instances: Instances) => Promise<void>): void {
  const cluster = Array.from({ length: founders }, (_, i) => ({ name: `S${i + 1}`, address: addressOf(i + 1) }))
  const scenario = async (world: Scene): Promise<void> => {
    const events: ServerEvent[] = []
    const start: Instances['start'] = async (number, options) => {
      const own = { name: `S${number}`, listen: addressOf(number), dataDirectory: `data/${number}` }
      const members = options?.join === undefined && { cluster }
      return Skein.start({ ...own, ...members, clusterKey: new Uint8Array(32), ...options }, (event) => {
        assert.doesNotThrow(() => JSON.stringify(event))
        events.push(event)
      })
    }
    const startAll: Instances['startAll'] = async (count = founders) => {
      const servers = await Promise.all(Array.from({ length: count }, async (_, i) => start(i + 1)))
      await Promise.all(servers.map(async (server) => server.ready({ featureLevel: count === founders })))
      // Until every server has published its instance id.
      await world.sleep(1_500)
      return servers as Awaited<ReturnType<Instances['startAll']>>
    }
    await body({ world, events, start, startAll })
  }
  test(name, () => lab.simulate(scenario, { seeds: 1, limitMs: 400_000 }))
}

const warningsIn = (events: readonly ServerEvent[]): string =>
  events.flatMap((event) => (event.type === 'warning' ? [event.message] : [])).join('\n')

async function untilReady({ world }: Pick<Instances, 'world'>, server: EmbeddedServer): Promise<void> {
  while (!(await server.readiness()).isReady) await world.sleep(100)
}

simulated('ready can wait for the feature level, and says for whom', 3, async ({ start }) => {
  const [first] = await Promise.all([start(1), start(2)])
  await assert.rejects(first.ready({ featureLevel: true, timeoutMs: 3_000 }), {
    code: 'timed-out',
    message: /S3/,
  })
  await start(3)
  await first.ready({ featureLevel: true })
  await first.client.queue('mails').configure({ defaults: { attempts: 3 } })
})

simulated('every instance runs the same set-up at once, and again', 3, async ({ start }) => {
  const auth = { username: 'root', password: 'secret' }
  const ifNotExists = true
  const servers = await Promise.all([1, 2, 3].map(async (number) => start(number, { client: { auth } })))
  const setUp = async (server: EmbeddedServer): Promise<void> => {
    const { client } = server
    await server.ready({ featureLevel: true })
    await client.users.add('root', auth.password, { ifNotExists })
    await client.users.grant('root', 'root')
    await client.users.enable()
    await client.users.roles.add('app', { ifNotExists })
    await client.users.roles.allow('app', 'readwrite', { prefix: 'mails/' })
    await client.users.add('app', 'secret', { ifNotExists })
    await client.users.grant('app', 'app')
    await client.buckets.create('documents')
    await client.buckets.allow('documents', 'app', 'readwrite')
    await client.queue('mails').configure({ defaults: { attempts: 3 } })
    await client.queue('mails').schedules.set('digest', '0 6 * * *', {})
    assert.equal((await client.spaces.create('carts', { kind: 'available', ifNotExists })).kind, 'available')
    assert.equal((await client.spaces.createSharded('users', { splits: ['m/'], ifNotExists })).length, 2)
    await client.spaces.allow('users', 'app', 'readwrite')
  }
  for (let round = 0; round < 2; round++) await Promise.all(servers.map(setUp))
  const { client } = servers[0] ?? assert.fail()
  await assert.rejects(client.spaces.create('users', { ifNotExists }), { code: 'space-exists', message: /is sharded/ })
  await assert.rejects(client.spaces.createSharded('users'), { code: 'space-exists' })
  await assert.rejects(client.users.add('root', 'other'), { code: 'invalid-request' })
  await assert.rejects(client.users.add('', 'other', { ifNotExists }))
  await assert.rejects(start(1, { client: { timeoutMs: -1 } }), /timeoutMs must be above 0/)
})

simulated('servers that keep the quorum stop one at a time, and others warn', 3, async (it) => {
  const [first, second, third] = await it.startAll()
  const stops = [first, second].map(async (server) => server.stop({ keepQuorum: true }).then(() => server))
  const stopped = await Promise.race(stops)
  assert.deepEqual(await stopped.readiness(), { isReady: false, reason: 'stopping' })
  await assert.rejects(third.stop({ keepQuorum: true, timeoutMs: 15_000 }), {
    code: 'timed-out',
    message: /default would have no quorum/,
  })
  await third.client.put('a', 'b')
  await it.start(stopped === first ? 1 : 2)
  await Promise.all(stops)
  assert.equal(warningsIn(it.events), '')
  await third.stop()
  assert.match(warningsIn(it.events), /the stop of S3 leaves default without a quorum/)
})

simulated('an instance that has lost its disk says so, and replaces itself if it may', 3, async (it) => {
  let [first, , third] = await it.startAll()
  await first.client.put('a', 'b')
  await first.client.spaces.create('orders')
  await first.client.spaces.create('carts', { kind: 'available' })
  await third.stop()
  third = await it.start(3, { dataDirectory: 'empty' })
  await assert.rejects(third.ready(), { code: 'wrong-instance', hint: /replaceLostDisk/ })
  await third.stop()
  await assert.rejects(it.start(3, { dataDirectory: 'empty' }), { code: 'wrong-instance' })
  // On the directory of the failed start, on a new one, and with `join`.
  for (const options of [
    { dataDirectory: 'empty' },
    { dataDirectory: 'new' },
    { dataDirectory: 'joins', join: [addressOf(1)] },
  ]) {
    third = await it.start(3, { ...options, replaceLostDisk: true })
    await third.ready()
    await untilReady(it, third)
    assert.equal((await third.client.range({ key: 'a' })).count, 1)
    while ((await first.client.memberList()).members.length > 3) await it.world.sleep(500)
    await third.stop()
  }
  await untilReady(it, await it.start(3, { dataDirectory: 'joins' }))
  assert.equal(it.events.filter(({ type }) => type === 'removed').length, 1)
})

simulated('a replacement takes neither a running member’s place nor an only replica', 3, async (it) => {
  const [first, , third] = await it.startAll()
  const twin = { dataDirectory: 'twin', listen: addressOf(9), join: [addressOf(1)], replaceLostDisk: true }
  await assert.rejects(it.start(3, twin), { code: 'wrong-instance', message: /still reachable/ })
  for (const name of ['a', 'b', 'c']) await first.client.spaces.create(name, { replicas: 1 })
  await third.stop()
  const empty = await it.start(3, { dataDirectory: 'empty', replaceLostDisk: true })
  await assert.rejects(empty.ready(), { code: 'wrong-instance', message: /only replica/ })
  await untilReady(it, await it.start(3))
})

for (const [name, isReplaced] of [
  ['two empty instances start no cluster beside a founder', false],
  ['two empty instances start no cluster beside a replacement', true],
] as const)
  simulated(name, 3, async (it) => {
    const [first, second, third] = await it.startAll()
    await first.client.put('a', 'b')
    if (isReplaced) {
      await third.stop()
      const replacement = await it.start(3, { dataDirectory: 'new', replaceLostDisk: true })
      await replacement.ready()
      await untilReady(it, replacement)
    }
    for (const server of [first, second]) await server.stop()
    const startEmpty = async (number: number) =>
      (await it.start(number, { dataDirectory: `empty/${number}`, replaceLostDisk: number === 1 })).ready()
    await Promise.all([1, 2].map(async (number) => assert.rejects(startEmpty(number), { code: 'wrong-instance' })))
    const restarted = await it.start(1)
    await restarted.ready()
    assert.equal((await restarted.client.range({ key: 'a' })).count, 1)
  })

simulated('empty founders start no cluster beside the members that joined', 3, async (it) => {
  const founders = await it.startAll()
  await founders[0].client.put('a', 'b')
  await untilReady(it, await it.start(4, { join: [addressOf(1)] }))
  for (const server of founders) await server.stop()
  await it.world.sleep(10_000)
  const empty = await Promise.all([1, 2, 3].map(async (one) => it.start(one, { dataDirectory: `empty/${one}` })))
  await it.world.sleep(5_000)
  for (const server of empty) await assert.rejects(server.ready(), { code: 'wrong-instance' })
  const [first] = await it.startAll()
  assert.equal((await first.client.range({ key: 'a' })).count, 1)
})

simulated('a directory with data stays usable after an empty one has run in its place', 3, async (it) => {
  const servers = await it.startAll()
  await servers[0].client.put('a', 'b')
  for (const server of servers) await server.stop()
  const unmounted = await Promise.all(
    [2, 3].map(async (number) => it.start(number, { dataDirectory: `unmounted/${number}` })),
  )
  for (const server of unmounted) await assert.rejects(server.ready({ timeoutMs: 5_000 }), { code: 'timed-out' })
  for (const server of unmounted) await server.stop()
  const [first] = await it.startAll()
  assert.equal((await first.client.range({ key: 'a' })).count, 1)
})

simulated('two replacements at once do not give up both replicas of a space', 5, async (it) => {
  const servers = await it.startAll()
  const { replicas } = await servers[0].client.spaces.create('carts', { kind: 'available', replicas: 2 })
  await it.world.sleep(5_000)
  const hosts = servers.filter((server) => replicas.some(({ memberId }) => memberId === server.status().memberId))
  assert.equal(hosts.length, 2)
  for (const server of hosts) await server.stop()
  await it.world.sleep(10_000)
  const replace = async (server: EmbeddedServer) => {
    const number = servers.indexOf(server) + 1
    const empty = await it.start(number, { dataDirectory: `empty/${number}`, replaceLostDisk: true })
    await assert.rejects(empty.ready(), { code: 'wrong-instance', message: /no replica of carts is reachable/ })
  }
  await Promise.all(hosts.map(replace))
})

simulated('stop ends a replacement that waits for a quorum', 3, async (it) => {
  const [first, , third] = await it.startAll()
  await third.stop()
  const empty = await it.start(3, { dataDirectory: 'empty', replaceLostDisk: true })
  while (!warningsIn(it.events).includes('joins as a new member')) await it.world.sleep(1)
  await first.stop()
  await it.world.sleep(3_000)
  await empty.stop()
  await it.start(1)
  await (await it.start(3, { dataDirectory: 'empty', replaceLostDisk: true })).ready()
})

simulated('stop cancels a leave, and an instance that has left does not return as a replacement', 4, async (it) => {
  const [first, , , fourth = assert.fail()] = await it.startAll()
  await first.client.spaces.create('orders', { replicas: 4 })
  const leaving = assert.rejects(fourth.leave(), { code: 'cancelled' })
  await fourth.stop()
  await leaving
  assert.deepEqual((await first.client.spaces.drain()).drained, [])
  const restarted = await it.start(4)
  await untilReady(it, restarted)
  await restarted.leave()
  const empty = await it.start(4, { dataDirectory: 'empty', replaceLostDisk: true })
  await assert.rejects(empty.ready(), { code: 'member-removed' })
  assert.equal((await first.client.memberList({ linearizable: true })).members.length, 3)
})

simulated('three of six members leave at once, and every shard keeps its data', 6, async (it) => {
  const [first, , , ...leaving] = await it.startAll()
  await first.client.spaces.createSharded('users', { splits: ['g/', 'n/', 't/'] })
  const users = first.client.space('users', { kind: 'sharded' })
  const keys = ['a/1', 'h/1', 'o/1', 'u/1']
  for (const key of keys) await users.put(key, key)
  await Promise.all(leaving.map(async (server) => server.leave()))
  assert.equal((await first.client.memberList({ linearizable: true })).members.length, 3)
  for (const key of keys) assert.notEqual(await users.get(key), undefined)
  assert.deepEqual(
    it.events.filter(({ type }) => type === 'removed' || type === 'warning'),
    [],
  )
  await assert.rejects(
    it.start(4),
    ({ code, hint }: SkeinError) => code === 'member-removed' && !hint.includes('skein '),
  )
})

simulated('a leave that is refused or cancelled leaves the member as it was', 3, async (it) => {
  const [first, second, third] = await it.startAll()
  await first.client.spaces.create('orders')
  await third.stop()
  await it.world.sleep(3_000)
  await assert.rejects(second.leave(), { code: 'unhealthy-cluster' })
  await assert.rejects(second.leave({ signal: AbortSignal.abort() }), { code: 'cancelled' })
  assert.deepEqual((await second.client.spaces.drain()).drained, [])
  assert.equal((await second.readiness()).isReady, true)
})

simulated('a failed leave says so if it cannot undo its drain', 4, async (it) => {
  const [first, second, third, fourth = assert.fail()] = await it.startAll()
  await first.client.spaces.create('orders', { replicas: 4 })
  const leaving = assert.rejects(fourth.leave({ timeoutMs: 5_000 }), {
    message: /S4 may still be drained/,
    hint: /member undrain S4/,
  })
  while ((await first.client.spaces.drain()).drained.length === 0) continue
  await Promise.all([second.stop(), third.stop()])
  await leaving
})

simulated('the last member cannot leave, and a used cluster awaits no restore', 1, async ({ start }) => {
  const server = await start(1, { awaitRestore: true })
  await assert.rejects(server.leave(), { code: 'not-enough-started' })
  await assert.rejects(server.ready({ timeoutMs: 1_000 }), { code: 'timed-out', message: /no restore has begun/ })
  assert.equal((await server.readiness()).isReady, false)
  await server.client.put('a', 'b')
  await assert.rejects(server.ready(), { code: 'already-exists', hint: /awaitRestore/ })
})
