/**
 * Offers load to a sharded space whose servers model CPU time (`sim/cpu.ts`). Calls arrive at a fixed rate, however
 * slowly they are answered, up to a bound on those in flight.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { ServerOptions } from '../../cluster/member/index.ts'
import { codecs, connectClient, type Client } from '../../client/index.ts'
import type { SimCluster } from '../cluster.ts'
import { REQUEST_MS } from '../sim/cpu.ts'
import type { Simulation } from '../sim/simulation.ts'

export const COST_FACTOR = 50
const REPLICAS = 3
const PARTITION_KEYS = 256
/**
 * Enough that an overloaded server waits, and few enough that it answers the client's pings in time. Reads are
 * cheaper and go to all replicas, so they get up to four times as many.
 */
const IN_FLIGHT = 20
/** Long enough for an election among overloaded servers. */
export const LOAD_TIMEOUT_MS = 60_000
const CLIENT_SLOWDOWN = 5
const IDLE_POLL_MS = 1_000

/** Options for servers that model CPU time. A turn may take seconds, so the timeouts are long. */
export function loadServerOptions(timeFactor: number = 1): Partial<ServerOptions> {
  return {
    electionTimeoutMs: 4_000,
    heartbeatIntervalMs: 800,
    // The memory engine's checkpoint writes the whole history, which would soon dominate the simulator's own time.
    autoCompaction: { mode: 'periodic', retentionMs: 30_000 * timeFactor },
    // New replicas get snapshots: replaying a long log at the scaled cost would block a server for minutes.
    tuning: { keepEntries: 16, checkpointDelayMs: 1_000, load: { costFactor: COST_FACTOR, timeFactor } },
  }
}

/**
 * Connects a client whose clock runs slow. Its fixed thresholds are meant for real costs: at scaled ones it would take
 * every queued write for lost, and send it to all endpoints.
 */
export function connectLoadClient(simulation: Simulation, { endpoints }: SimCluster, name: string): Client {
  const { world, clock } = simulation.process(name)
  clock.setRate(1 / CLIENT_SLOWDOWN)
  return connectClient(world, { endpoints, timeoutMs: LOAD_TIMEOUT_MS })
}

export type LoadOffer = {
  readonly simulation: Simulation
  /** From `connectLoadClient`. */
  readonly client: Client
  readonly space: string
  /** The load, as the number of servers that it would keep fully busy with perfect batching. Polled at each call. */
  readonly servers: () => number
  readonly isRunning: () => boolean
  /** The fraction of calls that are reads. Default: 0. */
  readonly readShare?: number
  /** The fraction of calls that go to one partition key. Default: 0. */
  readonly hotShare?: number
  readonly maxInFlight?: () => number
  /**
   * The same bound for each sixteenth of the keys. Without it, all calls of a large cluster would queue at its slowest
   * server, which at scaled costs takes longer than an election timeout.
   */
  readonly maxInFlightPerRange?: number
}

const HOT_PARTITION_KEY = 'acme/'

export interface OfferedLoad {
  /** Resolves once `isRunning` is false and all calls have ended. */
  readonly ended: Promise<void>
  readonly counts: {
    readonly answered: number
    /** Calls that were not made, because too many were in flight. */
    readonly shed: number
  }
  /** The errors of failed calls. */
  readonly failures: readonly string[]
  /** Reads that missed an acknowledged write. */
  readonly problems: readonly string[]
  /** Reads all keys, and describes each acknowledged write that is lost. */
  findLost(): Promise<readonly string[]>
}

/** Starts a simulated load on a sharded space. */
export function offerLoad(offer: LoadOffer): OfferedLoad {
  const { simulation, readShare = 0, hotShare = 0, maxInFlight = () => IN_FLIGHT * (1 + 3 * readShare) } = offer
  const space = offer.client.space(offer.space, { kind: 'sharded' }).with({ codec: codecs.json<number>() })
  const draws = simulation.draws('load', offer.space)
  const writeMs = REQUEST_MS.write + REPLICAS * REQUEST_MS.apply
  const callMs = COST_FACTOR * (readShare * REQUEST_MS.read + (1 - readShare) * writeMs)
  /** Each key has one write at a time, with growing values, so a read must return at least this. */
  const acknowledged = new Map<string, number>()
  const writing = new Set<string>()
  /** Each call's key range. */
  const inFlight = new Map<Promise<void>, string>()
  const counts = { answered: 0, shed: 0 }
  const failures: string[] = []
  const problems: string[] = []

  const prefixOf = (n: number): string => {
    if (draws.fraction(4 * n) < hotShare) return HOT_PARTITION_KEY
    const number = draws.integer(4 * n + 1, PARTITION_KEYS)
    return `${number.toString(16).padStart(2, '0')}/`
  }

  const call = async (n: number, prefix: string): Promise<void> => {
    let key = `${prefix}0`
    if (draws.fraction(4 * n + 2) < readShare) {
      const least = acknowledged.get(key) ?? 0
      const value = (await space.get(key))?.value ?? 0
      if (value < least) problems.push(`stale: ${key} was read as ${value} after ${least} was acknowledged`)
    } else {
      for (let i = 1; writing.has(key); i++) key = `${prefix}${i}`
      // A failed write may still take effect, so its key is not written again.
      writing.add(key)
      await space.put(key, n)
      writing.delete(key)
      acknowledged.set(key, n)
    }
    counts.answered++
  }

  const run = async (): Promise<void> => {
    for (let n = 1; offer.isRunning(); n++) {
      const servers = offer.servers()
      await simulation.sleep(servers > 0 ? callMs / servers : IDLE_POLL_MS)
      if (servers === 0) continue
      const prefix = prefixOf(n)
      const range = prefix.charAt(0)
      const inRange = Array.from(inFlight.values()).filter((other) => other === range).length
      if (inFlight.size >= maxInFlight() || inRange >= (offer.maxInFlightPerRange ?? Infinity)) {
        counts.shed++
        continue
      }
      const one: Promise<void> = call(n, prefix)
        .catch((error: unknown) => {
          if (!(error instanceof SkeinError)) throw error
          failures.push(`${error.code}: ${error.message}`)
        })
        .then(() => void inFlight.delete(one))
      inFlight.set(one, range)
    }
    await Promise.all(inFlight.keys())
  }

  return {
    ended: run(),
    counts,
    failures,
    problems,
    async findLost() {
      const found = new Map<string, number>()
      for await (const { key, value } of space.scan()) found.set(key, value)
      return Array.from(acknowledged)
        .filter(([key, value]) => (found.get(key) ?? 0) < value)
        .map(([key, value]) => `lost: ${value} was acknowledged for ${key}, which has ${found.get(key)}`)
    },
  }
}
