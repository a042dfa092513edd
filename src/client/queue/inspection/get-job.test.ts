/** Tests the timeline that `get` reports, from a run's first wait until after its end. */
import assert from 'node:assert/strict'
import { ODD_NAME, payOrder, startOrder } from '../../../../test/support/runs.testkit.ts'
import { recordsOf } from '../key-layout.ts'
import { clusterTest } from '../../simulated.testkit.ts'

clusterTest(
  'a run has a timeline, which keepDone retains without results',
  async ({ clients: [ann, bob], simulation }) => {
    const stop = await startOrder(ann, async (ms) => simulation.sleep(ms))
    const orders = bob.queue('orders')
    const { steps = [], pushedMs } = (await orders.get('order/1')) ?? {}
    assert.deepEqual(
      steps.map(({ name, kind, state, attempts }) => [name, kind, state, attempts]),
      [
        ['charge', 'step', 'completed', 3],
        [ODD_NAME, 'step', 'failed', 1],
        ['cool off', 'sleep', 'completed', 1],
        ['ship', 'map', 'completed', 1],
        ['paid', 'waitFor', 'waiting', 1],
      ],
    )
    const [charge, , , ship] = steps
    assert.deepEqual(
      [charge?.result, charge?.failures.map(({ status }) => status), ship?.children?.failed],
      ['receipt 7', [429, 429], 1],
    )
    for (const [i, state] of ['done', 'dead'].entries()) {
      const child = await bob.queue('parcels').get(`${ship?.children?.prefix}${i}`)
      assert.deepEqual(
        [child?.state, child?.parent, child?.steps],
        [state, { queue: 'orders', id: 'order/1' }, undefined],
      )
    }

    await payOrder(bob)
    while ((await orders.get('order/1'))?.state !== 'done') await simulation.sleep(100)
    await stop()
    const done = await orders.get('order/1')
    assert.deepEqual(
      done?.steps?.slice(0, -1),
      steps.slice(0, -1).map(({ result: _result, ...step }) => step),
    )
    assert.deepEqual(
      [done?.steps?.at(-1)?.state, done?.pushedMs, Number.isInteger(pushedMs)],
      ['completed', pushedMs, true],
    )
  },
)

clusterTest(
  'a dead run shows its failed step, and a later job with its id does not',
  async ({ clients: [ann], simulation }) => {
    const queue = ann.queue('q')
    const declined = Object.assign(new Error('declined'), { status: 402 })
    const worker = queue.work(async (job) => job.step('charge', (step) => step.fail(declined, { final: true })), {
      onError() {},
    })
    await queue.push(1, { id: 'a' })
    while ((await queue.counts()).dead === 0) await simulation.sleep(100)
    await worker.stop()
    const job = await queue.get('a')
    assert.ok(job?.state === 'dead')
    assert.deepEqual([job.failure?.status, job.steps?.map(({ state }) => state)], [402, ['failed']])
    await queue.push(2, { id: 'a' })
    assert.equal((await queue.get('a'))?.steps, undefined)
    // A client before 0.11.0 pushes it without metadata.
    assert.ok(await recordsOf(ann, 'q').about.delete('a'))
    const bare = await queue.get('a')
    assert.deepEqual([bare?.state, bare?.steps], ['waiting', undefined])
  },
)
