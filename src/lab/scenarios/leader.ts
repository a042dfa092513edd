/**
 * Leadership scenario, without writes. A partitioned leader must step down, its successor must serve reads at once, and
 * neither the returning leader nor a partitioned follower may depose it.
 *
 * This tests CheckQuorum (`steps-down`), PreVote and leader stickiness (`undisturbed`), and the new leader's no-op
 * entry (`read-latency`). Source: Ongaro's dissertation, 4.2.3, 6.2, 6.4, 9.6.
 */
import { utf8 } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import { type Draws, drawsOf } from '../sim/keyed-random.ts'
import { runCase, type Stage as Shared } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import type { SimServer } from '../cluster.ts'

const SIZES = [3, 5] as const
const ELECTION_TIMEOUTS_MS = [300, 1_000] as const
const ROUNDS = 3
/** Election timeouts within which an isolated leader must step down: one until its next quorum check, plus one. */
const STEP_DOWN = 2
/** Election timeouts allowed per election, including repeated rounds and network and disk latency. */
const ELECT = 8
const READ_MS = 400

type LeaderStage = Pick<Shared, 'simulation' | 'cluster' | 'problems'> & {
  readonly timeoutMs: number
  readonly tally: Record<'lostLeaders' | 'lostFollowers', number>
  answered: number
}

/** This scenario injects its own faults, which depend on the current leader; they appear in the tally, not the plan. */
export const LEADER: Scenario = {
  name: 'leader',
  summary:
    'no writes: a partitioned leader steps down, a rejoining server does not depose the leader, and reads continue',
  // At least three servers: with two, partitioning one away leaves no quorum.
  leastServers: 3,
  draw(seed, changes) {
    const servers = SIZES[drawsOf(seed, 'leader', 'stages').integer(0, SIZES.length)] as number
    return { seed, plan: [], workload: { servers, clients: 1, durationMs: 0, ...changes } }
  },
  async run(given, runOptions) {
    const draws = drawsOf(given.seed, 'leader', 'stages')
    const timeoutMs = ELECTION_TIMEOUTS_MS[draws.integer(1, ELECTION_TIMEOUTS_MS.length)] as number
    return runCase(given, runOptions, { electionTimeoutMs: timeoutMs }, (shared) => {
      const { simulation, cluster, problems } = shared
      const tally = { lostLeaders: 0, lostFollowers: 0 }
      const stage: LeaderStage = { simulation, cluster, problems, timeoutMs, tally, answered: 0 }
      const rounds = async (): Promise<void> => {
        await agreedLeader(stage, cluster.servers)
        // One write, so that there is something to read.
        const { world } = simulation.process('first')
        const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 30_000 })
        await client.put('k', utf8('v'))
        client.close()
        for (let round = 0; round < ROUNDS; round++) {
          const item = 10 + round * 10
          await simulation.sleep(draws.fraction(item) * 2 * timeoutMs)
          if (shared.does('rounds', 2 * round)) await loseLeader(stage, draws, item)
          await simulation.sleep(draws.fraction(item + 1) * 2 * timeoutMs)
          if (shared.does('rounds', 2 * round + 1)) await loseFollower(stage, draws, item)
        }
      }
      return { clients: { rounds }, afterHealMs: 0, check: () => ({ answered: stage.answered, tally }) }
    })
  },
}

/** Waits until these servers agree on a leader and returns it; undefined on timeout. */
async function agreedLeader(stage: LeaderStage, among: readonly SimServer[]): Promise<SimServer | undefined> {
  const { simulation, timeoutMs } = stage
  const end = simulation.nowMs + ELECT * timeoutMs
  while (simulation.nowMs < end) {
    const leader = among.find(({ running }) => running?.status().role === 'leader')
    const id = leader?.running?.memberId
    const isAgreed = id !== undefined && among.every(({ running }) => running?.status().leader === id)
    if (isAgreed) return leader
    await simulation.sleep(5)
  }
  stage.problems.push(`elects: ${among.length} servers that reach each other agree on no leader for ${ELECT} timeouts`)
  return undefined
}

async function loseLeader(stage: LeaderStage, draws: Draws, item: number): Promise<void> {
  const { simulation, cluster, timeoutMs, problems } = stage
  const old = await agreedLeader(stage, cluster.servers)
  if (old === undefined) return
  const others = cluster.servers.filter((server) => server !== old)
  // One-way partition: a leader that can send but not receive is not replaced, so it must step down by itself.
  const isDeaf = draws.fraction(item + 2) < 0.4
  stage.tally.lostLeaders++
  for (const { name } of others) simulation.partition(name, old.name, { oneWay: isDeaf })
  await simulation.sleep((STEP_DOWN + 0.1) * timeoutMs)
  if (old.running?.status().role === 'leader')
    problems.push(`steps-down: ${old.name} hears no peer for ${STEP_DOWN} election timeouts, and still leads`)
  const next = await agreedLeader(stage, others)
  if (next !== undefined) await read(stage, next)
  await simulation.sleep(draws.fraction(item + 3) * 6 * timeoutMs)
  await comeBack(stage, old, `${old.name}, which led before,`)
}

async function loseFollower(stage: LeaderStage, draws: Draws, item: number): Promise<void> {
  const { simulation, cluster, timeoutMs } = stage
  const leader = await agreedLeader(stage, cluster.servers)
  if (leader === undefined) return
  const followers = cluster.servers.filter((server) => server !== leader)
  const lost = followers[draws.integer(item + 4, followers.length)] as SimServer
  // Partial partition: a follower that only lost its leader can still request the others' votes.
  const isPartly = draws.fraction(item + 5) < 0.5
  stage.tally.lostFollowers++
  for (const { name } of cluster.servers)
    if (name !== lost.name && (!isPartly || name === leader.name)) simulation.partition(name, lost.name)
  await simulation.sleep((3 + draws.fraction(item + 6) * 5) * timeoutMs)
  if (isPartly) undisturbed(stage, leader, leader.running?.status().term, `${lost.name} does not hear it`)
  await comeBack(stage, lost, lost.name)
}

/** Heals the partition and checks that the leader keeps its term. */
async function comeBack(stage: LeaderStage, lost: SimServer, who: string): Promise<void> {
  const { simulation, cluster, timeoutMs } = stage
  const others = cluster.servers.filter((server) => server !== lost)
  const leader = await agreedLeader(stage, others)
  const term = leader?.running?.status().term
  for (const { name } of others) simulation.heal(name, lost.name)
  await simulation.sleep(4 * timeoutMs)
  if (leader === undefined) return
  undisturbed(stage, leader, term, `${who} came back`)
  await read(stage, lost)
}

function undisturbed({ problems }: LeaderStage, leader: SimServer, term: number | undefined, why: string): void {
  const status = leader.running?.status()
  if (status?.role === 'leader' && status.term === term) return
  problems.push(`undisturbed: ${leader.name} led in term ${term}, and does not any more: ${why}`)
}

/** Checks that a healthy, connected server serves a linearizable read promptly. */
async function read(stage: LeaderStage, server: SimServer): Promise<void> {
  const { simulation, problems, timeoutMs } = stage
  const limitMs = READ_MS + timeoutMs
  const client = connectClient(simulation.process('reader').world, { endpoints: [server.address], timeoutMs: limitMs })
  try {
    const answer = await client.range({ key: utf8('k') })
    stage.answered += answer.kvs.length
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error)
    problems.push(
      `read-latency: ${server.name} answers no read within ${limitMs} ms, although no fault affects it: ${why}`,
    )
  }
  client.close()
}
