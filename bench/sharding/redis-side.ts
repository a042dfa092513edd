/** The Redis Cluster side of the sharding benchmark. */
import { inParallel } from '../operations/row.ts'
import { VALUE, type Side } from './side.ts'
import { NODE_TIMEOUT_MS, startRedisCluster } from './redis-cluster.ts'

export async function startTheirs(): Promise<Side> {
  const { client, pids, nextKeys, killMasterOf, stop } = await startRedisCluster()
  return {
    name: 'Redis Cluster',
    about: `one asynchronous replica per master, writes fsynced on the master only, cluster-node-timeout ${NODE_TIMEOUT_MS} ms. Resharding moves the data to another server.`,
    pids,
    put: async (key) => client.set(key, VALUE),
    load: async (keys) => inParallel(keys.length, 1_000, async (n) => client.set(keys[n] as string, VALUE)),
    has: async (key) => (await client.get(key)) !== null,
    async nextShare() {
      const { keys, move } = await nextKeys()
      return { has: (key) => keys.has(key), move }
    },
    killLeaderOf: killMasterOf,
    stop,
  }
}
