/** A restore counts the work that is due, and can hold it back until an operator resumes the queues. */
import assert from 'node:assert/strict'
import { codecs, connectClient, type Client } from '../../client/index.ts'
import { fillStore, SMALL_QUOTA } from '../../client/full-store.testkit.ts'
import { createSimCluster } from '../../lab/index.ts'
import { scratchFilesOf } from '../../lab/scenarios/backup-commands.ts'
import { countBacklog, pauseAllQueues, resumeRestoredQueues, withQueuesPaused, type Restore } from './index.ts'
import { inspectCluster, previewOneSpace, restoreOneSpace, restoreWholeCluster } from './index.ts'
import { strongSpace } from './marker.ts'
import { Interrupted, operatorTest, type Operator } from './operator.testkit.ts'

const HOUR_MS = 3_600_000

const pausing = <T extends Restore>(restore: T): T => ({
  ...restore,
  saved: withQueuesPaused(restore.world, restore.saved, scratchFilesOf(restore.world)),
})

async function resume(client: Client, space: string): Promise<readonly string[]> {
  const names: string[] = []
  for await (const name of resumeRestoredQueues(client, space)) names.push(name)
  return names
}

/** Refunds each order that is not shipped within a minute. */
const refunder = (space: Client, refunds: string[]) =>
  space.queue('orders').work(async (job) => {
    const shipment = await job.waitFor('shipped', async (tx) => tx.get(space.with({ prefix: 'shipments/' }), job.id), {
      timeout: '1m',
    })
    if (shipment === undefined) await job.step('refund', () => void refunds.push(job.id))
  })

/** Queues with every kind of work. The times of `DUE` have passed 90 seconds later. */
async function fill({ it }: Operator, space: Client): Promise<void> {
  const worker = refunder(space, [])
  for (const id of ['a', 'b']) await space.queue('orders').push(id, { id })
  while ((await space.queue('orders').counts()).delayed < 2) await it.simulation.sleep(100)
  await worker.stop()
  const mails = space.queue('mails')
  await mails.push('waiting', { id: 'x' })
  await mails.push('due', { id: 'y/jobs/z', delayMs: 60_000 })
  await mails.push('not due', { delayMs: HOUR_MS })
  await mails.schedules.set('digest', { everyMs: 60_000 }, 'tick')
  const packed = space.queue('packed')
  await packed.configure({ batched: true })
  await packed.pushMany([1, 2, 3, 4])
  await (await packed.take()).complete()
  await space.queue('held').push('kept back')
  await space.queue('held').pause()
  await space.queue('empty').configure({ keepDone: '1h' })
  await space.put('mails/settings', '{}')
  await space.delete('mails/settings')
  await space.put('player/settings', '{"paused":false}')
}

const DUE = [
  { queue: 'empty', dueJobs: 0, passedDeadlines: 0, dueSchedules: 0, pausedBy: undefined },
  { queue: 'held', dueJobs: 1, passedDeadlines: 0, dueSchedules: 0, pausedBy: 'user' },
  { queue: 'mails', dueJobs: 2, passedDeadlines: 0, dueSchedules: 1, pausedBy: undefined },
  { queue: 'orders', dueJobs: 2, passedDeadlines: 2, dueSchedules: 0, pausedBy: undefined },
  { queue: 'packed', dueJobs: 3, passedDeadlines: 0, dueSchedules: 0, pausedBy: undefined },
] as const
const PAUSED = DUE.map((queue) => ({ ...queue, pausedBy: queue.pausedBy ?? 'restore' }))
const RESUMED = ['empty', 'mails', 'orders', 'packed']

operatorTest('a plan and a running store count the same due jobs and passed deadlines', async (operator) => {
  const { it, client, save, open } = operator
  await client.spaces.create('app')
  await fill(operator, client.space('app'))
  const restore = await open(await save())
  const planned = async (one: Restore): Promise<unknown> => {
    const [space] = (await previewOneSpace(one, 'app')).spaces
    return space !== undefined && 'queues' in space ? space.queues : undefined
  }
  const [early] = await countBacklog(client, restore.world.clock.wallMs())
  assert.deepEqual(
    early?.queues.map(({ dueJobs, passedDeadlines, dueSchedules }) => dueJobs + passedDeadlines + dueSchedules),
    [0, 1, 1, 0, 3],
  )
  await it.simulation.sleep(90_000)
  const nowMs = restore.world.clock.wallMs()
  assert.deepEqual([await planned(restore), await planned(pausing(restore))], [DUE, PAUSED])
  assert.deepEqual(await countBacklog(client, nowMs), [{ space: 'app', queues: DUE }])

  const values = async (): Promise<unknown> =>
    (await client.space('app').range({ prefix: '' })).kvs.map(({ key, value }) => [key, value])
  const before = await values()
  for (let run = 0; run < 2; run++)
    assert.deepEqual(await pauseAllQueues(client, nowMs), [{ space: 'app', queues: PAUSED }])
  assert.deepEqual(await resume(client, 'app'), RESUMED)
  assert.deepEqual(await values(), before)
})

for (const path of ['with revisions', 'by value', 'of a whole cluster'] as const)
  operatorTest(`after a restore ${path}, no job runs until its queue is resumed`, async (operator) => {
    const { it, save, open, lines } = operator
    const name = path === 'with revisions' ? 'app' : 'default'
    if (name === 'app') await operator.client.spaces.create(name)
    await fill(operator, strongSpace(operator.client, name))
    const saved = pausing(await open(await save()))
    await it.simulation.sleep(90_000)
    const fresh = createSimCluster(it.simulation, 1, {}, [], 2)
    await it.until('it has a leader', () => fresh.leader() !== undefined)
    const client = connectClient(saved.world, { endpoints: fresh.endpoints })
    await client.maintenance.finishUpgrade()
    const restore = { ...saved, client, addresses: fresh.endpoints, objects: undefined }
    const space = strongSpace(client, name)
    const refunds: string[] = []
    if (path === 'of a whole cluster') {
      const whole = { ...restore, status: await inspectCluster(restore), snapshot: '', hasCredentials: false }
      await restoreWholeCluster({ ...whole, onStep() {}, onObjects() {} })
    } else {
      // Workers that wait during the restore must not get a job either.
      const onProgress = (action: string): void => void (action === 'restoring' && refunder(space, refunds))
      await restoreOneSpace({ ...restore, onProgress }, name)
    }
    refunder(space, refunds)
    await it.simulation.sleep(30_000)
    assert.deepEqual(refunds, [])
    assert.ok(
      lines.includes(`${name} has 5 queues: 8 due jobs, 2 passed deadlines, 1 overdue schedule`),
      lines.join('\n'),
    )
    assert.ok(lines.includes('The restore has paused 4 queues. To resume: skein queue resume --restored'))
    assert.equal((await space.with({ codec: codecs.text }).get('player/settings'))?.value, '{"paused":false}')

    await space.queue('orders').configure({ keepDone: '1h' })
    assert.deepEqual(await resume(client, name), RESUMED)
    await it.until('the orders are refunded', () => refunds.length === 2)
    assert.equal((await space.queue('held').settings()).paused, true)
    assert.deepEqual(await resume(client, name), [])
  })

operatorTest('the pauses are one more revision, and the history before it is unchanged', async (operator) => {
  const { client, save, open } = operator
  await client.spaces.create('app')
  const space = client.space('app')
  await fill(operator, space)
  const { header, kvs } = await space.range({ prefix: '' })
  const revision = header?.revision ?? 0
  const restore = pausing(await open(await save()))
  await client.spaces.delete('app')
  await restoreOneSpace(restore, 'app')
  assert.deepEqual((await space.range({ prefix: '', revision })).kvs, kvs)
  const [created, changed] = [await space.get('mails/settings'), await space.get('packed/settings')]
  assert.deepEqual([created?.createRevision, created?.version], [revision + 1, 1])
  assert.ok(changed !== undefined && changed.modRevision === revision + 1 && changed.version > 1)
})

operatorTest('a queue that an operator has paused or resumed since is not the restore’s', async ({ client }) => {
  for (const name of ['again', 'confirmed', 'emptied', 'older']) await client.queue(name).push(1, { id: 'a' })
  await pauseAllQueues(client, 0)
  await client.queue('again').resume()
  await client.queue('again').pause()
  await client.queue('confirmed').pause()
  await client.queue('emptied').cancel('a')
  await client.put('older/settings', '{"paused":false,"pausedByRestore":true}')
  assert.deepEqual(await resume(client, 'default'), ['emptied'])
  for (const name of ['again', 'confirmed']) assert.equal((await client.queue(name).settings()).paused, true)
  assert.equal(await client.get('older/settings'), undefined)
})

operatorTest('an application’s value in a settings key is kept, and its queue is reported', async (operator) => {
  const { client, save, open, lines } = operator
  await client.spaces.create('app')
  const space = client.space('app').with({ codec: codecs.text })
  const foreign = { text: 'dark', number: '{"id":12345678901234567890}', flag: '{"paused":"until May"}', leased: '{}' }
  const lease = await client.space('app').grantLease(3_600)
  for (const [name, value] of Object.entries({ ...foreign, shared: '{"theme":"dark"}' })) {
    await client.space('app').queue(name).push(1, { id: 'a' })
    await space.put(`${name}/settings`, value, name === 'leased' ? { lease } : {})
  }
  const restore = pausing(await open(await save()))
  await client.spaces.delete('app')
  await restoreOneSpace(restore, 'app')
  assert.equal(lines.filter((line) => /^warning: the queue .* cannot be paused/.test(line)).length, 4)
  assert.ok(lines.includes('exit 1'))
  await pauseAllQueues(client, 0)
  assert.deepEqual(await resume(client, 'app'), ['shared'])
  for (const [name, value] of Object.entries({ ...foreign, shared: '{"theme":"dark"}' }))
    assert.equal((await space.get(`${name}/settings`))?.value, value)
})

operatorTest('a restore that began with pauses resumes only with them', async ({ client, save, open }) => {
  await client.spaces.create('app')
  await client.space('app').queue('q').push(1)
  const restore = await open(await save())
  await client.spaces.delete('app')
  const onProgress = (action: string): void => {
    if (action === 'restoring') throw new Interrupted()
  }
  await assert.rejects(restoreOneSpace({ ...pausing(restore), onProgress }, 'app'), Interrupted)
  await assert.rejects(restoreOneSpace(restore, 'app'), { code: 'already-exists', hint: /--no-pause-queues/ })
  await restoreOneSpace(pausing(restore), 'app')
  assert.deepEqual(await resume(client, 'app'), ['q'])
})

operatorTest('settings that a client writes during a restore by value get the pause too', async (operator) => {
  const { client, save, open } = operator
  await client.queue('q').push(1)
  const restore = pausing(await open(await save()))
  await client.deleteRange({ prefix: '' })
  const writeMany: Client['writeMany'] = async (...given) => {
    if ((await client.get('q/settings')) === undefined) await client.queue('q').configure({ keepDone: '1h' })
    return client.writeMany(...given)
  }
  await restoreOneSpace({ ...restore, client: { ...client, writeMany } }, 'default')
  assert.deepEqual(await client.queue('q').settings(), { paused: true, keepDone: '1h' })
})

operatorTest(
  'the queues of a full store are paused and resumed',
  async ({ client }) => {
    await client.queue('q').configure({ keepDone: '1h' })
    await fillStore(client)
    assert.equal((await pauseAllQueues(client, 0))[0]?.queues[0]?.pausedBy, 'restore')
    assert.deepEqual(await resume(client, 'default'), ['q'])
  },
  { server: SMALL_QUOTA },
)
