/** Runs with steps in every state, for the tests of `get`, the CLI and the console. */
import assert from 'node:assert/strict'
import type { Client } from '../../src/client/index.ts'
import { recordsOf } from '../../src/client/queue/key-layout.ts'
import { stepKey } from '../../src/client/queue/steps/format.ts'

/** Markup, a terminal escape, a line break and a bidi override. */
export const ODD_NAME = '<img src=x>\u001b[2J\n\u202e'

/**
 * Starts the workers of `orders` and `parcels`, and resolves with a function that stops them once the job `order/1` waits
 * for the key `paid`. One of its steps was retried, one has failed, and the second of its three children is dead.
 */
export async function startOrder(
  client: Client,
  sleep: (ms: number) => Promise<unknown>,
): Promise<() => Promise<unknown>> {
  const [orders, parcels] = [client.queue<string>('orders'), client.queue<number>('parcels')]
  for (const queue of [orders, parcels]) await queue.configure({ keepDone: '1d' })
  const throttled = Object.assign(new Error('throttled'), { code: 'RATE_LIMIT', status: 429, token: 'secret' })
  const options = { onError: () => undefined }
  const workers = [
    parcels.work(async ({ value }) => (value === 1 ? Promise.reject(new Error('no such address')) : value), options),
    orders.work(async (job) => {
      await job.step('charge', async ({ attempt }) => (attempt < 3 ? Promise.reject(throttled) : 'receipt 7'), {
        backoffMs: 100,
      })
      await job.step(ODD_NAME, (step) => step.fail(new Error(ODD_NAME), { final: true })).catch(() => undefined)
      await job.sleep('cool off', 1_100)
      await job.map('ship', parcels, [0, 1, 2], { attempts: 1 })
      await job.waitFor('paid', async (tx) => tx.get(client.with({ prefix: 'events/' }), 'paid'), { timeout: '3d' })
    }, options),
  ]
  await orders.push('two lamps', { id: 'order/1' })
  for (; ; await sleep(100)) {
    const job = await orders.get('order/1')
    assert.ok(job !== undefined && job.state !== 'dead', JSON.stringify(job?.steps))
    if (job.state === 'delayed' && job.steps?.at(-1)?.name === 'paid') break
  }
  return async () => Promise.all(workers.map(async (worker) => worker.stop()))
}

export async function payOrder(client: Client): Promise<void> {
  await client
    .txn()
    .do(client.with({ prefix: 'events/' }).op.put('paid', true), client.queue('orders').op.wake('order/1'))
    .commit()
}

/** Brings the order to 10,000 steps. They are written directly, since running them would take a minute. */
export async function padOrder(client: Client): Promise<void> {
  const { about, steps } = recordsOf(client, 'orders')
  const { run = '', pushedMs = 0 } = (await about.get('order/1'))?.value ?? {}
  const writes = Array.from({ length: 9_995 }, (_, i) => {
    const startedMs = pushedMs + i
    return steps.op.put(stepKey(run, `page ${i}`), {
      kind: 'step',
      state: 'completed',
      order: 4 + i,
      startedMs,
      endedMs: startedMs + 1,
    })
  })
  await client.writeMany(writes)
}
