/**
 * `npm run bench -- transactions`: transfers that read two balances and write both, through `client.transact` on one
 * embedded server, and at `SERIALIZABLE` on one PostgreSQL. Both fsync, and neither is replicated.
 */
import pg from 'pg'
import { Skein, type Client } from '../src/index.ts'
import { freePorts } from '../src/platform/world/node/index.ts'
import { startPostgres } from '../test/support/postgres.testkit.ts'
import { makeDirectory } from './cleanup.ts'
import { medianOf, pause, quantile } from './operations/row.ts'
import { tableOf } from './performance/page.ts'
import { CHECKPOINT_WAIT_MS, inTurns, ratioCell, shown, WRITE_ROUND_MS } from './performance/section.ts'

const IN_FLIGHT = 32
const ACCOUNTS = 10_000
const ROUNDS = 3
const SMOKE_SCALE = 1 / 10
const SERIALIZATION_FAILURE = '40001'
const MAX_BACKOFF_MS = 200

/** The payer has the lower number, so PostgreSQL locks rows in one order, and never waits out a deadlock. */
type Accounts = readonly [payer: number, payee: number]
type Transfer = (accounts: Accounts) => Promise<void>
/** It has one `Transfer` for each concurrent caller. */
type Bank = { readonly callers: readonly Transfer[]; readonly total: () => Promise<number> }
type Connection = InstanceType<typeof pg.Client>

const between = (from: number, to: number): number => from + Math.floor(Math.random() * (to - from))

const LOADS: Readonly<Record<string, () => Accounts>> = {
  'spread keys': () => [between(0, ACCOUNTS / 2), between(ACCOUNTS / 2, ACCOUNTS)],
  'one hot key': () => [0, between(1, ACCOUNTS)],
}

export async function benchTransactions(isSmoke: boolean): Promise<void> {
  const [port] = await freePorts(1)
  await using server = await Skein.start({ dataDirectory: makeDirectory('skein-bench-'), listen: `127.0.0.1:${port}` })
  const postgres = await startPostgres({ isDurable: true })
  const connections = Array.from({ length: IN_FLIGHT }, () => new pg.Client({ connectionString: postgres.url }))
  try {
    const banks = [await skeinBank(server.client), await postgresBank(connections)]
    const table = [['transfers', 'Skein', 'PostgreSQL', 'ratio']]
    for (const [load, draw] of Object.entries(LOADS)) {
      const measure = async (bank: Bank) => round(bank, draw, isSmoke ? SMOKE_SCALE : 1)
      await inTurns(banks, 1, measure)
      const samples = await inTurns(banks, isSmoke ? 1 : ROUNDS, measure)
      for (const figure of ['per second', 'p99 in ms'] as const) {
        const sides = samples.map((side) => side.map((sample) => sample[figure]))
        table.push([`${load}, ${figure}`, ...sides.map((side) => shown(medianOf(side))), ratioCell(sides)])
      }
    }
    for (const { total } of banks) if ((await total()) !== 0) throw new Error('the balances do not add up to 0')
    console.log(tableOf(table))
  } finally {
    await Promise.allSettled(connections.map(async (connection) => connection.end()))
    await postgres.close()
  }
}

async function round({ callers }: Bank, draw: () => Accounts, scale: number) {
  const latenciesMs: number[] = []
  const startMs = performance.now()
  const keepCalling = async (transfer: Transfer): Promise<void> => {
    while (performance.now() - startMs < WRITE_ROUND_MS * scale) {
      const calledMs = performance.now()
      await transfer(draw())
      latenciesMs.push(performance.now() - calledMs)
    }
  }
  await Promise.all(callers.map(keepCalling))
  const perSecond = (1_000 * latenciesMs.length) / (performance.now() - startMs)
  await pause(CHECKPOINT_WAIT_MS * scale)
  latenciesMs.sort((a, b) => a - b)
  return { 'per second': perSecond, 'p99 in ms': quantile(latenciesMs, 0.99) }
}

export function transferInSkein(client: Client): Transfer {
  const balances = client.with<number>({ prefix: 'balances/' })
  return async ([payer, payee]) =>
    client.transact(async (tx) => {
      const [debited = 0, credited = 0] = await tx.getMany(balances, [`${payer}`, `${payee}`])
      tx.do(balances.op.put(`${payer}`, debited - 1), balances.op.put(`${payee}`, credited + 1))
    })
}

async function skeinBank(client: Client): Promise<Bank> {
  const balances = client.with<number>({ prefix: 'balances/' })
  await client.writeMany(Array.from({ length: ACCOUNTS }, (_, id) => balances.op.put(`${id}`, 0)))
  const transfer = transferInSkein(client)
  return {
    callers: Array.from({ length: IN_FLIGHT }, () => transfer),
    total: async () => (await balances.scan().all()).reduce((sum, { value }) => sum + value, 0),
  }
}

async function postgresBank(connections: readonly Connection[]): Promise<Bank> {
  for (const connection of connections) await connection.connect()
  const admin = connections[0] as Connection
  await admin.query('CREATE TABLE accounts (id integer PRIMARY KEY, balance integer NOT NULL DEFAULT 0)')
  await admin.query(`INSERT INTO accounts (id) SELECT generate_series(0, ${ACCOUNTS - 1})`)
  await admin.query('ANALYZE accounts')
  return {
    callers: connections.map((connection) => async (accounts) => transferInPostgres(connection, accounts)),
    total: async () => Number((await admin.query('SELECT sum(balance) FROM accounts')).rows[0]?.['sum']),
  }
}

/** Two round trips for each attempt, as in Skein. */
export async function transferInPostgres(connection: Connection, [payer, payee]: Accounts): Promise<void> {
  const select = `SELECT balance FROM accounts WHERE id IN (${payer}, ${payee}) ORDER BY id`
  const update = (id: number, balance: number): string => `UPDATE accounts SET balance = ${balance} WHERE id = ${id}`
  for (let conflicts = 0; ; conflicts++) {
    try {
      // Several statements yield a list of results.
      const results = [await connection.query(`BEGIN ISOLATION LEVEL SERIALIZABLE; ${select}`)].flat()
      const [debited = 0, credited = 0] = results.flatMap(({ rows }) => rows.map((row) => Number(row['balance'])))
      await connection.query(`${update(payer, debited - 1)}; ${update(payee, credited + 1)}; COMMIT`)
      return
    } catch (error) {
      if (!(error instanceof pg.DatabaseError) || error.code !== SERIALIZATION_FAILURE) throw error
      await connection.query('ROLLBACK')
      await pause(Math.random() * Math.min(MAX_BACKOFF_MS, 2 ** conflicts))
    }
  }
}
