/** Tests `findJob` through a job's life cycle. */
import assert from 'node:assert/strict'
import { utf8 } from '../../../platform/base/index.ts'
import { codecs, findJob, listQueuesIn, prefixEnd } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'

clusterTest('a job is found in each of its states', async ({ clients: [ann, bob] }) => {
  const queue = ann.queue('q', codecs.text)
  const ids = [await queue.push('first', { attempts: 1 }), await queue.push('second'), await queue.push('third')]
  const [first = '', second = '', third = ''] = ids
  const stateOf = async (id: string): Promise<unknown> => findJob(bob, 'q', id)
  assert.deepEqual(await stateOf(third), { state: 'waiting', isPaused: false, before: 2 })

  const job = await queue.take()
  const active = await findJob(bob, 'q', first)
  assert.equal(active.state, 'active')
  assert.deepEqual([active.state === 'active' && active.attempt, active.state === 'active' && active.attempts], [1, 1])
  assert.deepEqual(await stateOf(third), { state: 'waiting', isPaused: false, before: 1 })
  await job.fail(new Error('no such address'))
  assert.deepEqual(await stateOf(first), { state: 'dead', isPaused: false, error: 'no such address', attempts: 1 })

  await queue.configure({ keepDone: '1d' })
  await (await queue.take()).complete()
  assert.equal((await findJob(bob, 'q', second)).state, 'done')

  const again = await queue.take()
  await again.fail(new Error('busy'))
  const later = await findJob(bob, 'q', third)
  assert.ok(later.state === 'delayed' && later.error === 'busy' && later.atMs !== undefined)

  await queue.pause()
  await queue.push('own', { id: 'own' })
  assert.deepEqual(await stateOf('own'), { state: 'waiting', isPaused: true, before: 0 })
  assert.deepEqual(await stateOf('never'), { state: 'unknown', isPaused: true })
  await queue.push('urgent', { priority: 100 })
  assert.deepEqual(await stateOf('own'), { state: 'waiting', isPaused: true, before: 1 })
})

clusterTest('the queues in a range of keys are listed', async ({ clients: [ann] }) => {
  for (const name of ['a', 'mails', 'team/x', 'team/y']) await ann.queue(name, codecs.text).push('job')
  const under = async (prefix: string): Promise<readonly string[]> =>
    listQueuesIn(ann, { key: utf8(prefix), rangeEnd: prefixEnd(utf8(prefix)) }, {})
  assert.deepEqual(await Promise.all(['mails/', 'mails/jobs/', 'team/'].map(under)), [
    ['mails'],
    ['mails'],
    ['team/x', 'team/y'],
  ])
})
