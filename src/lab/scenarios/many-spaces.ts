/**
 * Multi-space scenario: permanent spaces, each with its own linearizability check, must be unaffected while others are
 * created and deleted.
 */
import type { Client } from '../../client/index.ts'
import type { Scenario } from '../scenario.ts'
import type { Record } from './history-recorder.ts'
import { REGISTER } from './register.ts'
import { scenarioFrom, type ScenarioTemplate } from './scenario-template.ts'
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
  readonly records: ReadonlyMap<string, Record>
  /** Each client's short-lived spaces, by client name. */
  readonly lives: Map<string, SpaceGenerations>
  readonly problems: string[]
}

const TEMPLATE: ScenarioTemplate<State> = {
  name: 'spaces',
  summary:
    'six servers and several spaces that stay, or come and go: each linearizable, and fully replicated at the end',
  server: { replaceAfterMs: REPLACE_AFTER_MS },
  begin: () => ({ records: new Map(NAMES.map((name) => [name, REGISTER.begin()])), lives: new Map(), problems: [] }),
  async prepare(client, _state, sleep) {
    for (const name of NAMES) await createSpaceWithRetries(client, name, {}, sleep)
  },
  async act(turn, { records, lives }) {
    if (turn.fraction(20) < GENERATIONS) {
      const owner = turn.id.slice(0, turn.id.lastIndexOf('-'))
      const own = lives.get(owner) ?? createSpaceGenerations(`of-${owner}`)
      lives.set(owner, own)
      return own.act(turn)
    }
    const name = NAMES[turn.integer(21, NAMES.length)] ?? NAMES[0]
    const record = records.get(name)
    if (record !== undefined) await REGISTER.act({ ...turn, client: turn.client.space(name) }, record)
  },
  async settle(client, { records, lives, problems }, sleep, servers) {
    for (const [name, record] of records) await REGISTER.settle(client.space(name), record, sleep, servers)
    problems.push(...(await awaitStablePlacement(client, sleep)))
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
  },
  check: ({ records, lives, problems }) => [
    ...[...records].flatMap(([name, record]) => REGISTER.check(record).map((problem) => `${problem} (space ${name})`)),
    ...[...lives.values()].flatMap((own) => own.problems),
    ...problems,
  ],
}

/** Whether the space still has the write made after healing. */
const hasLastWrite = async (client: Client, name: string): Promise<boolean> =>
  (await client.space(name).get('register/last')) !== undefined

const drawn = scenarioFrom(TEMPLATE)

export const SPACES: Scenario = {
  ...drawn,
  draw: (seed, changes) => drawWithSpaces(drawn, seed, { servers: SERVERS, ...changes }),
}
