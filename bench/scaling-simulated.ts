/**
 * Simulates write throughput with a dedicated CPU per server. Real server code runs in virtual time; each received byte
 * costs the server a fixed CPU time, which delays later messages.
 */
import { connectClient } from '../src/client/index.ts'
import { createSimCluster, createSimulation } from '../src/lab/index.ts'
import { yieldMacrotask } from '../src/platform/world/node/index.ts'
import type { Layout } from './layouts.ts'

/** The number of concurrent writes in each space, which is enough to keep the servers busy. */
const WIDTH = 24
/** Time for servers to connect and for the leaders of new spaces to rebalance. */
const SETTLE_MS = 5_000
const WARM_MS = 100
const MEASURED_MS = 200

/** Returns the number of acknowledged writes a second, with as many groups as servers. */
export async function simulateWrites(layout: Layout, count: number, msPerByte: number, value: string): Promise<number> {
  const names = Array.from({ length: count }, (_, i) => `S${i + 1}`)
  /** The bytes that each server has received in its current event-loop turn. */
  const receivedBytes = new Map(names.map((name) => [name, 0]))
  let isBusy = false
  const simulation = createSimulation({
    seed: 1,
    yieldMacrotask,
    onEvent({ kind, process, amount }) {
      const before = receivedBytes.get(process)
      if (kind === 'deliver' && before !== undefined) receivedBytes.set(process, before + amount)
    },
  })
  for (const name of names) {
    const server = simulation.process(name, {
      callbacksOnly: true,
      within(_world, turn) {
        turn()
        const workMs = (receivedBytes.get(name) ?? 0) * msPerByte
        receivedBytes.set(name, 0)
        if (isBusy && workMs > 0) simulation.at(simulation.nowMs + workMs, server.pause())
      },
    })
  }
  const cluster = createSimCluster(simulation, count)
  const client = connectClient(simulation.process('client').world, { endpoints: cluster.endpoints, timeoutMs: 60_000 })
  return simulation.runAsync(async () => {
    await simulation.sleep(SETTLE_MS)
    await layout.make(client, count)
    await simulation.sleep(SETTLE_MS)
    isBusy = true
    let acknowledged = 0
    const over = new AbortController()
    const write = async (group: number, writer: number): Promise<void> => {
      for (let n = 0; !over.signal.aborted; n++) {
        await layout.put(client, group, `${writer}/${n}`, value)
        acknowledged++
      }
    }
    const writers = names.flatMap((_name, group) =>
      Array.from({ length: WIDTH }, async (_, writer) => write(group, writer)),
    )
    await simulation.sleep(WARM_MS)
    const before = acknowledged
    await simulation.sleep(MEASURED_MS)
    const writes = acknowledged - before
    over.abort()
    await Promise.all(writers)
    client.close()
    return (writes * 1_000) / MEASURED_MS
  })
}
