/**
 * `npm run chaos:kill -- --wide --kills 100` is `kills.ts` for one sharded space: it kills servers while clients write,
 * read, scan and watch, shards split and replicas move. The checker detects lost, duplicated and stale writes.
 */
import { SkeinError } from '../../src/platform/base/index.ts'
import type { Client, SpaceInfo } from '../../src/client/index.ts'
import { drawsOf, type Draws } from '../../src/lab/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { killRepeatedly } from './kills-schedule.ts'
import { createShardedChecker } from './kills-sharded-checker.ts'
import { partitionOf, PARTITIONS, SPACE, startShardedLoad } from './kills-sharded-load.ts'
import { pause, serverProcesses } from '../support/processes.testkit.ts'

export type ShardedKillOptions = {
  readonly kills: number
  readonly seed: number
  readonly servers?: number
  readonly electionTimeoutMs?: number
  /** A time limit, which may cut the number of kills short. */
  readonly longestMs?: number
}

export type ShardedKillReport = {
  readonly kills: number
  readonly cuts: number
  readonly moves: number
  readonly acknowledged: number
  readonly events: number
  readonly scans: number
  /** One line per violation. Must be empty. */
  readonly problems: readonly string[]
}

/** Kills per cluster. Shards are never merged, and one machine can run only a few. */
const KILLS_PER_ROUND = 20
/** The pauses after an accepted and after a rejected split or move. */
const CHANGE_PAUSE_MS = 1_500
const REFUSED_PAUSE_MS = 300
const KILLS_PER_LOG_LINE = 5
/** The deadline after the last kill for all splits to complete and the watch to catch up. */
const SETTLE_MS = 120_000

export async function killSharded(
  options: ShardedKillOptions,
  log: (line: string) => void,
): Promise<ShardedKillReport> {
  const { seed, servers: count = 5, electionTimeoutMs = 1_000 } = options
  const servers = await serverProcesses(count, ['--election-timeout', `${electionTimeoutMs}ms`])
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const checker = createShardedChecker()
  const done = { cuts: 0, moves: 0 }
  const state = { isChanging: true }
  let load: Awaited<ReturnType<typeof startShardedLoad>> | undefined
  try {
    for (let i = 0; i < count; i++) servers.start(i)
    for (let i = 0; i < count; i++) await servers.healthy(i)
    const running = await startShardedLoad({ world, endpoints: servers.endpoints, seed }, checker)
    load = running
    log(`${count} servers have the space ${SPACE}, and all clients work`)
    const change = async (what: 'cuts' | 'moves', ask: Change): Promise<void> => {
      const draws = drawsOf(seed, 'wide', what)
      for (let n = 0; state.isChanging; n++) {
        const isAgreed = await agreed(async () => ask(running.client, draws, 4 * n))
        if (isAgreed) done[what]++
        await pause(isAgreed ? CHANGE_PAUSE_MS : REFUSED_PAUSE_MS)
      }
    }
    const changes = [change('cuts', splitShard), change('moves', moveReplica)]
    const logKills = (_draws: Draws, _item: number, killsNow: number): void => {
      if (killsNow % KILLS_PER_LOG_LINE > 0) return
      log(`${killsNow} kills, ${done.cuts} cuts, ${done.moves} moves, ${checker.acknowledged} writes acknowledged`)
    }
    const killed = await killRepeatedly(servers, { ...options, before: () => undefined, after: logKills })
    state.isChanging = false
    await Promise.all(changes)
    for (let i = 0; i < count; i++) await servers.healthy(i)
    await running.stop()
    const late = (what: string): void => checker.report(`alive: ${what} within ${SETTLE_MS / 1_000} s`)
    if (!(await comesTrue(async () => noSplitRunning(running.client)))) late('not all cuts have ended')
    await running.scan()
    if (!(await comesTrue(async () => Promise.resolve(checker.untold().length === 0))))
      late(`the watch has not told the last write of ${checker.untold().slice(0, 5).join(', ')}`)
    const { scans, events } = running
    return { kills: killed, ...done, acknowledged: checker.acknowledged, events, scans, problems: checker.problems }
  } finally {
    state.isChanging = false
    load?.close()
    await servers.close()
    world.stop()
  }
}

async function comesTrue(look: () => Promise<boolean>): Promise<boolean> {
  const endMs = performance.now() + SETTLE_MS
  while (performance.now() < endMs) {
    if (await look()) return true
    await pause(100)
  }
  return false
}

const shardsOf = async (client: Client): Promise<readonly SpaceInfo[]> =>
  (await client.spaces.list({ timeoutMs: 20_000 })).filter(({ shard }) => shard?.of === SPACE)

const noSplitRunning = async (client: Client): Promise<boolean> =>
  (await shardsOf(client)).every(({ shard }) => shard?.parent === undefined)

/** Requests a split or a move. Returns false if none is possible. */
type Change = (client: Client, draws: Draws, item: number) => Promise<boolean>

const splitShard: Change = async (client, draws, item) => {
  await client.spaces.split(SPACE, partitionOf(draws.integer(item, PARTITIONS)))
  return true
}

const moveReplica: Change = async (client, draws, item) => {
  const [home, ...spaces] = await client.spaces.list()
  const parts = spaces.filter(({ shard }) => shard?.of === SPACE)
  const part = parts[draws.integer(item, parts.length)]
  const others =
    home?.replicas.filter(({ memberId }) => part?.replicas.every((copy) => copy.memberId !== memberId)) ?? []
  const from = part?.replicas[draws.integer(item + 1, part.replicas.length)]
  const to = others[draws.integer(item + 2, others.length)]
  if (part === undefined || from === undefined || to === undefined) return false
  await client.spaces.move(part.name, from.memberId, to.memberId)
  return true
}

/** A shard rejects splits and moves while another is in progress. */
async function agreed(ask: () => Promise<boolean>): Promise<boolean> {
  try {
    return await ask()
  } catch (error) {
    if (error instanceof SkeinError) return false
    throw error
  }
}

export function shardedSummaryOf(report: ShardedKillReport): string {
  const { kills, cuts, moves, acknowledged, events, scans, problems } = report
  const verdict = problems.length === 0 ? 'nothing is wrong' : `${problems.length} things are wrong`
  return (
    `${kills} kills of servers, ${cuts} cuts, ${moves} moves of copies: ${acknowledged} writes acknowledged, ${events} events told, ` +
    `${scans} scans; ${verdict}`
  )
}

/** Prints progress, and returns whether all checks passed. */
export async function killShardedInRounds({ kills, seed: first, ...options }: ShardedKillOptions): Promise<boolean> {
  const reports: ShardedKillReport[] = []
  for (let done = 0, seed = first; done < kills; done += KILLS_PER_ROUND, seed++) {
    const round = { ...options, kills: Math.min(KILLS_PER_ROUND, kills - done), seed }
    const report = await killSharded(round, (line) => console.error(`seed ${seed}: ${line}`))
    console.log(`seed ${seed}: ${shardedSummaryOf(report)}`)
    for (const problem of report.problems.slice(0, 20)) console.log(`  seed ${seed}: ${problem}`)
    reports.push(report)
  }
  const total = (of: Exclude<keyof ShardedKillReport, 'problems'>): number =>
    reports.reduce((sum, report) => sum + report[of], 0)
  const problems = reports.flatMap((report) => report.problems)
  const sum = { cuts: total('cuts'), moves: total('moves'), events: total('events'), scans: total('scans') }
  console.log(
    `all: ${shardedSummaryOf({ kills: total('kills'), ...sum, acknowledged: total('acknowledged'), problems })}`,
  )
  return problems.length === 0
}
