/** Tests how workers get their jobs, also while the servers cannot hand them out. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SkeinError } from '../../../platform/base/index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { createSimCluster, createSimulation } from '../../../lab/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { codecs, connectClient, type Client } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { queueView } from '../key-layout.ts'

const queueOf = (client: Client) => client.queue('q', codecs.text)

clusterTest(
  'each job is begun once, however many workers take jobs at the same time',
  async ({ simulation, clients }) => {
    const begun: string[] = []
    const errors: unknown[] = []
    const work = async ({ value }: { readonly value: string }): Promise<void> => {
      begun.push(value)
      await simulation.sleep(Number(value) % 7 === 0 ? 1_500 : 20)
    }
    const push = async (i: number): Promise<unknown> =>
      queueOf(clients[0]).push(`${i}`, i % 3 === 0 ? { delayMs: i * 10 } : {})
    await Promise.all(Array.from({ length: 150 }, async (_, i) => push(i)))
    const workers = clients.map((client) =>
      queueOf(client).work(work, { concurrency: 8, onError: (error) => errors.push(error) }),
    )
    while ((await queueOf(clients[0]).size()) > 0) await simulation.sleep(200)
    for (const worker of workers) await worker.stop()
    assert.deepEqual([begun.length, new Set(begun).size, errors], [150, 150, []])
  },
)

clusterTest(
  'an urgent job is found at once by a client that has just seen all others',
  async ({ clients: [ann, bob] }) => {
    const queue = queueOf(ann)
    for (const value of ['a', 'b']) await queueOf(bob).push(value)
    for (const value of ['a', 'b']) {
      const job = await queue.tryTake()
      assert.equal(job?.value, value)
    }
    await queueOf(bob).push('urgent', { priority: 9 })
    assert.equal((await queue.tryTake())?.value, 'urgent')
  },
)

clusterTest(
  'an urgent due job does not wait for the backlog of due jobs',
  async ({ simulation, clients: [ann, bob] }) => {
    await queueOf(ann).pushMany(
      Array.from({ length: 100 }, () => 'bulk'),
      { delayMs: 1_000 },
    )
    await queueOf(ann).push('urgent', { delayMs: 1_500, priority: 9 })
    await queueOf(ann).push('not due', { delayMs: 60_000, priority: 9 })
    await simulation.sleep(2_000)
    assert.equal((await queueOf(bob).take()).value, 'urgent')
    assert.equal((await queueOf(bob).take()).value, 'bulk')
  },
)

clusterTest('large delayed jobs become free in several steps', async ({ simulation, clients: [ann, bob] }) => {
  const value = 'x'.repeat(200_000)
  for (let i = 0; i < 10; i++) await queueOf(ann).push(value, { delayMs: 1_000 })
  await simulation.sleep(2_000)
  assert.equal((await queueOf(bob).take({ timeoutMs: 10_000 })).value.length, value.length)
  assert.deepEqual(await queueOf(ann).counts(), { waiting: 9, active: 1, delayed: 0, dead: 0 })
})

clusterTest(
  'a worker waits on although the history was compacted while it was cut off',
  async ({ simulation, cluster, clients: [ann, bob] }) => {
    const waiting = queueOf(ann).take()
    await simulation.sleep(2_000)
    for (const { name } of cluster.servers) simulation.partition('ann', name, { mode: 'reset' })
    await queueOf(bob).push('a')
    const { revision } = await bob.put('other', '')
    await bob.compact(revision)
    await simulation.sleep(1_000)
    for (const { name } of cluster.servers) simulation.heal('ann', name)
    const job = await waiting
    assert.equal(job.value, 'a')
    assert.equal(await codeOf(job.requeue({ delayMs: -1 })), 'invalid-request')
    assert.equal((await queueOf(bob).counts()).active, 1, 'what was refused has changed nothing')
    await job.complete()
  },
)

clusterTest('a take waits while the servers build the index of a backlog', async ({ clients: [ann], callsOf }) => {
  const jobs = queueView(ann, { codec: codecs.text, prefix: 'q/jobs/' })
  const idOf = (revision: number): string => `${String(revision).padStart(16, '0')}-${'0'.repeat(16)}`
  for (let first = 0; first < 11_000; first += 1_000) {
    const puts = Array.from({ length: 1_000 }, (_, i) => jobs.op.put(idOf(1 + first + i), `${first + i}`))
    await ann
      .txn()
      .do(...puts)
      .commit()
  }
  await jobs.put(idOf(0), 'first by key, last by age')
  const calls = await callsOf(async () => assert.equal((await queueOf(ann).tryTake())?.value, '0'))
  assert.ok(calls.filter((method) => method === 'v1.Store/Do').length > 2, calls.join())
})

test('workers report that the cluster has no time, and start once the clock is set', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { servers, endpoints } = createSimCluster(simulation, 1)
  const { clock } = servers[0]?.process ?? assert.fail()
  const lagMs = 30 * 365 * 86_400_000
  clock.jumpWall(-lagMs)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('ann').world, { endpoints })
    const [ordinary, limited] = [queueOf(client), client.queue('limited', codecs.text)]
    await limited.configure({ concurrency: 1 })
    for (const queue of [ordinary, limited]) {
      await queue.push('a')
      await assert.rejects(queue.tryTake(), { code: 'no-cluster-time', hint: /Set the clocks/ })
    }
    const seen: string[] = []
    const onError = (error: unknown): void => void seen.push((error as SkeinError).code)
    const worker = ordinary.work(async ({ value }) => void seen.push(value), { onError })
    await simulation.sleep(8_000)
    clock.jumpWall(lagMs)
    await simulation.sleep(2_000)
    assert.deepEqual(seen, ['no-cluster-time', 'a'])
    await worker.stop()
    client.close()
  })
})

clusterTest('a job that a client has claimed by itself is free once that lease expires', async (scene) => {
  const [ann, bob] = scene.clients
  const id = await queueOf(ann).push('a')
  await bob.put(`q/claims/${id}`, 'own', { lease: await bob.grantLease(15) })
  assert.equal(await queueOf(ann).tryTake(), undefined)
  scene.simulation.partition('bob', 'S1', { mode: 'reset' })
  assert.equal((await queueOf(ann).take({ timeoutMs: 30_000 })).value, 'a')
})

clusterTest('a job completes although the next claim is refused', async ({ simulation, cluster, clients: [ann] }) => {
  for (const value of ['first', 'second']) await queueOf(ann).push(value, { id: value })
  for (const name of ['root', 'eve']) await ann.users.add(name, 'password')
  await ann.users.grant('root', 'root')
  for (const role of ['whole', 'part']) await ann.users.roles.add(role)
  await ann.users.roles.allow('whole', 'readwrite', { prefix: 'q/' })
  await ann.users.roles.allow('part', 'readwrite', { key: 'q/a', rangeEnd: 'q/t' })
  for (const role of ['whole', 'part']) await ann.users.grant('eve', role)
  await ann.users.enable()
  const connect = (username: string): Client =>
    connectClient(simulation.process(username).world, {
      endpoints: cluster.endpoints,
      auth: { username, password: 'password' },
    })
  const [root, eve] = [connect('root'), connect('eve')]
  const failed = new Set<string | undefined>()
  const worker = queueOf(eve).work(async () => root.users.revoke('eve', 'whole'), {
    onError: (_error, id) => failed.add(id),
  })
  await simulation.sleep(5_000)
  await worker.stop()
  assert.deepEqual([...failed], [undefined])
  assert.deepEqual(await queueOf(root).counts(), { waiting: 1, active: 0, delayed: 0, dead: 0 })
  for (const client of [root, eve]) client.close()
})
