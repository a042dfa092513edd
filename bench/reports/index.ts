/**
 * `npm run bench -- reports [SHAPE...] [--cache=MIB]`: the queries of an opened store's table beside SQLite, and its reports
 * also beside DuckDB if `@duckdb/node-api` is installed. The sides take turns in one process. Figures are the CPU time of
 * all threads, and it fails if an answer differs.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Skein, type Client, type PerTenantTable } from '../../src/index.ts'
import { pause } from '../operations/row.ts'
import { tableOf } from '../performance/page.ts'
import { CHECKPOINT_WAIT_MS, shown } from '../performance/section.ts'
import { drawsOf, idOf, INDEXES, invoiceOf, QUERIES } from './invoices.ts'
import type { Draw, Invoice, Query, Row, Shape, Value } from './invoices.ts'
import { duckDbPeer, sqlitePeer, type Peer, type StoredInvoice } from './peers.ts'

type Side = (tenant: number, value: Value) => readonly Row[] | Promise<readonly Row[]>
type Run = {
  readonly shape: Shape
  readonly client: Client
  readonly all: PerTenantTable<Invoice>
  readonly peers: readonly Peer[]
  readonly effort: { readonly warmUpMs: number; readonly turnMs: number; readonly rounds: number }
  readonly draw: Draw
}

const SHAPES: Readonly<Record<string, Shape>> = {
  large: { tenants: 1, each: 100_000, recordBytes: 300 },
  wide: { tenants: 1, each: 20_000, recordBytes: 2_000 },
  medium: { tenants: 4, each: 5_000, recordBytes: 300 },
  small: { tenants: 1_000, each: 100, recordBytes: 300 },
  million: { tenants: 1, each: 1_000_000, recordBytes: 300 },
}
const SMOKE_SHAPE: Shape = { tenants: 2, each: 500, recordBytes: 300 }
const FULL = { warmUpMs: 3_000, turnMs: 100, rounds: 3 } as const
const SMOKE = { warmUpMs: 20, turnMs: 10, rounds: 1 } as const
const BATCH = 2_000
const WRITES_PER_ROUND = 20

function cpuUs(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}

const median = (numbers: readonly number[]): number => numbers.toSorted((a, b) => a - b)[numbers.length >> 1] ?? 0
const storedOf = (shape: Shape, n: number, seed: number = n): StoredInvoice => ({
  tenant: `t${Math.floor(n / shape.each)}`,
  id: idOf(n),
  invoice: invoiceOf(shape, seed),
})

function* invoicesOf(shape: Shape, from: number = 0, to: number = Infinity): Generator<StoredInvoice> {
  for (let n = from; n < Math.min(to, shape.tenants * shape.each); n++) yield storedOf(shape, n)
}

async function load({ shape, client, all, peers }: Run): Promise<void> {
  await all.of('t0').count()
  while ((await client.indexes()).some(({ state }) => state !== 'ready')) await pause(20)
  for (let from = 0; from < shape.tenants * shape.each; from += BATCH) {
    const puts = [...invoicesOf(shape, from, from + BATCH)].map(({ tenant, id, invoice }) =>
      all.of(tenant).op.put(id, invoice),
    )
    await client.writeMany(puts, { timeoutMs: 600_000 })
  }
  for (const peer of peers) await peer.load(invoicesOf(shape))
  // The first query must not pay for the load's checkpoint, and the application reads often enough for local reads.
  await pause(CHECKPOINT_WAIT_MS)
  for (let n = 0; n < 100; n++) await Promise.all([all.of('t0').get(idOf(n)), pause(5)])
}

async function sidesOf({ shape, client, all, peers }: Run, query: Query): Promise<readonly Side[]> {
  const tables = Array.from({ length: shape.tenants }, (_, n) => ({ client, all, own: all.of(`t${n}`) }))
  const sides: Side[] = [async (tenant, value) => query.skein(tables[tenant] ?? assert.fail(), value)]
  for (const peer of query.isReport === true ? peers : peers.slice(0, 1)) {
    const run = await peer.prepare(query.sql)
    sides.push((tenant, value) => run(query.isAcross === true ? [value] : [`t${tenant}`, value]))
  }
  return sides
}

/** DuckDB's counts and sums are bigints. */
const plainRows = (rows: readonly Row[]): readonly Row[] =>
  rows.map((row) =>
    Object.fromEntries(
      Object.entries(row).map(([name, value]) => [name, typeof value === 'bigint' ? Number(value) : value]),
    ),
  )

/** Asks each side once for each tenant, after `before`, and returns their mean CPU times. It compares the answers. */
async function timeEach(
  run: Run,
  query: Query,
  sides: readonly Side[],
  tenants: readonly number[],
  before?: (tenant: number) => Promise<void>,
): Promise<readonly number[]> {
  const meansUs = sides.map(() => 0)
  for (const tenant of tenants) {
    await before?.(tenant)
    const value = query.draw(run.draw, run.shape)
    const answers: (readonly Row[])[] = []
    for (const [at, side] of sides.entries()) {
      const startUs = cpuUs()
      answers.push(await side(tenant, value))
      meansUs[at] = (meansUs[at] ?? 0) + (cpuUs() - startUs) / tenants.length
    }
    for (const answer of answers) assert.deepEqual(plainRows(answer), plainRows(answers[0] ?? []), query.title)
  }
  return meansUs
}

async function timeTurn({ shape, draw }: Run, query: Query, side: Side, turnMs: number): Promise<number> {
  const startUs = cpuUs()
  let calls = 0
  // Reading the clock costs as much as SQLite's shortest query.
  while (cpuUs() - startUs < turnMs * 1_000)
    for (const end = calls + Math.min(64, 1 + (calls >> 2)); calls < end; calls++) {
      const answer = side(draw(shape.tenants), query.draw(draw, shape))
      if (answer instanceof Promise) await answer
    }
  return (cpuUs() - startUs) / calls
}

/** `rounds` have the CPU time of each side. */
function rowOf(title: string, rounds: readonly (readonly number[])[], sideCount: number): readonly string[] {
  const cells = Array.from({ length: sideCount }, (_, at) => {
    const isMeasured = at < (rounds[0]?.length ?? 0)
    const time = isMeasured ? shown(median(rounds.map((round) => round[at] ?? 0))) : ''
    const ratio = isMeasured ? shown(median(rounds.map((round) => (round[at] ?? 0) / (round[0] ?? 0)))) : ''
    return at === 0 ? [time] : [time, ratio]
  })
  return [title, ...cells.flat()]
}

async function measure(run: Run, query: Query): Promise<readonly (readonly string[])[]> {
  const { shape, all, peers, effort, draw } = run
  const sides = await sidesOf(run, query)
  const tenants = query.isAcross === true ? [0] : Array.from({ length: shape.tenants }, (_, n) => n)
  const rows: (readonly string[])[] = []
  const add = (title: string, rounds: readonly (readonly number[])[]): void =>
    void rows.push(rowOf(title, rounds, 1 + peers.length))
  for (const call of ['first', 'second']) {
    const times = await timeEach(run, query, sides, tenants)
    if (query === QUERIES[0]) add(`${query.title}, ${call} call`, [times])
  }
  await timeTurn(run, query, sides[0] as Side, effort.warmUpMs)
  const rounds: number[][] = Array.from({ length: effort.rounds }, () => [])
  for (const round of rounds) for (const side of sides) round.push(await timeTurn(run, query, side, effort.turnMs))
  add(query.title, rounds)
  if (query.isAfterWrites !== true) return rows

  // Only the query is timed, with whatever the server's thread still does for the write.
  const write = async (tenant: number): Promise<void> => {
    const stored = storedOf(shape, tenant * shape.each + draw(shape.each), draw(2 ** 30))
    for (const peer of peers) await peer.replace(stored)
    await all.of(stored.tenant).put(stored.id, stored.invoice, { timeoutMs: 60_000 })
  }
  const writeCount = Math.min(WRITES_PER_ROUND, Math.ceil((10_000 * effort.turnMs) / median(rounds.flat())))
  const afterWrites: (readonly number[])[] = []
  while (afterWrites.length < effort.rounds) {
    const written = Array.from({ length: writeCount }, () => draw(shape.tenants))
    afterWrites.push(await timeEach(run, query, sides, written, write))
  }
  add(`${query.title}, after each write`, afterWrites)
  return rows
}

async function benchShape(shape: Shape, cacheBytes: number | undefined, isSmoke: boolean): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-reports-'))
  const peers = [await sqlitePeer(directory), await duckDbPeer(directory)].filter((peer) => peer !== undefined)
  const skein = Skein.open({ temporary: true, tuning: cacheBytes === undefined ? {} : { tableCacheBytes: cacheBytes } })
  try {
    if (peers[0]?.name !== 'SQLite') return console.log('This benchmark needs Node.js 24, for node:sqlite.')
    await skein.start()
    const { client } = skein
    const all = client.table<Invoice>('invoices', { perTenant: true, indexes: INDEXES })
    const run = { shape, client, all, peers, effort: isSmoke ? SMOKE : FULL, draw: drawsOf(7) }
    await load(run)
    const title = `${shown(shape.tenants)} × ${shown(shape.each)} records of ${shape.recordBytes} bytes, CPU µs`
    const table: (readonly string[])[] = [[title, 'Skein', ...peers.flatMap(({ name }) => [name, '÷ Skein'])]]
    for (const query of QUERIES) if (query.fits?.(shape) !== false) table.push(...(await measure(run, query)))
    return console.log(`${tableOf(table)}\n`)
  } finally {
    for (const peer of peers) peer.close()
    await skein.stop()
    rmSync(directory, { recursive: true })
  }
}

export async function benchReports(
  names: readonly string[],
  options: readonly string[],
  isSmoke: boolean,
): Promise<void> {
  const cacheMib = options.find((option) => option.startsWith('--cache='))?.slice('--cache='.length)
  const named = (names.length > 0 ? names : ['large', 'wide', 'medium', 'small']).map(
    (name) => SHAPES[name] ?? assert.fail(`the shapes are ${Object.keys(SHAPES).join(', ')}`),
  )
  for (const shape of isSmoke ? [SMOKE_SHAPE] : named)
    await benchShape(shape, cacheMib === undefined ? undefined : Number(cacheMib) * 2 ** 20, isSmoke)
}
