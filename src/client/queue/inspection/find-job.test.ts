/** Tests `findJob` through a job's life cycle. */
import assert from 'node:assert/strict'
import { text, utf8 } from '../../../platform/base/index.ts'
import { codecs, findJob, jobLabels, jobValues, listQueuesIn, prefixEnd, waitingJobs } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'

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

clusterTest('jobs with a custom id or a priority have an age', async ({ clients: [ann], simulation }) => {
  const queue = ann.queue('q', codecs.text)
  await simulation.sleep(3_000)
  const ids = [await queue.push('a'), await queue.push('b', { id: 'own' }), await queue.push('c', { priority: 3 })]
  await simulation.sleep(5_000)
  ids.push(await queue.push('d', { id: 'late', delayMs: 60_000 }))
  await simulation.sleep(2_000)
  const [plainMs = 0, ...others] = [...(await jobLabels(ann, 'q', ids)).values()].map(({ pushedMs = 0 }) => pushedMs)
  for (const [i, expectedMs] of [plainMs, plainMs, plainMs + 5_000].entries())
    assert.ok(Math.abs((others[i] as number) - expectedMs) < 1_500, `${ids[i + 1]}: ${others[i]}, not ${expectedMs}`)

  await ann.put('other', '')
  await ann.compact((await ann.historyBounds()).newestRevision)
  await simulation.sleep(2_000)
  const compacted = (await jobLabels(ann, 'q', ['own'])).get('own')
  assert.ok(compacted?.isOlder === true && (compacted.pushedMs ?? 0) > plainMs)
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
