/**
 * The scenario `mixed`: a few workloads and operators at once in one cluster, to find the bugs between features. Start
 * with `workload.ts` and `operator.ts`, which say what each must supply, and `command.ts`, which checks operators.
 *
 * Source: FoundationDB's simulation tests, which are lists of concurrent workloads; Groce et al., "Swarm testing" (2012).
 */
import { connectClient } from '../../../client/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import type { ProbeName } from '../../../platform/world/index.ts'
import { runCase, type ScenarioHooks, type Stage } from '../../run-case.ts'
import type { Mix, Scenario } from '../../scenario.ts'
import type { SimClusterOptions } from '../../sim-server.ts'
import { TOPOLOGIES } from '../../topologies.ts'
import { serverOptionsFor } from '../scenario-template.ts'
import { awaitStablePlacement } from '../stable-placement.ts'
import { drawMixed } from './draw.ts'
import { spaceOf, type SharedSpace } from './operator.ts'
import { OPERATORS } from './operators.ts'
import { overlapsOf } from './pairs.ts'
import { startOperator, startWorkload } from './parts.ts'
import { insist } from './retry.ts'
import { setUp } from './set-up.ts'
import { lowerFloorOf } from './shape.ts'
import { ROOT } from './users.ts'
import type { MixedRun } from './workload.ts'
import { WORKLOADS } from './workloads.ts'

const AFTER_HEAL_MS = 1_000
/** Longer than the time limits of a few commands. */
const MAX_SETTLE_MS = 1_500_000
const TIMEOUT_MS = 5_000
/** Small checkpoints and a short log, so that a run also sends snapshots. */
const TUNING = { keepEntries: 64, checkpointDelayMs: 300 } as const
const NOTHING: Mix = { workloads: [], operators: [] }

export const MIXED: Scenario = {
  name: 'mixed',
  summary:
    'a few workloads at once, while an operator runs commands that are killed and repeated: each keeps its promises',
  leastServers: 3,
  draw: drawMixed,
  async run(given, runOptions) {
    const probes = new Map<ProbeName, number>()
    const onProbe = (name: ProbeName): void => {
      probes.set(name, (probes.get(name) ?? 0) + 1)
      runOptions.onProbe?.(name)
    }
    const run = { mix: NOTHING, ...given.workload, probes }
    return runCase(given, { ...runOptions, onProbe }, serverOptionsOf(run.mix, given.seed), (stage) =>
      startMix(stage, run),
    )
  },
}

const workloadsOf = (mix: Mix) => WORKLOADS.filter(({ name }) => mix.workloads.includes(name))
const operatorsOf = (mix: Mix) => OPERATORS.filter(({ name }) => mix.operators.includes(name))

export function serverOptionsOf(mix: Mix, seed: number): SimClusterOptions {
  const { release, retentionMs, replaceAfterMs } = mix
  const options: SimClusterOptions = {
    electionTimeoutMs: TOPOLOGIES.lan.electionTimeoutMs,
    beginsAsOlder: release !== undefined,
    floorLevel: lowerFloorOf(mix),
    ...(retentionMs !== undefined && { autoCompaction: { mode: 'periodic', retentionMs } }),
    ...(replaceAfterMs !== undefined && { replaceAfterMs }),
  }
  const tuning = { ...TUNING }
  for (const part of [...operatorsOf(mix), ...workloadsOf(mix)]) {
    const server = serverOptionsFor(part.server, seed)
    Object.assign(options, server)
    Object.assign(tuning, server.tuning)
  }
  return { ...options, tuning }
}

function createSharedSpace({ sharesDefault }: Mix): SharedSpace {
  const shared = {
    name: sharesDefault === true ? 'default' : 'app',
    compactedRevision: 0,
    compact: async (root, revision) => {
      shared.compactedRevision = Math.max(shared.compactedRevision, revision)
      await spaceOf(root, shared.name).compact(revision, { physical: true })
    },
  } satisfies SharedSpace
  return shared
}

function startMix(stage: Stage, given: MixedRun): ScenarioHooks {
  const { simulation, cluster, problems } = stage
  const { mix } = given
  const hasPasswords = mix.hasUsers === true || operatorsOf(mix).some(({ needsPasswords }) => needsPasswords === true)
  if (hasPasswords) cluster.access = { auth: ROOT }
  const options = { ...cluster.access, endpoints: cluster.endpoints, timeoutMs: TIMEOUT_MS }
  const client = connectClient(simulation.process('model').world, options)
  const shared = createSharedSpace(mix)
  const workloads = workloadsOf(mix).map((one) => startWorkload(stage, one, given, shared.name))
  const data = workloads.map((one) => one.data)
  const operators = operatorsOf(mix).map((one) => startOperator({ stage, mix, shared, workloads: data, client }, one))
  const strong = new Set([shared.name, ...data.flatMap(({ kind, name }) => (kind === 'strong' ? [name] : []))])

  /** A failed call of the scenario itself fails the run, and lets the rest continue. */
  const reporting = async (check: string, work: () => Promise<unknown>): Promise<void> => {
    try {
      await work()
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      problems.push(`${check}: ${error.code}: ${error.message}`)
    }
  }
  const prepare = async (): Promise<void> => {
    await setUp(stage, client, mix, { shared: shared.name, strong })
    await Promise.all(workloads.map(async ({ hooks }) => hooks.prepare?.()))
  }
  let prepared: Promise<void> | undefined
  const ready = async (): Promise<void> => (prepared ??= reporting('set-up', prepare))
  const afterSetUp = (processes: readonly (ScenarioHooks['clients'] | undefined)[]): ScenarioHooks['clients'] =>
    Object.fromEntries(
      processes.flatMap((some = {}) =>
        Object.entries(some).map(([name, main]) => [name, async () => ready().then(main)]),
      ),
    )

  return {
    clients: afterSetUp([...workloads.map(({ hooks }) => hooks.clients), ...operators.map(({ clients }) => clients)]),
    observers: { ...afterSetUp(workloads.map(({ hooks }) => hooks.observers)), 'set-up': ready },
    afterHealMs: AFTER_HEAL_MS,
    maxSettleMs: MAX_SETTLE_MS,
    async settle(members) {
      for (const { settle } of operators) await settle()
      const sleep = async (ms: number): Promise<void> => simulation.sleep(ms)
      await reporting('alive', async () =>
        problems.push(...(await insist(stage, async () => awaitStablePlacement(client, sleep, { cluster })))),
      )
      for (const isLast of [false, true]) {
        const now = workloads.filter(({ settlesLast }) => settlesLast === isLast)
        await Promise.all(now.map(async ({ hooks }) => reporting('alive', async () => hooks.settle?.(members))))
      }
      client.close()
    },
    check() {
      const checked = workloads.map(({ hooks }) => hooks.check())
      const tallies = [...checked, ...operators].map(({ tally }) => tally ?? {})
      return {
        answered: checked.reduce((sum, { answered }) => sum + answered, 0),
        problems: checked.flatMap((one) => one.problems ?? []),
        tally: Object.fromEntries(tallies.flatMap((tally) => Object.entries(tally))),
        overlaps: overlapsOf(workloads, operators),
      }
    },
  }
}
