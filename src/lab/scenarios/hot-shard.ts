/**
 * One shard gets the load of four servers, in a cluster of twelve. Soon no server may wait, then the steps must end, and
 * no acknowledged write may be lost. Without faults no call may fail either.
 *
 * Times are those of the planner, which a run shortens by `TIME_FACTOR`.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { FaultKind } from '../faults/fault.ts'
import { drawPlan } from '../faults/plan.ts'
import { runCase, type Stage } from '../run-case.ts'
import type { Case, Scenario, ScenarioRun } from '../scenario.ts'
import { meansOf } from '../sim/cpu.ts'
import type { ScenarioRunOptions } from '../sim/simulation.ts'
import {
  connectLoadClient,
  COST_FACTOR,
  LOAD_TIMEOUT_MS,
  loadServerOptions,
  type OfferedLoad,
  offerLoad,
} from './offered-load.ts'
import { awaitStablePlacement } from './stable-placement.ts'

const WORKLOAD = { servers: 12, dataServers: 9, clients: 1 } as const
const SPACE = 'users'
/** The load, in fully busy servers for each server of the cluster. */
const LOAD_FRACTION = 1 / 3
const TIME_FACTOR = 0.2
/** Simulated time for the servers to join. */
const START_MS = 30_000
const WINDOW_MS = 60_000
/** No server may wait after this long, or this long after the last fault. */
const SPREAD_MS = 600_000
/** Simulated time for the splits and moves that must follow each other. A time factor does not shorten them. */
const STEPS_MS = 60_000
/** The steps have ended if there is none for this long: more than a group's cooldown. */
const QUIET_MS = 360_000
const MAX_MS = 2_400_000
const WAITING_MS = 5
/** The client sheds calls that it cannot send, so a stalled space would also make no server wait. */
const MIN_SERVED_SHARE = 0.95
/** Faults fall into the time of the first splits and moves. */
const FAULTS_MS = 300_000
const FAULTS: Readonly<Partial<Record<FaultKind, number>>> = { crash: 3, stop: 1, pause: 1, isolate: 2 }
const READ_SHARES = [0, 0.5, 1] as const

/** One window of a run. The busy shares and waits are the simulator's, not what the servers report. */
export type LoadWindow = {
  /** The window's end, counted from the start of the load. */
  readonly atMs: number
  readonly busiest: number
  readonly meanBusy: number
  readonly longestWaitMs: number
  /** The fraction of the offered calls that were answered. */
  readonly servedShare: number
  readonly steps: number
}

export type HotShardOptions = { readonly timeFactor: number; readonly readShare: number }

/** The scenario in which one shard gets the load of several servers. */
export const HOT_SHARD: Scenario = {
  name: 'hot-shard',
  summary: 'one shard gets the load of four servers: it is spread over twelve, the moves end, and no write is lost',
  leastServers: 9,
  draw(seed, changes) {
    const hasFaults = seed % 2 === 0
    const workload = { ...WORKLOAD, durationMs: START_MS + (hasFaults ? FAULTS_MS * TIME_FACTOR : 0), ...changes }
    const times = { fromMs: START_MS, untilMs: workload.durationMs, gapsMs: [3_000, 8_000] } as const
    const plan = hasFaults ? drawPlan({ seed, servers: workload.servers, ...times, weights: FAULTS, share: 1 }) : []
    return { seed, plan, workload }
  },
  async run(given, runOptions) {
    const readShare = READ_SHARES[Math.floor(given.seed / 2) % READ_SHARES.length] ?? 0
    return (await runHotShard(given, runOptions, { timeFactor: TIME_FACTOR, readShare })).run
  },
}

/** Runs that scenario, and also returns its load over time. */
export async function runHotShard(
  given: Case,
  runOptions: ScenarioRunOptions,
  { timeFactor, readShare }: HotShardOptions,
): Promise<{ readonly run: ScenarioRun; readonly windows: readonly LoadWindow[] }> {
  const steps = { leader: 0, replica: 0, split: 0 }
  const windows: LoadWindow[] = []
  let load: OfferedLoad | undefined
  const onLog: ScenarioRunOptions['onLog'] = (process, atMs, level, event, fields) => {
    if (event === 'load-step') steps[fields?.['step'] as keyof typeof steps]++
    runOptions.onLog?.(process, atMs, level, event, fields)
  }
  const run = await runCase(given, { ...runOptions, onLog }, loadServerOptions(timeFactor), (stage) => {
    const { simulation, cluster, problems } = stage
    const act = async (): Promise<void> => {
      const client = connectLoadClient(simulation, cluster, 'load')
      await simulation.sleep(START_MS * 0.8)
      await createSpace(stage, client)
      await simulation.sleep(START_MS - simulation.nowMs)
      let isRunning = true
      const servers = (): number => given.workload.servers * LOAD_FRACTION
      load = offerLoad({ simulation, client, space: SPACE, servers, readShare, isRunning: () => isRunning })
      const calmMs = given.plan.length === 0 ? 0 : (given.workload.durationMs - START_MS) / timeFactor
      const spreadMs = calmMs + SPREAD_MS + STEPS_MS * (1 / timeFactor - 1)
      await watch(
        stage,
        { timeFactor, spreadMs, load, steps: () => steps.leader + steps.replica + steps.split },
        windows,
      )
      isRunning = false
      await load.ended
      problems.push(...checkWindows(windows, spreadMs), ...load.problems)
      if (given.plan.length === 0) problems.push(...load.failures.slice(0, 3).map((why) => `failed: ${why}`))
      problems.push(...(await awaitStablePlacement(client, async (ms) => simulation.sleep(ms))))
      problems.push(...(await load.findLost()))
      client.close()
    }
    return {
      clients: { load: act },
      afterHealMs: 0,
      maxSettleMs: (MAX_MS + WINDOW_MS) * timeFactor + 2 * LOAD_TIMEOUT_MS,
      skipsLiveness: true,
      check: () => ({ answered: load?.counts.answered ?? 0, tally: { ...steps, failed: load?.failures.length ?? 0 } }),
    }
  })
  const isReached = steps.split > 0 && steps.replica + steps.leader > 0
  const vacuous = isReached ? [] : ['answers: no shard was split or nothing moved for load, and the run proves nothing']
  return { run: { ...run, problems: [...run.problems, ...vacuous] }, windows }
}

async function createSpace({ simulation }: Stage, client: Client): Promise<void> {
  for (;;) {
    try {
      return void (await client.spaces.createSharded(SPACE))
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      if (error.code === 'space-exists') return undefined
      await simulation.sleep(1_000)
    }
  }
}

type Watched = {
  readonly timeFactor: number
  /** From when no server may wait, counted from the start of the load. */
  readonly spreadMs: number
  readonly load: OfferedLoad
  readonly steps: () => number
}

/** Records windows until the steps have ended. */
async function watch({ simulation, cluster }: Stage, watched: Watched, windows: LoadWindow[]): Promise<void> {
  const { timeFactor, spreadMs, load, steps } = watched
  const lengthMs = WINDOW_MS * timeFactor
  for (let atMs = WINDOW_MS; atMs <= MAX_MS; atMs += WINDOW_MS) {
    const before = cluster.servers.map(({ process: { cpu } }) => ({ cpu, usage: cpu.usage() }))
    const [{ answered, shed }, stepsBefore] = [{ ...load.counts }, steps()]
    await simulation.sleep(lengthMs)
    const means = before.map(({ cpu, usage }) => meansOf(usage, cpu.usage(), lengthMs))
    const served = load.counts.answered - answered
    windows.push({
      atMs,
      busiest: Math.max(...means.map(({ busyShare }) => busyShare)),
      meanBusy: means.reduce((sum, { busyShare }) => sum + busyShare, 0) / means.length,
      longestWaitMs: Math.max(...means.map(({ waitMs }) => waitMs)) / COST_FACTOR,
      servedShare: served / Math.max(1, served + load.counts.shed - shed),
      steps: steps() - stepsBefore,
    })
    if (atMs >= spreadMs && quietMsOf(windows) >= QUIET_MS) return
  }
}

const quietMsOf = (windows: readonly LoadWindow[]): number =>
  (windows.at(-1)?.atMs ?? 0) - (windows.findLast(({ steps }) => steps > 0)?.atMs ?? 0)

/** Whether requests were queued for too long during a window. */
export const hasWaits = ({ longestWaitMs }: LoadWindow): boolean => longestWaitMs > WAITING_MS

function checkWindows(windows: readonly LoadWindow[], spreadMs: number): readonly string[] {
  // Sending a snapshot makes requests wait too. `QUIET_MS` of windows without a step must follow.
  const isMoving = (at: number): boolean => windows.slice(Math.max(0, at - 1), at + 1).some(({ steps }) => steps > 0)
  const late = windows.find((one, at) => one.atMs >= spreadMs && hasWaits(one) && !isMoving(at))
  const served = windows.at(-1)?.servedShare ?? 0
  return [
    ...(served >= MIN_SERVED_SHARE
      ? []
      : [`overload: in the end only ${Math.round(served * 100)} % of the calls are served`]),
    ...(windows.some(hasWaits) ? [] : ['answers: no server ever waited, and the run proves nothing']),
    ...(late
      ? [`overload: after ${late.atMs / 60_000} minutes a server waits ${late.longestWaitMs.toFixed(1)} ms`]
      : []),
    ...(quietMsOf(windows) >= QUIET_MS ? [] : [`moves: they continue after ${MAX_MS / 60_000} minutes of steady load`]),
  ]
}
