/**
 * Two clusters share an available space through a lossy carrier. Earth suffers the fault plan and moves its replicas;
 * at Mars, servers crash and an offline client writes. The agents crash too. In the end both have the same values, no
 * increment counts twice, no deletion is undone, and values with a TTL are gone.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { connectClient, type AvailableSpace, type Client } from '../../client/index.ts'
import {
  createHttpRemote,
  createMemoryStore,
  keyOf,
  openOfflineClient,
  type OfflineClient,
} from '../../client/offline/index.ts'
import { joinSpace, markSpace, openAgent, type Agent } from '../../ops/sites/index.ts'
import type { Dot } from '../../protocol/wire/index.ts'
import { createSimCluster, type SimCluster } from '../cluster.ts'
import type { Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { deadlineAfter } from './deadline.ts'
import { askSimulated } from './offline-client-transport.ts'
import { scenarioFrom, type OperationContext, type ScenarioTemplate } from './scenario-template.ts'
import { CHECKSUM_CIPHER, createCarrier, memoryTarget, mortal, type Files, type SimCarrier } from './site-carrier.ts'
import { createSpaceWithRetries, drawWithSpaces } from './space-plan.ts'

export const SITE_SPACE = 'crew'
const NAMES = ['earth', 'mars'] as const
/** A short log, which an agent misses whenever it is down for long. */
const TUNING = { keepEntries: 16, checkpointBytes: 8_192, checkpointDelayMs: 300, segmentBytes: 65_536 } as const
const WEATHER = { loss: 0.2, duplication: 0.1, damage: 0.1 } as const
const WAIT_LIMIT_MS = 200_000
const POLL_MS = 250

type Side = 0 | 1
type AgentProcess = { agent: Agent | undefined; isAlive: boolean; readonly files: Files }

type Layout = {
  readonly earthReplicas: number
  readonly marsServers: number
  /** The number in the name of the first server at Mars. */
  readonly firstAtMars: number
  /** Whether a replica at Earth moves while the agents catch up at the end. */
  readonly movesReplica: boolean
}

type State = {
  readonly stage: Stage
  readonly layout: Layout
  readonly mars: SimCluster
  /** A client of each server at Mars, which reads its own writes. */
  readonly martians: readonly Client[]
  readonly carrier: SimCarrier
  readonly agents: [AgentProcess, AgentProcess]
  readonly problems: string[]
  /** Set elements that were added, and those that Mars has seen and deleted. */
  readonly added: string[]
  readonly deleted: Set<string>
  readonly tally: { attempted: number; atMars: number; byDevice: number; snapshots: number; agentCrashes: number }
  marker: Dot | undefined
  device: OfflineClient | undefined
}

const spaceOf = (client: Client): AvailableSpace => client.space(SITE_SPACE, { kind: 'available' })

function begin(stage: Stage, layout: Layout): State {
  const { simulation, seed } = stage
  const mars = createSimCluster(simulation, layout.marsServers, { tuning: TUNING }, [], layout.firstAtMars)
  const draws = drawsOf(seed, 'sites', 'carrier')
  let drawn = 0
  const random = (): number => draws.fraction(drawn++)
  const weather = { ...WEATHER, delayMs: () => 100 + 900 * random() }
  const { world } = simulation.process('martian')
  const down = (): AgentProcess => ({ agent: undefined, isAlive: false, files: new Map() })
  return {
    stage,
    layout,
    mars,
    martians: mars.servers.map(({ address }) => connectClient(world, { endpoints: [address], timeoutMs: 3_000 })),
    carrier: createCarrier(simulation.process('carrier').world.clock, random, weather, seed % 2 === 0),
    agents: [down(), down()],
    problems: [],
    added: [],
    deleted: new Set(),
    tally: { attempted: 0, atMars: 0, byDevice: 0, snapshots: 0, agentCrashes: 0 },
    marker: undefined,
    device: undefined,
  }
}

function stopAgent({ stage, agents }: State, side: Side): void {
  agents[side].isAlive = false
  stage.simulation.process(`agent-${NAMES[side]}`).crash()
}

function startAgent(state: State, side: Side): void {
  const { stage, agents, marker, tally, problems } = state
  if (marker === undefined || agents[side].isAlive) return
  const own: AgentProcess = { agent: undefined, isAlive: true, files: agents[side].files }
  agents[side] = own
  const process = stage.simulation.process(`agent-${NAMES[side]}`)
  const world = process.running ? process.world : process.restart()
  const { access, endpoints } = side === 0 ? stage.cluster : state.mars
  const space = spaceOf(connectClient(world, { ...access, endpoints }))
  openAgent({
    world,
    store: mortal(memoryTarget(own.files), () => own.isAlive),
    carrier: mortal(state.carrier.ends[side], () => own.isAlive),
    outgoing: NAMES[side],
    incoming: NAMES[side === 0 ? 1 : 0],
    isQueue: stage.seed % 2 === 0,
    cipher: CHECKSUM_CIPHER,
    marker,
    exchange: () => space.exchange(),
    spaceBytes: async () => 0,
    everyMs: 200,
    log(line) {
      if (line.includes('sending a snapshot')) tally.snapshots++
      if (line.includes('the replica rejects')) problems.push(`rejected: at ${NAMES[side]}: ${line}`)
    },
    tuning: { pollMs: 100, timeoutMs: 2_000 },
  })
    .then((agent) => (own.agent = agent).run(async () => undefined))
    .catch((error: unknown) => problems.push(`agent: at ${NAMES[side]}: ${String(error)}`))
}

/** Retries through the faults, which may begin before the link is set up. */
async function persistently<T>(sleep: (ms: number) => Promise<void>, act: () => Promise<T | undefined>): Promise<T> {
  for (;;) {
    const result = await act().catch((error: unknown) => {
      if (!(error instanceof SkeinError)) throw error
    })
    if (result !== undefined) return result
    await sleep(POLL_MS)
  }
}

async function prepare(client: Client, state: State, sleep: (ms: number) => Promise<void>): Promise<void> {
  const { stage, layout, martians, mars } = state
  const [martian] = martians as [Client]
  await createSpaceWithRetries(client, SITE_SPACE, { kind: 'available', replicas: layout.earthReplicas }, sleep)
  await createSpaceWithRetries(martian, SITE_SPACE, { kind: 'available', replicas: layout.marsServers }, sleep)
  const { world } = stage.simulation.process('martian')
  const marker = await persistently(sleep, async () => {
    const written = await markSpace(world, await spaceOf(client).exchange())
    // A marker on one disk alone may be lost with it, and the operator would then have to invite again.
    return (await spaceOf(client).replicationLag()).every(({ lacks }) => lacks === 0) ? written : undefined
  })
  await persistently(sleep, async () => joinSpace(await spaceOf(martian).exchange(), marker).then(() => true))
  const token = await persistently(sleep, () => spaceOf(martian).deviceToken({ person: 'ann', write: ['steps'] }))
  const remote = createHttpRemote({
    url: `/skein/${SITE_SPACE}`,
    person: 'ann',
    ask: askSimulated(world, () => mars.endpoints[0]),
    token: (_isRefused, done) => done(token),
  })
  const surroundings = { clock: world.clock, random: world.random, store: createMemoryStore(), remote }
  openOfflineClient(surroundings, { person: 'ann', keep: ['steps'], changed() {} }, (device) => {
    if (typeof device !== 'string') state.device = device
  })
  state.marker = marker
  for (const side of [0, 1] as const) startAgent(state, side)
}

async function act(turn: OperationContext, state: State): Promise<void> {
  const { tally, added, deleted } = state
  const side = turn.integer(0, 2) as Side
  const place = turn.integer(1, state.martians.length)
  const space = spaceOf(side === 0 ? turn.client : (state.martians[place] as Client))
  const which = turn.fraction(2)
  if (which < 0.03) {
    if (state.agents[side].isAlive) tally.agentCrashes++
    stopAgent(state, side)
  } else if (which < 0.2) startAgent(state, side)
  else if (which < 0.22) {
    const server = state.mars.servers[place]
    if (server?.running === undefined) return
    server.crash({ keepWrites: false, silent: false })
    await turn.sleep(500)
    server.start()
  } else if (which < 0.3) {
    tally.byDevice++
    state.device?.write({ cell: keyOf('COUNTER', 'steps'), kind: 'add', amount: 1n }, () => undefined)
  } else if (which < 0.4) await space.set('fleeting').add(turn.id, { ttlSeconds: 1 })
  else if (which < 0.6) {
    tally.attempted++
    await space.counter('days').add(1)
    if (side === 1) tally.atMars++
  } else if (side === 0 || which < 0.7) {
    added.push(turn.id)
    await space.set('aboard').add(turn.id)
  } else {
    const element = added[turn.integer(3, added.length)]
    if (element === undefined || !(await space.set('aboard').has(element))) return
    await space.set('aboard').delete(element)
    deleted.add(element)
  }
}

async function settle(client: Client, state: State, sleep: (ms: number) => Promise<void>): Promise<void> {
  const { martians, tally } = state
  const [earth, mars] = [spaceOf(client), spaceOf(martians[0] as Client)]
  // Whatever the faults did, each agent misses more than the log holds.
  for (const side of [0, 1] as const) stopAgent(state, side)
  for (let i = 0; i < 3 * TUNING.keepEntries; i++) {
    for (const space of [earth, mars]) await persistently(sleep, () => space.register('filler').put(String(i)))
    await sleep(30)
  }
  for (const side of [0, 1] as const) startAgent(state, side)
  if (state.layout.movesReplica) await moveReplica(client, state)
  const isLate = deadlineAfter(WAIT_LIMIT_MS, sleep)
  let found: readonly string[] = []
  do {
    await sleep(POLL_MS)
    found = await differences(state, earth, mars).catch((error: unknown) => {
      if (!(error instanceof SkeinError)) throw error
      return [`alive: ${error.message}`]
    })
  } while (found.length > 0 && !isLate())
  state.problems.push(...found)
  const { lost, damaged } = state.carrier.tally
  for (const [what, count] of Object.entries({ snapshot: tally.snapshots, 'bad file': lost + damaged }))
    if (count === 0) state.problems.push(`answers: there was no ${what}, and the run proves nothing`)
  for (const side of [0, 1] as const) stopAgent(state, side)
  state.device?.close(() => undefined)
  await persistently(sleep, async () => ((await replicasOf(client)).every(({ state }) => !state) ? true : undefined))
}

const replicasOf = async (client: Client) =>
  (await client.spaces.list()).find(({ name }) => name === SITE_SPACE)?.replicas ?? []

/** Moves a replica while Earth's agent catches up, unless the faults have left no server to move it to. */
async function moveReplica(client: Client, { stage }: State): Promise<void> {
  const holders = (await replicasOf(client)).map(({ memberId }) => memberId)
  const members = stage.cluster.servers.flatMap(({ running, removed }) => (removed ? [] : (running?.memberId ?? [])))
  const [from, to] = [holders[0], members.find((member) => !holders.includes(member))]
  if (from === undefined || to === undefined) return
  await client.spaces.move(SITE_SPACE, from, to).catch((error: unknown) => {
    if (!(error instanceof SkeinError)) throw error
  })
}

async function differences(state: State, earth: AvailableSpace, mars: AvailableSpace): Promise<readonly string[]> {
  const { tally, deleted, agents, device } = state
  const fresh = { atMostStaleMs: 0 }
  const read = async (space: AvailableSpace) => ({
    days: await space.counter('days').get(fresh),
    steps: await space.counter('steps').get(fresh),
    aboard: await space.set('aboard').values(fresh),
    fleeting: await space.set('fleeting').values(fresh),
    filler: await space.register('filler').all(fresh),
  })
  const [here, there] = [await read(earth), await read(mars)]
  const found: string[] = []
  if (JSON.stringify(here) !== JSON.stringify(there))
    found.push(`converge: Earth has ${JSON.stringify(here)}, and Mars ${JSON.stringify(there)}`)
  // Earth may lose acknowledged writes with a disk. Mars loses no disk.
  if (here.days < tally.atMars || here.days > tally.attempted)
    found.push(`sum: ${here.days} is not between ${tally.atMars} and ${tally.attempted}`)
  if (here.steps !== tally.byDevice) found.push(`sum: ${here.steps} of ${tally.byDevice} steps; ${device?.trouble}`)
  for (const element of here.aboard) if (deleted.has(element)) found.push(`undone: ${element} was deleted`)
  if (here.fleeting.length > 0) found.push(`expiry: ${here.fleeting.join()} should have expired`)
  for (const status of agents.map(({ agent }) => agent?.status()))
    if (status?.unacknowledged.bundles !== 0 || status.waiting > 0) found.push(`drained: ${JSON.stringify(status)}`)
  return found
}

export const linkedSites = (layout: Layout): ScenarioTemplate<State, readonly [stage: Stage]> => ({
  name: 'sites',
  summary: 'two clusters share an available space through a lossy carrier, while servers and agents crash',
  server: { tuning: TUNING },
  begin: (stage) => begin(stage, layout),
  prepare,
  act,
  settle,
  check: ({ problems, mars }) => [...mars.problems, ...problems],
  tally: ({ tally, carrier, deleted }) => ({ ...tally, ...carrier.tally, deleted: deleted.size }),
})

// Two replicas, so that some servers must forward the agent's streams.
const drawn = scenarioFrom(linkedSites({ earthReplicas: 2, marsServers: 3, firstAtMars: 101, movesReplica: true }))

export const SITES: Scenario = {
  ...drawn,
  draw: (seed, changes) => drawWithSpaces(drawn, seed, { planet: 'lan', ...changes }),
}
