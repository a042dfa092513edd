/**
 * Tests bounded-staleness reads of an available space, and the CLI's report of partitioned replicas, on real servers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SkeinError } from '../../src/index.ts'
import { skein, statusWith, untilTrue } from '../../src/cli/cli.testkit.ts'
import { startCarts, retryIfStale } from '../support/carts.testkit.ts'

test('a bounded-staleness read sees all earlier acknowledged writes, or names the unreachable server', async (t) => {
  const { cluster, carts } = await startCarts(t)
  const [first, second, third] = carts
  for (let i = 1; i <= 30; i++) {
    await (i % 2 === 0 ? first : second).counter('views').add(1)
    assert.equal(await retryIfStale(async () => third.counter('views').get({ atMostStaleMs: 0 })), i)
  }
  await first.set('ann').add('book')
  assert.deepEqual(await retryIfStale(async () => second.set('ann').values({ atMostStaleMs: 0 })), ['book'])
  await assert.rejects(first.counter('views').get({ atMostStaleMs: -1 }), { code: 'invalid-request' })
  const at = ['--endpoints', cluster.endpoints.slice(0, 2).join(',')]
  // The third replica may receive the last write just after its acknowledgement.
  await untilTrue('the list calls the copies equal', async () =>
    /carts +available +3 .* equal/.test((await skein(['space', 'list', ...at])).stdout),
  )
  await statusWith(/All replicas of carts are equal\./, at)

  await new Promise<void>((resolve) => cluster.servers[2]?.running.stop(resolve))
  const refusal = await first
    .counter('views')
    .get({ atMostStaleMs: 0 })
    .catch((error: unknown) => error as SkeinError)
  assert.ok(refusal instanceof Error && refusal.code === 'stale', String(refusal))
  assert.match(refusal.message, /what S3 had 0 ms ago/)
  assert.equal(await first.counter('views').get(), 30)
  assert.equal(await first.counter('views').get({ atMostStaleMs: 3_600_000 }), 30)
  await first.counter('views').add(1)
  await statusWith(/Replicas of carts differ: S3 is away for \d+ m?s and lacks 1 change, the oldest for \d+ m?s\./, at)
  const get = await skein(['value', 'get', 'counter', 'views', '--at-most-stale', '0ms', '--space', 'carts', ...at])
  assert.deepEqual([get.code, /S3/.test(get.stderr)], [1, true], get.stderr)
})
