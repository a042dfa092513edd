/**
 * Offline sync scenario: clients use an available space over HTTP, going offline and restarting from local storage,
 * while servers and a proxy fail. In the end all outboxes are empty, counters are exact, a value is gone only if a
 * write that observed it overwrote it, and clients match the servers. `offline-client-model.ts` models what disk losses
 * excuse.
 */
import { EMPTY, fromBase64, SkeinError, text, toBase64, utf8 } from '../../platform/base/index.ts'
import { type AvailableSpace, type Client, connectClient } from '../../client/index.ts'
import type { OfflineClient, Store } from '../../client/offline/index.ts'
import {
  cachedToken,
  createHttpRemote,
  createMemoryStore,
  keyOf,
  openOfflineClient,
} from '../../client/offline/index.ts'
import { drawTopology } from '../topologies.ts'
import type { Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { createFaultyProxy, type FaultyProxy } from './offline-client-proxy.ts'
import { askSimulated } from './offline-client-transport.ts'
import { createDeviceWrites, disksOf, type DeviceWrites } from './offline-client-model.ts'
import { deadlineAfter } from './deadline.ts'
import { scenarioFrom, type ScenarioTemplate, type OperationContext } from './scenario-template.ts'
import { createSpaceWithRetries } from './space-plan.ts'

export const OFFLINE_SPACE = 'notes'
const NAMES = ['a/0', 'a/1', 'a/2'] as const
/** Shorter than the error of a wrong clock, which must not expire a token. */
const TOKEN_TTL_SECONDS = 600
/** Never replace a down replica: it may hold writes that no other has. */
const NEVER_MS = 1e12
const WAIT_LIMIT_MS = 120_000
const POLL_MS = 250
const TOKEN_RETRY_MS = 2_000

type Person = {
  readonly store: Store
  device: OfflineClient
  /** Index of the server that the client reaches; undefined while offline. */
  at: number | undefined
}

type State = {
  readonly stage: Stage
  readonly people: Map<string, Person>
  readonly writes: DeviceWrites
  readonly proxy: FaultyProxy
  readonly problems: string[]
  /** The application backend's client, which issues tokens to offline clients. */
  client: Client | undefined
  /** Server addresses available to offline clients. */
  endpoints: readonly string[]
  added: number
  written: number
  tunnels: number
}

const personOf = ({ id }: Pick<OperationContext, 'id'>): string => id.slice(0, id.lastIndexOf('-'))
const spaceOf = (client: Client): AvailableSpace => client.space(OFFLINE_SPACE, { kind: 'available' })
const registerValuesOf = (device: OfflineClient, name: string): readonly string[] =>
  device.visibleEntry(keyOf('REGISTER', name)).values.map(({ value }) => textOf(value))
const textOf = (value: string): string => text(fromBase64(value) ?? EMPTY)

function open(state: State, turn: OperationContext, store: Store, person: () => Person | undefined): OfflineClient {
  const { stage, proxy } = state
  const { world } = stage.simulation.process(personOf(turn))
  const transport = askSimulated(world, () => {
    const at = person()?.at
    return at === undefined ? undefined : state.endpoints[at % state.endpoints.length]
  })
  const remote = createHttpRemote({
    url: `/skein/${OFFLINE_SPACE}`,
    person: personOf(turn),
    ask: proxy.wrap(world, transport),
    // As in the guide, the token function returns the body of any response.
    token: cachedToken(async () => {
      const request = { person: personOf(turn), write: ['a/'], ttlSeconds: TOKEN_TTL_SECONDS }
      return proxy.tokenResponse(world, await spaceOf(state.client ?? turn.client).deviceToken(request))
    }),
  })
  let opened: OfflineClient | undefined
  const { clock, random } = world
  const observedRemote = state.writes.listen(personOf(turn), remote)
  openOfflineClient(
    { clock, random, store, remote: observedRemote },
    { person: personOf(turn), keep: ['a/'], changed() {} },
    (device) => {
      if (typeof device !== 'string') opened = device
    },
  )
  // The cast is safe: the in-memory store calls back synchronously, so the device is already open.
  return opened as OfflineClient
}

function begin(state: State, turn: OperationContext): Person {
  const store = createMemoryStore()
  const person: Person = { store, at: 0, device: open(state, turn, store, () => state.people.get(personOf(turn))) }
  state.people.set(personOf(turn), person)
  return person
}

async function act(turn: OperationContext, state: State): Promise<void> {
  state.client = turn.client
  state.writes.look()
  const person = state.people.get(personOf(turn)) ?? begin(state, turn)
  const which = turn.fraction(0)
  const name = NAMES[turn.integer(1, NAMES.length)] ?? NAMES[0]
  if (which < 0.1) {
    person.at = turn.fraction(2) < 0.4 ? undefined : turn.integer(3, state.stage.cluster.endpoints.length)
    if (person.at === undefined) state.tunnels++
    return person.device.connect()
  }
  if (which < 0.15) {
    person.device.close(() => undefined)
    person.device = open(state, turn, person.store, () => person)
    return undefined
  }
  write(turn, state, { person, name, which })
  return undefined
}

function write(
  turn: OperationContext,
  state: State,
  { person: { device }, name, which }: { readonly person: Person; readonly name: string; readonly which: number },
): void {
  const { clock } = state.stage.simulation.process(personOf(turn)).world
  const kind = which < 0.45 ? 'add' : which < 0.55 ? 'remove' : 'put'
  const cell = keyOf(kind === 'add' ? 'COUNTER' : 'REGISTER', name)
  const [value, wallMs] = [toBase64(utf8(turn.id)), Math.max(0, Math.floor(clock.wallMs()))]
  // Unique amounts, so that a wrong sum identifies the lost or duplicated increment.
  const amount = BigInt(kind === 'add' ? ++state.added : 0)
  const what = { add: String(amount), remove: String(wallMs), put: value }[kind]
  state.writes.add({ kind, name, what, person: personOf(turn), seen: device.visibleEntry(cell).values })
  device.write({ cell, kind, amount, ...(kind === 'put' && { value }) }, () => undefined)
  if (kind !== 'put') return
  state.written++
  if (registerValuesOf(device, name).join() !== turn.id)
    state.problems.push(`read-your-writes: ${turn.id} is not what its device shows`)
}

export const OFFLINE_CLIENTS: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'offline-clients',
  summary: 'devices write online and offline: nothing is lost, nothing counts twice, and all converge afterwards',
  server: { replaceAfterMs: NEVER_MS },
  begin: (stage) => ({
    stage,
    people: new Map(),
    writes: createDeviceWrites(disksOf(stage.cluster, OFFLINE_SPACE)),
    proxy: createFaultyProxy(),
    problems: [],
    client: undefined,
    endpoints: stage.cluster.endpoints,
    added: 0,
    written: 0,
    tunnels: 0,
  }),
  async prepare(client, _state, sleep) {
    await createSpaceWithRetries(client, OFFLINE_SPACE, { kind: 'available', replicas: 3 }, sleep)
  },
  act,
  async settle(client, state, sleep, servers) {
    // Servers that are not running by now were removed or are permanently down.
    state.endpoints = servers.flatMap(({ address, running }) => (running === undefined ? [] : [address]))
    state.client = client
    state.proxy.heal()
    const people = Array.from(state.people.values())
    for (const person of people) {
      person.at ??= 0
      person.device.connect()
    }
    const isLate = deadlineAfter(WAIT_LIMIT_MS, sleep)
    let found = await differences(client, state)
    while (found.length > 0 && !isLate()) {
      await sleep(POLL_MS)
      found = await differences(client, state)
    }
    state.problems.push(...found, ...(await checkTokens(state, sleep)))
    for (const { device } of people) device.close(() => undefined)
  },
  check: ({ problems }) => problems,
  tally: ({ added, written, tunnels, writes, proxy }) => ({
    added,
    written,
    tunnels,
    proxyFaults: proxy.faults(),
    lost: writes.lost,
    resent: writes.resent,
  }),
}

/** A new token works at another server than its issuer, even if the clock of one of them is wrong. */
async function checkTokens({ stage, endpoints }: State, sleep: (ms: number) => Promise<void>): Promise<string[]> {
  const isLate = deadlineAfter(WAIT_LIMIT_MS, sleep)
  for (const [at, issuer] of endpoints.entries()) {
    const server = endpoints[(at + 1) % endpoints.length] ?? issuer
    for (;;) {
      const trouble = await pullOnce(stage, issuer, server)
      if (trouble === undefined) break
      if (isLate()) return [`token: a new token from ${issuer} does not work at ${server}: ${trouble}`]
      await sleep(TOKEN_RETRY_MS)
    }
  }
  return []
}

/** Resolves with why a pull with a new token fails, or with undefined at its first update. */
async function pullOnce({ simulation, access }: Stage, issuer: string, server: string): Promise<string | undefined> {
  const { world } = simulation.process('settle')
  const person = 'visitor'
  const backend = connectClient(world, { ...access, endpoints: [issuer] })
  const request = { person, write: ['a/'], ttlSeconds: TOKEN_TTL_SECONDS }
  const token = await fresh(async () => spaceOf(backend).deviceToken(request)).finally(() => backend.close())
  const remote = createHttpRemote({
    url: `/skein/${OFFLINE_SPACE}`,
    person,
    ask: askSimulated(world, () => server),
    token: (_isRefused, done) => simulation.at(simulation.nowMs, () => done(token)),
  })
  let cancel = (): void => undefined
  return new Promise<string | undefined>((resolve) => {
    cancel = remote.pull({ keep: ['a/'], seen: [] }, () => resolve(undefined), resolve)
  }).finally(() => cancel())
}

/** Lists the current differences between servers, offline clients and the expected state. */
async function differences(client: Client, state: State): Promise<readonly string[]> {
  const space = spaceOf(client)
  state.writes.look()
  const found = Array.from(state.people).flatMap(([person, { device }]) => troubleOf(person, device, state.writes))
  for (const name of NAMES) {
    const values = await fresh(async () => space.register(name).all({ atMostStaleMs: 0 }))
    const sum = await fresh(async () => space.counter(name).get({ atMostStaleMs: 0 }))
    if (values === undefined || sum === undefined) return ['alive: not all replicas answer']
    const amounts = state.writes.amountsIn(name)
    const wantedSum = amounts.reduce((all, amount) => all + amount, 0n)
    if (BigInt(sum) !== wantedSum)
      found.push(`sum: ${name} has ${sum} instead of ${wantedSum}, which is the sum of ${amounts.join(', ')}`)
    const has = values.toSorted().join()
    const violation = state.writes.checkRegister(
      name,
      values.map((value) => toBase64(utf8(value))),
    )
    if (violation !== undefined) found.push(`replaced: ${name} ${violation}`)
    for (const [person, { device }] of state.people) {
      const shown = registerValuesOf(device, name).toSorted().join()
      if (shown !== has)
        found.push(`read-your-writes: ${person} shows ${shown} in ${name}, where the servers have ${has}`)
      const counted = device.visibleEntry(keyOf('COUNTER', name)).sum
      if (counted !== BigInt(sum))
        found.push(`read-your-writes: ${person} shows ${counted} in ${name}, where the servers have ${sum}`)
    }
  }
  return found
}

function troubleOf(
  person: string,
  { unsent, trouble = 'connected', state }: OfflineClient,
  { isOwed }: DeviceWrites,
): readonly string[] {
  // A value may be returned as lost only if it is.
  const refused = Array.from(state.rejected.values())
    .filter(({ loss }) => loss === undefined || (loss.isSuspected !== true && loss.dots.every(isOwed)))
    .map(({ why }) => `refused: ${person}: ${why}`)
  return unsent === 0 ? refused : [`unsent: ${person} has ${unsent} writes: ${trouble}`, ...refused]
}

async function fresh<T>(read: () => Promise<T>): Promise<T | undefined> {
  try {
    return await read()
  } catch (error) {
    if (error instanceof SkeinError) return undefined
    throw error
  }
}

const drawn = scenarioFrom(OFFLINE_CLIENTS)

export const DEVICES: Scenario = {
  ...drawn,
  draw(seed, changes) {
    const planet = drawTopology(seed)
    // Replace the Earth-Mars topology with a LAN: creating a space needs every server's feature level, which would take
    // minutes.
    return drawn.draw(seed, { planet: planet === 'mars' ? 'lan' : planet, ...changes })
  },
}
