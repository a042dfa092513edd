/**
 * The load balancer: power of two choices, with cost = latency × in-flight calls. A failing server is ejected until it
 * passes a health probe, so that callers do not pay to find it still down. A leaderless server fails the probe.
 *
 * Guarantees: (1) an ejected server is picked only as a last resort; (2) it is readmitted within the maximum of
 * `EJECTIONS` after recovering; (3) a slow server is retried, because latency samples decay.
 * Source: Mitzenmacher, "The Power of Two Choices in Randomized Load Balancing" (2001); Finagle's peak EWMA.
 */
import { jitteredBackoffMs } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'

/**
 * An attempt's outcome.
 * - `refused`: a healthy server rejected the call; this gives no latency sample.
 * - `outrun`: a later attempt on another server responded first.
 * - `withdrawn`: the caller cancelled it.
 */
export type AttemptOutcome = 'answered' | 'refused' | 'failed' | 'outrun' | 'withdrawn'

export interface Balancer {
  /** Returns the index of a server not in `avoid`, or undefined if there is none. */
  pick(avoid: ReadonlySet<number>): number | undefined
  /** Whether the server may be preferred: not ejected, not slow, and without too many in-flight calls. */
  isAvailable(serverIndex: number): boolean
  began(serverIndex: number): void
  ended(serverIndex: number, outcome: AttemptOutcome, latencyMs: number): void
  /** Ejects a server outside of an attempt's completion: it is silent, or a stream broke. */
  failed(serverIndex: number): void
  /** For each server, true unless it is ejected from load balancing after a failure. */
  readonly healthy: readonly boolean[]
}

/** Checks whether an ejected server is healthy again. It must call `done` within a bounded time. */
export type Probe = (serverIndex: number, done: (isHealthy: boolean) => void) => void

/** The decay constant of latency samples; the half-life is about 7 s. */
const DECAY_MS = 10_000
/** The weight of a new latency sample in the moving average. A slower sample replaces the average (peak EWMA). */
const WEIGHT = 0.3
/** Caps a server's latency estimate, which doubles each time another server answers the same call first. */
const MAX_LATENCY_MS = 60_000
const EJECTIONS = { firstMs: 500, longestMs: 15_000 } as const

/** A server with a latency above this is not preferred for first attempts, even if it is the leader. */
const SLOW_MS = 1_000
/** In-flight limit for a preferred server. It equals the retry budget, so all its calls can be retried at once. */
const MAX_PREFERRED = 100

type Server = {
  /** The server's peak EWMA latency; 0 if unmeasured, so that the server gets tried. */
  latencyMs: number
  measuredMs: number
  inFlight: number
  /** The server's consecutive failures, which lengthen its ejection. */
  failures: number
  ejectedUntilMs: number | undefined
  isProbed: boolean
}

export function createBalancer(world: World, count: number, probe: Probe): Balancer {
  const servers = Array.from({ length: count }, (): Server => ({
    latencyMs: 0,
    measuredMs: 0,
    inFlight: 0,
    failures: 0,
    ejectedUntilMs: undefined,
    isProbed: false,
  }))
  const at = (serverIndex: number): Server => servers[serverIndex] as Server

  const decayedLatencyMs = ({ latencyMs, measuredMs }: Server, nowMs: number): number =>
    latencyMs * Math.exp((measuredMs - nowMs) / DECAY_MS)

  const cost = (server: Server, nowMs: number): number =>
    decayedLatencyMs(server, nowMs) * (server.inFlight + 1) + server.inFlight / 1_000

  const eject = (server: Server, nowMs: number): void => {
    // Do not extend a running ejection: concurrent calls that fail together count as one failure.
    if (server.ejectedUntilMs !== undefined && server.ejectedUntilMs > nowMs) return
    server.ejectedUntilMs = nowMs + jitteredBackoffMs(EJECTIONS, server.failures++, world.random.fraction())
  }

  const readmit = (server: Server): void => {
    server.failures = 0
    server.ejectedUntilMs = undefined
  }

  const measure = (server: Server, latencyMs: number, nowMs: number): void => {
    const before = decayedLatencyMs(server, nowMs)
    server.latencyMs = Math.max(latencyMs, before + WEIGHT * (latencyMs - before))
    server.measuredMs = nowMs
  }

  const probeEjected = (nowMs: number): void => {
    for (const [serverIndex, server] of servers.entries()) {
      if (server.ejectedUntilMs === undefined || server.ejectedUntilMs > nowMs || server.isProbed) continue
      server.isProbed = true
      probe(serverIndex, (isHealthy) => {
        server.isProbed = false
        if (server.ejectedUntilMs === undefined) return
        if (isHealthy) readmit(server)
        else eject(server, world.clock.monotonicMs())
      })
    }
  }

  const pick = (avoid: ReadonlySet<number>): number | undefined => {
    if (count === 1 && at(0).ejectedUntilMs === undefined) return avoid.has(0) ? undefined : 0
    const nowMs = world.clock.monotonicMs()
    probeEjected(nowMs)
    const free = servers.map((_, serverIndex) => serverIndex).filter((serverIndex) => !avoid.has(serverIndex))
    const healthy = free.filter((serverIndex) => at(serverIndex).ejectedUntilMs === undefined)
    if (healthy.length === 0) {
      // All candidates are ejected. Pick the server whose health probe is due first, as the most likely to have
      // recovered.
      const probedAtMs = (serverIndex: number): number => at(serverIndex).ejectedUntilMs ?? 0
      return free.sort((a, b) => probedAtMs(a) - probedAtMs(b))[0]
    }
    const first = Math.floor(world.random.fraction() * healthy.length)
    const step = 1 + Math.floor(world.random.fraction() * (healthy.length - 1))
    // Sort the two sampled servers, so that equal costs favour the endpoint listed first.
    const sampled = [first, (first + step) % healthy.length].sort((a, b) => a - b)
    const [candidate, other] = sampled.map((i) => healthy[i] as number) as [number, number]
    return cost(at(other), nowMs) < cost(at(candidate), nowMs) ? other : candidate
  }

  return {
    pick,
    isAvailable(serverIndex) {
      const server = at(serverIndex)
      const isQuick = decayedLatencyMs(server, world.clock.monotonicMs()) < SLOW_MS
      return server.ejectedUntilMs === undefined && server.inFlight < MAX_PREFERRED && isQuick
    },
    began: (serverIndex) => void at(serverIndex).inFlight++,
    ended(serverIndex, outcome, latencyMs) {
      const server = at(serverIndex)
      const nowMs = world.clock.monotonicMs()
      server.inFlight--
      if (outcome === 'answered') {
        measure(server, latencyMs, nowMs)
        readmit(server)
      } else if (outcome === 'refused') readmit(server)
      else if (outcome === 'failed') eject(server, nowMs)
      // Another server answered first, so this one's latency is unknown. Double its estimate, to avoid it for a while.
      else if (outcome === 'outrun')
        measure(server, Math.min(MAX_LATENCY_MS, 2 * Math.max(latencyMs, server.latencyMs)), nowMs)
    },
    failed: (serverIndex) => eject(at(serverIndex), world.clock.monotonicMs()),
    get healthy() {
      return servers.map(({ ejectedUntilMs }) => ejectedUntilMs === undefined)
    },
  }
}
