/**
 * Indexes of a sharded space, beside splits, builds, drops and transactions across shards. The scenarios `sharding` and
 * `mixed` run this workload too. Its invariants:
 *
 *   index-entries      once it has trimmed, each shard has the entries of exactly its own keys (SHARD-INDEX-16)
 *   state equal        no index record depends on when a replica removes moved keys (SHARD-INDEX-16, `state-equality.ts`)
 *   index-cover        pages across shards have each unchanging record once and in order (SHARD-INDEX-9, SHARD-INDEX-10)
 *   index-definitions  an acknowledged build or drop holds in every later child, and in a restore (SHARD-INDEX-15, -19)
 *   index-search       a search equals a filter over the records at its revision (SEARCH-1)
 *   index-partition    a transaction's query equals a filter over its partition key's records (SHARD-INDEX-8)
 *   index-phantom      a count in a transaction keeps a limit (SHARD-INDEX-8)
 */
import { SkeinError, text } from '../../platform/base/index.ts'
import { connectClient, words, type Client, type Entry, type Query, type ShardedView } from '../../client/index.ts'
import type { Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { scenarioFrom, type OperationContext, type ScenarioTemplate } from './scenario-template.ts'
import { matchesSearch, SEARCHED, TEXTS } from './searched-texts.ts'
import { awaitSplits, splitRandomShard } from './sharding-splits.ts'
import { drawWithSpaces } from './space-plan.ts'

export const INDEXED_SPACE = 'desk'
const SERVERS = 3
const CLIENTS = 6
const TENANTS = ['a/', 'e/', 'f/', 'o/', 'p/', 'z/'] as const
const SPLIT_KEYS: readonly string[] = ['f/']
const FIELDS = ['status', 'n'] as const
const TEXT_FIELDS = [words(['text'], { filters: ['status'] }), 'n'] as const
const FIXED_PER_TENANT = 4
const CHANGING_PER_TENANT = 5
const MAX_BOOKED = 2
const MAX_EXTRA_INDEXES = 6
const SPLIT_FRACTION = 0.03
/** Short, so that parents remove their moved keys during the run. */
const GIVEN_KEPT_MS = 1_000
const POLL_MS = 100
const SETTLE_POLLS = 100
/** Its entries are cut, so they are found by their version, which a child must keep. */
const LONG_STATUS = 'long'.repeat(500)

type DeskRecord = { readonly status: string; readonly n: number; readonly text: string }
type Desk = ShardedView<DeskRecord>
type Row = Pick<Entry<DeskRecord>, 'key' | 'value'>
type IndexEvent = 'pages' | 'transactions' | 'searches' | 'crossings' | 'definitions' | 'children' | 'restores'

type State = {
  readonly stage: Stage
  /** By the number of an extra index. It is `unknown` during a call, and after one that has failed. */
  readonly extras: ('unknown' | 'ready' | 'dropped')[]
  /** Whether the set-up has built the text index of all tenants, which every backup then has. */
  isPrebuilt: boolean
  readonly problems: string[]
  readonly tally: Record<IndexEvent, number>
}

const deskOf = (client: Client, name: string = INDEXED_SPACE): Desk =>
  client.space(name, { kind: 'sharded' }).with<DeskRecord>({})
const ticketsOf = (desk: Desk, tenant: string): Desk => desk.with({ prefix: `${tenant}t/`, perPartition: true })
const everywhereOf = (desk: Desk) => desk.index(FIELDS, { under: 't/' })
const allTextsOf = (desk: Desk) => desk.index(TEXT_FIELDS, { under: 't/' })
/** Every record has an entry in it, whether or not it has the second field. */
const extraOf = (desk: Desk, number: number) => desk.with<unknown>({}).index(['n', `extra${number}`])

const recordOf = (status: string, n: number): DeskRecord => ({ status, n, text: TEXTS[n % TEXTS.length] ?? '' })

/** In the order of the index, which alternates between the tenants. */
const FIXED: readonly Row[] = Array.from({ length: FIXED_PER_TENANT }, (_, i) =>
  TENANTS.map((tenant) => `${tenant}t/fixed${i}`),
)
  .flat()
  .map((key, n) => ({ key, value: recordOf('fixed', n) }))

const describe = (rows: readonly Row[]): string => rows.map(({ key, value }) => `${key}=${value.n}`).join()
/** The rows must be in the order of their keys, which decides ties. */
const inIndexOrder = (rows: readonly Row[]): readonly Row[] =>
  rows.toSorted(({ value: a }, { value: b }) => (a.status === b.status ? a.n - b.n : a.status < b.status ? -1 : 1))
const matchesIn = (rows: readonly Row[], status: string): readonly Row[] =>
  inIndexOrder(rows.filter(({ value }) => value.status === status && matchesSearch(value.text)))

export const SHARDED_INDEX_KEYS: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'sharded-indexes',
  summary: 'indexes of a sharded space agree with their records through splits, builds and drops',
  server: { tuning: { givenKeptMs: GIVEN_KEPT_MS } },
  begin: (stage) => ({
    stage,
    extras: [],
    isPrebuilt: false,
    problems: [],
    tally: {
      pages: 0,
      transactions: 0,
      searches: 0,
      crossings: 0,
      definitions: 0,
      children: 0,
      restores: 0,
    },
  }),
  async prepare(client, state, sleep) {
    while (!(await asRoot(state, async (root) => createSpace(root, state)))) await sleep(POLL_MS)
    const desk = deskOf(client)
    for (const tenant of TENANTS) {
      const puts = FIXED.flatMap(({ key, value }) => (key.startsWith(tenant) ? desk.op.put(key, value) : []))
      await desk
        .txn()
        .do(...puts)
        .commit()
    }
    await allTextsOf(desk).build()
    state.isPrebuilt = true
  },
  async act(turn, state) {
    const desk = deskOf(turn.client)
    const tenant = TENANTS[turn.integer(20, TENANTS.length)] ?? TENANTS[0]
    const kind = turn.fraction(21)
    if (turn.fraction(22) < SPLIT_FRACTION)
      return asRoot(state, async (client) => splitRandomShard({ ...turn, client }, INDEXED_SPACE))
    if (kind < 0.3) return change(turn, tenant)
    if (kind < 0.4) return moveAcross(turn, tenant, state)
    if (kind < 0.5) return book(turn, tenant)
    if (kind < 0.7) return checkPartition(desk, tenant, state)
    if (kind < 0.9) return checkFixed(desk, 3 + turn.integer(1, 12), turn.fraction(2) < 0.5, state)
    return buildOrDrop(turn, state)
  },
  async settle(client, state, sleep) {
    const nowMs = (): number => state.stage.simulation.nowMs
    state.problems.push(...(await asRoot(state, async (root) => awaitSplits(root, INDEXED_SPACE, nowMs, sleep))))
    const desk = deskOf(client)
    await checkFixed(desk, 5, false, state)
    for (const tenant of TENANTS) await checkPartition(desk, tenant, state)
    await checkAllRecords(desk, state)
    const examine = async (): Promise<readonly string[]> => asRoot(state, async (root) => problemsOfShards(root, state))
    let problems = await examine()
    for (let polls = 0; problems.length > 0 && polls < SETTLE_POLLS; polls++) {
      await sleep(POLL_MS)
      problems = await examine()
    }
    state.problems.push(...problems)
  },
  check: ({ problems }) => problems,
  tally: ({ tally }) => tally,
}

/** The workload's own user may only read and write the space. */
async function asRoot<T>({ stage }: State, act: (root: Client) => Promise<T>): Promise<T> {
  const { simulation, cluster } = stage
  const options = { ...cluster.access, endpoints: cluster.endpoints, timeoutMs: stage.running ? 3_000 : 30_000 }
  const root = connectClient(simulation.process(`${INDEXED_SPACE}-root`).world, options)
  try {
    return await act(root)
  } finally {
    root.close()
  }
}

/** It fails until every server is reachable. */
async function createSpace(root: Client, { stage }: State): Promise<boolean> {
  const user = stage.access.auth?.username
  try {
    await root.spaces.createSharded(INDEXED_SPACE, { splits: SPLIT_KEYS, ifNotExists: true })
    if (user !== undefined && user !== 'root') await root.spaces.allow(INDEXED_SPACE, user, 'readwrite')
    return true
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return false
  }
}

async function change({ client, integer }: OperationContext, tenant: string): Promise<void> {
  const tickets = ticketsOf(deskOf(client), tenant)
  const key = `changing${integer(1, CHANGING_PER_TENANT)}`
  const status = ['open', 'open', 'closed', LONG_STATUS, undefined][integer(2, 5)]
  await (status === undefined ? tickets.delete(key) : tickets.put(key, recordOf(status, integer(3, 100))))
}

async function moveAcross({ client, integer }: OperationContext, tenant: string, { tally }: State): Promise<void> {
  const desk = deskOf(client)
  const other = TENANTS.filter((one) => one !== tenant)[integer(1, TENANTS.length - 1)]
  const key = `t/changing${integer(2, CHANGING_PER_TENANT)}`
  await desk
    .txn({ acrossPartitions: true })
    .do(desk.op.delete(tenant + key), desk.op.put(other + key, recordOf('open', integer(3, 100))))
    .commit()
  tally.crossings++
}

async function book({ client, id }: OperationContext, tenant: string): Promise<void> {
  const tickets = ticketsOf(deskOf(client), tenant)
  const booked = tickets.index(FIELDS).where({ status: 'booked' })
  await tickets.transact(async (tx) => {
    const oldest = (await tx.count(booked)) < MAX_BOOKED ? undefined : await tx.first(booked)
    tx.do(oldest === undefined ? tickets.op.put(id, recordOf('booked', 0)) : tickets.op.delete(oldest.key))
  })
}

function compare({ problems }: State, what: string, found: readonly Row[], expected: readonly Row[]): void {
  if (describe(found) !== describe(expected))
    problems.push(`${what} found ${describe(found)}, not ${describe(expected)}`)
}

async function checkPartition(desk: Desk, tenant: string, state: State): Promise<void> {
  const tickets = ticketsOf(desk, tenant)
  const [queried, searched, records] = await tickets.transact(async (tx) => [
    await tx.range(tickets.index(FIELDS).where()),
    await tx.range(tickets.index(TEXT_FIELDS).where().search(SEARCHED, { status: 'open' })),
    await tx.range(tickets),
  ])
  compare(state, `index-partition: a query of ${tenant}`, queried, inIndexOrder(records))
  compare(state, `index-search: a search of ${tenant}`, searched, matchesIn(records, 'open'))
  const booked = records.filter(({ value }) => value.status === 'booked').length
  if (booked > MAX_BOOKED) state.problems.push(`index-phantom: ${tenant} has ${booked} bookings`)
  state.tally.transactions++
  if (searched.length > 0) state.tally.searches++
}

/** Records that never change have a known result across shards, although that is no snapshot. */
async function checkFixed(desk: Desk, limit: number, reverse: boolean, state: State): Promise<void> {
  const checkPages = async (check: string, query: Query<DeskRecord>, expected: readonly Row[]): Promise<void> => {
    const rows: Row[] = []
    let after: string | undefined
    do {
      const page = await query.page({ limit, reverse, after, count: true })
      if (page.count !== expected.length)
        state.problems.push(`${check}: a count of ${expected.length} was ${page.count}`)
      rows.push(...page.entries)
      after = page.next
      state.tally.pages++
    } while (after !== undefined)
    compare(state, `${check}: pages across shards`, reverse ? rows.toReversed() : rows, expected)
  }
  await checkPages('index-cover', everywhereOf(desk).where({ status: 'fixed' }), FIXED)
  const search = allTextsOf(desk).where().search(SEARCHED, { status: 'fixed' })
  await checkPages('index-search', search, matchesIn(FIXED, 'fixed'))
}

/** For a space that nobody writes to. A delayed write may still arrive, and then the comparison is repeated. */
async function checkAllRecords(desk: Desk, state: State): Promise<void> {
  const read = async (): Promise<readonly Entry<DeskRecord>[]> => desk.scan().all()
  const versionsOf = (entries: readonly Entry<DeskRecord>[]): string =>
    entries.map(({ key, modRevision }) => `${key}@${modRevision}`).join()
  const before = await read()
  const queried = await everywhereOf(desk).where().page({ limit: 1_000 })
  const searched = await allTextsOf(desk).where().search(SEARCHED, { status: 'open' }).page({ limit: 1_000 })
  if (versionsOf(before) !== versionsOf(await read())) return checkAllRecords(desk, state)
  // A writer beside a restore replaces some records with plain text.
  const records = before.filter(({ key, bytes }) => key.includes('/t/') && text(bytes).startsWith('{'))
  compare(state, 'index-cover: a query of all records', queried.entries, inIndexOrder(records))
  compare(state, 'index-search: a search of all records', searched.entries, matchesIn(records, 'open'))
}

/** The restored space has its text index before any query could create it, and its indexes agree with its records. */
export async function checkRestoredIndexes(root: Client, name: string, state: State): Promise<void> {
  if (!state.isPrebuilt) return
  const desk = deskOf(root, name)
  const found = (await desk.indexes()).find(({ fields }) => /^\[all.*\[words\]/.test(fields.join()))
  if (found?.state !== 'ready')
    state.problems.push(`index-definitions: after a restore, a built index is ${found?.state ?? 'missing'}`)
  await checkAllRecords(desk, state)
  state.tally.restores++
}

/** Each extra index is built at most once, so no late request of a failed call can undo an acknowledged one. */
async function buildOrDrop({ client, integer }: OperationContext, { extras, tally }: State): Promise<void> {
  const desk = deskOf(client)
  const number = Math.min(integer(1, MAX_EXTRA_INDEXES), extras.length)
  const known = extras[number]
  if (known === 'unknown' || known === 'dropped') return
  const wanted = known === undefined && integer(2, 4) > 0 ? 'ready' : 'dropped'
  extras[number] = 'unknown'
  await (wanted === 'ready' ? extraOf(desk, number).build({ timeoutMs: 3_000 }) : extraOf(desk, number).drop())
  extras[number] = wanted
  tally.definitions++
}

/** They may be transient, while a parent trims or a child builds. */
async function problemsOfShards(root: Client, { extras, tally }: State): Promise<readonly string[]> {
  const desk = deskOf(root)
  const listed = await desk.indexes()
  const problems = extras.flatMap((wanted, number) => {
    const states = listed.find(({ fields }) => fields[1] === `extra${number}`)?.shards?.map(({ state }) => state)
    const holds = wanted === 'unknown' || states?.every((state) => state === wanted) === true
    return holds ? [] : `index-definitions: an index that is ${wanted} has the states ${states?.join()}`
  })
  const keys = (await desk.scan().all()).map(({ key }) => key)
  const starts = (await root.spaces.list())
    .flatMap(({ shard }) => (shard?.of === INDEXED_SPACE ? text(shard.from ?? new Uint8Array()) : []))
    .toSorted()
  const owned = starts.map((start, at) => keys.filter((key) => key >= start && key < (starts[at + 1] ?? '~')).length)
  for (const { fields, shards = [] } of listed.filter((index) => !index.fields.join().includes('[words]'))) {
    // A record also has a marker for the field that it lacks.
    const each = fields.some((field) => field.startsWith('extra')) ? 2 : 1
    // The index per partition is missing in a shard that no tenant's query has reached.
    const isRight = shards.every(
      ({ state, entries }, at) =>
        state === 'missing' || entries === (state === 'dropped' ? 0 : each * (owned[at] ?? 0)),
    )
    const entries = shards.map((shard) => shard.entries).join()
    if (!isRight)
      problems.push(`index-entries: shards with ${owned.join()} keys have ${entries} entries in ${fields.join()}`)
  }
  tally.children = starts.length - 1 - SPLIT_KEYS.length
  return problems
}

const drawn = scenarioFrom(SHARDED_INDEX_KEYS)

export const SHARDED_INDEXES: Scenario = {
  ...drawn,
  draw: (seed, changes) => drawWithSpaces(drawn, seed, { servers: SERVERS, clients: CLIENTS, ...changes }),
}
