/** Restores of queues that have limits, groups or delayed jobs. */
import assert from 'node:assert/strict'
import type { JobQueue } from '../../client/index.ts'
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

operatorTest('a restore by value names a group whose jobs with keys overtake its packed ones', async (operator) => {
  const { client, save, open, lines } = operator
  const queue = client.queue('q')
  await queue.configure({ groups: { concurrency: 1 }, batched: true })
  for (const group of ['kept', 'swapped']) await queue.pushMany([1, 2], { group })
  await client
    .txn()
    .do(queue.op.push(3, { group: 'swapped' }))
    .commit()
  await queue.push('delayed', { delayMs: 60_000 })
  const restore = await open(await save())
  await client.deleteRange({ prefix: '' })
  await restoreOneSpace(restore, 'default')
  assert.deepEqual(
    lines.filter((line) => line.includes('out of order')),
    ['warning: the jobs of the group "swapped" in the queue "q" may run out of order'],
  )
  assert.deepEqual(await queue.counts(), { waiting: 5, active: 0, delayed: 1, dead: 0 })
})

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
