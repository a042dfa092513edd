/** Tests that failed lock calls leave no key behind to block others, especially on a caller's lease. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { createSimCluster, createSimulation } from '../../lab/index.ts'
import type { TxnRequest } from '../../protocol/etcd/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { createElection } from './election.ts'
import { connectClient, type Client } from '../index.ts'
import { createKeyCleanup } from '../leases/key-cleanup.ts'
import { createLeasePool } from '../leases/lease-pool.ts'
import { createSignals } from '../rpc/cancellation.ts'
import type { CallOptions } from '../rpc/options.ts'

test('cancelling a lock during key creation leaves no key on the caller’s lease', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const endpoints = cluster.servers.map(({ address }) => address)
    const client = connectClient(simulation.process('client').world, { endpoints, resendWrites: false })
    const lease = await client.grantLease(3_600)
    /** The number of keys left if the lock call is cancelled after `ms`; undefined if it had already succeeded. */
    const placesAfter = async (name: string, ms: number): Promise<number | undefined> => {
      const controller = new AbortController()
      const lock = client.lock(name, { lease, signal: controller.signal })
      let isHeld = false
      void lock.then(
        () => (isHeld = true),
        () => undefined,
      )
      await simulation.sleep(ms)
      if (isHeld) return undefined
      controller.abort()
      await assert.rejects(lock, (error: unknown) => error instanceof SkeinError && error.code === 'cancelled')
      await simulation.sleep(1_000)
      return (await client.range({ prefix: name, countOnly: true })).count
    }
    await client.lock('held', { lease })
    let tried = 0
    for (let ms = 0; ; ms += 0.25, tried++) {
      const places = await placesAfter(`given up after ${ms} ms`, ms)
      const others = await placesAfter('held', ms)
      if (places === undefined || others === undefined) break
      // Another call's key on the same lease stays.
      assert.deepEqual([places, others], [0, 1])
    }
    assert.ok(tried >= 4, `${tried} attempts were given up`)
    client.close()
  })
})

test('a lock released during an outage is free once the servers are back', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { servers, endpoints } = createSimCluster(simulation, 3)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const { world } = simulation.process('client')
    const [client, other] = [connectClient(world, { endpoints }), connectClient(world, { endpoints })]
    const lease = await client.grantLease(60)
    const first = await client.lock('lock', { lease })
    for (const server of servers) server.crash()
    await first.release()
    for (const server of servers) server.start()
    await simulation.sleep(5_000)
    const second = await other.lock('lock', { timeoutMs: 5_000 })
    assert.ok(!lease.signal.aborted)
    // The lock is taken again with the same lease. The deletion of the first key must not hit the second.
    const again = client.lock('lock', { lease })
    await second.release()
    assert.ok((await again).token > second.token)
    await simulation.sleep(5_000)
    assert.equal((await client.range({ prefix: 'lock', countOnly: true })).count, 1)
    client.close()
    other.close()
  })
})

test('a candidate that cannot publish its value does not become leader', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 1)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const { world } = simulation.process('client')
    const client = connectClient(world, { endpoints })
    const lease = await client.grantLease(60)
    const txn: Client['txn'] = ((request: TxnRequest, options?: CallOptions) => {
      const isValue = request.success[0]?.type === 'put' && request.failure.length === 0
      return isValue ? Promise.reject(new SkeinError(failure('no-leader', 'nobody'))) : client.txn(request, options)
    }) as Client['txn']
    const around = { clock: world.clock, random: world.random, signals: createSignals() }
    const host = {
      world: around,
      client: { ...client, txn },
      keyCleanup: createKeyCleanup(around),
      leasePool: createLeasePool(around),
    }
    const election = createElection(host, 'election')
    await assert.rejects(election.campaign('value', { lease }), { code: 'no-leader' })
    assert.equal(await client.election('election').leader(), undefined)
    client.close()
  })
})

test('a lock’s timeout includes the time to grant its lease', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { servers, endpoints } = createSimCluster(simulation, 3)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    await client.lock('lock')
    const cut = (end: 'partition' | 'heal'): void => {
      for (const { name } of servers) simulation[end]('client', name)
    }
    cut('partition')
    simulation.at(simulation.nowMs + 700, () => cut('heal'))
    const beganMs = simulation.nowMs
    await assert.rejects(
      client.lock('lock', { timeoutMs: 1_000 }),
      (error: unknown) => error instanceof SkeinError && error.code === 'timed-out',
    )
    const tookMs = simulation.nowMs - beganMs
    // The call rejects only after its lease is revoked.
    assert.ok(tookMs >= 1_000 && tookMs < 1_100, `${tookMs} ms`)
    client.close()
  })
})

test('cancelling a lock before its lease is granted leaks no lease', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 3)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const client = connectClient(simulation.process('client').world, { endpoints })
    await client.put('connected', '')
    for (let timeoutMs = 0.2; timeoutMs < 3; timeoutMs += 0.2)
      await client.lock('lock', { ttlSeconds: 600, timeoutMs }).then(
        async (lock) => lock.release(),
        (error: SkeinError) => {
          assert.deepEqual([error.code, error.retryable], ['timed-out', true])
          assert.match(error.message, /^waiting for the lock lock took longer/)
        },
      )
    // A released lock's lease stays pooled for ten seconds.
    await simulation.sleep(11_000)
    assert.deepEqual(await client.leases(), [])
    client.close()
  })
})

test('locks cancelled during an election leave no key on the caller’s lease, even if created late', async () => {
  for (const seed of [1, 2, 3, 4, 5]) {
    const simulation = createSimulation({ seed, yieldMacrotask })
    const cluster = createSimCluster(simulation, 3)
    await simulation.runAsync(
      async () => {
        await simulation.sleep(3_000)
        const client = connectClient(simulation.process('client').world, { endpoints: cluster.endpoints })
        await Promise.all(Array.from({ length: 30 }, async (_, i) => client.put(`warm${i}`, '')))
        const lease = await client.grantLease(3_600)
        const leader = cluster.leader()
        const others = cluster.servers.filter((server) => server !== leader)
        for (const { name } of others) simulation.partition(leader?.name ?? '', name)
        // Some are cancelled just as a leader is elected, so that the key's creation and deletion race.
        const locks = Array.from({ length: 30 }, async (_, i) =>
          client.lock(`lock${i}`, { lease, timeoutMs: 900 + i * 30 }).then(
            async (lock) => lock.release(),
            (error: SkeinError) => assert.equal(error.code, 'timed-out'),
          ),
        )
        await Promise.all(locks)
        for (const { name } of others) simulation.heal(leader?.name ?? '', name)
        await simulation.sleep(20_000)
        assert.equal((await client.range({ prefix: 'lock', countOnly: true })).count, 0, `seed ${seed}`)
        client.close()
      },
      { untilMs: 100_000 },
    )
  }
})

test('a released lock’s lease is reused, unless the application has read its id', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { endpoints } = createSimCluster(simulation, 3)
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const calls: string[] = []
    const client = connectClient(simulation.process('client').world, {
      endpoints,
      onCall: ({ method }) => void calls.push(method.replace(/.*\//, '')),
    })
    const other = connectClient(simulation.process('other').world, { endpoints })
    const first = await client.lock('one')
    await first.release()
    calls.length = 0
    const second = await client.lock('two')
    await second.release()
    assert.deepEqual(calls, ['Txn', 'Txn'])
    const idOf = ({ key }: { readonly key: string }): string => key.replace(/.*\//, '')
    assert.equal(idOf(second), idOf(first))

    // Two locks at a time never share a lease, and a second release does not end the lock that has the lease now.
    const [third, fourth] = [await client.lock('one'), await client.lock('two')]
    assert.notEqual(idOf(third), idOf(fourth))
    await second.release()
    await first.release()
    assert.equal(await other.tryLock('one'), undefined)
    assert.equal(await other.tryLock('two'), undefined)

    // Keys attached to a lock's lease are deleted on its release.
    await client.put('worker', 'x', { lease: third.lease })
    await third.release()
    assert.equal(await client.get('worker'), undefined)

    // A pooled lease may be revoked before the client notices.
    await fourth.release()
    await other.revokeLease(BigInt(`0x${idOf(fourth)}`))
    const fifth = await client.lock('two', { timeoutMs: 2_000 })
    assert.notEqual(idOf(fifth), idOf(fourth))
    await fifth.release()
    await simulation.sleep(11_000)
    assert.deepEqual(await client.leases(), [])
    for (const each of [client, other]) each.close()
  })
})
