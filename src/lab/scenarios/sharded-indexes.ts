/**
 * Indexes of a sharded space, beside splits, builds, drops and transactions across shards. Its invariants:
 *
 *   index-cover        pages across shards have each unchanging record once and in order (SHARD-INDEX-9, SHARD-INDEX-10)
 *   index-partition    a transaction's query equals a filter over its partition key's records (SHARD-INDEX-8)
 *   index-phantom      a count in a transaction keeps a limit (SHARD-INDEX-8)
 *   index-definitions  an acknowledged build or drop holds in every later child (SHARD-INDEX-15)
 *   index-entries      once it has trimmed, each shard has the entries of exactly its own keys (SHARD-INDEX-16)
 */
import { SkeinError, text } from '../../platform/base/index.ts'
import type { Client, Index, ShardedView } from '../../client/index.ts'
import type { Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { scenarioFrom, type OperationContext, type ScenarioTemplate } from './scenario-template.ts'
import { awaitSplits, splitRandomShard } from './sharding-splits.ts'
import { drawWithSpaces } from './space-plan.ts'

const SPACE = 'desk'
const SERVERS = 3
const CLIENTS = 6
const TENANTS = ['a/', 'e/', 'f/', 'o/', 'p/', 'z/'] as const
const FIELDS = ['status', 'n'] as const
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

type DeskRecord = { readonly status: string; readonly n: number; readonly [extra: `extra${number}`]: number }

type State = {
  readonly stage: Stage
  /** By the number of an extra index. It is `unknown` during a call, and after one that has failed. */
  readonly extras: ('unknown' | 'ready' | 'dropped')[]
  readonly problems: string[]
  readonly tally: { pages: number; transactions: number; definitions: number; shards: number }
}

const deskOf = (client: Client): ShardedView<DeskRecord> =>
  client.space(SPACE, { kind: 'sharded' }).with<DeskRecord>({})
const ticketsOf = (client: Client, tenant: string): ShardedView<DeskRecord> =>
  deskOf(client).with({ prefix: `${tenant}t/`, perPartition: true })
const everywhereOf = (client: Client): Index<DeskRecord, typeof FIELDS> => deskOf(client).index(FIELDS, { under: 't/' })
const extraOf = (client: Client, number: number): Index<unknown> =>
  deskOf(client)
    .with<unknown>({})
    .index([`extra${number}`])

/** In the order of the index, which alternates between the tenants. */
const FIXED_KEYS: readonly string[] = Array.from({ length: FIXED_PER_TENANT }, (_, i) =>
  TENANTS.map((tenant) => `${tenant}t/fixed${i}`),
).flat()

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'sharded-indexes',
  summary: 'indexes of a sharded space agree with their records through splits, builds and drops',
  server: { tuning: { givenKeptMs: GIVEN_KEPT_MS } },
  needsFeatureLevel: () => true,
  begin: (stage) => ({
    stage,
    extras: [],
    problems: [],
    tally: { pages: 0, transactions: 0, definitions: 0, shards: 0 },
  }),
  async prepare(client, _state, sleep) {
    while (!(await createSpace(client))) await sleep(POLL_MS)
    const desk = deskOf(client)
    for (const tenant of TENANTS) {
      const puts = FIXED_KEYS.flatMap((key, n) =>
        key.startsWith(tenant) ? desk.op.put(key, { status: 'fixed', n }) : [],
      )
      await desk
        .txn()
        .do(...puts)
        .commit()
    }
  },
  async act(turn, state) {
    const tenant = TENANTS[turn.integer(20, TENANTS.length)] ?? TENANTS[0]
    const kind = turn.fraction(21)
    if (turn.fraction(22) < SPLIT_FRACTION) return splitRandomShard(turn, SPACE)
    if (kind < 0.3) return change(turn, tenant)
    if (kind < 0.4) return moveAcross(turn, tenant)
    if (kind < 0.55) return book(turn, tenant)
    if (kind < 0.75) return checkPartition(turn.client, tenant, state)
    if (kind < 0.95) return checkCover(turn.client, 3 + turn.integer(1, 12), turn.fraction(2) < 0.5, state)
    return buildOrDrop(turn, state)
  },
  async settle(client, state, sleep) {
    state.problems.push(...(await awaitSplits(client, SPACE, () => state.stage.simulation.nowMs, sleep)))
    await checkCover(client, 5, false, state)
    for (const tenant of TENANTS) await checkPartition(client, tenant, state)
    let problems = await problemsOfShards(client, state)
    for (let polls = 0; problems.length > 0 && polls < SETTLE_POLLS; polls++) {
      await sleep(POLL_MS)
      problems = await problemsOfShards(client, state)
    }
    state.problems.push(...problems)
  },
  check: ({ problems }) => problems,
  tally: ({ tally }) => tally,
}

/** It fails until every server is reachable. */
async function createSpace(client: Client): Promise<boolean> {
  try {
    await client.spaces.createSharded(SPACE, { splits: ['f/'], ifNotExists: true })
    return true
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return false
  }
}

async function change({ client, integer }: OperationContext, tenant: string): Promise<void> {
  const tickets = ticketsOf(client, tenant)
  const key = `changing${integer(1, CHANGING_PER_TENANT)}`
  const status = ['open', 'open', 'closed', LONG_STATUS, undefined][integer(2, 5)]
  await (status === undefined ? tickets.delete(key) : tickets.put(key, { status, n: integer(3, 100) }))
}

async function moveAcross({ client, integer }: OperationContext, tenant: string): Promise<void> {
  const desk = deskOf(client)
  const other = TENANTS.filter((one) => one !== tenant)[integer(1, TENANTS.length - 1)]
  const key = `t/changing${integer(2, CHANGING_PER_TENANT)}`
  await desk
    .txn({ acrossPartitions: true })
    .do(desk.op.delete(tenant + key), desk.op.put(other + key, { status: 'open', n: integer(3, 100) }))
    .commit()
}

async function book({ client, id }: OperationContext, tenant: string): Promise<void> {
  const tickets = ticketsOf(client, tenant)
  const booked = tickets.index(FIELDS).where({ status: 'booked' })
  await tickets.transact(async (tx) => {
    const oldest = (await tx.count(booked)) < MAX_BOOKED ? undefined : await tx.first(booked)
    tx.do(oldest === undefined ? tickets.op.put(id, { status: 'booked', n: 0 }) : tickets.op.delete(oldest.key))
  })
}

async function checkPartition(client: Client, tenant: string, { problems, tally }: State): Promise<void> {
  const tickets = ticketsOf(client, tenant)
  const [queried, records] = await tickets.transact(async (tx) => [
    await tx.range(tickets.index(FIELDS).where()),
    await tx.range(tickets),
  ])
  const compare = (a: DeskRecord, b: DeskRecord): number =>
    a.status === b.status ? a.n - b.n : a.status < b.status ? -1 : 1
  const [found, expected] = [queried, records.toSorted((a, b) => compare(a.value, b.value))].map((entries) =>
    entries.map(({ key, value }) => `${key}=${value.n}`).join(),
  )
  if (found !== expected) problems.push(`index-partition: ${tenant} has ${expected}, but its query found ${found}`)
  const booked = records.filter(({ value }) => value.status === 'booked').length
  if (booked > MAX_BOOKED) problems.push(`index-phantom: ${tenant} has ${booked} bookings`)
  tally.transactions++
}

async function checkCover(client: Client, limit: number, reverse: boolean, { problems, tally }: State): Promise<void> {
  const fixed = everywhereOf(client).where({ status: 'fixed' })
  const keys: string[] = []
  let after: string | undefined
  do {
    const page = await fixed.page({ limit, reverse, after, count: true })
    if (page.count !== FIXED_KEYS.length)
      problems.push(`index-cover: a count of ${FIXED_KEYS.length} was ${page.count}`)
    keys.push(...page.entries.map(({ key }) => key))
    after = page.next
    tally.pages++
  } while (after !== undefined)
  const found = (reverse ? keys.toReversed() : keys).join()
  if (found !== FIXED_KEYS.join()) problems.push(`index-cover: the pages had ${found}`)
}

/** Each extra index is built at most once, so no late request of a failed call can undo an acknowledged one. */
async function buildOrDrop({ client, integer }: OperationContext, { extras, tally }: State): Promise<void> {
  const number = Math.min(integer(1, MAX_EXTRA_INDEXES), extras.length)
  const known = extras[number]
  if (known === 'unknown' || known === 'dropped') return
  const wanted = known === undefined && integer(2, 4) > 0 ? 'ready' : 'dropped'
  extras[number] = 'unknown'
  await (wanted === 'ready' ? extraOf(client, number).build({ timeoutMs: 3_000 }) : extraOf(client, number).drop())
  extras[number] = wanted
  tally.definitions++
}

/** They may be transient, while a parent trims or a child builds. */
async function problemsOfShards(client: Client, { extras, tally }: State): Promise<readonly string[]> {
  const desk = deskOf(client)
  const listed = await desk.indexes()
  const problems = extras.flatMap((wanted, number) => {
    const states = listed.find(({ fields }) => fields[0] === `extra${number}`)?.shards?.map(({ state }) => state)
    const holds = wanted === 'unknown' || states?.every((state) => state === wanted) === true
    return holds ? [] : `index-definitions: an index that is ${wanted} has the states ${states?.join()}`
  })
  const keys = (await desk.scan().all()).map(({ key }) => key)
  const starts = (await client.spaces.list())
    .flatMap(({ part }) => (part?.of === SPACE ? text(part.from ?? new Uint8Array()) : []))
    .toSorted()
  const owned = starts.map((start, at) => keys.filter((key) => key >= start && key < (starts[at + 1] ?? '~')).length)
  for (const { fields, shards = [] } of listed.filter((index) => index.fields.includes('status'))) {
    // The index per partition is missing in a shard that no tenant's query has reached.
    const isRight = shards.every(({ state, entries }, at) => state === 'missing' || entries === owned[at])
    const entries = shards.map((shard) => shard.entries).join()
    if (!isRight)
      problems.push(`index-entries: shards with ${owned.join()} keys have ${entries} entries in ${fields.join()}`)
  }
  tally.shards = starts.length
  return problems
}

const drawn = scenarioFrom(TEMPLATE)

export const SHARDED_INDEXES: Scenario = {
  ...drawn,
  draw: (seed, changes) => drawWithSpaces(drawn, seed, { servers: SERVERS, clients: CLIENTS, ...changes }),
}
