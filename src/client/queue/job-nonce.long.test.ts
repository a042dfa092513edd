/** Idempotency keys: the same for a job that comes back unbegun, and different for all others. */
import assert from 'node:assert/strict'
import { connectClient, type Job } from '../index.ts'
import { stepsTest, type StepsScene } from './steps/steps.testkit.ts'
import { admitBareJobs } from './races.testkit.ts'

/** Resolves with a function that puts the queue's keys back as they are now. */
async function backUp({ client }: StepsScene): Promise<() => Promise<void>> {
  const { kvs } = await client.range({ prefix: 'q/' })
  return async () => {
    await client.deleteRange({ prefix: 'q/' })
    for (const { key, value } of kvs) await client.put(key, value)
  }
}

/** Runs all jobs, and resolves with their keys by value. */
async function chargeAll({ queue, simulation, work }: StepsScene): Promise<Readonly<Record<string, string>>> {
  const keys: Record<string, string> = {}
  const worker = work(async (job: Job<unknown>) => {
    const value = String(job.value)
    if (value === 'failed once' && job.attempt === 1) throw new Error('before its first step')
    await job.step('charge', (step) => void (keys[value] = step.idempotencyKey))
    if (value === 'parent') await job.map('all', queue, ['child 1', 'child 2'])
    if (value === 'succeeded') return queue.op.push('successor', { id: job.id })
    return value.startsWith('round') && value < 'round 3'
      ? job.continue(`round ${Number(value.at(-1)) + 1}`)
      : undefined
  })
  await simulation.sleep(8_000)
  await worker.stop()
  return keys
}

const countOf = (...runs: readonly Readonly<Record<string, string>>[]): number =>
  new Set(runs.flatMap(Object.values)).size

stepsTest('a restored job repeats its keys, and so do its children, rounds and successor', async (scene) => {
  const { client, queue } = scene
  await queue.configure({ batched: false })
  for (const value of ['plain', 'parent', 'round 1']) await queue.push(value)
  await queue.push('urgent', { priority: 100 })
  await queue.push('failed once', { priority: 1 })
  await queue.push('succeeded', { id: 'custom' })
  await queue.push('replacing', { id: 'replaced', replace: true })
  await client
    .txn()
    .do(queue.op.push('operation', { id: 'op' }))
    .commit()
  const restore = await backUp(scene)
  const first = await chargeAll(scene)
  await restore()
  const second = await chargeAll(scene)
  assert.deepEqual([second, countOf(first)], [first, 13])
})

stepsTest('a tick that fires again after a restore repeats its keys', async (scene) => {
  const { queue, simulation } = scene
  await simulation.sleep(60_000 - (simulation.process('clock').world.clock.wallMs() % 60_000) - 2_000)
  await queue.schedules.set('minutely', { every: '1m' }, 'tick', { catchUp: '1h' })
  const restore = await backUp(scene)
  const first = await chargeAll(scene)
  await restore()
  assert.deepEqual([await chargeAll(scene), countOf(first)], [first, 1])
})

stepsTest('later jobs with one id have new keys', async (scene) => {
  const { queue, simulation, ran, work, until } = scene
  work(async (job) => job.step('charge', async (step) => ran.push(step.idempotencyKey) && simulation.sleep(500)))
  const generated = await queue.push(1)
  for (const id of [generated, generated, 'custom', 'custom']) {
    await until(async () => (await queue.get(id)) === undefined)
    await queue.push(1, { id })
  }
  for (const count of [5, 6]) {
    await until(() => ran.length === count)
    await queue.push(1, { id: 'custom', replace: true, afterActive: true })
  }
  await until(() => ran.length === 7)
  assert.equal(new Set(ran).size, 7)
})

stepsTest('for a push without a nonce, keys stay random', async (scene) => {
  const { client } = scene
  await admitBareJobs({ client, name: 'q' })
  await client.put('q/jobs/old', '"old"')
  const restore = await backUp(scene)
  const first = await chargeAll(scene)
  await restore()
  assert.equal(countOf(first, await chargeAll(scene)), 2)
})

stepsTest('a role that lacks the metadata still pushes a job with an id', async ({ client, cluster, simulation }) => {
  const { users } = client
  await users.roles.add('producer')
  for (const prefix of ['q/jobs/', 'q/later/', 'data/']) await users.roles.allow('producer', 'readwrite', { prefix })
  for (const name of ['root', 'producer']) await users.add(name, 'password').then(async () => users.grant(name, name))
  await users.enable()
  const auth = { username: 'producer', password: 'password' }
  const producer = connectClient(simulation.process('producer').world, { endpoints: cluster.endpoints, auth })
  const queue = producer.queue('q')
  await queue.push(1, { id: 'a' })
  await queue.pushMany([2, 3], { each: (value) => ({ id: `b${String(value)}` }) })
  await assert.rejects(queue.push(4, { id: 'c', attempts: 2 }), { code: 'permission-denied' })

  const data = producer.with({ prefix: 'data/' })
  const pushes = ['a', 'd', 'd'].map((id) => queue.op.push(5, { id, withOutcome: true }))
  const outcome = await producer
    .txn()
    .do(...pushes)
    .commit()
  assert.deepEqual(outcome.succeeded && outcome.results.map(({ isNew }) => isNew), [false, true, false])
  await producer.transact(async (tx) =>
    tx.do(data.op.put('order', (await tx.get(data, 'order')) ?? 1), queue.op.push(6, { id: 'e' })),
  )
  const forbidden = producer.txn().do(queue.op.push(7, { id: 'f' }), producer.with({}).op.put('other', 1))
  await assert.rejects(forbidden.commit(), { code: 'permission-denied' })
  assert.deepEqual([(await producer.range({ prefix: 'q/jobs/' })).count, (await data.get('order'))?.value], [5, 1])
  producer.close()
})

stepsTest('equal ticks of two queues have different keys', async ({ client, ran, until }) => {
  for (const queue of [client.queue('a'), client.queue('b')]) {
    await queue.schedules.set('billing', { every: '10s' }, null)
    queue.work(async (job) => job.step('charge', (step) => void ran.push(step.idempotencyKey)))
  }
  await until(() => ran.length >= 4)
  assert.equal(new Set(ran).size, ran.length)
})

stepsTest('the children of a map that a retry resets have new keys', async (scene) => {
  const { client, queue, ran, note, work, push, reaches } = scene
  const children = client.queue('children')
  children.work(async (job) => job.step('charge', (step) => void ran.push(step.idempotencyKey)))
  work(async (job) => {
    await note(job, 'price')
    await job.map('all', children, [1])
    await job.fail('broken', { final: true })
  })
  await push()
  await reaches('dead')
  await queue.dead.retry('a', { from: 'price' })
  await reaches('dead')
  assert.equal(new Set(ran.filter((one) => one !== 'price')).size, 2)
})

stepsTest('a job of another space derives its keys, too', async ({ client, ran, until }) => {
  await client.spaces.create('other')
  const queue = client.space('other').queue('q')
  const key = async (job: Job<unknown>): Promise<unknown> => job.step('charge', (step) => ran.push(step.idempotencyKey))
  queue.work(key)
  await queue.push(1, { id: 'a' })
  await until(() => ran.length === 1)
  assert.match(String(ran[0]), /^[0-9a-f]{32}\W/)
})
