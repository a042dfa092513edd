/** The leader records timestamps for key changes: rarely, and never when idle. */
import assert from 'node:assert/strict'
import { MAX_SUPPORTED_LEVEL, text } from '../../../platform/base/index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import type { Client, ClientOptions, HistoryOptions, PastChange } from '../../../client/index.ts'
import { connectClient } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { clusterTest, type ClusterTest } from '../scenario.testkit.ts'

const entries = (it: ClusterTest): number => it.cluster.leader()?.running?.status().appliedIndex ?? 0

async function atLevel(it: ClusterTest, level: number): Promise<void> {
  await it.until(`the level is ${level}`, () =>
    it.cluster.servers.every((server) => server.running?.status().level === level),
  )
}

clusterTest('an idle cluster writes nothing, and a busy one records the time once a second', {}, async (it) => {
  const leader = await it.leader()
  await atLevel(it, MAX_SUPPORTED_LEVEL)
  await it.simulation.sleep(3_000)
  const idle = entries(it)
  await it.simulation.sleep(60_000)
  assert.equal(entries(it), idle)

  for (let i = 0; i < 50; i++) {
    assert.equal(await it.put(leader, `k${i}`, 'v'), 'ok')
    await it.simulation.sleep(100)
  }
  await it.simulation.sleep(3_000)
  const notes = entries(it) - idle - 50
  assert.ok(notes >= 4 && notes <= 6, `${notes} notes in 5 seconds`)
})

const HOUR_MS = 3_600_000

function clientOf(it: ClusterTest, auth?: ClientOptions['auth']): Client {
  const endpoints = it.cluster.servers.map(({ address }) => address)
  return connectClient(it.simulation.process('operator').world, { endpoints, ...(auth && { auth }) })
}

async function all(client: Client, options: HistoryOptions = {}): Promise<readonly PastChange[]> {
  const changes: PastChange[] = []
  for await (const change of client.history(options)) changes.push(change)
  return changes
}

clusterTest('changes have the right time while clocks jump and leaders change', {}, async (it) => {
  let leader = await it.leader()
  await atLevel(it, MAX_SUPPORTED_LEVEL)
  const client = clientOf(it)
  await it.simulation.sleep(3_000)
  const clockOf = (server: SimServer) => server.process.clock
  // None of the voters' clocks is wrong yet.
  const aheadMs = clockOf(leader).wallMs(it.simulation.nowMs) - it.simulation.nowMs
  const madeMs: number[] = []
  for (let i = 0; i < 12; i++) {
    // One clock at a time is wrong: that of the leader.
    if (i % 4 === 1) clockOf(leader).jumpWall(i % 8 === 1 ? HOUR_MS : -HOUR_MS)
    if (i % 4 === 3) {
      clockOf(leader).jumpWall(i % 8 === 3 ? -HOUR_MS : HOUR_MS)
      const [next] = (await it.followers()) as [SimServer]
      assert.equal(await it.moveLeader(leader, next), 'ok')
      leader = await it.leader()
    }
    await client.put('config/port', String(i))
    madeMs.push(it.simulation.nowMs)
    await client.put('other', String(i))
    await it.simulation.sleep(1_500)
  }
  const changes = await all(client, { prefix: 'config/' })
  assert.deepEqual(
    changes.map(({ kv }) => text(kv.value)),
    madeMs.map((_, i) => String(i)),
  )
  for (const [i, { timeMs, user }] of changes.entries()) {
    const lateMs = (timeMs ?? 0) - aheadMs - (madeMs[i] ?? 0)
    assert.ok(lateMs > -50 && lateMs < 1_500, `change ${i} is ${lateMs} ms late`)
    assert.equal(user, undefined)
  }
  const fifth = new Date(changes[4]?.timeMs ?? 0)
  assert.equal((await all(client, { prefix: 'config/', since: fifth })).length, 7)
  assert.equal((await all(client, { key: 'config/port', withinMs: 3_200 })).length, 2)
  client.close()
})

clusterTest('with auth enabled, changes show their author to users who may read the key', {}, async (it) => {
  await it.leader()
  await atLevel(it, MAX_SUPPORTED_LEVEL)
  await it.simulation.sleep(2_000)
  const open = clientOf(it)
  await open.put('ann/a', 'before')
  await open.users.add('root', 'secret')
  await open.users.grant('root', 'root')
  await open.users.add('ann', 'pa55')
  await open.users.roles.add('keeper')
  await open.users.roles.allow('keeper', 'readwrite', { prefix: 'ann/' })
  await open.users.grant('ann', 'keeper')
  await open.users.enable()
  const root = clientOf(it, { username: 'root', password: 'secret' })
  const ann = clientOf(it, { username: 'ann', password: 'pa55' })
  await ann.put('ann/a', 'mine')
  await root.put('ann/a', 'yours')
  await root.put('other', 'x')
  await ann.delete('ann/a')
  const told = (changes: readonly PastChange[]): unknown[] =>
    changes.map(({ type, user, kv }) => [type, user, text(kv.key)])
  const expected = [
    ['put', undefined, 'ann/a'],
    ['put', 'ann', 'ann/a'],
    ['put', 'root', 'ann/a'],
    ['delete', 'ann', 'ann/a'],
  ]
  assert.deepEqual(told(await all(ann, { prefix: 'ann/' })), expected)
  assert.deepEqual(told(await all(root)), expected.toSpliced(3, 0, ['put', 'root', 'other']))
  assert.equal(await codeOf(all(ann)), 'permission-denied')
  assert.equal(await codeOf(all(open, { prefix: 'ann/' })), 'authentication-failed')
  // Disable auth for the harness's final check.
  await root.users.disable()
  for (const client of [open, root, ann]) client.close()
})

/** `begin` starts an outage at a server, and returns the function that ends it there. */
const keepsTimeThrough =
  (begin: (server: SimServer) => () => void) =>
  async (it: ClusterTest): Promise<void> => {
    await it.leader()
    await atLevel(it, MAX_SUPPORTED_LEVEL)
    const client = clientOf(it)
    await it.simulation.sleep(30_000)
    await client.put('before', 'x')
    const ends = it.cluster.servers.map(begin)
    await it.simulation.sleep(20_000)
    for (const end of ends) end()
    await it.leader()
    const keysWithin = async (withinMs: number): Promise<readonly string[]> =>
      (await all(client, { withinMs })).map(({ kv }) => text(kv.key))
    assert.deepEqual(await keysWithin(15_000), [], 'at once')
    await client.put('after', 'x')
    await it.simulation.sleep(2_000)
    assert.deepEqual(await keysWithin(15_000), ['after'])
    assert.deepEqual(await keysWithin(35_000), ['before', 'after'], 'and it is not dated early either')
    client.close()
  }

const stop = (server: SimServer) => (server.stop(), () => server.start())
const crash = (server: SimServer) => (server.crash({ silent: false }), () => server.start())
const pause = (server: SimServer) => server.process.pause()

clusterTest('a write just before a stop keeps its time', { servers: 1 }, keepsTimeThrough(stop))
clusterTest('a write just before a crash keeps its time', { servers: 1 }, keepsTimeThrough(crash))
clusterTest('a write just before its leader is paused keeps its time', { servers: 1 }, keepsTimeThrough(pause))
clusterTest('a write just before all three servers crash keeps its time', {}, keepsTimeThrough(crash))
