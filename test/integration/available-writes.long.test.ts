/** Tests TTLs in an available space, and writes that wait for replication, on real servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { skein, untilTrue } from '../../src/cli/cli.testkit.ts'
import { startCarts, retryIfStale } from '../support/carts.testkit.ts'

/** Long enough for a value to replicate before it expires, even on a busy machine. */
const TTL = 5

test('values expire on all replicas, and a write reports its replica count', async (t) => {
  const { cluster, carts } = await startCarts(t)
  const [first, second] = carts

  const watch = second.watch({ prefix: 'ends' })
  await watch.started
  await first.counter('ends').add(5, { replicas: 3 })
  const beganMs = performance.now()
  await first.set('ends').add('ann', { ttlSeconds: TTL })
  await first.register('ends').put('soon', { ttlSeconds: TTL })
  await first.counter('ends').add(1, { ttlSeconds: TTL })
  const latest = new Map<string, unknown>()
  const sums = new Set<unknown>()
  for await (const change of watch) {
    if (change.type === 'set') latest.set('set', change.has)
    else if (change.type === 'register') latest.set('register', change.values.length)
    else if (change.type === 'counter') sums.add(change.value)
    if (latest.get('set') === false && latest.get('register') === 0 && sums.has(6) && Array.from(sums).at(-1) === 5)
      break
    if (sums.has(6)) sums.delete(5)
  }
  // Replica clocks have millisecond resolution.
  assert.ok(performance.now() - beganMs > TTL * 1_000 - 1, 'nothing ends before its time')
  for (const space of carts)
    assert.equal(await retryIfStale(async () => space.counter('ends').get({ atMostStaleMs: 0 })), 5)
  await assert.rejects(first.set('ends').add('ann', { ttlSeconds: 0 }), { code: 'invalid-request' })

  const at = ['--space', 'carts', '--endpoints', cluster.endpoints.slice(0, 2).join(',')]
  // Retry: a write waits only one second for other replicas, which a stalled machine can miss.
  await untilTrue('a write is on all copies', async () => {
    const { stdout } = await skein(['put', 'theme', 'dark', '--replicas', '3', '--ttl', '60', ...at])
    return stdout === 'OK on 3 replicas\n'
  })
  assert.deepEqual(await first.register('theme').put('blue'), { copies: 1 })
  await new Promise<void>((resolve) => cluster.servers[2]?.running.stop(resolve))
  await untilTrue('a write is on both copies that are left', async () => {
    const { copies } = await first.register('theme').put('red', { replicas: 3 })
    assert.ok(copies < 3)
    return copies === 2
  })
  await untilTrue('the command says the same', async () => {
    const { stdout } = await skein(['value', 'add', 'set', 'ann', 'pen', '--replicas', '3', '--json', ...at])
    return stdout === '{"ok":true,"copies":2}\n'
  })
})
