/** A job is never written into another space than its queue's, whichever call commits it. */
import assert from 'node:assert/strict'
import type { Client, Operation } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'

const REFUSAL = { code: 'invalid-request', message: /cannot span spaces/ }

async function complete(client: Client, push: Operation<unknown>): Promise<void> {
  const carrier = client.queue('carrier')
  await carrier.push('job', { id: 'same' })
  const job = await carrier.take()
  try {
    await job.complete(push)
  } finally {
    await carrier.cancel('same')
  }
}

const COMMITS: readonly ((client: Client, push: Operation<unknown>) => Promise<unknown>)[] = [
  async (client, push) => client.txn().do(push).commit(),
  async (client, push) => client.txn().else(client.txn().do(push).nested()).commit(),
  async (client, push) => client.writeMany([push]),
  async (client, push) => (await client.lock('lock')).releaseWith([push]),
  async (client, push) => client.rateLimiter('limit', { limit: 99, windowMs: 1_000 }).takeWith('ann', [push]),
]

clusterTest('a job for another space is refused', async ({ clients: [client] }) => {
  await Promise.all(['orders', 'work'].map(async (name) => client.spaces.create(name)))
  await client.spaces.createSharded('users')
  const [orders, work] = [client.space('orders'), client.space('work')]
  const users = client.space('users', { kind: 'sharded' })
  // An application's key under the queue's name is no queue.
  await orders.put('mails/7', 'sent')
  for (const mails of [work.queue('mails'), client.queue('mails')])
    for (const options of [{}, { attempts: 3 }, { id: 'one', delayMs: 5 }, { withOutcome: true }]) {
      const push = mails.op.push('welcome', options)
      for (const commit of COMMITS) await assert.rejects(commit(orders, push), REFUSAL)
      await assert.rejects(users.txn({ acrossPartitions: true }).do(push).commit(), REFUSAL)
    }
  await assert.rejects(
    orders
      .txn()
      .do(client.txn().do(client.queue('mails').op.push(1)).nested())
      .commit(),
    REFUSAL,
  )
  // It looks like the successor of the job that completes.
  await assert.rejects(complete(orders, work.queue('carrier').op.push('job', { id: 'same' })), REFUSAL)
  await assert.rejects(complete(work, client.queue('mails').op.push('job')), REFUSAL)
  const { held } = await work.lock('lock')
  await assert.rejects(orders.txn().if(held).commit(), REFUSAL)
  assert.equal(await orders.queue('mails').size(), 0)
})

clusterTest('a job of default does not reach a queue of the same name', async ({ clients: [client] }) => {
  await client.spaces.create('orders')
  const orders = client.space('orders')
  await orders.queue('mails').push('first')
  await assert.rejects(orders.writeMany([client.queue('mails').op.push('second')]), REFUSAL)
  assert.equal(await orders.queue('mails').size(), 1)
})
