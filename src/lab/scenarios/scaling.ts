/**
 * A cluster grows and shrinks under writes and faults, through two hooks that are slow, crash halfway, and repeat old
 * numbers. No member may be outside the number, and no acknowledged write may be lost, even with one replica.
 * Then machines are lost or differ, and the cluster must come to rest: see `scaling-churn.ts`.
 */
import { SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import { followSize, underLock, type Resize } from '../../ops/scale/index.ts'
import type { FaultKind } from '../faults/fault.ts'
import { drawPlan } from '../faults/plan.ts'
import { runCase, several, type Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { fillUnequalDisks, loseMachines, type Churn } from './scaling-churn.ts'
import { applyToSlot, applyToSlots } from './sim-slots.ts'
import { createSpaceWithRetries } from './space-plan.ts'
import { awaitStablePlacement } from './stable-placement.ts'

const FOUNDERS = 3
const MOST = 6
const WORKLOAD = { servers: FOUNDERS, clients: 2, durationMs: 20_000, mayJoin: true } as const
const FIRST_FAULT_MS = 2_500
/** Faults that keep every disk, as a hook must. */
const WEIGHTS: Readonly<Partial<Record<FaultKind, number>>> = {
  crash: 4,
  stop: 1,
  pause: 2,
  isolate: 2,
  'slow-links': 1,
}
/** Each space's replication factor. */
const SPACES: Readonly<Record<string, number>> = { one: 1, lone: 1, single: 1, two: 2, three: 3 }
const TIMEOUT_MS = 3_000
const SETTLE_MS = 100_000
const POLL_MS = 250
const SHRINK_AFTER_MS = 1_000
/** How late a hook may repeat an old number. */
const STALE_MS = 4_000

type Run = {
  readonly stage: Stage
  readonly written: Map<string, string[]>
  readonly tally: Record<'answered' | 'grew' | 'shrank' | 'staleRounds' | 'crashedRounds' | 'growOnlyRounds', number> &
    Churn['tally']
  readonly hooks: AbortController
  isPrepared: boolean
}

export const SCALING: Scenario = {
  name: 'scaling',
  summary:
    'a policy adds and removes servers through slow, stale and crashing hooks: no write is lost, and it comes to rest',
  leastServers: FOUNDERS,
  draw(seed, changes) {
    const workload = { ...WORKLOAD, ...changes, servers: FOUNDERS, dataServers: 0, planet: 'lan' as const }
    const times = { fromMs: FIRST_FAULT_MS, untilMs: workload.durationMs, gapsMs: [1_500, 6_000] as const }
    return { seed, workload, plan: drawPlan({ seed, servers: MOST, weights: WEIGHTS, share: 0.8, ...times }) }
  },
  // In half of the seeds votes move to higher slots, and must come back before the cluster can shrink.
  run: async (given, runOptions) =>
    runCase(given, runOptions, { voterCount: 5, ...(given.seed % 2 === 0 && { replaceAfterMs: 1_500 }) }, (stage) => {
      const run: Run = {
        stage,
        written: new Map(Object.keys(SPACES).map((name) => [name, []])),
        tally: {
          answered: 0,
          grew: 0,
          shrank: 0,
          staleRounds: 0,
          crashedRounds: 0,
          growOnlyRounds: 0,
          lostMachines: 0,
          fixedPoints: 0,
          blockedShrinks: 0,
        },
        hooks: new AbortController(),
        isPrepared: false,
      }
      return {
        clients: several(given.workload.clients, 'client', async (name) => write(run, name)),
        observers: { operator: async () => operate(run), ...several(2, 'hook', async (name) => hook(run, name)) },
        afterHealMs: 0,
        maxSettleMs: 900_000,
        settle: async () => checkWrites(run),
        check: () => ({ answered: run.tally.answered, tally: run.tally }),
      }
    }),
}

const connect = ({ simulation, cluster }: Stage, name: string, timeoutMs = TIMEOUT_MS): Client =>
  connectClient(simulation.process(name).world, { endpoints: cluster.endpoints.slice(0, FOUNDERS), timeoutMs })

function ignoreFailure(error: unknown): undefined {
  if (error instanceof SkeinError) return undefined
  throw error
}

async function write(run: Run, name: string): Promise<void> {
  const { stage, written, tally } = run
  const client = connect(stage, name)
  const draws = drawsOf(stage.seed, name, 'calls')
  const spaces = Array.from(written)
  for (let n = 1; stage.running; n++) {
    await stage.simulation.sleep(draws.integer(2 * n, 300))
    const [space, keys] = spaces[draws.integer(2 * n + 1, spaces.length)] as [string, string[]]
    if (!run.isPrepared || !stage.does(name, n)) continue
    if ((await client.space(space).put(`${name}/${n}`, 'value').catch(ignoreFailure)) === undefined) continue
    keys.push(`${name}/${n}`)
    tally.answered++
  }
  client.close()
}

/** Changes the bounds at random moments. Without faults, the cluster must then reach a high and a low size. */
async function operate(run: Run): Promise<void> {
  const { stage, tally } = run
  const { simulation } = stage
  const client = connect(stage, 'operator')
  const draws = drawsOf(stage.seed, 'operator', 'bounds')
  const sleep = async (ms: number): Promise<void> => simulation.sleep(ms)
  const setBounds = async (min: number, max: number): Promise<unknown> =>
    client.scaling.setPolicy({ min, max, shrinkAfterMs: SHRINK_AFTER_MS }).catch(ignoreFailure)
  let last = FOUNDERS
  /** Waits until the cluster has `size` servers, or until `untilMs`. */
  const reach = async (size: number, untilMs: number): Promise<boolean> => {
    for (; simulation.nowMs < untilMs; await sleep(POLL_MS)) {
      const status = await client.scaling.status().catch(ignoreFailure)
      if (status === undefined) continue
      if (status.members !== last) tally[status.members > last ? 'grew' : 'shrank']++
      last = status.members
      if (status.wanted > MOST) stage.problems.push(`slots: ${status.wanted} servers are to run, above the maximum`)
      if (last === size && status.wanted === size && status.draining.length === 0) return true
    }
    return false
  }
  const insistOn = async (min: number, max: number): Promise<void> => {
    while ((await setBounds(min, max)) === undefined) await sleep(POLL_MS)
  }
  const settleAt = async (size: number, max: number): Promise<void> => {
    await insistOn(size, max)
    if (await reach(size, simulation.nowMs + SETTLE_MS)) return
    const status = await client.scaling.status().catch(ignoreFailure)
    stage.problems.push(`scaling: the cluster does not reach ${size} servers: ${JSON.stringify(status)}`)
  }

  for (const [name, copies] of Object.entries(SPACES))
    await createSpaceWithRetries(client, name, { replicas: copies }, sleep)
  run.isPrepared = true
  for (let n = 0; stage.running; n++) {
    const min = n % 2 === 0 ? FOUNDERS + 1 + draws.integer(4 * n, MOST - FOUNDERS) : FOUNDERS
    // A lower maximum shrinks the cluster at once, and a lower minimum once it has been idle.
    await setBounds(min, draws.fraction(4 * n + 1) < 0.6 ? min : MOST)
    await reach(min, simulation.nowMs + 500 + draws.integer(4 * n + 2, 9_000))
    await sleep(draws.integer(4 * n + 3, 2_500))
  }
  if (tally.grew === 0 || last === FOUNDERS) await settleAt(FOUNDERS + 1, FOUNDERS + 1)
  await settleAt(FOUNDERS, MOST)
  if (tally.grew === 0 || tally.shrank === 0) stage.problems.push('answers: the cluster never grew and shrank')
  const churn = { stage, client, spaces: Object.keys(SPACES), setBounds: insistOn, tally }
  await (stage.seed % 3 === 0 ? fillUnequalDisks(churn) : loseMachines(churn))
  await settleAt(FOUNDERS, MOST)
  run.hooks.abort()
  applyToSlots(stage.cluster, { prefix: 'S', first: 1, servers: FOUNDERS, isGrowOnly: false })
  client.close()
}

async function hook({ stage, tally, hooks }: Run, name: string): Promise<void> {
  const { simulation, cluster } = stage
  const { signal } = hooks
  const { world } = simulation.process(name)
  const draws = drawsOf(stage.seed, name, 'rounds')
  const client = connect(stage, name)
  const eachServer = cluster.endpoints.slice(0, FOUNDERS).map((one) => connectClient(world, { endpoints: [one] }))
  let round = 0
  const act = async (resize: Resize): Promise<void> => {
    const n = 4 * round++
    // Misbehaviour ends with the other faults.
    const isFaulty = simulation.nowMs + STALE_MS < stage.workloadEndMs
    if (resize.isGrowOnly) tally.growOnlyRounds++
    if (!isFaulty) return applyToSlots(cluster, resize)
    const crashesAt = draws.fraction(n) < 0.25 ? 1 + draws.integer(n + 1, MOST) : undefined
    for (let slot = 1; slot <= MOST; slot++) {
      await simulation.sleep(draws.fraction(n + 2) ** 4 * 400)
      if (slot === crashesAt) tally.crashedRounds++
      if (slot === crashesAt) throw new HookCrash()
      applyToSlot(cluster, resize, slot)
    }
    if (draws.fraction(n + 3) > 0.3) return undefined
    tally.staleRounds++
    // As a cloud's API may carry out a request late. Now and then it starts a server that nobody wants.
    return simulation.at(simulation.nowMs + draws.fraction(n + 1) * STALE_MS, () => {
      applyToSlots(cluster, resize)
      applyToSlot(cluster, { ...resize, servers: MOST + 1 }, Math.min(cluster.servers.length + 1, MOST + 1))
    })
  }
  const onError = (error: unknown): void => {
    if (!(error instanceof HookCrash || error instanceof SkeinError)) throw error
  }
  const times = { pollMs: POLL_MS, repeatMs: 2_000 }
  await followSize({ world, client, eachServer, hook: underLock(client, act, 3), signal, onError, ...times })
  for (const one of [client, ...eachServer]) one.close()
}

class HookCrash extends Error {}

async function checkWrites({ stage, written }: Run): Promise<void> {
  const client = connect(stage, 'settle', SETTLE_MS)
  try {
    const sleep = async (ms: number): Promise<void> => stage.simulation.sleep(ms)
    stage.problems.push(...(await awaitStablePlacement(client, sleep, { cluster: stage.cluster })))
    for (const [space, keys] of written) {
      const { kvs } = await client.space(space).range({ key: utf8('client'), rangeEnd: utf8('clienu') })
      const found = new Set(kvs.map(({ key }) => text(key)))
      const lost = keys.find((key) => !found.has(key))
      if (lost !== undefined) stage.problems.push(`lost: ${lost} was acknowledged, and ${space} lacks it`)
    }
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    stage.problems.push(`alive: no answer though nothing is broken: ${error.code}: ${error.message}`)
  }
  client.close()
}
