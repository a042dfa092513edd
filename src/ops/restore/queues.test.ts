/** Restores of queues that have limits, groups or delayed jobs. */
import assert from 'node:assert/strict'
import { connectClient, type JobQueue } from '../../client/index.ts'
import { createSimCluster } from '../../lab/index.ts'
import { previewOneSpace, restoreOneSpace } from './index.ts'
import { operatorTest } from './operator.testkit.ts'

operatorTest(
  'a restore by value writes limits first, and names the groups that it reorders',
  async ({ client, save, open, lines }) => {
    const queue = client.queue('q')
    await queue.configure({ groups: { concurrency: 1 } })
    await queue.pushMany([1, 2], { group: 'kept' })
    for (const id of ['b', 'a']) await queue.push(id, { id, group: 'swapped' })
    await queue.push('delayed', { delayMs: 60_000 })
    const restore = await open(await save())
    await client.deleteRange({ prefix: '' })
    for (const run of [previewOneSpace, restoreOneSpace]) {
      await run(restore, 'default')
      assert.deepEqual(
        lines.splice(0).filter((line) => /out of order|exit/.test(line)),
        ['warning: the jobs of the group "swapped" in the queue "q" may run out of order', 'exit 1'],
      )
    }
    const writtenAt = async (prefix: string): Promise<number> =>
      (await client.range({ prefix })).kvs[0]?.createRevision ?? Number.NaN
    assert.ok((await writtenAt('q/settings')) < (await writtenAt('q/jobs/')))
    assert.ok((await writtenAt('q/later/')) < (await writtenAt('q/due/')))
  },
)

operatorTest('the settings that a worker’s first take has caused give way to the saved ones', async (operator) => {
  const { it, client, save, open } = operator
  const queue = client.queue('q')
  await queue.configure({ keepDone: '1h' })
  await queue.pause()
  await queue.push('saved')
  await client.queue('keyed').configure({ batched: false })
  const restore = await open(await save())
  await client.deleteRange({ prefix: '' })
  const workers = ['q', 'keyed'].map((name) => client.queue(name).work(async () => undefined))
  await it.simulation.sleep(3_000)
  for (const worker of workers) await worker.stop()
  await it.simulation.sleep(3_000)
  assert.equal((await client.range({ prefix: '' })).kvs.length, 2)

  await restoreOneSpace(restore, 'default')
  const { paused, keepDone, batched } = await queue.settings()
  assert.deepEqual([paused, keepDone, batched, await queue.size()], [true, '1h', undefined, 1])
  assert.equal((await client.queue('keyed').settings()).batched, false)
  await client.deleteRange({ prefix: 'q/jobs/' })
  await assert.rejects(restoreOneSpace(restore, 'default'), { code: 'already-exists' })
})

for (const feature of ['leaderLeases', 'restores'] as const)
  operatorTest(
    `a cluster at the level ${feature} refuses a limited queue until its upgrade is finished`,
    async ({ it, client, save, open }) => {
      await client.spaces.create('app')
      await client.space('app').queue('q').configure({ concurrency: 1 })
      const saved = await open(await save())
      const older = createSimCluster(it.simulation, 1, { beginsAsOlder: true }, [], 2)
      await it.until('it has a leader', () => older.leader() !== undefined)
      await it.completed<void>((done) => older.leader()?.running?.need(feature, Number.MAX_SAFE_INTEGER, done))
      const restore = {
        ...saved,
        addresses: older.endpoints,
        client: connectClient(saved.world, { endpoints: older.endpoints }),
      }
      await assert.rejects(restoreOneSpace(restore, 'app'), { code: 'unimplemented', message: /cannot enforce/ })
      assert.equal((await restore.client.spaces.list()).length, 1)
      await restore.client.maintenance.finishUpgrade()
      await restoreOneSpace(restore, 'app')
      assert.equal((await restore.client.space('app').queue('q').settings()).concurrency, 1)
    },
  )

operatorTest('a cluster below the level jobOrder refuses each option that it would ignore', async (operator) => {
  const { it, client, save, open } = operator
  const uses: Readonly<Record<string, (queue: JobQueue<unknown>) => Promise<unknown>>> = {
    wide: async (queue) => queue.push(1, { priority: -10 }),
    front: async (queue) => queue.push(1, { front: true }),
    expiry: async (queue) => queue.configure({ keepDead: '1d' }),
    schedule: async (queue) => queue.schedules.set('a', '@daily', 1, { priority: 10 }),
    narrow: async (queue) => queue.push(1, { id: 'a', priority: 9 }),
  }
  for (const [name, use] of Object.entries(uses)) {
    await client.spaces.create(name)
    await use(client.space(name).queue('q'))
  }
  const saved = await open(await save())
  const older = createSimCluster(it.simulation, 1, { beginsAsOlder: true }, [], 2)
  await it.until('it has a leader', () => older.leader() !== undefined)
  await it.completed<void>((done) => older.leader()?.running?.need('restores', Number.MAX_SAFE_INTEGER, done))
  const { endpoints } = older
  const restore = { ...saved, addresses: endpoints, client: connectClient(saved.world, { endpoints }) }
  for (const name of ['wide', 'front', 'expiry', 'schedule'])
    await assert.rejects(restoreOneSpace(restore, name), { code: 'unimplemented', message: /"q" .* beyond ±9/ })
  assert.equal((await restore.client.spaces.list()).length, 1)
  await restoreOneSpace(restore, 'narrow')
  await restore.client.maintenance.finishUpgrade()
  await restoreOneSpace(restore, 'wide')
})

operatorTest('a cluster below the level jobPacking refuses packed jobs with options', async (operator) => {
  const { it, client, save, open } = operator
  for (const [name, options] of Object.entries({ plain: {}, retried: { attempts: 2 } })) {
    await client.spaces.create(name)
    const queue = client.space(name).queue('q')
    await queue.configure({ batched: true })
    await queue.pushMany([1, 2], options)
  }
  const saved = await open(await save())
  const older = createSimCluster(it.simulation, 1, { beginsAsOlder: true }, [], 2)
  await it.until('it has a leader', () => older.leader() !== undefined)
  await it.completed<void>((done) => older.leader()?.running?.need('jobOrder', Number.MAX_SAFE_INTEGER, done))
  const { endpoints } = older
  const restore = { ...saved, addresses: endpoints, client: connectClient(saved.world, { endpoints }) }
  await assert.rejects(restoreOneSpace(restore, 'retried'), {
    code: 'unimplemented',
    message: /"q" .* segments of jobs/,
  })
  await restoreOneSpace(restore, 'plain')
  await restore.client.maintenance.finishUpgrade()
  await restoreOneSpace(restore, 'retried')
})

for (const path of ['with revisions', 'by value'])
  operatorTest(`a restore ${path} keeps places, values, dead jobs and schedules`, async ({ client, save, open }) => {
    const name = path === 'by value' ? 'default' : 'app'
    if (name === 'app') await client.spaces.create(name)
    const queueIn = (): JobQueue<string> => (name === 'app' ? client.space(name) : client).queue('q')
    const before = queueIn()
    await before.configure({ batched: true, keepDead: '1d' })
    await before.push('old')
    const job = await before.take()
    await job.setValue('dead')
    await job.fail('no', { final: true })
    await before.push('low', { priority: -300 })
    await before.push('plain')
    await before.push('old', { id: 'a' })
    await before.push('replaced', { id: 'a', replace: true, front: true })
    await before.promote(await before.push('promoted', { delayMs: 3_600_000, priority: 300 }))
    await before.schedules.set('a', { everyMs: 1_000 }, 'tick', { priority: -400 })
    const restore = await open(await save())
    await (name === 'app' ? client.spaces.delete(name) : client.deleteRange({ prefix: '' }))
    await restoreOneSpace(restore, name)

    const after = queueIn()
    const listed: (string | undefined)[] = []
    for await (const { value } of after.list()) listed.push(value)
    const inOrder = ['promoted', 'replaced', 'plain', 'low']
    assert.deepEqual([listed, (await after.settings()).keepDead], [[...inOrder, 'dead'], '1d'])
    const run: string[] = []
    await new Promise<void>((done) => after.work(async ({ value }) => void (run.push(value) === 6 && done())))
    assert.deepEqual(run, [...inOrder, 'tick', 'tick'])
  })
