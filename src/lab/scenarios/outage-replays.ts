/**
 * Replays well-known outages as partitions under a write workload; every acknowledged write must survive. The run's
 * statistics cover only the workload, since the liveness check's faults follow it.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { type Client, codecs, connectClient } from '../../client/index.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { type Outage, OUTAGES } from '../outages.ts'
import { TOPOLOGIES } from '../topologies.ts'
import { runCase, several, type Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { isUnknownOutcome } from './scenario-template.ts'

/**
 * Each seed varies the outage's start and shortens it, as bugs show at its start or end. By `EARLIEST_MS` the first
 * server is leader.
 */
const EARLIEST_MS = 5_000
const LATEST_MS = 9_000
const SHORTEST_MS = 3_000
const MAX_DURATION_MS = 30_000
/** How long clients keep running after the outage. */
const AFTER_MS = 5_000
const PAUSE_MS = 200
const FRESH = 0.5
const POLL_INTERVAL_MS = 50
const SETTLE_MS = 30_000
/** Maximum lost writes to report, since one bug often loses many. */
const SHOWN = 3

type SeenWrites = {
  readonly acknowledged: string[]
  readonly kept: Set<string>
  usualMs: number
  longestMs: number
  refused: number
  unknown: number
  /** Leader changes since the first server became leader. */
  leaderChanges: number
}

export const OUTAGE_REPLAYS: Scenario = {
  name: 'outages',
  summary:
    'network partitions as in well-known outages: no acknowledged write is lost, and no leader is deposed needlessly',
  leastServers: 3,
  draw(seed, changes) {
    const { plan, workload } = OUTAGES[seed % OUTAGES.length] as Outage
    const draws = drawsOf(seed, 'outages', 'plan')
    const atMs = EARLIEST_MS + draws.integer(0, LATEST_MS - EARLIEST_MS)
    const untilMs = atMs + SHORTEST_MS + Math.round(draws.fraction(1) ** 2 * (MAX_DURATION_MS - SHORTEST_MS))
    const moved = plan.map((fault) => Object.assign({}, fault, { atMs, untilMs }))
    return { seed, plan: moved, workload: { ...workload, durationMs: untilMs + AFTER_MS, ...changes } }
  },
  async run(given, runOptions) {
    const { electionTimeoutMs } = TOPOLOGIES[given.workload.planet ?? 'lan']
    // In a partial partition the leader keeps its quorum, so it must not be deposed.
    const keepsLeader = given.plan.every(({ kind }) => kind === 'cut-pair')
    const faultMs = Math.min(given.workload.durationMs, ...given.plan.map(({ atMs }) => atMs))
    return runCase(given, runOptions, { electionTimeoutMs }, (stage) => {
      const seen: SeenWrites = {
        acknowledged: [],
        kept: new Set(),
        leaderChanges: 0,
        usualMs: 0,
        longestMs: 0,
        refused: 0,
        unknown: 0,
      }
      let isReady: Promise<void> | undefined
      return {
        clients: several(given.workload.clients, 'client', async (name) => {
          await (isReady ??= letFirstLead(stage, seen))
          await write(stage, name, seen, faultMs)
        }),
        afterHealMs: 0,
        settle: async () => readAll(stage, seen),
        check() {
          const lost = seen.acknowledged.filter((key) => !seen.kept.has(key))
          const problems = lost.slice(0, SHOWN).map((key) => `lost: ${key} was acknowledged, and is gone at the end`)
          const { acknowledged, kept: _, ...counts } = seen
          if (keepsLeader && counts.leaderChanges > 0)
            problems.push(
              `undisturbed: the leader changed ${counts.leaderChanges} times, although a quorum reached it throughout`,
            )
          const tally = { ...counts, acknowledged: acknowledged.length, lost: lost.length }
          return { answered: acknowledged.length, tally, problems }
        },
      }
    })
  },
}

async function letFirstLead({ simulation, cluster, workloadEndMs }: Stage, seen: SeenWrites): Promise<void> {
  const first = cluster.servers[0]
  const client = connectClient(simulation.process('operator').world, { endpoints: cluster.endpoints })
  while (cluster.leader() !== first) {
    await simulation.sleep(POLL_INTERVAL_MS)
    const id = first?.running?.memberId
    if (id === undefined || cluster.leader() === undefined) continue
    // Ignore a rejected leader transfer; the loop retries it.
    await client.moveLeader(id).catch((error: unknown) => {
      if (!(error instanceof SkeinError)) throw error
    })
  }
  client.close()
  const before = cluster.elections
  simulation.at(workloadEndMs, () => void (seen.leaderChanges = cluster.elections - before))
}

/**
 * Writes new keys in sequence with default timeouts. Half come from new clients that do not know the leader. Latency is
 * counted only until the workload ends.
 */
async function write(stage: Stage, name: string, seen: SeenWrites, faultMs: number): Promise<void> {
  const { simulation, cluster, seed, workloadEndMs } = stage
  const draws = drawsOf(seed, 'outages', name)
  const connect = (): Client => connectClient(simulation.process(name).world, { endpoints: cluster.endpoints })
  const steady = connect()
  for (let number = 1; simulation.nowMs < workloadEndMs; number++) {
    await simulation.sleep(draws.fraction(2 * number) * 2 * PAUSE_MS)
    if (simulation.nowMs >= workloadEndMs || !stage.does(name, number)) continue
    const key = `writes/${name}-${number}`
    const client = draws.fraction(2 * number + 1) < FRESH ? connect() : steady
    const fromMs = simulation.nowMs
    try {
      await client.put(key, '')
      seen.acknowledged.push(key)
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      if (simulation.nowMs < workloadEndMs) seen[isUnknownOutcome(error) ? 'unknown' : 'refused']++
    } finally {
      if (client !== steady) client.close()
    }
    const tookMs = Math.round(Math.min(simulation.nowMs, workloadEndMs) - fromMs)
    if (simulation.nowMs < faultMs) seen.usualMs = Math.max(seen.usualMs, tookMs)
    else seen.longestMs = Math.max(seen.longestMs, tookMs)
  }
  steady.close()
}

async function readAll({ simulation, cluster }: Stage, seen: SeenWrites): Promise<void> {
  const { world } = simulation.process('reader')
  const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: SETTLE_MS })
  for await (const { key } of client.with({ codec: codecs.text }).scan({ prefix: 'writes/' })) seen.kept.add(key)
  client.close()
}
