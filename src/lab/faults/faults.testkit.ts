/** A small cluster without clients. Tests run the faults of a plan on it, and look at what they do from outside. */
import assert from 'node:assert/strict'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import {
  createSimCluster,
  createSimulation,
  type FaultPlan,
  type Nemesis,
  type SimCluster,
  type SimServer,
  type Simulation,
  startNemesis,
} from '../index.ts'
import { unexpectedCrashes } from '../problems.ts'
import { JOINED_ADDRESSES } from './operator.ts'
import { changesMembers } from './plan.ts'

export type Scene = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly nemesis: Nemesis
  /** The first server, at which the faults of these tests are aimed. */
  readonly one: SimServer
  /** How often the first server was started again. */
  readonly restarts: () => number
  readonly runTo: (atMs: number) => void
  /** Does the same as `runTo`, but lets promises resolve as well. The operator who replaces servers needs that. */
  readonly awaitTo: (atMs: number) => Promise<void>
}

/** Faults of the plan may begin at 2,000 ms, because the cluster has a leader by then. */
export function scene(plan: FaultPlan, servers = 3): Scene {
  let restarts = 0
  const simulation = createSimulation({
    seed: 7,
    yieldMacrotask,
    onEvent: ({ kind, subject }) => {
      if (kind === 'restart' && subject === 1) restarts++
    },
  })
  const options = { electionTimeoutMs: 300, tuning: { checkpointDelayMs: 300 } }
  const cluster = createSimCluster(simulation, servers, options, changesMembers(plan) ? JOINED_ADDRESSES : [])
  const nemesis = startNemesis({ seed: 7, simulation, cluster, clients: [] }, plan)
  const [one] = cluster.servers
  assert.ok(one !== undefined)
  return {
    simulation,
    cluster,
    nemesis,
    one,
    restarts: () => restarts,
    runTo: (atMs) => void simulation.run({ untilMs: atMs }),
    awaitTo: async (atMs) => simulation.runAsync(async () => simulation.sleep(atMs - simulation.nowMs)),
  }
}

/**
 * Call this after the last fault has ended. It checks that all servers follow one leader, and that nothing went wrong.
 */
export function assertHealthy({ simulation, cluster, runTo }: Scene): void {
  runTo(simulation.nowMs + 3_000)
  const leader = cluster.leader()?.running?.memberId
  assert.ok(leader !== undefined)
  assert.deepEqual(
    cluster.servers.map(({ running }) => running?.status().leader),
    cluster.servers.map(() => leader),
  )
  assert.deepEqual([...cluster.problems, ...unexpectedCrashes(simulation)], [])
}
