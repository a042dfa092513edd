/**
 * Checks that a healthy majority makes progress while the other servers stay broken. The seed decides which servers are
 * down, cut off in one or both directions, paused or slow. Then several writes, one after the other, must each be
 * committed within a bound. A cluster that elects leaders for ever would pass all other checks of progress, because
 * those begin only after every fault has ended.
 *
 * Source: the liveness mode of TigerBeetle's VOPR.
 */
import { SkeinError, utf8 } from '../base/index.ts'
import { connectClient } from '../client/index.ts'
import type { ServerOptions } from '../server/index.ts'
import { type Draws, drawsOf } from './sim/draws.ts'
import type { Budget } from './faults/budget.ts'
import type { Fault } from './faults/fault.ts'
import type { Nemesis } from './faults/nemesis.ts'
import type { SimCluster, SimServer } from './cluster.ts'
import type { Simulation } from './sim/simulation.ts'

/** The time for one write. It leaves room for an election or two, and for catching up after earlier faults. */
export const PROGRESS_MS = 10_000
const WRITES = 3
const CALL_MS = 4_000
/**
 * The writes delete this key, which never exists. Such a deletion must be committed like any other write, but changes
 * nothing that other checks compare.
 */
const NO_KEY = utf8('progress')

type Strained = {
  readonly seed: number
  readonly simulation: Simulation
  readonly cluster: SimCluster
  /** How many servers may be broken at the same time. */
  readonly budget: Budget
}

/**
 * Breaks as many servers as the cluster can spare, writes through the others, and mends everything again. All other
 * faults must have ended before. Returns what went wrong, in sentences for people.
 */
export async function judgeProgress(
  { seed, simulation, cluster, budget }: Strained,
  nemesis: Pick<Nemesis, 'inflict'>,
  options: Partial<ServerOptions> = {},
): Promise<readonly string[]> {
  const draws = drawsOf(seed, 'liveness', 'rest')
  const { spared, out } = restOf(cluster.servers, draws, budget)
  const rest = [...out, ...spared]
  if (rest.length === 0) return []
  const well = cluster.servers.filter((server) => !rest.includes(server) && server.up)
  const addedMs = bearableDelayMs(options)
  const faults = spared.map((server, i) => brokenBy(cluster.servers.indexOf(server), draws, 100 + i * 4, addedMs))
  const undo = nemesis.inflict(faults)
  const { world } = simulation.process('progress')
  const client = connectClient(world, {
    ...cluster.access,
    endpoints: well.map(({ address }) => address),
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
    `livelock: ${names(well)} are well and a majority, and agree on nothing for ${PROGRESS_MS} ms while ${names(rest)} are not: ${how}`,
  ]
}

/**
 * Chooses by the seed which servers will be broken (`spared`): as many voters as the budget allows. `out` are the
 * servers that have no vote already.
 */
function restOf(
  servers: readonly SimServer[],
  draws: Draws,
  budget: Budget,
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
 * Returns how much slower the links of a server may be. If it stays the leader, a write crosses them four times and each
 * part of a snapshot twice. That must take at most half of the time for which these servers are told to wait.
 */
function bearableDelayMs({ requestTimeoutMs = Infinity, tuning }: Partial<ServerOptions>): number {
  return Math.min(100, requestTimeoutMs / 8, (tuning?.snapshotTimeoutMs ?? Infinity) / 4)
}

function brokenBy(place: number, draws: Draws, item: number, addedMs: number): Fault {
  const targets = [place]
  const u = draws.fraction(item)
  if (u < 0.25) return { kind: 'crash', atMs: 0, params: { targets, keepWrites: true, silent: u < 0.12 } }
  if (u < 0.4) return { kind: 'pause', atMs: 0, params: { targets } }
  // The tail is short because one very late message would hold up everything behind it. Such a leader would stall for
  // seconds, and still be heard often enough to stay leader.
  if (u < 0.55) return { kind: 'slow-links', atMs: 0, params: { target: place, addedMs, tailMs: addedMs / 10 } }
  if (u < 0.65) return { kind: 'stalled-disk', atMs: 0, params: { target: place } }
  const direction = (['both', 'in', 'out'] as const)[draws.integer(item + 1, 3)] ?? 'both'
  return { kind: 'isolate', atMs: 0, params: { targets, direction, mode: 'hold' } }
}
