/**
 * `npm run bench -- indexes [RECORDS]`: records of 200 bytes with three indexes, on one Skein server and in PostgreSQL's
 * jsonb with expression indexes and prepared statements. Both fsync. It reports CPU time, the server's plus the client's.
 * Further tables compare the writes with those that have a unique field, and with those of the previous release, and edits beside a live count.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import pg from 'pg'
import { Skein, type Client, type Query } from '../src/index.ts'
import { buildOlder, missing, PREVIOUS } from '../test/compatibility/releases/older.testkit.ts'
import { startPostgres } from '../test/support/postgres.testkit.ts'
import { cpuMs, startSkein, type Cluster } from './cluster.ts'
import { spentMs } from './cpu-usage.ts'
import { medianOf, pause } from './operations/row.ts'
import { tableOf } from './performance/page.ts'
import { CHECKPOINT_WAIT_MS, inTurns, ratioCell, shown } from './performance/section.ts'

const IN_FLIGHT = 16
const ORDERS_PER_CUSTOMER = 100
const PAGE_SIZE = 50
const LOAD_BATCH = 1_000
const EDIT_GAP_MS = 50

type Order = { status: string; createdMs: number; customer: string; reference: string; cents: number; note: string }
type Connection = InstanceType<typeof pg.Client>
/** `caller` tells the concurrent callers apart. */
type Side = {
  readonly serverMs: () => number
  readonly load: (orders: readonly Order[]) => Promise<unknown>
  readonly build: () => Promise<unknown>
  readonly put: (order: Order, caller: number) => Promise<unknown>
  readonly page: (field: 'status' | 'customer', value: string, caller: number) => Promise<readonly unknown[]>
  readonly countOpen: () => Promise<number>
}
type Load = { readonly calls: number; readonly rounds: number; readonly settleMs: number }
type Call = (side: Side, n: number, caller: number) => Promise<unknown>

const idOf = (n: number): string => (Math.imul(n, 2_654_435_761) >>> 0).toString(36)

export async function benchIndexes(records: number, isSmoke: boolean): Promise<void> {
  const cluster = await startSkein(1)
  await using client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
  const postgres = await startPostgres({ isDurable: true })
  const connections = Array.from({ length: IN_FLIGHT }, () => new pg.Client({ connectionString: postgres.url }))
  try {
    console.log(tableOf(await compare([skeinSide(cluster, client), await postgresSide(connections)], records, isSmoke)))
    console.log(tableOf(await compareUnique(cluster, client, isSmoke)))
    console.log(tableOf(await compareLiveCounts(cluster, client, records, isSmoke)))
  } finally {
    await Promise.allSettled(connections.map(async (connection) => connection.end()))
    await Promise.all([postgres.close(), cluster.stop()])
  }
  await benchAgainstRelease(records, isSmoke)
}

/** Each side has its own release's server and client. The aim is a ratio of at most 1.1. */
async function benchAgainstRelease(records: number, isSmoke: boolean): Promise<void> {
  const { version, commit } = PREVIOUS
  const reason = missing(commit)
  if (reason !== false) return console.log(`No comparison with ${version}: ${reason}`)
  const program = buildOlder(commit)
  const older = (await import(pathToFileURL(join(dirname(program), '..', 'index.js')).href)) as { Skein: typeof Skein }
  const [cluster, olderCluster] = [await startSkein(1), await startSkein(1, program)]
  await using client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
  await using olderClient = older.Skein.connect({ endpoints: olderCluster.endpoints, timeoutMs: 120_000 })
  try {
    const sides = [skeinSide(cluster, client), skeinSide(olderCluster, olderClient)]
    const orderOf = ordersOf(records)
    await loadOrders(sides, records, (n) => orderOf(n, 'open'))
    await Promise.all(sides.map(async (side) => side.build()))
    const load = isSmoke
      ? { calls: 50, rounds: 1, settleMs: 0 }
      : { calls: 3_000, rounds: 6, settleMs: CHECKPOINT_WAIT_MS }
    const table = [['CPU time in ms', 'Skein', version, 'ratio']]
    for (const [name, firstId, status] of [
      ['insert under three indexes', records, 'open'],
      ['change an indexed field', 0, 'paid'],
    ] as const) {
      const samples = await measure(sides, load, async (side, n, caller) =>
        side.put(orderOf(firstId + n, status), caller),
      )
      table.push([name, ...samples.map((side) => shown(medianOf(side))), ratioCell(samples)])
    }
    return console.log(tableOf(table))
  } finally {
    await Promise.all([cluster.stop(), olderCluster.stop()])
  }
}

const customerAmong = (records: number, n: number): string => `c${n % Math.floor(records / ORDERS_PER_CUSTOMER)}`

const ordersOf =
  (records: number) =>
  (n: number, status: string): Order => ({
    status,
    createdMs: 1.7e12 + n,
    customer: customerAmong(records, n),
    reference: `r${idOf(n + 7)}`,
    cents: n,
    note: 'x'.repeat(90),
  })

async function loadOrders(sides: readonly Side[], count: number, orderOf: (n: number) => Order): Promise<void> {
  for (let at = 0; at < count; at += LOAD_BATCH) {
    const orders = Array.from({ length: Math.min(LOAD_BATCH, count - at) }, (_, i) => orderOf(at + i))
    await Promise.all(sides.map(async (side) => side.load(orders)))
  }
}

async function compare(sides: readonly Side[], records: number, isSmoke: boolean): Promise<string[][]> {
  const orderOf = ordersOf(records)
  const reads = { calls: isSmoke ? 50 : 1_500, rounds: isSmoke ? 1 : 4, settleMs: 0 }
  const writes = { ...reads, settleMs: isSmoke ? 0 : CHECKPOINT_WAIT_MS }
  const load = async (count: number, status: string): Promise<void> => {
    await loadOrders(sides, count, (n) => orderOf(n, status))
    await pause(writes.settleMs)
  }
  const table = [['CPU time in ms', 'Skein', 'PostgreSQL', 'ratio']]
  const row = async (name: string, given: Load, call: Call): Promise<void> => {
    const samples = await measure(sides, given, call)
    table.push([name, ...samples.map((side) => shown(medianOf(side))), ratioCell(samples)])
  }
  const pageBy =
    (field: 'status' | 'customer', valueOf: (n: number) => string): Call =>
    async (side, n, caller) =>
      assert.equal((await side.page(field, valueOf(n), caller)).length, PAGE_SIZE)

  await load(records, 'open')
  await row('build three indexes', { ...writes, calls: 1, rounds: 1 }, async (side) => side.build())
  await row(
    'page of 50',
    reads,
    pageBy('customer', (n) => customerAmong(records, n * 37)),
  )
  await row('count all', { ...reads, calls: 4 }, async (side) => assert.equal(await side.countOpen(), records))
  await row('insert', writes, async (side, n, caller) => side.put(orderOf(records + n, 'open'), caller))
  await row('change the status', writes, async (side, n, caller) => side.put(orderOf(n, 'paid'), caller))
  await load(Math.floor(records / 5), 'paid')
  await row(
    'oldest 50 after a fifth were paid',
    reads,
    pageBy('status', () => 'open'),
  )
  return table
}

/** The same writes and indexes, with and without `unique` on one of them. */
async function compareUnique(cluster: Cluster, client: Client, isSmoke: boolean): Promise<string[][]> {
  const sides = [skeinSide(cluster, client, 'unique/', [['reference']]), skeinSide(cluster, client, 'shared/')]
  for (const side of sides) await side.build()
  const writes = isSmoke
    ? { calls: 50, rounds: 1, settleMs: 0 }
    : { calls: 4_000, rounds: 6, settleMs: CHECKPOINT_WAIT_MS }
  const table = [['CPU time in ms', 'with a unique field', 'indexed', 'ratio']]
  for (const [name, status] of Object.entries({ insert: 'open', 'change the status': 'paid' })) {
    const samples = await measure(sides, writes, async (side, n, caller) =>
      side.put(ordersOf(100_000)(n, status), caller),
    )
    table.push([name, ...samples.map((side) => shown(medianOf(side))), ratioCell(samples)])
  }
  return table
}

/** Edits beside a live list with a count, of all records and of a tenth of them. The aim is a ratio of 1. */
async function compareLiveCounts(
  cluster: Cluster,
  client: Client,
  records: number,
  isSmoke: boolean,
): Promise<string[][]> {
  const sizes = [records, Math.floor(records / 10)]
  const orderOf = ordersOf(records)
  const sides: Side[] = []
  for (const size of sizes) {
    const prefix = `live-${size}/`
    const side = skeinSide(cluster, client, prefix)
    await loadOrders([side], size, (n) => orderOf(n, 'open'))
    await side.build()
    const open = client.with<Order>({ prefix }).index(['status', 'createdMs']).where({ status: 'open' })
    // It closes with the client.
    await open.follow({ limit: PAGE_SIZE, reverse: true, count: true }).ready
    // Spread out, because a burst of edits would share its reads.
    sides.push({
      ...side,
      put: async (order, caller) => pause(caller * EDIT_GAP_MS).then(async () => side.put(order, caller)),
    })
  }
  const edits = isSmoke ? { calls: 4, rounds: 1, settleMs: 0 } : { calls: 100, rounds: 5, settleMs: CHECKPOINT_WAIT_MS }
  const table = [['CPU time in ms, beside a live count', ...sizes.map((size) => `${size} records`), 'ratio']]
  for (const [name, status] of Object.entries({ 'edit a record': 'open', 'change its status': 'paid' })) {
    const samples = await measure(sides, edits, async (side, n, caller) => side.put(orderOf(n, status), caller))
    table.push([name, ...samples.map((side) => shown(medianOf(side))), ratioCell(samples)])
  }
  return table
}

/** The first of several rounds warms up. `settleMs` lets a round include its checkpoint. */
async function measure(sides: readonly Side[], { calls, rounds, settleMs }: Load, call: Call): Promise<number[][]> {
  const made = new Map<Side, number>()
  const samples = await inTurns(sides, rounds, async (side) => {
    let next = made.get(side) ?? 0
    const end = next + calls
    made.set(side, end)
    const [serverBeforeMs, ownBefore] = [side.serverMs(), process.cpuUsage()]
    const keepCalling = async (_: unknown, caller: number): Promise<void> => {
      while (next < end) await call(side, next++, caller)
    }
    await Promise.all(Array.from({ length: IN_FLIGHT }, keepCalling))
    const { user, system } = process.cpuUsage(ownBefore)
    await pause(settleMs)
    return (side.serverMs() - serverBeforeMs + (user + system) / 1_000) / calls
  })
  return samples.map((side) => side.slice(rounds > 1 ? 1 : 0))
}

function skeinSide(cluster: Cluster, client: Client, prefix = 'orders/', unique?: (keyof Order)[][]): Side {
  const orders = client.with<Order>({ prefix, ...(unique && { unique }) })
  const [byStatus, byCustomer] = [orders.index(['status', 'createdMs']), orders.index(['customer', 'createdMs'])]
  const valuesOf = async (query: Query<Order>) =>
    (await query.page({ limit: PAGE_SIZE })).entries.map(({ value }) => value)
  return {
    serverMs: () => cpuMs(cluster),
    load: async (batch) => client.writeMany(batch.map((order) => orders.op.put(idOf(order.cents), order))),
    build: async () => Promise.all([byStatus.build(), byCustomer.build(), orders.index(['reference']).build()]),
    put: async (order) => orders.put(idOf(order.cents), order),
    page: async (field, value) =>
      valuesOf(field === 'status' ? byStatus.where({ status: value }) : byCustomer.where({ customer: value })),
    countOpen: async () => byStatus.where({ status: 'open' }).count(),
  }
}

async function postgresSide(connections: readonly Connection[]): Promise<Side> {
  for (const connection of connections) await connection.connect()
  const admin = connections[0] as Connection
  const run = async (caller: number, name: string, text: string, ...values: unknown[]): Promise<unknown[]> =>
    (await (connections[caller] as Connection).query({ name, text, values })).rows.map((found) => found['v'])
  await admin.query('CREATE TABLE orders (id text PRIMARY KEY, v jsonb)')
  const pids = (await run(0, 'pids', 'SELECT pid v FROM pg_stat_activity')).map(Number)
  // The postmaster's time includes its workers that have exited.
  pids.push(Number(/^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${pids[0]}/status`, 'utf8'))?.[1]))
  const created = `((v->>'createdMs')::bigint)`
  const upsert = 'ON CONFLICT (id) DO UPDATE SET v = excluded.v'
  const indexes = [`(v->>'status'), ${created}`, `(v->>'customer'), ${created}`, `(v->>'reference')`]
  return {
    serverMs: () => pids.reduce((sum, pid) => sum + spentMs(pid), 0),
    async load(batch) {
      const byId = Object.fromEntries(batch.map((order) => [idOf(order.cents), order]))
      return run(0, 'load', `INSERT INTO orders SELECT * FROM jsonb_each($1) ${upsert}`, byId)
    },
    build: async () => admin.query(`${indexes.map((on) => `CREATE INDEX ON orders (${on});`).join('')} ANALYZE orders`),
    put: async (order, caller) =>
      run(caller, 'put', `INSERT INTO orders VALUES ($1, $2) ${upsert}`, idOf(order.cents), order),
    page: async (field, value, caller) =>
      run(
        caller,
        field,
        `SELECT id, v FROM orders WHERE v->>'${field}' = $1 ORDER BY ${created} LIMIT ${PAGE_SIZE}`,
        value,
      ),
    countOpen: async () =>
      Number((await run(0, 'count', `SELECT count(*) v FROM orders WHERE v->>'status' = 'open'`))[0]),
  }
}
