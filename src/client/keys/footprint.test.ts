/** Tests that calls which share a transaction have the results of running one after the other. */
import assert from 'node:assert/strict'
import { codecs } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { merged } from './coalescing.ts'

clusterTest('a coalesced compare sees the writes of the calls before it', async ({ clients: [client] }) => {
  const keys = client.with({ codec: codecs.text })
  const { write } = merged(client)
  const putUnless = async (key: string, other: string): Promise<boolean> =>
    (await write(client.txn().if(keys.when(other).missing()).do(keys.op.put(key, '')).nested())).result.succeeded
  assert.deepEqual(await Promise.all([putUnless('a1', 'b'), putUnless('b', 'a1')]), [true, false])
  const [, isPut] = await Promise.all([write(keys.op.deleteRange({ prefix: 'a' })), putUnless('b', 'a1')])
  assert.equal(isPut, true)
})

clusterTest(
  'of concurrent additions, the one that creates a counter decides its TTL',
  async ({ clients: [client] }) => {
    const counter = client.counter('visits')
    assert.deepEqual(await Promise.all([counter.add(1), counter.add(1, { ttlSeconds: 5 })]), [1, 2])
    assert.equal((await client.get('visits'))?.lease, 0n)
  },
)

clusterTest('concurrent pushes keep their order', async ({ clients: [client] }) => {
  const queue = client.queue('q', codecs.text)
  const values = Array.from('abcdef')
  await Promise.all(values.map(async (value) => queue.push(value)))
  for (const value of values) assert.equal((await queue.take()).value, value)
})
