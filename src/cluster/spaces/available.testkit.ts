/** What stories about available spaces share: clients of single servers, cuts, and copies that have to become equal. */
import assert from 'node:assert/strict'
import type { AvailableSpace, Client } from '../../client/index.ts'
import { connectClient } from '../../client/index.ts'
import type { Story } from '../member/scenario.testkit.ts'

/** Returns a client of these servers, or of all. */
export function clientOf({ simulation, cluster }: Story, names?: readonly string[]): Client {
  const servers = cluster.servers.filter(({ name }) => names === undefined || names.includes(name))
  return connectClient(simulation.process('operator').world, { endpoints: servers.map(({ address }) => address) })
}

export const cartsAt = (it: Story, ...names: readonly string[]): AvailableSpace =>
  clientOf(it, names).space('carts', { kind: 'available' })

/** Cuts a server off from all others. Clients still reach it. Returns what heals the cut. */
export function cutOff({ simulation, cluster }: Story, name: string): () => void {
  const others = cluster.servers.filter((server) => server.name !== name)
  for (const other of others) simulation.partition(name, other.name)
  return () => {
    for (const other of others) simulation.heal(name, other.name)
  }
}

/** Resolves with what all of these servers show, once they show the same. */
export async function untilEqual<T>(
  it: Story,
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
