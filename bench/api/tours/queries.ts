/** The tours of indexes, text search and tables. */
import { join } from 'node:path'
import { gte, lower, words, type Client } from '../../../src/index.ts'
import type { Sqlite } from '../../node-sqlite.ts'
import { pause } from '../../operations/row.ts'
import {
  CODEC,
  decode,
  encode,
  LARGEST_TENANT,
  PREFIX,
  storeTickets,
  TICKET,
  ticketsOf,
  wordOf,
  type Ticket,
} from '../tickets.ts'
import { each, QUERIES, repeat, type Connection, type Tour, type Walk } from '../tour.ts'

/** Small enough that the smaller input fills it. */
const PAGE = 10
const REPORTS = 5
const COMMON_WORD = wordOf(2)
const OPEN = { company: LARGEST_TENANT, status: 'open' } as const

export const INDEXES: Tour = {
  name: 'indexes',
  guides: ['indexes', 'live'],
  size: 300,
  async client({ client, size, read, write }) {
    const tickets = ticketsOf(size)
    const view = await storeTickets(client, tickets)
    const index = view.index(['company', 'status', 'createdMs'])
    const open = index.where(OPEN)
    const users = client.with({ prefix: 'users/', codec: CODEC, unique: [[lower('email')]] })
    await write('build', size, () => index.build())
    await write('put', size, () => each(tickets, (one) => view.put(one.id, { ...one, createdMs: one.createdMs + 1 })))
    await read('page', QUERIES, () =>
      repeat(QUERIES, async () => (await open.page({ limit: PAGE })).entries.map(({ key }) => key)),
    )
    await read('count', size, () => open.count())
    await write('put with a unique field', size, () => each(tickets, (one) => users.put(one.id, one)))
    await write('a change of a live query', PAGE, async () => {
      let left = PAGE
      for await (const _ of open.follow({ limit: PAGE, count: true })) {
        if (left-- === 0) break
        await view.put(`new ${left}`, { ...(tickets[0] as Ticket), ...OPEN, createdMs: left })
      }
    })
  },
  async command({ client, size, read, write, skein }) {
    await storeTickets(client, ticketsOf(size))
    const index = [PREFIX, 'company,status,createdMs']
    await write('build', size, async () => void (await skein('index', 'build', ...index)))
    await read('page', 1, async () => void (await skein('index', 'query', ...index, '--limit', `${PAGE}`)))
  },
  async PostgreSQL({ size, read, write }, connections) {
    const tickets = ticketsOf(size)
    const query = async (name: string, text: string, values: unknown[] = [], caller = 0) =>
      (await (connections[caller] as Connection).query({ name, text, values })).rows
    const put = (table: string) => (ticket: Ticket, caller: number) => {
      const text = `INSERT INTO ${table} VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET v = excluded.v`
      return query(table, text, [ticket.id, encode(ticket)], caller)
    }
    await connections[0]?.query(`CREATE TABLE tickets (id text PRIMARY KEY, v jsonb);
      CREATE TABLE users (id text PRIMARY KEY, v jsonb); CREATE UNIQUE INDEX ON users (lower(v->>'email'))`)
    await each(tickets, put('tickets'))
    const created = `((v->>'createdMs')::bigint)`
    const open = `FROM tickets WHERE v->>'company' = '${OPEN.company}' AND v->>'status' = 'open'`
    await write('build', size, async () => {
      await query('build', `CREATE INDEX ON tickets ((v->>'company'), (v->>'status'), ${created})`)
    })
    await query('analyze', 'ANALYZE tickets')
    await write('put', size, () =>
      each(tickets, (one, caller) => put('tickets')({ ...one, createdMs: one.createdMs + 1 }, caller)),
    )
    const page = `SELECT v ${open} ORDER BY ${created} LIMIT ${PAGE}`
    await read('page', QUERIES, () =>
      repeat(QUERIES, async () => (await query('page', page)).map(({ v }) => TICKET.parse(v).id)),
    )
    await read('count', size, async () => Number((await query('count', `SELECT count(*) n ${open}`))[0]?.['n']))
    await write('put with a unique field', size, () => each(tickets, put('users')))
  },
}

export const SEARCH: Tour = {
  name: 'search',
  guides: ['search'],
  size: 150,
  async client({ client, size, read, write }) {
    const tickets = ticketsOf(size)
    const some = tickets.slice(0, QUERIES)
    const view = await storeTickets(client, tickets)
    const index = view.index([words(['title', 'body']), 'createdMs'])
    const found = index.where().search(COMMON_WORD)
    await write('build', size, () => index.build())
    await read('newest matches', QUERIES, () =>
      repeat(QUERIES, async () => (await found.page({ limit: PAGE, reverse: true })).entries.length),
    )
    await read('best matches', PAGE, () => repeat(PAGE, async () => (await found.best({ limit: PAGE })).length))
    await write('lone insert', some.length, () => each(some, (one) => view.put(`new ${one.id}`, one), 1))
  },
  async SQLite({ size, read, write }, database) {
    const tickets = ticketsOf(size)
    const some = tickets.slice(0, QUERIES)
    database.exec(`CREATE TABLE tickets (id PRIMARY KEY, v); ${TEXT_INDEX}; BEGIN`)
    const insert = database.prepare('INSERT INTO tickets VALUES (?, ?)')
    for (const ticket of tickets) insert.run(ticket.id, encode(ticket))
    database.exec('COMMIT')
    await write('build', size, () =>
      database.exec("INSERT INTO words (rowid, title, body) SELECT rowid, v->>'title', v->>'body' FROM tickets"),
    )
    const matches = (order: string): (() => number) => {
      const found = `SELECT rowid FROM words('${COMMON_WORD}*') ORDER BY ${order} LIMIT ${PAGE}`
      const statement = database.prepare(`SELECT v FROM tickets WHERE rowid IN (${found})`)
      return () => statement.all().map(({ v }) => decode(v)).length
    }
    await read('newest matches', QUERIES, () => repeat(QUERIES, matches('rowid DESC')))
    await read('best matches', PAGE, () => repeat(PAGE, matches('rank')))
    database.exec(TEXT_TRIGGERS)
    await write('lone insert', some.length, () => each(some, (one) => insert.run(`new ${one.id}`, encode(one)), 1))
  },
}

const TEXT_INDEX = "CREATE VIRTUAL TABLE words USING fts5(title, body, content = '')"
const TEXT_TRIGGERS = `CREATE TRIGGER added AFTER INSERT ON tickets BEGIN
    INSERT INTO words (rowid, title, body) VALUES (new.rowid, new.v->>'title', new.v->>'body'); END;
  CREATE TRIGGER removed AFTER DELETE ON tickets BEGIN
    INSERT INTO words (words, rowid, title, body) VALUES ('delete', old.rowid, old.v->>'title', old.v->>'body'); END`

async function declareTable(client: Client, name: string) {
  const indexes = [['status', 'createdMs']] as const
  const table = client.table(name, { schema: TICKET, perTenant: true, indexes, search: ['title', 'body'] })
  await table.of(LARGEST_TENANT).count()
  while ((await client.indexes()).some(({ state }) => state !== 'ready')) await pause(5)
  return table
}

function byTenant(tickets: readonly Ticket[]): readonly (readonly [string, Ticket[]])[] {
  const groups = new Map<string, Ticket[]>(tickets.map(({ company }) => [company, []]))
  for (const ticket of tickets) groups.get(ticket.company)?.push(ticket)
  return [...groups]
}

export const TABLES: Tour = {
  name: 'tables',
  guides: ['tables', 'reports', 'schema-changes', 'import-export'],
  size: 200,
  async client({ client, size, read, write }) {
    const tickets = ticketsOf(size)
    const table = await declareTable(client, 'tickets')
    const mine = table.of(LARGEST_TENANT)
    const some = tickets.filter(({ company }) => company === LARGEST_TENANT).slice(0, QUERIES)
    const open = mine.where({ status: 'open' }).orderBy('createdMs', 'desc')
    await write('insertMany', size, () => each(byTenant(tickets), ([tenant, own]) => table.of(tenant).insertMany(own)))
    await write('lone patch', some.length, () => each(some, ({ id }) => mine.patch(id, { cents: 1 }), 1))
    await read('page', QUERIES, () =>
      repeat(QUERIES, async () => (await open.page({ limit: PAGE })).records.map(({ id }) => id)),
    )
    await read('count without an index', (REPORTS * size) / 2, () =>
      repeat(REPORTS, (n) => mine.where({ cents: gte(50_000 + n) }).count()),
    )
    await read('sums of all tenants', REPORTS * size, () =>
      repeat(REPORTS, async () =>
        (await table.acrossTenants().aggregate({ by: ['month'], sum: ['cents'] })).map(({ sum }) => sum.cents),
      ),
    )
    await write('migrate', size, async () => {
      const odd = { name: 'cents', fields: ['cents'], up: (old: Ticket) => ({ ...old, cents: old.cents | 1 }) }
      await client.table('tickets', { schema: TICKET, perTenant: true, migrations: [odd] }).migrated()
    })
    await write('delete a tenant', size / 2, () => client.tenant(LARGEST_TENANT).delete())
  },
  async command({ client, size, read, write, skein, directory }) {
    const table = await declareTable(client, 'tickets')
    await declareTable(client, 'copies')
    await each(byTenant(ticketsOf(size)), ([tenant, own]) => table.of(tenant).insertMany(own))
    const file = join(directory, 'tickets.jsonl')
    const query = ['table', 'query', 'tickets', '--group-by', 'month', '--sum', 'cents']
    await read('sums of all tenants', size, async () => void (await skein(...query)))
    await read('export', size, async () => void (await skein('export', 'tickets', '--to', file)))
    await write('import', size, async () => void (await skein('import', 'copies', file)))
  },
  SQLite: tablesInSqlite,
}

async function tablesInSqlite({ size, read, write }: Walk, database: Sqlite): Promise<void> {
  const tickets = ticketsOf(size)
  const some = tickets.filter(({ company }) => company === LARGEST_TENANT).slice(0, QUERIES)
  database.exec(`CREATE TABLE tickets (tenant, id, v, PRIMARY KEY (tenant, id)); ${TEXT_INDEX}; ${TEXT_TRIGGERS};
    CREATE INDEX by_status ON tickets (tenant, v->>'status', v->>'createdMs')`)
  const mine = `FROM tickets WHERE tenant = '${LARGEST_TENANT}'`
  const insert = database.prepare('INSERT INTO tickets VALUES (?, ?, ?)')
  const get = database.prepare(`SELECT v ${mine} AND id = ?`)
  const update = database.prepare('UPDATE tickets SET v = ? WHERE tenant = ? AND id = ?')
  const page = database.prepare(
    `SELECT v ${mine} AND v->>'status' = 'open' ORDER BY v->>'createdMs' DESC LIMIT ${PAGE}`,
  )
  const count = database.prepare(`SELECT count(*) n ${mine} AND v->>'cents' >= ?`)
  const sums = database.prepare("SELECT sum(v->>'cents') n FROM tickets GROUP BY v->>'month'")
  const change = (ticket: Ticket, cents: number) => update.run(encode({ ...ticket, cents }), ticket.company, ticket.id)
  const atomically = (work: () => void): void => {
    database.exec('BEGIN')
    work()
    database.exec('COMMIT')
  }
  await write('insertMany', size, () =>
    each(byTenant(tickets), ([tenant, own]) =>
      atomically(() => own.forEach((ticket) => insert.run(tenant, ticket.id, encode(ticket)))),
    ),
  )
  await write('lone patch', some.length, () => each(some, ({ id }) => change(decode(get.get(id)?.['v']), 1), 1))
  await read('page', QUERIES, () => repeat(QUERIES, () => page.all().map(({ v }) => decode(v).id)))
  await read('count without an index', (REPORTS * size) / 2, () => repeat(REPORTS, (n) => count.get(50_000 + n)?.['n']))
  await read('sums of all tenants', REPORTS * size, () => repeat(REPORTS, () => sums.all().map(({ n }) => n)))
  await write('migrate', size, () =>
    atomically(() => {
      const all = database.prepare('SELECT v FROM tickets').all()
      for (const ticket of all.map(({ v }) => decode(v))) if (ticket.cents % 2 === 0) change(ticket, ticket.cents | 1)
    }),
  )
  await write('delete a tenant', size / 2, () => database.exec(`DELETE ${mine}`))
}
