/** A client as applications really deploy it: on a machine with a wrong clock, or with one server as its only endpoint. */
import { connectClient, type Client } from '../../client/index.ts'
import type { Stage } from '../run-case.ts'

const MAX_SKEW_MS = 2 * 3_600_000
const TIMEOUT_MS = 3_000

/** `fraction` draws its faults. A new client knows neither the servers' time nor their leader. */
export function connectImperfect(stage: Stage, process: string, fraction: (item: number) => number): Client {
  const { simulation, cluster, access } = stage
  const { world } = simulation.process(process)
  const skewMs = fraction(0) < 0.7 ? (2 * fraction(1) - 1) * MAX_SKEW_MS : 0
  const clock = { ...world.clock, wallMs: () => world.clock.wallMs() + skewMs }
  const only = cluster.servers[Math.floor(fraction(2) * cluster.servers.length)]
  const endpoints = only !== undefined && fraction(3) < 0.5 ? [only.address] : cluster.endpoints
  return connectClient({ ...world, clock, warn: () => undefined }, { ...access, endpoints, timeoutMs: TIMEOUT_MS })
}
