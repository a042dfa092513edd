/** The storage quota in a simulated cluster: which writes are rejected, and how it recovers. */
import assert from 'node:assert/strict'
import { utf8 } from '../../../platform/base/index.ts'
import { EMPTY_STORE_BYTES } from '../../../platform/world/index.ts'
import { connectClient, type Client } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { ALARM_TYPE, PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { SMALL, clusterTest, type ClusterTest } from '../scenario.testkit.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'

const QUOTA_BYTES = 200_000

const clientOf = (it: ClusterTest, server: SimServer): Client =>
  connectClient(it.simulation.process('operator').world, { endpoints: [server.address], timeoutMs: 10_000 })

const put = { ...PUT_DEFAULTS, key: utf8('t'), value: utf8('1') }
const deletion = { key: utf8('none'), rangeEnd: utf8(''), prevKv: false }
const VALUE = 'x'.repeat(1_000)

clusterTest(
  'a full database rejects only growing writes, and recovers once shrunk and disarmed',
  { server: { ...SMALL, quotaBytes: QUOTA_BYTES } },
  async (it) => {
    const [follower] = await it.followers()
    assert.ok(follower !== undefined)
    const clients = it.cluster.servers.map((server) => clientOf(it, server))
    const filler = clientOf(it, follower)
    let written = 0
    let code = 'ok'
    while (code === 'ok' && written < 1_000) {
      code = await codeOf(filler.put(`key${written}`, VALUE))
      if (code === 'ok') written++
    }
    assert.equal(code, 'quota-exceeded')
    const bytes = written * VALUE.length
    assert.ok(bytes < QUOTA_BYTES && bytes > QUOTA_BYTES / 4, `${written} values were taken`)

    const alarm = { memberId: follower.running?.memberId as bigint, alarm: ALARM_TYPE.nospace }
    for (const [at, client] of clients.entries()) {
      const { name, address } = it.cluster.servers[at] as SimServer
      assert.equal(await codeOf(client.put('small', '1')), 'quota-exceeded', name)
      // As in etcd, each server over its quota raises its own alarm.
      const alarms = await client.maintenance.alarms()
      assert.ok(
        alarms.some((one) => one.memberId === alarm.memberId && one.alarm === alarm.alarm),
        name,
      )
      const texts = alarms.map(({ memberId }) => `memberID:${memberId} alarm:NOSPACE `)
      assert.deepEqual((await client.status(address)).errors, texts, name)
      const putting = { compare: [], success: [{ type: 'put', put } as const], failure: [] }
      assert.equal(await codeOf(client.txn(putting)), 'quota-exceeded', name)
      const deleting = { compare: [], success: [{ type: 'deleteRange', deleteRange: deletion } as const], failure: [] }
      assert.equal(await codeOf(client.txn(deleting)), 'ok', name)
      assert.equal((await client.get('key0'))?.value.length, VALUE.length, name)
    }

    // The alarm also reaches a server that was down, and survives a restart.
    await it.simulation.sleep(1_000)
    // Crash with a connection reset, or the client could only report an unknown outcome.
    follower.crash({ silent: false })
    await it.simulation.sleep(500)
    follower.start()
    await it.leader()
    assert.equal(await codeOf(filler.put('small', '1')), 'quota-exceeded')

    const [client] = clients as [Client]
    const { header } = await client.deleteRange({ key: 'key1', rangeEnd: 'kez' })
    assert.equal(await codeOf(client.put('small', '1')), 'quota-exceeded', 'deleted')
    await client.compact(header?.revision ?? 0)
    const sizeOf = async (server: SimServer): Promise<number> => (await client.status(server.address)).dbSize
    for (const server of it.cluster.servers) {
      for (let waits = 0; (await sizeOf(server)) > EMPTY_STORE_BYTES + QUOTA_BYTES / 4; waits++) {
        assert.ok(waits < 200, `${server.name} still has ${await sizeOf(server)} bytes`)
        await it.simulation.sleep(50)
        await client.maintenance.defragment(server.address)
      }
    }
    assert.equal(await codeOf(client.put('small', '1')), 'quota-exceeded', 'compacted, but not disarmed')
    assert.ok((await client.maintenance.disarm()).length > 0)
    for (const server of it.cluster.servers) assert.equal(await it.put(server, `after ${server.name}`, VALUE), 'ok')
    assert.deepEqual(await client.maintenance.alarms(), [])
    for (const one of [...clients, filler]) one.close()
  },
)

clusterTest('a CORRUPT alarm blocks all writes until disarmed, while reads continue', {}, async (it) => {
  const leader = await it.leader()
  assert.equal(await it.put(leader, 'a', '1'), 'ok')
  const clients = it.cluster.servers.map((server) => clientOf(it, server))
  const [client] = clients as [Client]
  const alarm = { memberId: leader.running?.memberId as bigint, alarm: ALARM_TYPE.corrupt }
  await client.maintenance.raise(alarm)
  for (const one of clients) {
    assert.equal(await codeOf(one.put('a', '2')), 'data-corrupt')
    assert.equal(await codeOf(one.deleteRange({ key: 'a' })), 'data-corrupt')
    assert.equal(await codeOf(one.compact(2)), 'data-corrupt')
    assert.equal((await one.get('a'))?.modRevision, 2)
  }
  await client.maintenance.disarm([alarm])
  assert.equal(await it.put(leader, 'a', '2'), 'ok')
  for (const one of clients) one.close()
})

clusterTest(
  'quotas are per space: only the full one rejects writes, until compaction frees space',
  { server: { ...SMALL, quotaBytes: QUOTA_BYTES } },
  async (it) => {
    const client = clientOf(it, await it.leader())
    await client.spaces.create('carts')
    await client.spaces.create('orders')
    const [carts, orders] = [client.space('carts'), client.space('orders')]
    const fill = async (space: Client, limit: number): Promise<readonly [written: number, code: string]> => {
      for (let i = 0; i < limit; i++) {
        const code = await codeOf(space.put(`key${i}`, VALUE))
        if (code !== 'ok') return [i, code]
      }
      return [limit, 'ok']
    }
    const [written, code] = await fill(carts, 1_000)
    assert.equal(code, 'quota-exceeded')
    assert.ok(written > 150 && written < 200, `${written} values were taken`)
    assert.deepEqual(await fill(orders, 100), [100, 'ok'])
    assert.deepEqual(await fill(client, 100), [100, 'ok'])
    assert.deepEqual(await client.maintenance.alarms(), [])
    assert.ok((await carts.maintenance.alarms()).length > 0)

    const { revision } = await carts.deleteRange({ prefix: 'key' })
    await carts.compact(revision, { physical: true })
    await carts.maintenance.disarm()
    assert.equal(await codeOf(carts.put('a', VALUE)), 'ok')
  },
)
