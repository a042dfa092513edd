/** Measures a simulated cluster with as many shards as servers. It runs without the lab's invariants, which cost more. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Client } from '../../src/client/index.ts'
import { connectClient } from '../../src/client/index.ts'
import type { Simulation } from '../../src/lab/index.ts'
import { createSimulation } from '../../src/lab/index.ts'
import { LEVELS } from '../../src/platform/base/index.ts'
import { yieldMacrotask } from '../../src/platform/world/node/index.ts'
import type { RunningServer, ServerOptions } from '../../src/cluster/member/index.ts'
import { startServer } from '../../src/server/index.ts'

const VOTERS = 5
const ZONES = 3
const SETTLE_MS = 8_000
const IDLE_SECONDS = 5
const PUTS = 50
const SHARDS_PER_SPACE = 100
const MAX_SHARDS = 500

function heapMib(): number {
  setFlagsFromString('--expose-gc')
  ;(runInNewContext('gc') as () => void)()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return (heapUsed + arrayBuffers) / 2 ** 20
}

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

type Formed = { readonly leader: () => string | undefined; readonly joinMs: number }

/** Founds the cluster, then lets all other servers join at once. */
async function form(simulation: Simulation, names: readonly string[]): Promise<Formed> {
  const running = new Map<string, RunningServer>()
  const cluster = names.slice(0, VOTERS).map((name) => ({ name, address: `${name}:2379` }))
  const join = cluster.map(({ address }) => address)
  const common = {
    dataDirectory: 'data',
    clusterKey: new Uint8Array(32).fill(9),
    engine: 'memory',
    insecure: true,
  } as const
  const start = (name: string, how: Pick<ServerOptions, 'cluster' | 'join'>): void => {
    const { world } = simulation.process(name, { callbacksOnly: true })
    const options = { ...common, ...how, name, listen: `${name}:2379`, zone: `zone-${names.indexOf(name) % ZONES}` }
    startServer(
      world,
      options,
      () => undefined,
      (started) => {
        if (!started.ok) throw new Error(`${name}: ${started.error.message}`)
        running.set(name, started.value)
      },
    )
  }
  const leader = (): string | undefined => names.find((name) => running.get(name)?.status().role === 'leader')
  for (const { name } of cluster) start(name, { cluster })
  const isFounded = ({ name }: { readonly name: string }): boolean =>
    (running.get(name)?.status().level ?? 0) >= LEVELS.dataServers
  while (!cluster.every(isFounded)) await simulation.sleep(100)
  const beganMs = simulation.nowMs
  for (const name of names.slice(VOTERS)) start(name, { join })
  while (running.size < names.length) await simulation.sleep(100)
  const joinMs = simulation.nowMs - beganMs
  await simulation.sleep(SETTLE_MS / 2)
  return { leader, joinMs }
}

async function createShards(client: Client, count: number): Promise<void> {
  for (let made = 0; made < count; made += SHARDS_PER_SPACE) {
    const length = Math.min(count - made, SHARDS_PER_SPACE) - 1
    await client.spaces.createWide(`users-${made}`, { cuts: Array.from({ length }, (_, at) => `${1_001 + at}/`) })
  }
}

/** Returns one column of the table, by row name. */
export async function measureCluster(count: number): Promise<ReadonlyMap<string, string>> {
  const emptyMib = heapMib()
  const names = Array.from({ length: count }, (_, at) => `S${at + 1}`)
  const messages = new Map<string, number>()
  let bytes = 0
  const simulation = createSimulation({
    seed: 1,
    yieldMacrotask,
    onEvent({ kind, process, amount }) {
      if (kind !== 'deliver') return
      messages.set(process, (messages.get(process) ?? 0) + 1)
      bytes += amount
    },
  })
  const endpoints = names.slice(0, 3).map((name) => `${name}:2379`)
  const client = connectClient(simulation.process('client').world, { endpoints, timeoutMs: 60_000 })
  const measure = async (): Promise<ReadonlyMap<string, string>> => {
    const { leader, joinMs } = await form(simulation, names)
    await createShards(client, Math.min(count, MAX_SHARDS))
    await simulation.sleep(SETTLE_MS)
    messages.clear()
    const [idleBytes, idleCpu] = [bytes, cpuSeconds()]
    await simulation.sleep(IDLE_SECONDS * 1_000)
    const [bytesPerMs, cpu] = [(bytes - idleBytes) / IDLE_SECONDS / 1_000, (cpuSeconds() - idleCpu) / IDLE_SECONDS]
    const rateOf = (name = ''): number => (messages.get(name) ?? 0) / IDLE_SECONDS
    const rates = names
      .filter((name) => name !== leader())
      .map((name) => rateOf(name))
      .sort((a, b) => a - b)
    const atLeader = rateOf(leader())
    const sockets = names.reduce((sum, name) => sum + simulation.process(name).held().connections, 0)
    const [putBytes, putMs] = [bytes, simulation.nowMs]
    for (let put = 0; put < PUTS; put++) await client.put(`key${put}`, 'x'.repeat(1_024))
    await simulation.sleep(1_000)
    const perPut = (bytes - putBytes - bytesPerMs * (simulation.nowMs - putMs)) / PUTS
    client.close()
    if (simulation.findings.length > 0) throw new Error(`${simulation.findings.length} invariants were violated`)
    return new Map([
      ['servers', `${count}`],
      ['simulated seconds until all have joined', (joinMs / 1_000).toFixed(1)],
      ['connections', `${Math.floor(sockets / 2)}`],
      ['idle messages a second, to a server (median)', (rates[rates.length >> 1] ?? 0).toFixed(0)],
      ['to the home leader', atLeader.toFixed(0)],
      ['KB sent for a put of 1 KiB to default', (perPut / 1_000).toFixed(1)],
      ['simulator: CPU seconds for an idle second', cpu.toFixed(2)],
      ['MiB for a server', ((heapMib() - emptyMib) / count).toFixed(1)],
    ])
  }
  return simulation.runAsync(measure, { maxEvents: Number.MAX_SAFE_INTEGER, untilMs: 600_000 })
}
