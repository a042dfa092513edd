/** Three real servers with the available space `carts`, and one client pinned to each. */
import type { TestContext } from 'node:test'
import { Skein, SkeinError, type AvailableSpace, type Client } from '../../src/index.ts'
import { startCluster, type TestCluster } from './cluster.testkit.ts'

export type Carts = {
  readonly cluster: TestCluster
  /** The space through each of the three servers. */
  readonly carts: readonly [AvailableSpace, AvailableSpace, AvailableSpace]
}

/**
 * Retries a read that fails with `stale`. Replicas allow each other one second to report, which a stalled machine can
 * miss.
 */
export async function retryIfStale<T>(read: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await read()
    } catch (error) {
      if (!(error instanceof SkeinError && error.code === 'stale')) throw error
    }
  }
}

/** Closes everything when the test is over. */
export async function startCarts(t: Pick<TestContext, 'after'>): Promise<Carts> {
  const cluster = await startCluster(3)
  const clients = cluster.endpoints.map((endpoint): Client => Skein.connect({ endpoints: [endpoint] }))
  t.after(async () => {
    for (const client of clients) client.close()
    await cluster.close()
  })
  await clients[0]?.spaces.create('carts', { kind: 'available' })
  const carts = clients.map((client): AvailableSpace => client.space('carts', { kind: 'available' }))
  return { cluster, carts: carts as [AvailableSpace, AvailableSpace, AvailableSpace] }
}
