/**
 * `npm run bench -- scaling` measures scale-out with one space per server; `-- sharding servers` uses one shard per server
 * instead. Real processes give the bytes and CPU time per write. They share one machine, so throughput with dedicated
 * CPUs is simulated (scaling-simulated.ts).
 */
import { connectClient } from '../src/client/index.ts'
import { openNodeWorld } from '../src/platform/world/node/index.ts'
import { othersShare } from './cpu-usage.ts'
import { inParallel, pause } from './operations/row.ts'
import type { Layout } from './layouts.ts'
import { startSkein, type Cluster } from './cluster.ts'
import { simulateWrites } from './scaling-simulated.ts'

export const SIZES: readonly number[] = [3, 6, 9, 12]
const VALUE = 'v'.repeat(1_000)
const FEW_WRITES = 2_000
/** A long election timeout: many servers on one machine can stall for a second, and elections would skew results. */
const PATIENT = ['--election-timeout-ms', '5000'] as const
/** Warm-up writes per space. */
const WARMING_WRITES = 300
/** The number of concurrent writes in each space. */
const WIDTH = 8
/** Time for all writes to reach the disks of all replicas. */
const REST_MS = 3_000
/** The cost of the writes, per server. */
type Costs = { readonly storedBytes: number[]; readonly receivedBytes: number[]; readonly processorMs: number[] }

/** Measures clusters with these numbers of servers. */
export async function benchScaling(layout: Layout, writes: number, sizes: readonly number[]): Promise<void> {
  const note = writes < FEW_WRITES ? '; so few that the figures mean nothing' : ''
  console.log(`Node.js ${process.versions.node}: ${layout.words}, ${writes} writes of 1,000 bytes${note}`)
  console.log('        a write, at the server with the most          all   simulated         other')
  console.log(row(['servers', 'stored, B', 'received, B', 'processor, µs', 'µs', 'writes/s', 'programs, %']))
  let msPerByte: number | undefined
  // Always measure three servers first: every row needs their CPU cost per received byte.
  for (const count of sizes[0] === SIZES[0] ? sizes : [SIZES[0] as number, ...sizes]) {
    const share = othersShare()
    const { storedBytes, receivedBytes, processorMs } = await measure(layout, count, writes)
    const others = share() * 100
    msPerByte ??= sum(processorMs) / sum(receivedBytes)
    if (!sizes.includes(count)) continue
    const perSecond = await simulateWrites(layout, count, msPerByte, VALUE)
    const most = (values: readonly number[]): number => Math.max(...values) / writes
    const costs = [
      most(storedBytes),
      most(receivedBytes),
      most(processorMs) * 1_000,
      (sum(processorMs) / writes) * 1_000,
    ]
    console.log(row([count, ...costs, perSecond, others].map((figure) => figure.toFixed(0))))
  }
  console.log(
    `simulated: a processor for each server, busy for ${((msPerByte ?? 0) * 1e6).toFixed(0)} ns a received byte`,
  )
}

const WIDTHS = [7, 12, 14, 16, 8, 12, 14]
const row = (cells: readonly string[]): string => cells.map((cell, i) => cell.padStart(WIDTHS[i] ?? 0)).join('')
export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

async function measure(layout: Layout, count: number, writes: number): Promise<Costs> {
  const cluster = await startSkein(count, undefined, PATIENT)
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 60_000 })
  try {
    await layout.make(client, count)
    const write = async (writes: number, name: string): Promise<void> =>
      inParallel(writes, count * WIDTH, async (n) => layout.put(client, n % count, `${name}/${n}`, VALUE))
    await write(WARMING_WRITES * count, 'warm')
    await pause(REST_MS)
    const before = await costsOf(cluster)
    await write(writes, 'load')
    await pause(REST_MS)
    const after = await costsOf(cluster)
    const more = (of: keyof Costs): number[] => after[of].map((value, i) => value - (before[of][i] ?? 0))
    return {
      storedBytes: more('storedBytes'),
      receivedBytes: more('receivedBytes'),
      processorMs: more('processorMs'),
    }
  } finally {
    client.close()
    world.stop()
    await cluster.stop()
  }
}

/** Reads the costs from /metrics of each server. */
export async function costsOf({ endpoints }: Cluster): Promise<Costs> {
  const costs: Costs = { storedBytes: [], receivedBytes: [], processorMs: [] }
  for (const endpoint of endpoints) {
    const text = await (await fetch(`http://${endpoint}/metrics`)).text()
    const total = (name: string): number =>
      text
        .split('\n')
        .filter((line) => line.startsWith(`${name} `) || line.startsWith(`${name}{`))
        .reduce((total, line) => total + Number(line.slice(line.lastIndexOf(' '))), 0)
    costs.storedBytes.push(total('etcd_mvcc_db_total_size_in_use_in_bytes'))
    costs.receivedBytes.push(
      total('etcd_network_peer_received_bytes_total') + total('etcd_network_client_grpc_received_bytes_total'),
    )
    costs.processorMs.push(total('process_cpu_seconds_total') * 1_000)
  }
  return costs
}
