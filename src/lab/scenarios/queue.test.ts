/** Tests what the `queue` scenario concludes from its final drain. */
import assert from 'node:assert/strict'
import { codecs } from '../../client/index.ts'
import { clusterTest } from '../../client/simulated.testkit.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { QUEUE } from './queue.ts'

clusterTest('only a drained queue shows that a job is lost', async ({ clients: [ann], simulation }) => {
  const state = QUEUE.begin()
  for (const job of ['twice', 'waiting', 'lost']) {
    state.asked.set(job, { notBeforeMs: 0, attempts: 1 })
    state.acknowledged.add(job)
  }
  await ann.put('result/twice', '')
  await ann.put('result/twice', '')
  const queue = ann.queue('jobs', codecs.text)
  await queue.push('waiting')
  const sleep = async (ms: number): Promise<void> => simulation.sleep(ms)
  const twice = 'queue-twice: twice was completed 2 times'

  const take = async (): Promise<never> => Promise.reject(new SkeinError(failure('quota-exceeded', 'it is full')))
  const full = Object.create(ann, { queue: { value: () => Object.create(queue, { take: { value: take } }) } })
  await assert.rejects(QUEUE.settle(full, state, sleep, []), { code: 'quota-exceeded' })
  assert.deepEqual(QUEUE.check(state), [twice])

  await QUEUE.settle(ann, state, sleep, [])
  assert.deepEqual(QUEUE.check(state), ['queue-lost: no worker completed lost', twice])
})
