/**
 * Scenario with constant server replacement, removal and draining while spaces are created, moved, resized and split.
 * No combination may cost a space its quorum, and every departing server must eventually leave.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { FaultKind } from '../faults/fault.ts'
import type { Stage } from '../run-case.ts'
import { drawCase, type Scenario } from '../scenario.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { scenarioFrom, type ScenarioTemplate, type OperationContext } from './scenario-template.ts'
import { createSpaceWithRetries, drawWithSpaces } from './space-plan.ts'
import { awaitStablePlacement } from './stable-placement.ts'
import { splitRandomShard, awaitSplits } from './sharding-splits.ts'

const SERVERS = 5
const CLIENTS = 4
const DURATION_MS = 8_000
/** Range of intervals between membership changes. */
const CHANGES_MS = [150, 900] as const
/** Downtime after which a server's replicas are re-created elsewhere. */
const REPLACE_AFTER_MS = 1_000
const SHARDED = 'users'
const SPLIT_KEYS: readonly string[] = ['h/', 'q/']
/** The spaces that exist throughout the run, and their replication factors. */
const STAYING: ReadonlyMap<string, number> = new Map([
  ['pair', 2],
  ['three', 3],
  ['more', 3],
])
/** Fractions of operations that move replicas, create a space, and split a shard. */
const MOVES = 0.15
const MADE = 0.05
const PARTS = 0.02
/**
 * A damaged server keeps running, and may become one of a space's one or two voters before it fails, which no quorum
 * survives. So a seed has either these faults, or spaces with fewer than three replicas.
 */
const LATENT_DAMAGE: ReadonlySet<FaultKind> = new Set<FaultKind>(['flipped-bits', 'misdirected-writes'])
const SEEDS_WITH_DAMAGE = 0.35

const hasDamage = (seed: number): boolean => drawsOf(seed, 'leaving', 'damage').fraction(0) < SEEDS_WITH_DAMAGE
const replicasFor = ({ seed }: Stage, drawn: number): number => (hasDamage(seed) ? Math.max(3, drawn) : drawn)

type State = { readonly stage: Stage; readonly made: Set<string>; readonly problems: string[] }

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'decommissioning',
  summary: 'servers are replaced, removed and drained while spaces are created, moved and split: each keeps its quorum',
  server: { replaceAfterMs: REPLACE_AFTER_MS },
  begin: (stage) => ({ stage, made: new Set(STAYING.keys()), problems: [] }),
  async prepare(client, { stage }, sleep) {
    for (const [name, copies] of STAYING)
      await createSpaceWithRetries(client, name, { replicas: replicasFor(stage, copies) }, sleep)
    await untilMade(async () => client.spaces.createSharded(SHARDED, { splits: SPLIT_KEYS }), sleep)
  },
  async act(turn, { stage, made }) {
    const kind = turn.fraction(20)
    if (kind < MOVES) return changeReplicas(stage, turn)
    if (kind < MOVES + MADE) {
      const name = `of-${turn.id}`
      await turn.client.spaces.create(name, { replicas: replicasFor(stage, 1 + turn.integer(21, 3)) })
      return void made.add(name)
    }
    if (kind < MOVES + MADE + PARTS) return splitRandomShard(turn, SHARDED)
    const names = Array.from(made)
    await turn.client
      .space(names[turn.integer(22, names.length)] ?? 'three')
      .put(`key/${turn.integer(23, 20)}`, turn.id)
  },
  async settle(client, { stage, made, problems }, sleep) {
    problems.push(...(await awaitSplits(client, SHARDED, () => stage.simulation.nowMs, sleep)))
    problems.push(...(await awaitStablePlacement(client, sleep)))
    for (const name of made) await client.space(name).put('last', 'one')
  },
  check: ({ problems }) => problems,
}

async function untilMade(make: () => Promise<unknown>, sleep: (ms: number) => Promise<void>): Promise<void> {
  for (;;) {
    try {
      await make()
      return
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      if (error.code === 'space-exists') return
      await sleep(100)
    }
  }
}

/** Changes a permanent space's replication factor, or moves one of its replicas. */
async function changeReplicas(stage: Stage, { client, fraction, integer }: OperationContext): Promise<void> {
  const names = Array.from(STAYING.keys())
  const name = names[integer(24, names.length)] ?? 'three'
  if (fraction(25) < 0.3) return void (await client.spaces.resize(name, replicasFor(stage, 2 + integer(26, 3))))
  const [from, to] = await routeOf(client, name, (count) => integer(27, count))
  if (from !== undefined && to !== undefined) await client.spaces.move(name, from, to)
}

async function routeOf(
  client: Client,
  name: string,
  choose: (count: number) => number,
): Promise<readonly (bigint | undefined)[]> {
  const [home, ...spaces] = await client.spaces.list()
  const replicas = spaces.find((space) => space.name === name)?.replicas ?? []
  const others =
    home?.replicas.filter(({ memberId }) => replicas.every((replica) => replica.memberId !== memberId)) ?? []
  return [replicas[choose(replicas.length)]?.memberId, others[choose(others.length)]?.memberId]
}

const drawn = scenarioFrom(TEMPLATE)

export const LEAVING: Scenario = {
  ...drawn,
  draw: (seed, changes) =>
    drawWithSpaces(
      {
        draw: (own, more) => {
          const workload = { servers: SERVERS, clients: CLIENTS, durationMs: DURATION_MS, ...more }
          const given = drawCase(own, workload, new Set(), CHANGES_MS)
          return { ...given, plan: given.plan.filter(({ kind }) => hasDamage(own) || !LATENT_DAMAGE.has(kind)) }
        },
      },
      seed,
      { planet: 'lan', ...changes },
    ),
}
