/** Tests `findJob` through a job's life cycle. */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import { codecs, findJob, jobValues, waitingJobs } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

clusterTest('a job is found in each of its states', async ({ clients: [ann, bob], simulation }) => {
  const queue = ann.queue('q', codecs.text)
  const ids = [await queue.push('first', { attempts: 1 }), await queue.push('second'), await queue.push('third')]
  const [first = '', second = '', third = ''] = ids
  const stateOf = async (id: string): Promise<unknown> => findJob(bob, 'q', id)
  assert.deepEqual(await stateOf(third), { state: 'waiting', isPaused: false, before: 2, atWork: 0 })

  const job = await queue.take()
  const active = await findJob(bob, 'q', first)
  assert.equal(active.state, 'active')
  assert.deepEqual([active.state === 'active' && active.attempt, active.state === 'active' && active.attempts], [1, 1])
  assert.deepEqual(await stateOf(third), { state: 'waiting', isPaused: false, before: 1, atWork: 1 })
  assert.deepEqual(
    (await waitingJobs(bob, 'q', { limit: 10 })).map(({ id }) => id),
    [second, third],
  )
  const valuesOf = async (): Promise<readonly string[]> => [...(await jobValues(bob, 'q', ids)).values()].map(text)
  assert.deepEqual(await valuesOf(), ['first', 'second', 'third'])
  await job.fail(new Error('no such address'))
  assert.deepEqual(await stateOf(first), { state: 'dead', isPaused: false, error: 'no such address', attempts: 1 })

  await queue.configure({ keepDone: '1d' })
  await (await queue.take()).complete()
  assert.equal((await findJob(bob, 'q', second)).state, 'done')

  const again = await queue.take()
  await again.fail(new Error('busy'))
  const later = await findJob(bob, 'q', third)
  assert.ok(later.state === 'delayed' && later.error === 'busy' && later.atMs !== undefined)
  assert.deepEqual(await valuesOf(), ['third'])

  await queue.pause()
  await queue.push('own', { id: 'own' })
  assert.deepEqual(await stateOf('own'), { state: 'waiting', isPaused: true, before: undefined, atWork: 0 })
  assert.deepEqual(await stateOf('never'), { state: 'unknown', isPaused: true })
  await simulation.sleep(1)
})
