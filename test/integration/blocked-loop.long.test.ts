/** A client does not take a server for dead because the event loop that they share was blocked. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { type Client, Skein } from '../../src/index.ts'
import { startCluster } from '../support/cluster.testkit.ts'

/** Just past the default handshake's timeout, and then well past it. */
const BLOCKED_MS = [2_020, 3_000, 3_000, 3_000, 3_000]
const TURNS = 8
let locks = 0
const CALLS: Readonly<Record<string, (client: Client) => Promise<unknown>>> = {
  get: async (client) => client.get('k'),
  put: async (client) => client.put('k', 'v'),
  watch: async (client) => client.watch({ key: 'k' }).started,
  lease: async (client) => (await client.grantLease(60)).revoke(),
  lock: async (client) => (await client.lock(`lock ${locks++}`, { ttlSeconds: 60 })).release(),
  push: async (client) => client.queue('mails').push(1),
  space: async (client) => client.space('orders').get('k'),
  object: async (client) => client.bucket('photos').get('k'),
}

test('a first call outlasts a blocked event loop, whichever step it has reached', async (t) => {
  const cluster = await startCluster(1)
  const clients: Client[] = []
  t.after(async () => {
    for (const client of clients) client.close()
    await cluster.close()
  })
  const connect = (): Client => {
    const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
    clients.push(client)
    return client
  }
  await connect().spaces.create('orders')
  await connect().buckets.create('photos')

  const failures: string[] = []
  const calls: Promise<unknown>[] = []
  for (let turns = TURNS; turns > 0; turns--) {
    for (const [name, call] of Object.entries(CALLS))
      calls.push(call(connect()).catch(({ message }: Error) => failures.push(`${name}, ${turns} turns: ${message}`)))
    await setImmediate()
  }
  for (const ms of BLOCKED_MS) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
    await setImmediate()
  }
  await Promise.all(calls)
  assert.deepEqual(failures, [])
})
