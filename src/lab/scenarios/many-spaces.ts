/**
 * Multi-space scenario: permanent spaces, each with its own linearizability check, must be unaffected while others are
 * created and deleted. A deleted space must be fenced, and its tombstone collected.
 */
import type { Client } from '../../client/index.ts'
import type { Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { TOPOLOGIES } from '../topologies.ts'
import type { Record } from './history-recorder.ts'
import { REGISTER } from './register.ts'
import { scenarioFrom, type ScenarioTemplate } from './scenario-template.ts'
import { awaitTombstonesCollected, runFenceCases } from './space-fence-cases.ts'
import { createFenceChecker, type FenceChecker } from './space-fence.ts'
import { createSpaceGenerations, type SpaceGenerations } from './space-generations.ts'
import { createSpaceWithRetries, drawWithSpaces } from './space-plan.ts'
import { awaitSizeMetrics, awaitStablePlacement } from './stable-placement.ts'

const SERVERS = 6
const NAMES = ['one', 'two'] as const
/** Fraction of operations on short-lived spaces. */
const GENERATIONS = 0.3
/** Downtime after which a server's replicas are re-created elsewhere. */
const REPLACE_AFTER_MS = 2_000

type State = {
  readonly stage: Stage
  readonly fence: FenceChecker
  readonly records: ReadonlyMap<string, Record>
  /** Each client's short-lived spaces, by client name. */
  readonly lives: Map<string, SpaceGenerations>
  readonly problems: string[]
}

const templateFor = (leaseMs: number): ScenarioTemplate<State, readonly [stage: Stage]> => ({
  name: 'spaces',
  summary:
    'six servers and several spaces that stay, or come and go: each linearizable, and fully replicated at the end',
  server: { replaceAfterMs: REPLACE_AFTER_MS },
  begin: (stage) => ({
    stage,
    fence: createFenceChecker(stage, leaseMs),
    records: new Map(NAMES.map((name) => [name, REGISTER.begin()])),
    lives: new Map(),
    problems: [],
  }),
  async prepare(client, _state, sleep) {
    for (const name of NAMES) await createSpaceWithRetries(client, name, {}, sleep)
  },
  async act(turn, { fence, records, lives }) {
    if (turn.fraction(20) < GENERATIONS) {
      const owner = turn.id.slice(0, turn.id.lastIndexOf('-'))
      const own = lives.get(owner) ?? createSpaceGenerations(`of-${owner}`, fence)
      lives.set(owner, own)
      return own.act(turn)
    }
    const name = NAMES[turn.integer(21, NAMES.length)] ?? NAMES[0]
    const record = records.get(name)
    if (record !== undefined) await REGISTER.act({ ...turn, client: turn.client.space(name) }, record)
  },
  async settle(client, { stage, fence, records, lives, problems }, sleep, servers) {
    for (const [name, record] of records) await REGISTER.settle(client.space(name), record, sleep, servers)
    problems.push(...(await awaitStablePlacement(client, sleep)))
    if (problems.length === 0 && servers.length > 3) {
      problems.push(...(await runFenceCases(stage, fence, client, servers)))
      problems.push(...(await awaitStablePlacement(client, sleep)))
    }
    problems.push(...(await awaitSizeMetrics(client, sleep)))
    const leader = (await client.spaces.list()).find(({ name }) => name === NAMES[0])?.leader
    const victim = servers.find(({ running }) => running?.memberId === leader)
    if (problems.length === 0 && victim !== undefined && servers.length > 2) {
      victim.crash()
      problems.push(...(await awaitStablePlacement(client, sleep, { dead: victim.name })))
      for (const name of NAMES)
        if (!(await hasLastWrite(client, name))) problems.push(`space-lost: ${name} lost a write`)
      victim.start()
      problems.push(...(await awaitStablePlacement(client, sleep)))
    }
    for (const own of lives.values()) await own.settle(client)
    await fence.awaitProbes()
    problems.push(...(await awaitTombstonesCollected(stage)))
  },
  check: ({ fence, records, lives, problems }) => [
    ...fence.problems,
    ...[...records].flatMap(([name, record]) => REGISTER.check(record).map((problem) => `${problem} (space ${name})`)),
    ...[...lives.values()].flatMap((own) => own.problems),
    ...problems,
  ],
})

/** Whether the space still has the write made after healing. */
const hasLastWrite = async (client: Client, name: string): Promise<boolean> =>
  (await client.space(name).get('register/last')) !== undefined

/** A space's election timeout, and so its lease, is twice the home group's. */
const scenarioOn = (planet: keyof typeof TOPOLOGIES = 'lan'): Scenario =>
  scenarioFrom(templateFor(2 * TOPOLOGIES[planet].electionTimeoutMs))

const drawn = scenarioOn()

export const SPACES: Scenario = {
  ...drawn,
  draw: (seed, changes) => drawWithSpaces(drawn, seed, { servers: SERVERS, ...changes }),
  run: async (given, options) => scenarioOn(given.workload.planet).run(given, options),
}
