/** Tests the client behind proxies and load balancers, which send their own responses while servers are down. */
import assert from 'node:assert/strict'
import { after, describe, test } from 'node:test'
import { SkeinError } from '../../src/platform/base/index.ts'
import { connectClient, type Client } from '../../src/client/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { grpc, openFakeProxy, page, TTL, type FakeProxy } from '../support/proxy.testkit.ts'
import { codeOf } from '../../src/platform/base/error-code.testkit.ts'

const PUT = '/etcdserverpb.KV/Put'
/** The responses that proxies send when the backend is down. */
const AWAY = {
  'HTTP 404': page(404),
  'HTTP 403': page(403),
  'HTTP 502': page(502),
  'HTTP 503': page(503),
  'gRPC UNAVAILABLE': grpc(14, 'no healthy upstream'),
  'gRPC UNIMPLEMENTED': grpc(12, 'unimplemented'),
  'gRPC UNKNOWN': grpc(2, 'no such host'),
  'gRPC PERMISSION_DENIED': grpc(7, 'RBAC: access denied'),
}

describe('behind proxies and load balancers', () => {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  after(() => world.stop())

  /** Runs a scenario with `count` load balancers and a client that knows all of them. */
  const withProxies = async (
    count: number,
    scenario: (client: Client, ...fronts: FakeProxy[]) => Promise<void>,
  ): Promise<void> => {
    const fronts = await Promise.all(Array.from({ length: count }, openFakeProxy))
    const client = connectClient(world, { endpoints: fronts.map(({ endpoint }) => endpoint), timeoutMs: 5_000 })
    try {
      await scenario(client, ...fronts)
    } finally {
      client.close()
      for (const front of fronts) front.close()
    }
  }

  for (const [name, answer] of Object.entries(AWAY)) {
    test(`${name} at once from one endpoint, before and after it has served: few calls fail`, async () => {
      await withProxies(2, async (client, bad, good) => {
        let failed = 0
        const ask = async (): Promise<void> => {
          for (let i = 0; i < 20; i++) {
            if ((await codeOf(client.get('k'))) !== 'ok') failed++
            if ((await codeOf(client.put('k', 'v'))) !== 'ok') failed++
          }
        }
        assert.ok(bad !== undefined && good !== undefined)
        bad.decide = () => answer
        await ask()
        assert.equal(failed, 0, 'it is known from the first connection that nobody is there')
        ;[bad.decide, good.decide] = [() => undefined, () => answer]
        await client.get('k')
        await ask()
        assert.ok(failed <= 2, `${failed} of 40 calls failed`)
      })
    })

    test(`${name} for a moment ends neither watch nor lease`, async () => {
      await withProxies(1, async (client, front) => {
        assert.ok(front)
        const watch = client.watch({ key: 'k' })
        await watch.started
        const lease = await client.grantLease(TTL)
        const isKept = (): boolean => front.served.some((path) => path.endsWith('KeepAlive'))
        front.decide = () => answer
        front.drop()
        await new Promise((resolve) => setTimeout(resolve, 300))
        assert.equal(lease.signal.aborted, false)
        front.served.length = 0
        front.decide = () => undefined
        const next = watch[Symbol.asyncIterator]().next()
        const telling = setInterval(() => front.tell(9), 50)
        const { value } = await next
        clearInterval(telling)
        assert.equal(value?.revision, 9)
        while (!isKept()) await new Promise((resolve) => setTimeout(resolve, 20))
        assert.equal(lease.signal.aborted, false)
      })
    })
  }

  test('a graceful connection close fails no call and duplicates no write', async () => {
    await withProxies(1, async (client, front) => {
      assert.ok(front)
      let calls = 0
      front.decide = () => (++calls % 10 === 0 ? 'refuse' : undefined)
      for (let i = 0; i < 30; i++) {
        await client.get('k')
        await client.put('k', 'v')
      }
      // Many calls are in flight when their connection closes.
      await Promise.all(Array.from({ length: 30 }, async () => client.put('k', 'v')))
      assert.equal(front.served.filter((path) => path === PUT).length, 60)
    })
  })

  test('a backup request that races with a connection close is retried', async () => {
    await withProxies(1, async (client, front) => {
      assert.ok(front)
      let asked = 0
      front.decide = (path) => (path.endsWith('/Snapshot') && ++asked === 1 ? 'refuse' : undefined)
      let parts = 0
      for await (const { remainingBytes } of client.maintenance.snapshot()) parts += 1 + remainingBytes
      assert.deepEqual([asked, parts], [2, 1])
    })
  })

  test('a server that refuses every stream is reported unreachable, not retried forever', async () => {
    await withProxies(1, async (client, front) => {
      assert.ok(front)
      let refused = 0
      front.decide = (path) => (path === PUT && ++refused > 0 ? 'refuse' : undefined)
      assert.equal(await codeOf(client.put('k', 'v')), 'unreachable')
      assert.ok(refused < 10, `${refused} attempts`)
    })
  })

  test('works through a proxy that forwards only etcd’s methods', async () => {
    for (const answer of [page(404), page(503), grpc(14, 'no route')]) {
      await withProxies(1, async (client, front) => {
        assert.ok(front)
        front.decide = (path) => (path.startsWith('/etcdserverpb.') ? undefined : answer)
        await client.put('k', 'v')
      })
    }
  })

  test('a write waits while a load balancer has no backend, and is sent once', async () => {
    await withProxies(1, async (client, front) => {
      assert.ok(front)
      front.decide = () => page(503)
      setTimeout(() => (front.decide = () => undefined), 300)
      await client.put('k', 'v')
      assert.equal(front.served.filter((path) => path === PUT).length, 1)
    })
  })

  test('an error page leaves a write’s outcome unknown only if a server may have received it', async () => {
    await withProxies(1, async (client, front) => {
      assert.ok(front)
      await client.get('k')
      for (const [status, code] of [
        [502, 'outcome-unknown'],
        [504, 'outcome-unknown'],
        [404, 'unreachable'],
        [413, 'request-too-large'],
      ] as const) {
        front.decide = (path) => (path === PUT ? page(status) : undefined)
        const error = await client.put('k', 'v').catch((thrown: unknown) => thrown)
        assert.ok(error instanceof SkeinError)
        assert.deepEqual([error.code, error.details['httpStatus']], [code, status])
        assert.match(error.hint, /proxy/)
      }
    })
  })
})
