/** Rolled-back and copied data directories stop, and no other server does. */
import assert from 'node:assert/strict'
import { addressOf, listOf, machinesTest, type Machines, type Three } from './machines.testkit.ts'

const PRODUCTION = ['a1', 'a2', 'a3']
const STAGING = ['b1', 'b2', 'b3']
const LIST = listOf(...PRODUCTION)
const OUTDATED = { code: 'wrong-instance', message: /rolled back or copied/, hint: /newest directory.*replaceLostDisk/ }
const SEEN_LATER = { ...OUTDATED, message: /has seen a later state/ }

async function found(it: Machines): Promise<Three> {
  const servers = await it.startAll(PRODUCTION)
  for (const server of servers) await server.ready({ featureLevel: true })
  return servers
}

machinesTest('a rolled-back directory stops, however often it was started, and stays refused', async (it) => {
  const [first, second, third] = await found(it)
  await third.stop()
  const old = await it.snapshot('a3')
  const [later] = await it.startAll(['a3'], LIST)
  for (const server of [later, first, second]) await server.stop()
  await it.mount('a3', old)
  for (let starts = 0; starts < 3; starts++) await (await it.start('a3', LIST)).stop()
  const others = await it.startAll(['a1', 'a2'], LIST)
  const outdated = await it.start('a3', { ...LIST, replaceLostDisk: true })
  await assert.rejects(outdated.ready(), SEEN_LATER)
  assert.equal((await outdated.readiness()).isReady, false)
  await assert.rejects(it.start('a3', LIST), OUTDATED)
  await it.mount('b3', await it.snapshot('a3'))
  await assert.rejects(it.start('b3', listOf(...STAGING)), OUTDATED)
  await it.assertServes(others[0])
  await it.startAll(['a3'], { ...LIST, dataDirectory: 'empty', replaceLostDisk: true })
})

machinesTest('a snapshot of a running server is outdated after a crash of all', async (it) => {
  const [first] = await found(it)
  const old = await it.snapshot('a3')
  await first.client.put('paid', 'yes')
  await it.simulation.sleep(11_000)
  for (const machine of PRODUCTION) it.simulation.process(machine).crash({ keepWrites: false, silent: false })
  await it.mount('a3', old)
  await it.start('a1', LIST)
  await assert.rejects((await it.start('a3', LIST)).ready(), SEEN_LATER)
})

machinesTest('a follower that has forgotten acknowledged entries stops with the cause', async (it) => {
  const servers = await found(it)
  const machine = PRODUCTION[servers.findIndex((server) => server.status().role === 'follower')] ?? assert.fail()
  const old = await it.snapshot(machine)
  for (const server of servers) await it.assertServes(server)
  await it.simulation.sleep(300)
  await it.mount(machine, old)
  await assert.rejects((await it.start(machine, LIST)).ready(), { ...OUTDATED, message: /has acknowledged entry/ })
})

machinesTest('without marks, writes of a later incarnation reveal a rollback', async (it) => {
  const [first, second, third] = await found(it)
  await third.stop()
  const old = await it.snapshot('a3')
  for (let starts = 0; starts < 2; starts++) await (await it.startAll(['a3'], LIST))[0].stop()
  for (const server of [first, second]) await server.stop()
  await it.mount('a3', old)
  for (const machine of PRODUCTION) it.simulation.process(machine).disk.discard('data/lineage')
  await it.startAll(['a1', 'a2'], LIST)
  await it.start('a3', LIST)
  await it.simulation.sleep(2_000)
  assert.match(it.events, /a3 removed: .*writes of a later start/)
})

machinesTest('a fresh copy beside its original is refused', async (it) => {
  const servers = await found(it)
  for (const [i, copy] of STAGING.entries()) {
    await it.mount(copy, await it.snapshot(`a${i + 1}`))
    await assert.rejects((await it.start(copy, listOf(...STAGING))).ready(), SEEN_LATER)
  }
  for (const server of servers) await it.assertServes(server)
  const { members } = await servers[0].client.memberList()
  assert.doesNotMatch(members.flatMap(({ peerUrls }) => peerUrls).join(), /b\d/)
  assert.match(it.events, /a\d warning: the server at b1.* is refused/)
  assert.doesNotMatch(it.events, /a\d removed/)
})

machinesTest('a copy that only a returning peer accepts does not turn it against the original', async (it) => {
  const [, second, third] = await found(it)
  await second.stop()
  await it.mount('b3', await it.snapshot('a3'))
  await third.stop()
  await it.startAll(['a2'], LIST)
  const heal = it.simulation.link('a1', 'b3').impair({ addedMs: 300 })
  const copy = await it.start('b3', listOf(...STAGING))
  await assert.rejects(copy.ready(), OUTDATED)
  heal()
  await it.startAll(['a3'], LIST)
  await it.simulation.sleep(2_000)
  assert.doesNotMatch(it.events, /a\d removed/)
})

machinesTest('a copy that has formed a quorum with a returning peer outdates its original', async (it) => {
  const servers = await found(it)
  await it.simulation.sleep(1_000)
  it.simulation.process('a2').crash({ keepWrites: true, silent: false })
  await it.mount('b3', await it.snapshot('a3'))
  await servers[2].stop()
  await servers[0].stop()
  const [second, copy] = await Promise.all([it.start('a2', LIST), it.start('b3', listOf(...STAGING))])
  await it.assertServes(copy)
  await it.simulation.sleep(4_000)
  await it.startAll(['a1'], LIST)
  await it.simulation.sleep(4_000)
  assert.match(it.events, /b3 removed: .*S1 has seen a later state/)
  await it.start('a3', LIST)
  await it.simulation.sleep(4_000)
  assert.match(it.events, /a3 removed: .*S2 has seen a later state/)
  await it.assertServes(second)
  await it.startAll(['a3'], { ...LIST, dataDirectory: 'empty', replaceLostDisk: true })
})

machinesTest('a copy of the whole cluster that has run by itself stops no original', async (it) => {
  for (const server of await found(it)) await server.stop()
  for (const [i, copy] of STAGING.entries()) await it.mount(copy, await it.snapshot(`a${i + 1}`))
  const [copy] = await it.startAll(STAGING)
  await it.simulation.sleep(4_000)
  // The other copies now dial S1 at its first address too.
  await copy.stop()
  await it.start('a1', LIST)
  await it.simulation.sleep(8_000)
  await it.startAll(['a2', 'a3'], LIST)
  await it.simulation.sleep(4_000)
  assert.doesNotMatch(it.events, /a\d removed/)
})

machinesTest('a directory from before the cluster grew is never ready', async (it) => {
  const [first] = await it.startAll(['a1'])
  const old = await it.snapshot('a1')
  const join = PRODUCTION.map(addressOf)
  await it.startAll(['a2', 'a3'], { join })
  await first.stop()
  await it.mount('b1', old)
  await assert.rejects((await it.start('b1', { join })).ready(), SEEN_LATER)
})

machinesTest('a restart is never taken for a copy', async (it) => {
  await found(it)
  const process = it.simulation.process('a3')
  for (let lifeMs = 0; lifeMs < 120; lifeMs += 10) {
    process.crash({ keepWrites: false, silent: lifeMs % 30 === 0 })
    await it.start('a3', LIST)
    await it.simulation.sleep(lifeMs)
  }
  process.crash({ keepWrites: false, silent: true })
  process.disk.fault = (operation, path) =>
    operation === 'replace' && path.endsWith('lineage') ? 'disk-full' : undefined
  await it.startAll(['a3'], LIST)
  await it.simulation.sleep(4_000)
  process.crash({ keepWrites: false, silent: false })
  process.disk.fault = undefined
  await (await it.startAll(['a3'], LIST))[0].stop()
  await it.mount('a3', new Map([...(await it.snapshot('a3')), ['data/lineage', new Uint8Array(99)]]))
  await it.startAll(['a3'], LIST)
  assert.doesNotMatch(it.events, /removed|refused/)
})
