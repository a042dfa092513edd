/**
 * `npm run chaos:kill -- --kills 100` is a chaos test: it kills five real servers under load with SIGKILL at random times
 * and restarts them, with at most two down at once (not counting recovering ones). It also kills and pauses lock
 * holders.
 *
 * It then checks that every server has all acknowledged writes and no definitely rejected one, that registers are
 * linearizable and reads monotonic, that watches had no gaps or duplicates, and that the lock was exclusive. Exits with
 * 1 on any violation.
 *
 * `--servers 6 --spaces 6` loads six spaces and moves their replicas. `--wide` tests a sharded space (`kills-sharded.ts`),
 * where `--minutes 2` limits each cluster to two minutes. Use `--election-timeout-ms 5000` on a busy machine.
 */
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { SkeinError } from '../../src/platform/base/index.ts'
import { type Client, connectClient } from '../../src/client/index.ts'
import type { Draws } from '../../src/lab/index.ts'
import type { World } from '../../src/platform/world/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { type Load, type LoadOptions, SMALL_LOAD, startLoad, FULL_LOAD } from './kills-load.ts'
import { checkLoad, type LoadReport, sumOf } from './kills-report.ts'
import { killRepeatedly } from './kills-schedule.ts'
import { killShardedInRounds } from './kills-sharded.ts'
import { pause, type ServerProcesses, serverProcesses } from '../support/processes.testkit.ts'

/** Kills per cluster. Bounded, because all responses stay in memory until they are checked. */
const KILLS_PER_ROUND = 100
const KILLS_PER_EPOCH = 10
const HOLDER_PAUSE_MS = 3_500
/** Replica moves per kill. */
const MOVES_PER_KILL = 0.4
/** Timeout for creating the first space, which needs all servers to be connected. */
const FIRST_MS = 60_000

export type KillReport = LoadReport & { readonly kills: number; readonly moves: number }

export type KillOptions = {
  readonly kills: number
  readonly seed: number
  readonly servers?: number
  /** The number of new spaces to load. 0 loads the space `default`. */
  readonly spaces?: number
  /** Raise this on a busy machine, to avoid constant elections. */
  readonly electionTimeoutMs?: number
}

type Log = (line: string) => void

/** Runs one cluster from startup to the final checks. */
export async function killServers(options: KillOptions, report: Log): Promise<KillReport> {
  const { kills, seed, servers: count = 5, spaces = 0, electionTimeoutMs = 1_000 } = options
  const servers = await serverProcesses(count, ['--election-timeout', `${electionTimeoutMs}ms`])
  for (let i = 0; i < count; i++) servers.start(i)
  const loads = Array.from({ length: spaces }, (_, i): LoadOptions => ({ ...SMALL_LOAD, space: `space-${i + 1}` }))
  let moves = 0
  const disturb = async (running: readonly Load[]): Promise<void> => {
    moves = await killAll(servers, running, { kills, seed }, report)
  }
  const checked = await checkUnderLoad(servers, seed, disturb, spaces === 0 ? [FULL_LOAD] : loads)
  return { ...checked, kills, moves }
}

/**
 * Runs the workload on started servers while `disturb` injects faults, then runs the checkers and closes the servers.
 * `disturb` must leave all servers running.
 */
export async function checkUnderLoad(
  servers: ServerProcesses,
  seed: number,
  disturb: (loads: readonly Load[]) => Promise<void>,
  wanted: readonly LoadOptions[] = [FULL_LOAD],
): Promise<LoadReport> {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const { endpoints } = servers
  const loads: Load[] = []
  try {
    await makeSpaces(world, servers, wanted)
    for (const options of wanted) loads.push(startLoad(world, servers, seed, options))
    while (loads.some(({ acknowledged }) => acknowledged.size === 0)) await pause(50)
    await disturb(loads)
    for (let i = 0; i < endpoints.length; i++) await servers.healthy(i)
    for (const load of loads) await load.stop()
    const reports: LoadReport[] = []
    for (const load of loads) reports.push(await checkLoad(endpoints, load))
    return sumOf(reports)
  } finally {
    for (const load of loads) load.close()
    await servers.close()
    world.stop()
  }
}

async function makeSpaces(world: World, servers: ServerProcesses, loads: readonly LoadOptions[]): Promise<void> {
  const names = loads.flatMap(({ space }) => space ?? [])
  if (names.length === 0) return
  for (const i of servers.endpoints.keys()) await servers.healthy(i)
  const client = connectClient(world, { endpoints: servers.endpoints, timeoutMs: FIRST_MS })
  for (const name of names) await client.spaces.create(name)
  client.close()
}

/** Kills servers, and returns the number of replica moves that the cluster accepted. */
async function killAll(
  servers: ServerProcesses,
  loads: readonly Load[],
  { kills, seed }: Pick<KillOptions, 'kills' | 'seed'>,
  report: Log,
): Promise<number> {
  const client = loads[0]?.connect(servers.endpoints)
  let moves = 0
  await killRepeatedly(servers, {
    kills,
    seed,
    before(draws, item) {
      const load = loads[draws.integer(item, loads.length)] as Load
      if (client !== undefined && load.name !== '' && draws.fraction(item + 1) < MOVES_PER_KILL)
        void moveReplica(client, load.name, draws, item + 2).then((isAsked) => (moves += isAsked ? 1 : 0))
    },
    after(draws, item, count) {
      const load = loads[draws.integer(item + 7, loads.length)] as Load
      if (draws.fraction(item) < 0.2) load.killHolder(draws.integer(item + 1, 16))
      else if (draws.fraction(item + 2) < 0.1) load.pauseHolder(draws.integer(item + 3, 16), HOLDER_PAUSE_MS)
      if (count % KILLS_PER_EPOCH > 0) return
      for (const one of loads) one.turnOver()
      const acknowledged = loads.reduce((sum, one) => sum + one.acknowledged.size, 0)
      const holds = loads.reduce((sum, one) => sum + one.holds.length, 0)
      report(`${count} kills, ${acknowledged} writes acknowledged, ${holds} lock holds`)
    },
  })
  return moves
}

/** Requests a move of one replica to a server that has none. Returns whether it was accepted. */
async function moveReplica(client: Client, name: string, draws: Draws, item: number): Promise<boolean> {
  try {
    const [home, ...spaces] = await client.spaces.list()
    const copies = spaces.find((space) => space.name === name)?.replicas ?? []
    const others = home?.replicas.filter(({ memberId }) => copies.every((copy) => copy.memberId !== memberId)) ?? []
    const [from, to] = [copies[draws.integer(item, copies.length)], others[draws.integer(item + 1, others.length)]]
    if (from === undefined || to === undefined) return false
    await client.spaces.move(name, from.memberId, to.memberId)
    return true
  } catch (error) {
    if (error instanceof SkeinError) return false
    throw error
  }
}

export function summaryOf(report: KillReport): string {
  const { kills, moves, holderKills, acknowledged, refused, unknown, reads, events, holds, fenced, problems } = report
  const verdict = problems.length === 0 ? 'nothing is wrong' : `${problems.length} things are wrong`
  return (
    `${kills} kills of servers, ${holderKills} of lock holders, ${moves} moves of copies: ${acknowledged} writes ` +
    `acknowledged (${refused} refused, ${unknown} unknown), ${reads} reads checked, ${events} events told, ${holds} lock ` +
    `holds (${fenced} writes fenced); ${verdict}`
  )
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const number = (value: string): { type: 'string'; default: string } => ({ type: 'string', default: value })
  const { values } = parseArgs({
    options: {
      kills: number('100'),
      seed: number('1'),
      servers: number('5'),
      spaces: number('0'),
      'election-timeout-ms': number('1000'),
      wide: { type: 'boolean', default: false },
      minutes: number('Infinity'),
    },
  })
  const reports: KillReport[] = []
  const kills = Number(values.kills)
  if (!(kills >= 1)) throw new Error('--kills is how often a server is killed, at least 1')
  if (values.wide) {
    const [seed, servers] = [Number(values.seed), Number(values.servers)]
    const electionTimeoutMs = Number(values['election-timeout-ms'])
    const longestMs = Number(values.minutes) * 60_000
    process.exit((await killShardedInRounds({ kills, seed, servers, electionTimeoutMs, longestMs })) ? 0 : 1)
  }
  for (let done = 0, seed = Number(values.seed); done < kills; done += KILLS_PER_ROUND, seed++) {
    const round = Math.min(KILLS_PER_ROUND, kills - done)
    const options = {
      kills: round,
      seed,
      servers: Number(values.servers),
      spaces: Number(values.spaces),
      electionTimeoutMs: Number(values['election-timeout-ms']),
    }
    const report = await killServers(options, (line) => console.error(`seed ${seed}: ${line}`))
    if (round < kills) console.log(`seed ${seed}: ${summaryOf(report)}`)
    for (const problem of report.problems.slice(0, 20)) console.log(`  seed ${seed}: ${problem}`)
    reports.push(report)
  }
  const moves = reports.reduce((sum, report) => sum + report.moves, 0)
  const sum = { ...sumOf(reports), kills, moves }
  console.log(summaryOf(sum))
  process.exit(sum.problems.length === 0 ? 0 : 1)
}
