/** Delayed and grouped jobs stay in segments, and no call of the queue shows it. */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import { codecs, connectClient, type Client, type JobQueue, type JobState } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { numbers, queueOf, workOff } from './workers.testkit.ts'

const HOUR = { delay: '1h' } as const
const ORDERED = { groups: { concurrency: 1 } } as const

const countOf = async (client: Client, section: string): Promise<number> =>
  (await client.range({ prefix: `q/${section}/`, countOnly: true })).count

const now = async (client: Client): Promise<number> => (await client.historyBounds()).newestRevision

/** Starts automatic packing. */
async function packedQueue(client: Client): Promise<JobQueue<string>> {
  assert.equal(await queueOf(client).tryTake(), undefined)
  return queueOf(client)
}

async function valuesOf(queue: JobQueue<string>, state: JobState): Promise<string> {
  const values: unknown[] = []
  for await (const { value } of queue.list({ state })) values.push(value)
  return values.join(' ')
}

async function drain(queue: JobQueue<string>): Promise<string> {
  const values: string[] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    values.push(job.value)
    await job.complete()
  }
  return values.join(' ')
}

clusterTest('packed delayed jobs are counted, listed and run in the order of their times', async (scene) => {
  const [ann] = scene.clients
  const queue = await packedQueue(ann)
  const [late = ''] = await queue.pushMany(['c', 'd'], { delay: '3s', attempts: 2 })
  await queue.push('b', { id: 'own', delay: '2s' })
  await queue.push('a', { at: new Date(scene.simulation.process('ann').world.clock.wallMs() + 1_000) })
  assert.deepEqual([await countOf(ann, 'segments'), await countOf(ann, 'later')], [2, 1])
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 4, dead: 0 })
  assert.deepEqual([await valuesOf(queue, 'delayed'), await valuesOf(queue, 'waiting')], ['a b c d', ''])
  const job = await queue.get(late)
  assert.ok(job?.state === 'delayed' && job.maxAttempts === 2)
  assert.ok(Math.abs((job.atMs ?? 0) - (job.pushedMs ?? 0) - 3_000) <= 1)
  assert.deepEqual([await queue.size(), await queue.waitingSince(), await drain(queue)], [0, undefined, ''])
  await scene.simulation.sleep(3_500)
  await queue.push('first')
  assert.equal(await drain(queue), 'first a b c d')
})

clusterTest('an idle worker starts a packed delayed job on time', async (scene) => {
  const { simulation, clients } = scene
  const queue = await packedQueue(clients[0])
  const pushedMs = simulation.nowMs
  await queue.pushMany(['2300', '1200'], { each: (value) => ({ delayMs: Number(value) }) })
  const lateMs: number[] = []
  await workOff(scene, async ({ value }) => void lateMs.push(simulation.nowMs - pushedMs - Number(value)))
  assert.ok(lateMs.length === 2 && lateMs.every((ms) => ms > -5 && ms < 50), lateMs.join())
})

clusterTest('packed delayed and grouped jobs can be promoted, cancelled and purged', async ({ clients: [ann] }) => {
  const queue = await packedQueue(ann)
  const delayed = await queue.pushMany(numbers(8), HOUR)
  const grouped = await queue.pushMany(['g0', 'g1', 'g2', 'g3', 'g4'], { group: 'g' })
  const [d, g] = [(i: number) => delayed[i] ?? '', (i: number) => grouped[i] ?? '']
  assert.deepEqual(
    [await queue.promote(d(3)), await queue.promote(d(3)), await queue.promote(g(0))],
    [true, false, false],
  )
  assert.deepEqual([await queue.cancel(d(0)), await queue.cancel(d(0)), await queue.cancel(g(1))], [true, false, true])
  const changes = [d(1), d(2), g(2), g(3)].map((id) => queue.op.cancel(id))
  const { results } = await ann
    .txn()
    .do(...changes, queue.op.promote(d(4)), queue.op.promote(d(5)))
    .commit()
  assert.deepEqual(results, [true, true, true, true, true, true])
  assert.deepEqual([await valuesOf(queue, 'waiting'), await valuesOf(queue, 'delayed')], ['3 4 5 g0 g4', '6 7'])
  assert.equal(await queue.purge(), 7)
  assert.deepEqual([await queue.counts(), await queue.groups()], [{ waiting: 0, active: 0, delayed: 0, dead: 0 }, []])
})

clusterTest(
  'a packed job keeps the slot of its group through a failure, a requeue and a lost worker',
  async (scene) => {
    const [ann] = scene.clients
    await queueOf(ann).configure(ORDERED)
    const queue = await packedQueue(ann)
    const [id = ''] = await queue.pushMany(['1', '2'], { group: 'g', backoffMs: 1_000 })
    await queue.push('3', { group: 'g', id: 'own' })
    await queue.push('4', { group: 'g' })
    await queue.take()
    const active = await queue.get(id)
    assert.ok(active?.state === 'active' && (await countOf(ann, 'claims')) === 0)
    assert.deepEqual(await queue.groups(), [{ name: 'g', waiting: 3, active: 1, delayed: 0, blockedBy: 'concurrency' }])
    assert.equal(await queueOf(scene.clients[1]).tryTake(), undefined)
    await ann.revokeLease(active.lease)
    const again = await queueOf(scene.clients[1]).take()
    assert.deepEqual([again.value, again.attempt, again.group], ['1', 2, 'g'])
    await again.requeue()
    await drain(queue).then((values) => assert.equal(values, '1 2 3 4'))

    await queue.pushMany(['5', '6'], { group: 'g', backoffMs: 1_000 })
    await (await queue.take()).fail('no')
    assert.equal(await drain(queue), '')
    await scene.simulation.sleep(1_500)
    assert.equal(await drain(queue), '5 6')
  },
)

clusterTest('packed delayed and grouped jobs keep their own attempts, or get the queue’s', async (scene) => {
  const [ann] = scene.clients
  await queueOf(ann).configure({ defaults: { attempts: 2, backoffMs: 0 } })
  const queue = await packedQueue(ann)
  for (const [name, place] of Object.entries({ delayed: { delayMs: 100 }, grouped: { group: 'g' } })) {
    await queue.push(`${name}, default`, place)
    await queue.push(`${name}, own`, { ...place, attempts: 4 })
  }
  assert.equal(await countOf(ann, 'segments'), 4)
  const attempts: Record<string, number> = {}
  await workOff(scene, async ({ value }) => {
    attempts[value] = (attempts[value] ?? 0) + 1
    throw new Error('no')
  })
  assert.deepEqual(attempts, { 'delayed, default': 2, 'delayed, own': 4, 'grouped, default': 2, 'grouped, own': 4 })
})

clusterTest('a priority overtakes the packed jobs of its group', async ({ clients: [ann] }) => {
  await queueOf(ann).configure(ORDERED)
  const queue = await packedQueue(ann)
  await queue.pushMany(['b', 'low', 'a', 'c'], {
    group: 'g',
    each: (value) => ({ low: { priority: -1 }, a: { priority: 1 } })[value],
  })
  assert.equal(await drain(queue), 'a b c low')
})

clusterTest('an undo returns delayed and grouped jobs as they were, and removes later ones', async (scene) => {
  const [ann] = scene.clients
  const queue = await packedQueue(ann)
  const [cancelled = '', promoted = ''] = await queue.pushMany(['a', 'b', 'c'], { delay: '20s' })
  await queue.pushMany(['g1', 'g2'], { group: 'g' })
  const revision = await now(ann)
  await queue.cancel(cancelled)
  await queue.promote(promoted)
  assert.deepEqual((await drain(queue)).split(' ').toSorted(), ['b', 'g1', 'g2'])
  await queue.push('later', HOUR)
  await queue.push('grouped later', { group: 'g' })
  const { conflicts, failed } = await ann.undo({ prefix: 'q/', revision })
  assert.deepEqual([conflicts, failed, (await ann.undo({ prefix: 'q/', revision })).reverted], [[], [], 0])
  assert.deepEqual(await queue.counts(), { waiting: 2, active: 0, delayed: 3, dead: 0 })
  assert.deepEqual([await valuesOf(queue, 'delayed'), await drain(queue)], ['a b c', 'g1 g2'])
  await scene.simulation.sleep(20_000)
  assert.equal(await drain(queue), 'a b c')
})

clusterTest('copied keys, as after a restore by value, are the same jobs', async ({ clients: [ann], simulation }) => {
  await queueOf(ann).configure(ORDERED)
  const queue = await packedQueue(ann)
  await queue.pushMany(['g1', 'g2', 'g3'], { group: 'g' })
  await queue.push('late', { delay: '5s' })
  await queue.take()
  for (const { key, value, lease } of (await ann.range({ prefix: 'q/' })).kvs)
    if (lease === 0n) await ann.put(`r${text(key).slice(1)}`, value)
  const copy = ann.queue('r', codecs.text)
  assert.deepEqual(await copy.counts(), { waiting: 2, active: 1, delayed: 1, dead: 0 })
  assert.deepEqual([await valuesOf(copy, 'delayed'), await drain(copy)], ['late', 'g1 g2 g3'])
  await simulation.sleep(5_000)
  assert.equal(await drain(copy), 'late')
})

clusterTest('a user with a narrow role gets delayed and grouped jobs with keys of their own', async (scene) => {
  const { simulation, cluster, clients } = scene
  const queue = await packedQueue(clients[0])
  const [id = ''] = await queue.pushMany(numbers(300), HOUR)
  await queue.pushMany(numbers(300), { group: 'g' })
  const { users } = clients[0]
  for (const name of ['root', 'eve']) await users.add(name, 'password')
  await users.grant('root', 'root')
  await users.roles.add('narrow')
  for (const section of ['jobs', 'later', 'due', 'about'])
    await users.roles.allow('narrow', 'readwrite', { prefix: `q/${section}/` })
  await users.grant('eve', 'narrow')
  await users.enable()
  const [root, eve] = ['root', 'eve'].map((username) =>
    connectClient(simulation.process(username).world, {
      endpoints: cluster.endpoints,
      auth: { username, password: 'password' },
    }),
  ) as [Client, Client]
  await queueOf(root).push('more', HOUR)
  await simulation.sleep(2_000)
  assert.deepEqual(
    [await countOf(root, 'segments'), await countOf(root, 'due'), await countOf(root, 'jobs')],
    [0, 301, 300],
  )
  assert.equal(await queueOf(eve).promote(id), true)
  assert.equal((await drain(queueOf(root))).replace(/^(0 )0 /, '$1'), numbers(300).join(' '))
  for (const client of [root, eve]) client.close()
})
