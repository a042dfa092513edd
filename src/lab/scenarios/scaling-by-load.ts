/**
 * Offers three servers with modelled CPU time more load than they can take, then takes it away. The cluster must grow until no
 * request waits, and return to three servers, without a failed write. `skein demo scale` narrates it.
 */
import { type Client, connectClient } from '../../client/index.ts'
import { WAITING_MS } from '../../cluster/placement/index.ts'
import { followSize, type Hook } from '../../ops/scale/index.ts'
import { messageOf } from '../../platform/base/index.ts'
import { createSimCluster, type SimCluster } from '../cluster.ts'
import { unexpectedCrashes } from '../problems.ts'
import { meansOf } from '../sim/cpu.ts'
import { type ScenarioRunOptions, type Simulation, simulationOf } from '../sim/simulation.ts'
import { connectLoadClient, COST_FACTOR, LOAD_TIMEOUT_MS, loadServerOptions, offerLoad } from './offered-load.ts'
import { applyToSlots } from './sim-slots.ts'

const MINUTE_MS = 60_000
const FIRST_SERVERS = 3
const MAX_SERVERS = 40
/** In fully busy servers. */
const QUIET_LOAD = 0.1
const LIMIT_MINUTES = { grow: 20, shrink: 60 } as const
const SPACE = 'users'
const SPLITS = Array.from('123456789abcdef', (digit) => `${digit}0/`)
const IN_FLIGHT = { perServer: 6, perRange: 16 } as const

export type Narration = {
  readonly chapter: (title: string) => void
  readonly say: (sentence: string, facts: Readonly<Record<string, unknown>>) => void
}

export type Growth = {
  /** The claims that did not hold. The run ends at the first. */
  readonly problems: readonly string[]
  readonly grown?: Minute
  readonly shrunk?: Minute
}

type GrowthRun = Narration & {
  readonly peakLoad: number
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly client: Client
}

/** `peakLoad` is the number of servers that the load would keep fully busy with perfect batching. */
export async function growAndShrink(
  options: ScenarioRunOptions & { readonly seed: number; readonly peakLoad: number },
  narration: Narration,
): Promise<Growth> {
  const simulation = simulationOf(options)
  const cluster = createSimCluster(simulation, FIRST_SERVERS, loadServerOptions())
  const { world } = simulation.process('client')
  const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: LOAD_TIMEOUT_MS })
  const stopped = new AbortController()
  // `followSize` retries after any error, which is right for a failed read and would hide a bug in the hook.
  const hookErrors = new Set<string>()
  const hook: Hook = async (read) => {
    const resize = await read()
    try {
      if (resize !== undefined) applyToSlots(cluster, resize)
    } catch (error) {
      hookErrors.add(`the hook failed: ${messageOf(error)}`)
    }
  }
  let growth: Growth = { problems: ['the run did not finish'] }
  const run = async (): Promise<void> => {
    while (cluster.leader() === undefined) await simulation.sleep(100)
    await client.maintenance.finishUpgrade()
    await client.spaces.createSharded(SPACE, { splits: SPLITS })
    await client.scaling.setPolicy({ min: FIRST_SERVERS, max: MAX_SERVERS })
    const following = followSize({ world, client, eachServer: [], hook, signal: stopped.signal, onError() {} })
    growth = await raiseAndDropLoad({ ...narration, peakLoad: options.peakLoad, simulation, cluster, client })
    stopped.abort()
    await following
  }
  await simulation.runAsync(run, { untilMs: 120 * MINUTE_MS, maxEvents: Number.MAX_SAFE_INTEGER })
  return {
    ...growth,
    problems: [...hookErrors, ...growth.problems, ...cluster.problems, ...unexpectedCrashes(simulation)],
  }
}

async function raiseAndDropLoad(run: GrowthRun): Promise<Growth> {
  const { simulation, cluster, peakLoad, chapter, say } = run
  const running = (): number => cluster.servers.filter((server) => server.running !== undefined).length
  let offered: number | undefined = peakLoad
  const load = offerLoad({
    simulation,
    client: connectLoadClient(simulation, cluster, 'load'),
    space: SPACE,
    servers: () => offered ?? 0,
    isRunning: () => offered !== undefined,
    maxInFlight: () => IN_FLIGHT.perServer * running(),
    maxInFlightPerRange: IN_FLIGHT.perRange,
  })

  chapter(`${FIRST_SERVERS} simulated servers with ${SPLITS.length + 1} shards get the load of ${peakLoad}.`)
  let { shed } = load.counts
  const grown = await watch(run, LIMIT_MINUTES.grow, ({ waitMs }) => {
    const isAllServed = load.counts.shed === shed
    ;({ shed } = load.counts)
    return isAllServed && waitMs <= WAITING_MS
  })
  if (grown === undefined) return { problems: [`requests still wait after ${LIMIT_MINUTES.grow} minutes`] }
  if (load.failures.length > 0) return { problems: load.failures.slice(0, 3) }
  if (grown.servers < peakLoad) return { problems: [`${grown.servers} servers carry the load of ${peakLoad}`] }
  say(`After ${grown.minutes} minutes ${grown.servers} servers take every request without a queue.`, grown)

  chapter('The load goes away.')
  offered = QUIET_LOAD
  const shrunk = await watch(run, LIMIT_MINUTES.shrink, ({ servers }) => Math.max(servers, running()) === FIRST_SERVERS)
  if (shrunk === undefined) return { problems: [`${running()} servers still run after an hour`] }
  say(`After ${shrunk.minutes} minutes ${FIRST_SERVERS} servers run again.`, shrunk)

  chapter('Every key is read back.')
  offered = undefined
  await load.ended
  const problems = [...load.failures.slice(0, 3), ...load.problems, ...(await load.findLost()).slice(0, 3)]
  const { answered: writes } = load.counts
  if (problems.length === 0) say(`Of ${writes} writes none failed, and none is lost.`, { writes })
  return { problems, grown, shrunk }
}

type Minute = { readonly minutes: number; readonly servers: number; readonly waitMs: number }

/** Reports each change of size, until a minute satisfies `isReached`. Waiting is the simulator's own measurement. */
async function watch(
  { simulation, cluster, client, say }: GrowthRun,
  limitMinutes: number,
  isReached: (minute: Minute) => boolean,
): Promise<Minute | undefined> {
  let last = (await client.scaling.status()).wanted
  for (let minutes = 1; minutes <= limitMinutes; minutes++) {
    const before = cluster.servers.map(({ process }) => ({ cpu: process.cpu, usage: process.cpu.usage() }))
    const beganMs = simulation.nowMs
    let why = ''
    while (simulation.nowMs < beganMs + MINUTE_MS) {
      await simulation.sleep(Math.min(5_000, beganMs + MINUTE_MS - simulation.nowMs))
      void client.scaling.status({ serializable: true }).then(({ reasons }) => (why = reasons[0]?.text ?? why), String)
    }
    const waits = before.map(({ cpu, usage }) => meansOf(usage, cpu.usage(), MINUTE_MS).waitMs / COST_FACTOR)
    const { members: servers, wanted } = await client.scaling.status()
    if (wanted !== last) say(`Minute ${minutes}: ${wanted} servers${why && `, because ${why}`}.`, { minutes, wanted })
    last = wanted
    const minute = { minutes, servers, waitMs: Math.max(...waits) }
    if (servers === wanted && isReached(minute)) return minute
  }
  return undefined
}
