/** Tests that locks, elections and barriers ignore unrelated keys under their name. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimCluster, createSimulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { codecs, connectClient, type Client } from '../index.ts'

async function tell(body: (client: Client, other: Client) => Promise<void>): Promise<void> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  await simulation.runAsync(
    async () => {
      await simulation.sleep(3_000)
      const clients = ['one', 'other'].map((name) => connectClient(simulation.process(name).world, { endpoints }))
      const [client, other] = clients as [Client, Client]
      await body(client, other)
      for (const each of clients) each.close()
    },
    { untilMs: 300_000 },
  )
}

const SOON = { timeoutMs: 2_000 } as const

/** Writes more than a page of unrelated keys under `name/`: other locks, a queue, and data. */
async function surround(client: Client, name: string): Promise<void> {
  const lease = await client.grantLease(600)
  await client.lock(`${name}/17`)
  await client.readLock(`${name}/18`)
  await client.queue(name, codecs.text).push('to ann')
  await client.put(`${name}/settings`, 'x')
  // This looks like the key of a holder, but has another lease.
  await client.put(`${name}/abc`, 'x', { lease })
  const keys = [...Array(600).keys()].flatMap((i) => [`${name}/${i}`, `${name}/c/${i}`, `${name}/e${i}/x`])
  await client.writeMany(keys.map((key) => client.with({ codec: codecs.text, prefix: '' }).op.put(key, 'x')))
}

test('a lock ignores unrelated keys under its name, and stays exclusive', async () => {
  await tell(async (client, other) => {
    await surround(client, 'orders')
    const held = await client.lock('orders', SOON)
    assert.equal(await other.tryLock('orders'), undefined)
    assert.equal(await other.tryReadLock('orders'), undefined)
    const waiting = other.lock('orders', SOON)
    await held.release()
    const next = await waiting
    assert.ok(next.token > held.token)
    await next.release()
    const shared = [await client.readLock('orders', SOON), await other.readLock('orders', SOON)]
    assert.equal(await other.tryLock('orders'), undefined)
    for (const one of shared) await one.release()
    assert.ok(await other.tryLock('orders'))
  })
})

test('an election ignores unrelated keys under its name', async () => {
  await tell(async (client, other) => {
    await surround(client, 'workers')
    const election = other.election('workers')
    assert.equal(await election.leader(), undefined)
    const first = await client.election('workers').campaign('first', SOON)
    assert.equal((await election.leader())?.text, 'first')
    const second = election.campaign('second', SOON)
    await first.resign()
    await second
    assert.equal((await client.election('workers').leader())?.text, 'second')
  })
})

test('a double barrier counts only its own parties', async () => {
  await tell(async (client, other) => {
    await surround(client, 'start/waiters')
    const alone = client.doubleBarrier('start', 2).enter({ timeoutMs: 500 })
    await assert.rejects(alone, { code: 'timed-out' })
    const stays = await Promise.all([client, other].map(async (each) => each.doubleBarrier('start', 2).enter(SOON)))
    await Promise.all(stays.map(async (stay) => stay.leave(SOON)))
  })
})

test('a permission error for a lock or election names the key', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const { world } = simulation.process('client')
    const root = connectClient(world, { endpoints })
    await root.users.add('root', 'pa55')
    await root.users.grant('root', 'root')
    await root.users.add('ann', 'pa55')
    await root.users.enable()
    const ann = connectClient(world, { endpoints, auth: { username: 'ann', password: 'pa55' } })
    const isSaid = { code: 'permission-denied', message: /the key is orders\/[0-9a-f]+$/ }
    await assert.rejects(ann.lock('orders'), isSaid)
    await assert.rejects(ann.tryReadLock('orders'), { code: 'permission-denied' })
    await assert.rejects(ann.election('orders').campaign('ann'), isSaid)
    for (const client of [root, ann]) client.close()
  })
})
