/** A large simulated cluster in three zones. It runs without the lab's invariants, which cost more than the servers. */
import { connectClient, type Client } from '../../src/client/index.ts'
import type { RunningServer, ServerOptions } from '../../src/cluster/member/index.ts'
import { createSimulation, type Simulation } from '../../src/lab/index.ts'
import { MAX_SUPPORTED_LEVEL } from '../../src/platform/base/index.ts'
import { yieldMacrotask } from '../../src/platform/world/node/index.ts'
import { startServer } from '../../src/server/index.ts'

const FOUNDERS = 3
const ZONES = 3
/** Simulated minutes are expensive, so a lost server is replaced early. */
const REPLACE_AFTER_MS = 10_000
const POLL_MS = 50
const LIMIT_MS = 300_000

export type Crowd = {
  readonly simulation: Simulation
  readonly names: readonly string[]
  readonly running: ReadonlyMap<string, RunningServer>
  /** The messages that each process has received, and the bytes of all. */
  readonly traffic: { readonly messages: Map<string, number>; bytes: number }
  /** The servers that each server is linked to. */
  readonly peers: ReadonlyMap<string, ReadonlySet<string>>
  /** The server that leads each shard, by its own log. */
  readonly leaders: ReadonlyMap<string, string>
  zoneOf(name: string): string
  homeLeader(): string | undefined
  connect(servers: readonly string[]): Client
  /** Waits for a state, and returns the simulated seconds that it took. */
  until(what: string, isReached: () => boolean | Promise<boolean>, pollMs?: number): Promise<number>
  /** Founds the cluster, lets all other servers join at once, and returns the simulated seconds that this took. */
  form(): Promise<number>
  /** Cuts a machine's power, so that its peers notice only by timeout. */
  crash(name: string): void
  restart(name: string): void
}

const addressOf = (name: string): string => `${name}:2379`

/** `overrides` apply to every server. */
export function createCrowd(count: number, overrides: Partial<ServerOptions> = {}): Crowd {
  const names = Array.from({ length: count }, (_, at) => `S${at + 1}`)
  const running = new Map<string, RunningServer>()
  const traffic = { messages: new Map<string, number>(), bytes: 0 }
  const peers = new Map(names.map((name) => [name, new Set<string>()]))
  const leaders = new Map<string, string>()
  const simulation = createSimulation({
    seed: 1,
    yieldMacrotask,
    onEvent({ kind, process, amount }) {
      if (kind !== 'deliver') return
      traffic.messages.set(process, (traffic.messages.get(process) ?? 0) + 1)
      traffic.bytes += amount
    },
    onLog(process, _atMs, _level, event, { peer, lane, space, role } = {}) {
      if (event === 'peer-up' && lane === 'control') peers.get(process)?.add(String(peer))
      if (event === 'peer-down' && lane === 'control') peers.get(process)?.delete(String(peer))
      if (event !== 'raft-change' || typeof space !== 'string') return
      if (role === 'leader') leaders.set(space, process)
      else if (leaders.get(space) === process) leaders.delete(space)
    },
  })
  const cluster = names.slice(0, FOUNDERS).map((name) => ({ name, address: addressOf(name) }))
  const zoneOf = (name: string): string => `zone-${Number(name.slice(1)) % ZONES}`
  const start = (name: string): void => {
    const isFounder = cluster.some((one) => one.name === name)
    const options: ServerOptions = {
      ...(isFounder ? { cluster } : { join: cluster.map(({ address }) => address) }),
      name,
      listen: addressOf(name),
      zone: zoneOf(name),
      replaceAfterMs: REPLACE_AFTER_MS,
      dataDirectory: 'data',
      clusterKey: new Uint8Array(32).fill(9),
      engine: 'memory',
      insecure: true,
      ...overrides,
    }
    const { world } = simulation.process(name, { callbacksOnly: true })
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
  const until: Crowd['until'] = async (what, isReached, pollMs = POLL_MS) => {
    const beganMs = simulation.nowMs
    while (!(await isReached())) {
      const [finding] = simulation.findings
      if (finding !== undefined) throw new Error(`a server failed: ${JSON.stringify(finding.violation)}`)
      if (simulation.nowMs - beganMs > LIMIT_MS) throw new Error(`not within ${LIMIT_MS} simulated ms: ${what}`)
      await simulation.sleep(pollMs)
    }
    return (simulation.nowMs - beganMs) / 1_000
  }
  return {
    simulation,
    names,
    running,
    traffic,
    peers,
    leaders,
    zoneOf,
    until,
    homeLeader: () => names.find((name) => running.get(name)?.status().role === 'leader'),
    connect: (servers) =>
      connectClient(simulation.process('client').world, { endpoints: servers.map(addressOf), timeoutMs: 60_000 }),
    async form() {
      for (const { name } of cluster) start(name)
      const levelOf = (name: string): number => running.get(name)?.status().level ?? 0
      await until('the founders agree', () => cluster.every(({ name }) => levelOf(name) >= MAX_SUPPORTED_LEVEL))
      for (const name of names.slice(FOUNDERS)) start(name)
      return until('all have joined', () => running.size === count)
    },
    crash(name) {
      running.delete(name)
      peers.get(name)?.clear()
      simulation.process(name).crash({ silent: true })
      for (const [space, leader] of leaders) if (leader === name) leaders.delete(space)
    },
    restart(name) {
      simulation.process(name).restart()
      start(name)
    },
  }
}
