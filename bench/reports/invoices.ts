/** The records and the queries of the benchmark of reports. */
import { gte, lte, type Client, type PerTenantTable, type Table } from '../../src/index.ts'

export type Invoice = {
  readonly status: string
  readonly customer: string
  readonly issued: string
  readonly month: string
  readonly total: number
  readonly tax: number
  readonly title: string
  readonly notes: string
}
export type Shape = { readonly tenants: number; readonly each: number; readonly recordBytes: number }
export type Draw = (below: number) => number
export type Row = Readonly<Record<string, unknown>>
export type Value = string | number
type Tables = { readonly client: Client; readonly all: PerTenantTable<Invoice>; readonly own: Table<Invoice> }

export type Query = {
  readonly title: string
  /** The query's one parameter. */
  readonly draw: (draw: Draw, shape: Shape) => Value
  /** Resolves with the rows of `sql`. */
  readonly skein: (tables: Tables, value: Value) => Promise<readonly Row[]>
  /** Its parameters are the tenant, unless it `isAcross`, and the value. */
  readonly sql: string
  /** Also measured as a first call, and in DuckDB. */
  readonly isReport?: true
  readonly isAfterWrites?: true
  readonly isAcross?: true
  readonly fits?: (shape: Shape) => boolean
}

export const FIELDS: readonly (keyof Invoice)[] = [
  'status',
  'customer',
  'issued',
  'month',
  'total',
  'tax',
  'title',
  'notes',
]
export const INDEXES: readonly (readonly (keyof Invoice)[])[] = [['status', 'issued'], ['customer']]

export function drawsOf(seed: number): Draw {
  let state = Math.imul(seed + 1, 0x9e_37_79_b1)
  return (below) => {
    state = (state + 0x9e_37_79_b9) | 0
    const once = Math.imul(state ^ (state >>> 16), 0x85_eb_ca_6b)
    const twice = Math.imul(once ^ (once >>> 13), 0xc2_b2_ae_35)
    return ((twice ^ (twice >>> 16)) >>> 0) % below
  }
}

const dayOf = (n: number): string => new Date(Date.UTC(2025, 0, 1 + n)).toISOString().slice(0, 10)
const DAYS = Array.from({ length: 730 }, (_, n) => dayOf(n))
const drawWord = drawsOf(0)
const TEXT = Array.from({ length: 20_000 }, () => drawWord(36 ** 5).toString(36)).join(' ')
const customerOf = (draw: Draw, { each }: Shape): string => `c${draw(Math.max(10, each / 50))}`

/** It has the form of a UUID. */
export function idOf(n: number): string {
  const draw = drawsOf(-1 - n)
  return [8, 4, 4, 4, 12].map((length) => Array.from({ length }, () => draw(16).toString(16)).join('')).join('-')
}

export function invoiceOf(shape: Shape, seed: number): Invoice {
  const draw = drawsOf(seed)
  const [issued, at] = [DAYS[draw(DAYS.length)] as string, draw(100_000)]
  return {
    status: draw(5) === 0 ? 'open' : 'paid',
    customer: customerOf(draw, shape),
    issued,
    month: issued.slice(0, 7),
    total: draw(100_000),
    tax: draw(20),
    title: TEXT.slice(at, at + 30),
    notes: TEXT.slice(at + 30, at + shape.recordBytes - 120),
  }
}

/** Values are new in each call, so that nothing can answer from a remembered result. */
const newTax = (draw: Draw, below: number): number => draw(below) - draw(1e6) / 1e7
const newDay = (draw: Draw, from: number, count: number): string => `${DAYS[from + draw(count)]} ${draw(1e6)}`
const counted = (n: number): readonly Row[] => [{ n }]
const countWhere = (condition: string): string => `SELECT count(*) AS n FROM invoices WHERE tenant = ? AND ${condition}`
const RECORDS = `SELECT id, ${FIELDS.join()} FROM invoices WHERE tenant = ?`
const REVENUE = 'SELECT month, count(*) AS count, sum(total) AS total FROM invoices'
const BY_MONTH = { by: ['month'], sum: ['total'] } as const
const LONG = { timeoutMs: 600_000 } as const
const revenueRows = (groups: readonly { month: string; count: number; sum: { total: number } }[]): readonly Row[] =>
  groups.map(({ month, count, sum }) => ({ month, count, total: sum.total }))

const NEWEST: Pick<Query, 'skein' | 'sql'> = {
  async skein({ own }, day) {
    const paid = own.where({ status: 'paid', issued: lte(day as string) })
    return (await paid.orderBy('issued', 'desc').page({ limit: 50 })).records
  },
  sql: `${RECORDS} AND status = 'paid' AND issued <= ? ORDER BY issued DESC, id DESC LIMIT 50`,
}

export const QUERIES: readonly Query[] = [
  {
    title: 'revenue by month',
    isReport: true,
    isAfterWrites: true,
    draw: (draw) => newTax(draw, 5),
    skein: async ({ own }, tax) =>
      revenueRows(await own.where({ status: 'paid', tax: gte(tax as number) }).aggregate(BY_MONTH, LONG)),
    sql: `${REVENUE} WHERE tenant = ? AND status = 'paid' AND tax >= ? GROUP BY month ORDER BY month`,
  },
  {
    title: 'count without an index',
    isReport: true,
    isAfterWrites: true,
    draw: (draw) => newTax(draw, 20),
    skein: async ({ own }, tax) => counted(await own.where({ tax: gte(tax as number) }).count(LONG)),
    sql: countWhere('tax >= ?'),
  },
  {
    title: 'top 50 without an index',
    isReport: true,
    draw: (draw) => newTax(draw, 10),
    async skein({ own }, tax) {
      const taxed = own.where({ tax: gte(tax as number) })
      return (await taxed.orderBy('total', 'desc').page({ limit: 50, ...LONG })).records
    },
    sql: `${RECORDS} AND tax >= ? ORDER BY total DESC, id DESC LIMIT 50`,
  },
  { title: 'page of 50 by an index', draw: (draw) => newDay(draw, 600, 130), ...NEWEST },
  { title: 'the same page again', draw: () => dayOf(729), ...NEWEST },
  {
    title: 'count of a fifth by an index',
    draw: (draw) => newDay(draw, 0, 20),
    skein: async ({ own }, day) => counted(await own.where({ status: 'open', issued: gte(day as string) }).count(LONG)),
    sql: countWhere("status = 'open' AND issued >= ?"),
  },
  {
    title: 'count of one customer by an index',
    draw: customerOf,
    skein: async ({ own }, customer) => counted(await own.where({ customer: customer as string }).count()),
    sql: countWhere('customer = ?'),
  },
  {
    title: 'count without an index, in a transaction',
    fits: ({ each }) => each <= 10_000,
    draw: (draw) => newTax(draw, 20),
    skein: async ({ client, own }, tax) =>
      counted(await client.transact(async (tx) => tx.count(own.where({ tax: gte(tax as number) })))),
    sql: countWhere('tax >= ?'),
  },
  {
    title: 'revenue by month of all tenants',
    isAcross: true,
    fits: ({ tenants }) => tenants > 1,
    draw: (draw) => newTax(draw, 5),
    skein: async ({ all }, tax) =>
      revenueRows(
        await all
          .acrossTenants()
          .where({ tax: gte(tax as number) })
          .aggregate(BY_MONTH, LONG),
      ),
    sql: `${REVENUE} WHERE tax >= ? GROUP BY month ORDER BY month`,
  },
]
