/** Test harness: two clients and a simulated cluster in virtual time. */
import { test } from 'node:test'
import { createSimCluster, createSimulation, type SimCluster, type Simulation } from '../lab/index.ts'
import type { World } from '../platform/world/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'
import { connectClient, type CallReport, type Client } from './index.ts'

export type Scene = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly clients: readonly [Client, Client]
  /** The warnings that the clients have emitted. */
  readonly warnings: readonly string[]
  /** Resolves with the names of the calls that the clients have made while `work` ran. */
  readonly callsOf: (work: () => Promise<unknown>) => Promise<readonly string[]>
}

type Servers = Parameters<typeof createSimCluster>[2]

export function clusterTest(name: string, ...scene: Parameters<typeof runScene>): void {
  test(name, async () => runScene(...scene))
}

export async function runScene(
  tell: (scene: Scene) => Promise<void>,
  servers: Servers = {},
  extras: Partial<World> = {},
  serverCount: number = 1,
): Promise<void> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, serverCount, servers)
  const { endpoints } = cluster
  await simulation.runAsync(async () => {
    await simulation.sleep(3_000)
    const warnings: string[] = []
    const warn = (code: string, message: string): void => void warnings.push(`${code}: ${message}`)
    const calls: string[] = []
    const onCall = ({ method }: CallReport): void => void calls.push(method)
    const callsOf: Scene['callsOf'] = async (work) => {
      const before = calls.length
      await work()
      return calls.slice(before)
    }
    const connect = (process: string): Client =>
      connectClient({ ...simulation.process(process).world, warn, ...extras }, { endpoints, timeoutMs: 5_000, onCall })
    const clients = [connect('ann'), connect('bob')] as const
    await tell({ simulation, cluster, clients, warnings, callsOf })
    for (const client of clients) client.close()
  })
}
