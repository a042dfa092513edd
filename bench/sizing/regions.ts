/**
 * Counts the elections that three simulated servers need at a given round-trip time and election timeout. Elections
 * beyond one per failover come from split votes, or depose a healthy leader.
 */
import { createCrowd } from '../large-cluster/sim-cluster.ts'

const SETTINGS: readonly (readonly [roundTripMs: number, electionTimeoutMs: number])[] = [
  [100, 1_000],
  [300, 1_000],
  [600, 1_000],
  [600, 3_000],
]
const FAILOVERS = 10
/** A message takes up to this much longer than half the round trip, and one in a hundred up to `TAIL_FACTOR` as long. */
const JITTER_FACTOR = 1.2
const TAIL_FACTOR = 3

async function countElections(roundTripMs: number, electionTimeoutMs: number, failovers: number): Promise<number> {
  const crowd = createCrowd(3, { electionTimeoutMs, replaceAfterMs: Number.POSITIVE_INFINITY })
  const { simulation, names, running } = crowd
  const minMs = roundTripMs / 2
  const latency = { minMs, typicalMs: minMs * JITTER_FACTOR, tailMs: minMs * TAIL_FACTOR, tailChance: 0.01 }
  const term = (): number => Math.max(...Array.from(running.values(), (server) => server.status().term))
  const allFollowOne = (count: number) => (): boolean => {
    const leaders = new Set(Array.from(running.values(), (server) => server.status().leader))
    return running.size === count && crowd.homeLeader() !== undefined && leaders.size === 1
  }
  return simulation.runAsync(async () => {
    await crowd.form()
    for (const from of names)
      for (const to of names.filter((name) => name !== from)) {
        const link = simulation.link(from, to)
        link.profile = { ...link.profile, ...latency }
      }
    const firstTerm = term()
    for (let failover = 0; failover < failovers; failover++) {
      await simulation.sleep(2 * electionTimeoutMs)
      await crowd.until('all three follow one leader', allFollowOne(3))
      const leader = crowd.homeLeader() ?? ''
      crowd.crash(leader)
      await crowd.until('the others have elected a leader', allFollowOne(2))
      crowd.restart(leader)
    }
    return term() - firstTerm
  })
}

export async function measureRegions(isSmoke: boolean): Promise<readonly (readonly string[])[]> {
  const failovers = isSmoke ? 1 : FAILOVERS
  const table = [['round trip, ms', 'election timeout, ms', `elections for ${failovers} failovers`]]
  for (const [roundTripMs, electionTimeoutMs] of SETTINGS) {
    const elections = await countElections(roundTripMs, electionTimeoutMs, failovers)
    table.push([roundTripMs, electionTimeoutMs, elections].map((value) => value.toLocaleString('en')))
  }
  return table
}
