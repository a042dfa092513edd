/** Test helpers for available spaces: per-server clients, partitions and convergence. */
import assert from 'node:assert/strict'
import { connectClient, type AvailableSpace, type Client } from '../../client/index.ts'
import type { ClusterTest } from '../member/scenario.testkit.ts'

/** Returns a client of these servers, or of all. */
export function clientOf({ simulation, cluster }: ClusterTest, names?: readonly string[]): Client {
  const servers = cluster.servers.filter(({ name }) => names === undefined || names.includes(name))
  return connectClient(simulation.process('operator').world, { endpoints: servers.map(({ address }) => address) })
}

export const cartsAt = (it: ClusterTest, ...names: readonly string[]): AvailableSpace =>
  clientOf(it, names).space('carts', { kind: 'available' })

/** Partitions a server from its peers, but not from clients. Returns a heal function. */
export function isolate({ simulation, cluster }: ClusterTest, name: string): () => void {
  const others = cluster.servers.filter((server) => server.name !== name)
  for (const other of others) simulation.partition(name, other.name)
  return () => {
    for (const other of others) simulation.heal(name, other.name)
  }
}

/** Waits until these servers converge, and returns the value. */
export async function untilEqual<T>(
  it: ClusterTest,
  read: (space: AvailableSpace) => Promise<T>,
  names: readonly string[],
): Promise<T> {
  const end = it.simulation.nowMs + 30_000
  for (;;) {
    const found = await Promise.all(names.map(async (name) => read(cartsAt(it, name))))
    const [first] = found
    if (found.every((one) => JSON.stringify(one) === JSON.stringify(first))) return first as T
    assert.ok(it.simulation.nowMs < end, `the copies differ: ${JSON.stringify(found)}`)
    await it.simulation.sleep(20)
  }
}
