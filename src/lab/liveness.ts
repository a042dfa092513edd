/**
 * Liveness check: a healthy quorum must commit several consecutive writes, each within a bound, while the other servers
 * stay down, partitioned, paused or slow. Other progress checks run only after all faults have healed, so they would
 * miss an election livelock.
 *
 * Source: the liveness mode of TigerBeetle's VOPR.
 */
import { SkeinError, utf8 } from '../platform/base/index.ts'
import { connectClient } from '../client/index.ts'
import type { ServerOptions } from '../cluster/member/index.ts'
import { type Draws, drawsOf } from './sim/keyed-random.ts'
import type { LossBudget } from './faults/loss-budget.ts'
import type { Fault } from './faults/fault.ts'
import type { Nemesis } from './faults/nemesis.ts'
import type { SimCluster, SimServer } from './cluster.ts'
import type { Simulation } from './sim/simulation.ts'

/**
 * Time limit for each probe write of the liveness check. Allows for an election or two, and for catching up after
 * earlier faults.
 */
export const PROGRESS_MS = 10_000
const WRITES = 3
const CALL_MS = 4_000
/** Probe writes delete this nonexistent key: that needs a commit, but changes nothing that other checkers compare. */
const NO_KEY = utf8('progress')

type LivenessContext = {
  readonly seed: number
  readonly simulation: Simulation
  readonly cluster: SimCluster
  /** Limits how many servers may be faulty at once. */
  readonly budget: LossBudget
}

/**
 * Fails as many servers as the quorum tolerates, writes through the rest, then heals them. All other faults must have
 * healed first. Returns the problems found.
 */
export async function checkLiveness(
  { seed, simulation, cluster, budget }: LivenessContext,
  nemesis: Pick<Nemesis, 'inflict'>,
  options: Partial<ServerOptions> = {},
): Promise<readonly string[]> {
  const draws = drawsOf(seed, 'liveness', 'rest')
  const { spared, out } = chooseFaultyServers(cluster.servers, draws, budget)
  const rest = [...out, ...spared]
  if (rest.length === 0) return []
  const healthy = cluster.servers.filter((server) => !rest.includes(server) && server.up)
  const addedMs = tolerableDelayMs(options)
  const faults = spared.map((server, i) => drawFault(cluster.servers.indexOf(server), draws, 100 + i * 4, addedMs))
  const undo = nemesis.inflict(faults)
  const { world } = simulation.process('progress')
  const client = connectClient(world, {
    ...cluster.access,
    endpoints: healthy.map(({ address }) => address),
    timeoutMs: CALL_MS,
  })
  const isAgreed = async (): Promise<boolean> => {
    const endMs = simulation.nowMs + PROGRESS_MS
    while (simulation.nowMs < endMs) {
      try {
        await client.deleteRange({ key: NO_KEY })
        return true
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        await simulation.sleep(20)
      }
    }
    return false
  }
  let agreed = 0
  while (agreed < WRITES && (await isAgreed())) agreed++
  client.close()
  undo()
  for (const { member } of spared) if (member?.id !== undefined) budget.giveBack(member.id)
  if (agreed === WRITES) return []
  const names = (servers: readonly SimServer[]): string => servers.map(({ name }) => name).join(', ')
  const how = faults.map(({ kind, params }) => `${kind} ${JSON.stringify(params)}`).join(', ')
  return [
    `livelock: ${names(healthy)} are a healthy quorum, but commit nothing for ${PROGRESS_MS} ms while ${names(rest)} are not: ${how}`,
  ]
}

/**
 * Draws the voters to fail (`spared`), as many as the fault budget allows. `out` are servers already without a vote.
 */
function chooseFaultyServers(
  servers: readonly SimServer[],
  draws: Draws,
  budget: LossBudget,
): { readonly out: readonly SimServer[]; readonly spared: readonly SimServer[] } {
  const staying = servers.filter(({ removed }) => !removed)
  const first = draws.integer(0, staying.length)
  const order = [...staying.slice(first), ...staying.slice(0, first)]
  return {
    out: order.filter(({ member }) => member?.isOut === true),
    spared: order.filter(({ member }) => member?.isOut === false && member.id !== undefined && budget.take(member.id)),
  }
}

/**
 * Tolerable added link latency for a server that may stay leader. A write crosses its links four times and a snapshot
 * chunk twice, which must take at most half of the respective timeout.
 */
function tolerableDelayMs({ requestTimeoutMs = Infinity, tuning }: Partial<ServerOptions>): number {
  return Math.min(100, requestTimeoutMs / 8, (tuning?.snapshotTimeoutMs ?? Infinity) / 4)
}

function drawFault(place: number, draws: Draws, item: number, addedMs: number): Fault {
  const targets = [place]
  const u = draws.fraction(item)
  if (u < 0.25) return { kind: 'crash', atMs: 0, params: { targets, keepWrites: true, silent: u < 0.12 } }
  if (u < 0.4) return { kind: 'pause', atMs: 0, params: { targets } }
  // Keep the latency tail short: with head-of-line blocking, a leader would stall for seconds yet not be deposed.
  if (u < 0.55) return { kind: 'slow-links', atMs: 0, params: { target: place, addedMs, tailMs: addedMs / 10 } }
  if (u < 0.65) return { kind: 'stalled-disk', atMs: 0, params: { target: place } }
  const direction = (['both', 'in', 'out'] as const)[draws.integer(item + 1, 3)] ?? 'both'
  return { kind: 'isolate', atMs: 0, params: { targets, direction, mode: 'hold' } }
}
