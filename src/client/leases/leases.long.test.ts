/** Tests leases in a simulated cluster: keep-alive through failures, and timely expiry. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { SkeinError, utf8 } from '../../platform/base/index.ts'
import { createSimCluster, createSimulation, type SimCluster, type Simulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { connectClient, type Client } from '../index.ts'
import { PUT_DEFAULTS } from '../../protocol/etcd/index.ts'

type Stage = { readonly simulation: Simulation; readonly cluster: SimCluster; readonly client: Client }

async function staged<T>(seed: number, body: (stage: Stage) => Promise<T>): Promise<T> {
  const simulation = createSimulation({ seed, yieldMacrotask })
  const cluster = createSimCluster(simulation, 3)
  return simulation.runAsync(
    async () => {
      await simulation.sleep(2_000)
      const { world } = simulation.process('client')
      const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 20_000 })
      const told = await body({ simulation, cluster, client })
      client.close()
      return told
    },
    { untilMs: 300_000 },
  )
}

const isGone = async (client: Client, key: string): Promise<boolean> => (await client.get(key)) === undefined

describe('client leases', () => {
  test('grant, attach, time to live, list and revoke', () =>
    staged(1, async ({ client }) => {
      const lease = await client.grantLease(60)
      assert.deepEqual([lease.ttlSeconds, lease.signal.aborted], [60, false])
      await client.put('a', '1', { lease })
      await client.put('b', '1', { lease: lease.id })
      const times = await lease.timeToLive({ keys: true })
      assert.deepEqual(times?.keys, [utf8('a'), utf8('b')])
      assert.equal(times.grantedSeconds, 60)
      assert.ok(times.ttlSeconds >= 58 && times.ttlSeconds <= 60)
      const other = await client.grantLease(1, { id: 77n })
      assert.deepEqual([other.id, other.ttlSeconds], [77n, 2])
      assert.deepEqual(new Set(await client.leases()), new Set([lease.id, 77n]))
      const revision = (await client.put('c', '1')).header?.revision ?? 0
      await lease.revoke()
      const { kvs, header } = await client.range({ key: utf8('\0'), rangeEnd: utf8('\0') })
      assert.deepEqual([kvs.length, header?.revision], [1, revision + 1])
      assert.ok(lease.signal.aborted)
      assert.equal(lease.remainingMs(), 0)
      assert.equal(await lease.timeToLive(), undefined)
      await lease.revoke()
    }))

  test('a lease shows its client’s name until it is gone', () =>
    staged(1, async ({ client, cluster, simulation }) => {
      const { world } = simulation.process('shop')
      const shop = connectClient(world, { endpoints: cluster.endpoints, name: 'shop-7 (pid 41)' })
      await client.grantLease(60, { id: 5n })
      const lease = await shop.grantLease(60, { id: 6n })
      assert.deepEqual(
        [...(await client.leaseHolders())],
        [
          [5n, undefined],
          [6n, 'shop-7 (pid 41)'],
        ],
      )
      assert.equal((await client.leaseTimeToLive(6n))?.name, 'shop-7 (pid 41)')
      await lease.revoke()
      await client.grantLease(60, { id: 6n })
      assert.equal((await client.leaseTimeToLive(6n))?.name, undefined)
      shop.close()
    }))

  test('a signal cancels a pending renewal and unsent single-server calls', () =>
    staged(1, async ({ client, cluster, simulation }) => {
      const lease = await client.grantLease(60, { keepAlive: false })
      const other = connectClient(simulation.process('other').world, { endpoints: cluster.endpoints.slice(0, 1) })
      const name = cluster.servers[0]?.name ?? ''
      await other.get('a')
      const link = simulation.link('other', name)
      link.profile = { ...link.profile, minMs: 100, typicalMs: 100, tailMs: 100 }
      const given = new AbortController()
      void simulation.sleep(50).then(() => given.abort())
      await assert.rejects(other.renewLease(lease.id, { signal: given.signal }), { code: 'cancelled' })
      assert.equal(await other.renewLease(lease.id), 60)
      const [endpoint = ''] = cluster.endpoints
      await assert.rejects(other.status(endpoint, { signal: given.signal }), { code: 'cancelled' })
      other.close()
    }))

  test('a renewal takes one round trip at any clock value', () =>
    staged(1, async ({ client, cluster, simulation }) => {
      const lease = await client.grantLease(60, { keepAlive: false })
      const other = connectClient(simulation.process('other').world, { endpoints: cluster.endpoints.slice(0, 1) })
      await other.renewLease(lease.id)
      const link = simulation.link('other', cluster.servers[0]?.name ?? '')
      link.profile = { ...link.profile, minMs: 100, typicalMs: 100, tailMs: 100 }
      for (let i = 0; i < 30; i++) {
        await simulation.sleep(1 / 3)
        const sinceMs = simulation.nowMs
        await other.renewLease(lease.id)
        assert.ok(simulation.nowMs - sinceMs < 200, `${simulation.nowMs - sinceMs} ms`)
      }
      other.close()
    }))

  test('sliding sessions: any client can extend a lease that has no keep-alive', () =>
    staged(2, async ({ simulation, cluster, client }) => {
      const other = connectClient(simulation.process('other').world, { endpoints: cluster.endpoints })
      const session = await client.grantLease(5, { keepAlive: false })
      await client.put('session', 'x', { lease: session })
      for (let i = 0; i < 6; i++) {
        await simulation.sleep(3_000)
        // One user's requests may be concurrent.
        const renewed = await Promise.all([
          session.renew(),
          client.renewLease(session.id),
          other.renewLease(session.id),
        ])
        assert.deepEqual(renewed, [5, 5, 5])
        assert.ok(session.remainingMs() > 4_000, 'the holder hears of it')
      }
      assert.ok(!session.signal.aborted && !(await isGone(client, 'session')))
      await simulation.sleep(7_000)
      assert.ok(session.signal.aborted && (await isGone(client, 'session')))
      await assert.rejects(session.renew(), { code: 'lease-not-found' })
      await assert.rejects(other.renewLease(session.id), { code: 'lease-not-found' })
      other.close()
    }))

  test('a kept-alive lease can also be renewed, and a renewal that finds it gone aborts its signal', () =>
    staged(2, async ({ simulation, cluster, client }) => {
      const other = connectClient(simulation.process('other').world, { endpoints: cluster.endpoints })
      const lease = await client.grantLease(60)
      assert.equal(await lease.renew(), 60)
      await other.revokeLease(lease.id)
      await assert.rejects(client.renewLease(lease.id), { code: 'lease-not-found' })
      assert.ok(lease.signal.aborted)
      other.close()
    }))

  test('a cancelled or timed-out renewal does not affect others', () =>
    staged(2, async ({ simulation, cluster, client }) => {
      const { id } = await client.grantLease(60, { keepAlive: false })
      const given = new AbortController()
      const both = Promise.allSettled([client.renewLease(id, { signal: given.signal }), client.renewLease(id)])
      given.abort()
      assert.deepEqual(
        (await both).map((one) => (one.status === 'fulfilled' ? one.value : (one.reason as SkeinError).code)),
        ['cancelled', 60],
      )
      for (const { name } of cluster.servers) simulation.partition('client', name)
      await assert.rejects(client.renewLease(id, { timeoutMs: 500 }), { code: 'timed-out' })
    }))

  test('rejects invalid lease calls', () =>
    staged(2, async ({ client }) => {
      const refused = (made: Promise<unknown>, code: string): Promise<void> =>
        assert.rejects(made, (error: unknown) => error instanceof SkeinError && error.code === code)
      await client.grantLease(10, { id: 5n })
      await refused(client.grantLease(10, { id: 5n }), 'lease-exists')
      await refused(client.grantLease(9_000_000_001), 'invalid-request')
      await refused(client.grantLease(1.5), 'invalid-request')
      await refused(client.put('k', 'v', { lease: 6n }), 'lease-not-found')
      await refused(client.revokeLease(6n), 'lease-not-found')
      await refused(client.adoptLease(6n), 'lease-not-found')
      await refused(client.adoptLease(5n), 'invalid-request')
      assert.equal(await client.leaseTimeToLive(6n), undefined)
    }))

  for (const seed of [1, 2, 3]) {
    test(`a lease is kept while leaders die one after the other (seed ${seed})`, () =>
      staged(seed, async ({ simulation, cluster, client }) => {
        const lease = await client.grantLease(6)
        await client.put('kept', 'x', { lease })
        for (let i = 0; i < 6; i++) {
          const leader = cluster.leader()
          leader?.crash()
          await simulation.sleep(3_000)
          leader?.start()
          await simulation.sleep(2_000)
          assert.ok(!lease.signal.aborted, String(lease.signal.reason))
        }
        assert.ok(!(await isGone(client, 'kept')))
      }))
  }

  test('a lease without keep-alive expires no earlier than its TTL, and its signal aborts first', () =>
    staged(3, async ({ simulation, client }) => {
      const lease = await client.grantLease(5, { keepAlive: false })
      const beganMs = simulation.nowMs
      await client.put('k', 'x', { lease })
      while (!(await isGone(client, 'k'))) await simulation.sleep(20)
      const lastedMs = simulation.nowMs - beganMs
      assert.ok(lastedMs >= 4_900 && lastedMs <= 5_600, `it lasted ${lastedMs} ms`)
      assert.ok(lease.signal.aborted)
      assert.ok(lease.signal.reason instanceof SkeinError)
    }))

  test('a lease expires after stopKeepAlive; an adopted one is kept alive', () =>
    staged(4, async ({ simulation, cluster, client }) => {
      const [left, kept] = await Promise.all([client.grantLease(5), client.grantLease(5, { keepAlive: false })])
      await simulation.sleep(20_000)
      assert.ok(!left.signal.aborted)
      assert.ok(kept.signal.aborted, 'nobody has kept it alive')
      left.stopKeepAlive()
      const other = connectClient(simulation.process('other').world, { endpoints: cluster.endpoints })
      const granted = await other.grantLease(5, { keepAlive: false })
      const adopted = await client.adoptLease(granted.id)
      assert.equal(adopted.ttlSeconds, 5)
      other.close()
      assert.ok(granted.signal.aborted, 'its client is closed')
      await simulation.sleep(10_000)
      assert.ok(left.signal.aborted)
      assert.deepEqual(await client.leases(), [adopted.id])
      assert.ok(!adopted.signal.aborted && adopted.remainingMs() > 2_000)
    }))

  test('validity counts from the request, however late the response', () =>
    staged(5, async ({ simulation, cluster, client }) => {
      for (const { name } of cluster.servers) simulation.link(name, 'client').impair({ addedMs: 400 })
      const askedMs = simulation.nowMs
      const lease = await client.grantLease(10, { keepAlive: false })
      const tookMs = simulation.nowMs - askedMs
      assert.ok(tookMs >= 400)
      assert.ok(lease.remainingMs() <= 10_000 - tookMs + 1, `${lease.remainingMs()} ms are left after ${tookMs}`)
    }))

  test('concurrent adoptions of one lease yield only one holder', () =>
    staged(4, async ({ simulation, cluster, client }) => {
      const other = connectClient(simulation.process('other').world, { endpoints: cluster.endpoints })
      const { id } = await other.grantLease(5, { keepAlive: false })
      const both = await Promise.allSettled([client.adoptLease(id), client.adoptLease(id)])
      const [adopted, ...more] = both.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []))
      assert.equal(more.length, 0)
      await other.revokeLease(id)
      await simulation.sleep(5_000)
      assert.ok(adopted?.signal.aborted)
      other.close()
    }))

  test('a partitioned holder learns of the loss before another client can take over', () =>
    staged(5, async ({ simulation, cluster, client }) => {
      const lease = await client.grantLease(5)
      await client.put('held', 'x', { lease })
      let lostMs: number | undefined
      lease.signal.addEventListener('abort', () => (lostMs = simulation.nowMs))
      await simulation.sleep(7_000)
      for (const { name } of cluster.servers) simulation.partition('client', name)
      const other = connectClient(simulation.process('other').world, { endpoints: cluster.endpoints })
      while (!(await isGone(other, 'held'))) await simulation.sleep(10)
      assert.ok(lostMs !== undefined && lostMs <= simulation.nowMs)
      other.close()
    }))

  for (const seed of [8, 9, 10]) {
    test(`a leader that is cut off from the others keeps nothing alive any more (seed ${seed})`, () =>
      staged(seed, async ({ simulation, cluster }) => {
        const leader = cluster.leader()
        assert.ok(leader !== undefined)
        const loyal = connectClient(simulation.process('loyal').world, { endpoints: [leader.address] })
        const lease = await loyal.grantLease(3)
        await simulation.sleep(2_500)
        for (const { name } of cluster.servers) if (name !== leader.name) simulation.partition(leader.name, name)
        // An in-flight message may still arrive.
        await simulation.sleep(50)
        const untilMs = simulation.nowMs + lease.remainingMs()
        while (!lease.signal.aborted) {
          assert.ok(simulation.nowMs + lease.remainingMs() <= untilMs + 1, 'it was kept alive by one who may not')
          await simulation.sleep(20)
        }
        assert.ok(simulation.nowMs <= untilMs + 100)
        loyal.close()
      }))
  }

  test('a lease with thousands of keys expires atomically, in one revision', () =>
    staged(7, async ({ simulation, cluster, client }) => {
      const lease = await client.grantLease(4, { keepAlive: false })
      const put = { ...PUT_DEFAULTS, lease: lease.id, value: utf8('x') }
      for (let i = 0; i < 20; i++) {
        const success = Array.from(
          { length: 100 },
          (_, at) => ({ type: 'put', put: { ...put, key: utf8(`m/${i}/${at}`) } }) as const,
        )
        await client.txn({ compare: [], success, failure: [] })
      }
      const range = { key: utf8('m/'), rangeEnd: utf8('m0'), countOnly: true, serializable: true }
      const watch = client.watch({ prefix: 'm/', startRevision: 2, noPut: true })
      const counts = new Set<number>()
      const readers = cluster.endpoints.map((endpoint) =>
        connectClient(simulation.process(`at ${endpoint}`).world, { endpoints: [endpoint] }),
      )
      // One second of the TTL is left. Read continuously until the keys are gone.
      await simulation.sleep(3_000)
      const endMs = simulation.nowMs + 5_000
      const seen = new Map<Client, number>()
      while (simulation.nowMs < endMs && !readers.every((reader) => seen.get(reader) === 0)) {
        for (const reader of readers) {
          const { count } = await reader.range(range)
          seen.set(reader, count)
          counts.add(count)
        }
        await simulation.sleep(1)
      }
      assert.deepEqual(counts, new Set([2_000, 0]))
      for await (const { events, revision } of watch) {
        assert.equal(events.length, 2_000)
        assert.ok(events.every(({ type, kv }) => type === 'delete' && kv.modRevision === revision))
        break
      }
      for (const reader of readers) reader.close()
    }))

  test('many leases share one keep-alive stream and stay independent', () =>
    staged(6, async ({ simulation, client }) => {
      const leases = await Promise.all(Array.from({ length: 50 }, (_, i) => client.grantLease(4 + (i % 5))))
      await simulation.sleep(15_000)
      assert.deepEqual(
        leases.filter((lease) => lease.signal.aborted),
        [],
      )
      await client.revokeLease((leases[7] as (typeof leases)[number]).id)
      await simulation.sleep(3_000)
      assert.deepEqual(
        leases.flatMap((lease, i) => (lease.signal.aborted ? [i] : [])),
        [7],
      )
    }))
})
