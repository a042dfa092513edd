/** Servers find their own cluster at new addresses, and neither they nor clients take another one for it. */
import assert from 'node:assert/strict'
import { connectClient, type Client } from '../../src/client/index.ts'
import { examine } from '../../src/lab/doctor.ts'
import { addressOf, listOf, machinesTest } from './machines.testkit.ts'

const LIST = listOf('a1', 'a2', 'a3')
const NAMES_JOIN = { code: 'wrong-cluster', hint: /join: \['a1:7701'\]/ }

machinesTest('empty founders that meet a cluster stop before they vote, and can then join it', async (it) => {
  await (await it.startAll(['a1']))[0].stop()
  const [old] = await it.startAll(['a1'], LIST)
  for (const machine of ['a2', 'a3']) it.simulation.process(machine)
  // The response takes longer than an election.
  const undo = ['a2', 'a3'].map((machine) => it.simulation.link('a1', machine).impair({ addedMs: 400 }))
  for (let starts = 0; starts < 2; starts++) {
    const founders = await Promise.all(
      ['a2', 'a3'].map(async (at) => it.start(at, { ...LIST, electionTimeoutMs: 100 })),
    )
    for (const founder of founders) await assert.rejects(founder.ready(), NAMES_JOIN)
    for (const founder of founders) assert.equal(founder.status().lastIndex, 1)
  }
  for (const heal of undo) heal()
  await it.assertServes(old)
  const operator = { world: it.simulation.process('client').world, options: { endpoints: [old.address] } }
  const doctor = async (): Promise<string> => JSON.stringify(await examine(operator, [old.address]))
  assert.match(await doctor(), /list of S1 has grown by S2 and S3.*--join/)
  await old.client.put('paid', 'yes')
  const [joined] = await it.startAll(['a2', 'a3'], { join: [old.address] })
  assert.ok(await joined.client.get('paid'))
  assert.doesNotMatch(await doctor(), /not-joined/)
})

machinesTest('a majority of a longer list waits for the old server, and then stops', async (it) => {
  await (await it.startAll(['a1']))[0].stop()
  const founders = await Promise.all(['a2', 'a3'].map(async (at) => it.start(at, LIST)))
  for (const founder of founders) {
    await assert.rejects(founder.ready({ timeoutMs: 20_000 }), { message: /start S1 at a1:7701/ })
    assert.match((await founder.readiness()).reason ?? '', /start S1 at a1:7701/)
    assert.equal(founder.status().lastIndex, 1)
  }
  await it.startAll(['a1'], LIST)
  for (const founder of founders) await assert.rejects(founder.ready(), NAMES_JOIN)
})

machinesTest('a majority with lost disks founds nothing while the survivor is down', async (it) => {
  for (const server of await it.startAll(['a1', 'a2', 'a3'])) await server.stop()
  const empty = await Promise.all(['a2', 'a3'].map(async (at) => it.start(at, { ...LIST, dataDirectory: 'empty' })))
  for (const founder of empty) await assert.rejects(founder.ready({ timeoutMs: 20_000 }), { code: 'timed-out' })
})

machinesTest('a directory that was abandoned, and then written to, is not discarded', async (it) => {
  const [old] = await it.startAll(['a1'])
  await assert.rejects((await it.start('a2', LIST)).ready(), NAMES_JOIN)
  await old.stop()
  await it.start('a1', { ...LIST, dataDirectory: 'empty' })
  const [second] = await it.startAll(['a2', 'a3'], LIST)
  await second.stop()
  await it.startAll(['a2'], { join: [addressOf('a3')] })
})

machinesTest('a stranger at the address of a founder causes only a warning', async (it) => {
  const [first, , third] = await it.startAll(['a1', 'a2', 'a3'])
  await third.stop()
  for (const key of [1, 0]) {
    const clusterKey = new Uint8Array(32).fill(key)
    const [stranger] = await it.startAll(['a3'], { clusterKey, dataDirectory: `key-${key}` })
    await it.simulation.sleep(5_000)
    assert.deepEqual(await first.readiness(), { isReady: true })
    await stranger.stop()
  }
  assert.match(it.events, /a1 warning: a3:7701 belongs to another cluster/)
})

machinesTest('founders with different tokens say so, and wait until the odd one is corrected', async (it) => {
  const odd = await it.start('a3', { ...LIST, clusterToken: 'typo' })
  const others = await Promise.all(['a1', 'a2'].map(async (at) => it.start(at, LIST)))
  await assert.rejects(odd.ready({ timeoutMs: 10_000 }), { code: 'timed-out' })
  assert.match(it.events, /a1 warning: a3:7701 belongs to another cluster.*one list and token/)
  await odd.stop()
  await it.startAll(['a3'], { ...LIST, dataDirectory: 'corrected' })
  for (const server of others) await it.assertServes(server)
})

machinesTest('servers with join find each other after all have moved', async (it) => {
  const on = (site: string): string[] => [1, 2, 3].map((number) => `${site}${number}`)
  let servers = await it.startAll(on('a'))
  for (const [from, to, seeds] of [
    ['a', 'b', 3],
    ['b', 'c', 1],
  ] as const) {
    await it.simulation.sleep(2_000)
    await Promise.all(servers.map(async (server) => server.stop()))
    for (const [i, machine] of on(to).entries()) await it.mount(machine, await it.snapshot(`${from}${i + 1}`))
    const join = on(to).slice(0, seeds).map(addressOf)
    // The seed is slow to campaign, so the others must also find each other.
    const seed = await it.start(`${to}1`, { join, electionTimeoutMs: 5_000 })
    const [second, third] = await it.startAll(on(to).slice(1), { join })
    await it.assertServes(seed)
    servers = [seed, second, third]
  }
})

async function fill(client: Client): Promise<void> {
  await client.spaces.create('orders')
  await client.buckets.create('files')
  for (const space of [client, client.space('orders')]) await space.put('paid', 'yes')
  await client.bucket('files').put('paid', 'yes')
}

/** Concurrent calls spread over all endpoints. */
async function assertFilled(client: Client): Promise<void> {
  for (const store of [client.bucket('files'), client.space('orders'), client]) {
    const found = await Promise.all(Array.from({ length: 12 }, async () => store.get('paid')))
    assert.ok(found.every((value) => value !== undefined))
  }
}

machinesTest('no client mixes two clusters', async (it) => {
  // These have the same name and cluster id.
  const endpoints = ['a1', 'b1'].map(addressOf)
  const [before] = await it.startAll(['a1'])
  await fill(before.client)
  await before.stop()
  const [twin] = await it.startAll(['b1'])
  await it.startAll(['c2'])
  const options = { client: { endpoints: [...endpoints, addressOf('c2')] } }
  let [own] = await it.startAll(['a1'], options)
  await assertFilled(own.client)

  const client = connectClient(it.simulation.process('client').world, { endpoints })
  assert.ok(await client.get('paid'))
  await assertFilled(client)
  assert.ok(await client.status(twin.address))
  await own.stop()
  await assert.rejects(client.get('paid', { timeoutMs: 3_000 }))
  ;[own] = await it.startAll(['a1'], options)
  await assertFilled(client)

  await own.stop()
  for (let calls = 0; calls < 20; calls++) {
    await client.get('paid', { timeoutMs: 1_000 }).catch(() => undefined)
    await it.simulation.sleep(1_000)
  }
  assert.equal(await client.get('paid'), undefined)
})

machinesTest('a client follows a cluster that replaces its own', async (it) => {
  const servers = await it.startAll(['a1', 'a2', 'a3'])
  const client = connectClient(it.simulation.process('client').world, {
    endpoints: servers.map(({ address }) => address),
  })
  await client.put('paid', 'yes')
  for (const server of servers) await server.stop()
  await it.startAll(['a1', 'a2', 'a3'], { ...LIST, dataDirectory: 'restored', clusterToken: 'new' })
  assert.equal(await client.get('paid'), undefined)
})
