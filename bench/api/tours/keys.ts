/** The tours of keys, their history, transactions, and the locks and limits that are built on them. */
import { promisify } from 'node:util'
import session from 'express-session'
import { sessionStore } from '../../../src/index.ts'
import { redisSide } from '../../applications/redis-side.ts'
import { LIMIT, LOCK_SECONDS, SESSION_SECONDS } from '../../applications/side.ts'
import { transferInPostgres, transferInSkein } from '../../transactions.ts'
import { RateLimiterRedis } from 'rate-limiter-flexible'
import { CODEC, decode, encode, PREFIX, storeTickets, ticketsOf } from '../tickets.ts'
import { countOf, each, type Connection, type Tour } from '../tour.ts'

const LONE_PUTS = 200

export const KEYS: Tour = {
  name: 'keys',
  guides: ['key-value'],
  size: 200,
  async client({ client, size, read, write }) {
    const tickets = ticketsOf(size)
    const some = tickets.slice(0, LONE_PUTS)
    const view = client.with({ prefix: PREFIX, codec: CODEC })
    await write('writeMany', size, async () => void (await storeTickets(client, tickets)))
    await read('lone get', size, () => each(tickets, ({ id }) => view.get(id), 1))
    await read('getMany', size, async () => (await view.getMany(tickets.map(({ id }) => id))).length)
    await read('scan', size, () => countOf(view.scan()))
    await write('lone put', some.length, () => each(some, (ticket) => view.put(ticket.id, ticket), 1))
    await write('update', size, () => each(tickets, ({ id }) => view.update(id, (old) => old && { ...old, cents: 0 })))
    await write('put with a TTL', size, () => each(tickets, (one) => view.put(one.id, one, { ttlSeconds: 600 })))
    await write('deleteMany', size, async () => void (await view.deleteMany({ prefix: '' })))
  },
  async command({ client, size, read, write, skein }) {
    await storeTickets(client, ticketsOf(size))
    await write('lone put', 1, async () => void (await skein('put', 'key', 'value')))
    await read('lone get', 1, async () => void (await skein('get', 'key')))
    await read('scan', size, async () => void (await skein('get', PREFIX, '--prefix')))
    await write('deleteMany', size, async () => void (await skein('del', PREFIX, '--prefix', '--batches')))
  },
  async SQLite({ size, read, write }, database) {
    const tickets = ticketsOf(size)
    const some = tickets.slice(0, LONE_PUTS)
    database.exec('CREATE TABLE tickets (id PRIMARY KEY, v)')
    const put = database.prepare('INSERT OR REPLACE INTO tickets VALUES (?, ?)')
    const get = database.prepare('SELECT v FROM tickets WHERE id = ?')
    const all = database.prepare('SELECT v FROM tickets ORDER BY id')
    await write('writeMany', size, () => {
      database.exec('BEGIN')
      for (const ticket of tickets) put.run(ticket.id, encode(ticket))
      database.exec('COMMIT')
    })
    await read('lone get', size, () => each(tickets, ({ id }) => decode(get.get(id)?.['v']), 1))
    await read('getMany', size, () => tickets.map(({ id }) => decode(get.get(id)?.['v'])).length)
    await read('scan', size, () => all.all().map(({ v }) => decode(v)).length)
    await write('lone put', some.length, () => each(some, (ticket) => put.run(ticket.id, encode(ticket)), 1))
    await write('update', size, () =>
      each(tickets, ({ id }) => put.run(id, encode({ ...decode(get.get(id)?.['v']), cents: 0 }))),
    )
    await write('deleteMany', size, () => database.exec('DELETE FROM tickets WHERE id IS NOT NULL'))
  },
  async Redis({ size, write }, redis) {
    await write('put with a TTL', size, () => each(ticketsOf(size), (one) => redis.set(one.id, encode(one), 'EX', 600)))
  },
}

export const HISTORY: Tour = {
  name: 'history',
  guides: ['key-value', 'undo'],
  size: 200,
  async client({ client, size, read, write }) {
    const view = await storeTickets(client, ticketsOf(size))
    const { revision } = await client.put('mark', '')
    await read('watch from the start', size, async () => {
      let seen = 0
      for await (const { events } of view.watch({ startRevision: 1 })) if ((seen += events.length) === size) break
    })
    await read('history', size, () => countOf(client.history({ prefix: PREFIX })))
    await view.deleteMany({ prefix: '' })
    await write('undo', size, async () => void (await client.undo({ prefix: PREFIX, revision })))
  },
  async command({ client, size, read, write, skein }) {
    const view = await storeTickets(client, ticketsOf(size))
    const { revision } = await client.put('mark', '')
    await read('history', size, async () => void (await skein('log', PREFIX, '--prefix')))
    await view.deleteMany({ prefix: '' })
    await write('undo', size, async () => void (await skein('undo', '--prefix', PREFIX, '--to-rev', `${revision}`)))
  },
}

/** Each pair of accounts is a transfer. */
function transfersOf(size: number) {
  const spread = Array.from({ length: size }, (_, n) => [2 * n, 2 * n + 1] as const)
  return { spread, hot: spread.map(([, payee]) => [0, payee] as const) }
}

export const TRANSACTIONS: Tour = {
  name: 'transactions',
  guides: ['transactions', 'modelling'],
  size: 100,
  async client({ client, size, write }) {
    const { spread, hot } = transfersOf(size)
    const transfer = transferInSkein(client)
    await write('spread keys', size, () => each(spread, transfer))
    await write('a hot key', size, () => each(hot, transfer))
    await write('a hot key, all at once', size, () => each(hot, transfer, size))
  },
  async PostgreSQL({ size, write }, connections) {
    const { spread, hot } = transfersOf(size)
    await connections[0]?.query(`CREATE TABLE accounts (id integer PRIMARY KEY, balance integer NOT NULL DEFAULT 0);
      INSERT INTO accounts (id) SELECT generate_series(0, ${2 * size}); ANALYZE accounts`)
    const transfer = (accounts: readonly [number, number], caller: number): Promise<void> =>
      transferInPostgres(connections[caller] as Connection, accounts)
    await write('spread keys', size, () => each(spread, transfer))
    await write('a hot key', size, () => each(hot, transfer))
  },
}

export const COORDINATION: Tour = {
  name: 'coordination',
  guides: ['locks', 'rate-limits', 'frameworks'],
  size: 50,
  async client({ client, size, write }) {
    const tickets = ticketsOf(size)
    const lock = async (name: string) => (await client.lock(name, { ttlSeconds: LOCK_SECONDS })).release()
    const limiter = client.rateLimiter('requests', { limit: LIMIT.calls, windowMs: LIMIT.seconds * 1_000 })
    const store = sessionStore(session.Store, client)
    const [load, save] = [promisify(store.get.bind(store)), promisify(store.set.bind(store))]
    const cookie = { originalMaxAge: SESSION_SECONDS * 1_000 }
    await write('lock', size, () => each(tickets, ({ id }) => lock(id)))
    await write('one lock, all at once', size, () => each(tickets, () => lock('hot'), size))
    await write('election', size, () =>
      each(tickets, async ({ id }) => (await client.election(id).campaign('me')).resign()),
    )
    await write('rate limit', size, () => each(tickets, ({ company }) => limiter.take(company)))
    await write('counter', size, () => each(tickets, ({ company }) => client.counter(company).add()))
    await write('session', size, () =>
      each(tickets, (one) => save(one.id, { ...one, cookie }).then(() => load(one.id))),
    )
  },
  async Redis({ size, write }, redis) {
    const tickets = ticketsOf(size)
    const side = redisSide(redis.options.port ?? 0)
    const limiter = new RateLimiterRedis({ storeClient: redis, points: LIMIT.calls, duration: LIMIT.seconds })
    await write('lock', size, () => each(tickets, side.lockAndRelease))
    await write('rate limit', size, () => each(tickets, ({ company }) => limiter.consume(company)))
    await write('counter', size, () => each(tickets, ({ company }) => redis.incr(company)))
    await write('session', size, () =>
      each(tickets, async (one) => {
        await redis.set(one.id, JSON.stringify(one), 'EX', SESSION_SECONDS)
        JSON.parse((await redis.get(one.id)) ?? '')
      }),
    )
    side.close()
  },
}
