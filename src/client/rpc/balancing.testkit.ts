/** A simulated three-server cluster with one client, for load-balancing tests. */
import assert from 'node:assert/strict'
import { createSimCluster, createSimulation, type SimCluster, type Simulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { connectClient, type Client, type ClientOptions } from '../index.ts'

type TestBody = (client: Client, cluster: SimCluster, simulation: Simulation) => Promise<void>

/** Runs a test once the cluster has a leader and the client is connected to all three servers. */
export async function withCluster(seed: number, options: Partial<ClientOptions>, body: TestBody): Promise<void> {
  const simulation = createSimulation({ seed, yieldMacrotask })
  const cluster = createSimCluster(simulation, 3)
  await simulation.runAsync(
    async () => {
      await simulation.sleep(3_000)
      const { world } = simulation.process('client')
      const client = connectClient(world, { endpoints: cluster.endpoints, ...options })
      await Promise.all(Array.from({ length: 30 }, async (_, i) => client.put(`warm${i}`, '1')))
      await body(client, cluster, simulation)
      client.close()
    },
    { untilMs: 200_000 },
  )
  assert.deepEqual(simulation.findings, [])
}

/** The name of a follower, whose loss leaves the quorum intact. */
export function followerOf(cluster: SimCluster): string {
  const follower = cluster.servers.find((server) => server !== cluster.leader())
  assert.ok(follower)
  return follower.name
}

/** Makes sequential calls, which must succeed, and returns the maximum latency in simulated milliseconds. */
export async function maxLatencyMs(
  simulation: Simulation,
  calls: number,
  call: (i: number) => Promise<unknown>,
): Promise<number> {
  let most = 0
  for (let i = 0; i < calls; i++) {
    const beganMs = simulation.nowMs
    await call(i)
    most = Math.max(most, simulation.nowMs - beganMs)
  }
  return most
}
