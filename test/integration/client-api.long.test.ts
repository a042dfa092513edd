/**
 * Tests the client API over real sockets, with equal results on Skein and etcd: scans, transactions, codecs and abort
 * signals.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { after, before, describe, test } from 'node:test'
import { SkeinError, text, utf8 } from '../../src/platform/base/index.ts'
import {
  codecs,
  connectClient,
  type Client,
  type Codec,
  type Comparison,
  type Entry,
  type Tx,
} from '../../src/client/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { startCluster, type TestCluster } from '../support/cluster.testkit.ts'
import { testScenarios, testScenariosOnEtcd } from '../support/scenarios.testkit.ts'

type User = { readonly name: string; readonly balance: number }
const user = (name: string, balance: number): User => ({ name, balance })
const views = (client: Client, prefix: string) => ({
  users: client.with({ codec: codecs.json<User>(), prefix: `${prefix}user/` }),
  notes: client.with({ codec: codecs.text, prefix: `${prefix}note/` }),
})
const shown = (entries: readonly Entry<unknown>[]): string[] =>
  entries.map(({ key, value }) => `${key}=${JSON.stringify(value)}`)

async function errorOf(call: () => unknown): Promise<SkeinError> {
  try {
    await call()
  } catch (error) {
    if (error instanceof SkeinError) return error
    throw error
  }
  throw new Error('it did not fail')
}

/** A text codec that rejects one word in each direction. */
const picky: Codec<string> = {
  name: 'picky',
  encode(value) {
    if (value === 'bad') throw new RangeError('no bad words')
    return utf8(value)
  },
  decode(raw) {
    if (text(raw) === 'BAD') throw new RangeError('what is this')
    return text(raw)
  },
}

/** A transaction function may not write directly, so its rival runs outside its context. */
const asRival = AsyncLocalStorage.snapshot()

const STORIES: Readonly<Record<string, (client: Client) => Promise<unknown>>> = {
  'a scan is of one revision, each key once and in order, whatever is written meanwhile': async (client) => {
    const view = client.with({ codec: codecs.text, prefix: 'scan/' })
    const key = (i: number): string => String(i).padStart(4, '0')
    for (let i = 0; i < 250; i += 50) {
      const puts = Array.from({ length: 50 }, (_, of) => view.op.put(key(i + of), `${i + of}`))
      await client
        .txn()
        .do(...puts)
        .commit()
    }
    const scan = view.scan({ pageSize: 40 })
    const seen: string[] = []
    const pages: number[] = []
    for await (const page of scan.pages()) {
      pages.push(page.length)
      seen.push(...page.map((entry) => `${entry.key}=${entry.value}`))
      // Change the keys that the scan has not read yet: delete some, overwrite one and add one.
      await view.deleteRange({ from: '0100', to: '0200' })
      await view.put('0240', 'late')
      await view.put('9999', 'later')
    }
    const expected = Array.from({ length: 250 }, (_, i) => `${key(i)}=${i}`)
    assert.deepEqual(seen, expected)
    const again = await scan.all()
    assert.equal(again.length, 250, 'the same revision a second time')
    const few = await view.scan({ limit: 7, from: '0003' }).all()
    const raw: string[] = []
    for await (const kv of client.scan({ prefix: 'scan/024', keysOnly: true })) raw.push(text(kv.key) + kv.value.length)
    return [pages, shown(few), (await view.scan().all()).length, raw]
  },
  'pages hold about a megabyte, so a range of large values takes many': async (client) => {
    const view = client.with({ codec: codecs.bytes, prefix: 'large/' })
    for (let i = 0; i < 200; i++) await view.put(`${i + 100}`, new Uint8Array(20_000))
    const pages: number[] = []
    for await (const page of view.scan().pages()) pages.push(page.length)
    await view.deleteRange({})
    return pages
  },
  'a range that is compacted while it is read says so and gives no mixture': async (client) => {
    const view = client.with({ codec: codecs.text, prefix: 'gone/' })
    for (let i = 0; i < 6; i++) await view.put(`${i}`, 'old')
    const error = await errorOf(async () => {
      for await (const page of view.scan({ pageSize: 2 }).pages()) {
        assert.ok(page.every(({ value }) => value === 'old'))
        const { revision } = await view.put('5', 'new')
        await client.compact(revision)
      }
    })
    return error.code
  },
  'transactions: if, do, else, over two views, with results of their types': async (client) => {
    const { users, notes } = views(client, 'txn/')
    await users.put('ann', user('Ann', 100))
    await users.put('bob', user('Bob', 20))
    const [ann, bob] = [await users.get('ann'), await users.get('bob')]
    assert.ok(ann && bob)
    const transfer = async () =>
      client
        .txn()
        .if(users.when('ann').unchangedSince(ann), users.when('bob').unchangedSince(bob), notes.when('1').missing())
        .do(
          users.op.put('ann', user('Ann', ann.value.balance - 30), { previous: true }),
          users.op.put('bob', user('Bob', bob.value.balance + 30)),
          notes.op.put('1', 'thirty from Ann to Bob'),
          users.op.list({ keysOnly: false }),
        )
        .else(users.op.get('ann'), notes.op.get('1'), notes.op.delete('1', { previous: true }))
        .commit()
    const first = await transfer()
    assert.ok(first.succeeded)
    const [put, , , list] = first.results
    const balance: number | undefined = put.previous?.value.balance
    const second = await transfer()
    assert.ok(!second.succeeded)
    const [found, note, deletion] = second.results
    const name: string | undefined = found?.value.name
    return [balance, shown(list.entries), list.count, name, note?.value, deletion.deleted, shown(deletion.previous)]
  },
  'a write is told alike by the client and by a view, and takes a lease or its id': async (client) => {
    const { notes } = views(client, 'alike/')
    const lease = await client.grantLease(60)
    const first = await client.put('alike/note/a', '1', { lease })
    const second = await notes.put('b', '2', { lease })
    const attached = await lease.timeToLive({ keys: true })
    const third = await client.deleteRange({ prefix: 'alike/note/a' })
    const deletion = await client.txn().do(notes.op.delete('b')).commit()
    assert.ok(deletion.succeeded)
    await lease.revoke()
    const revisions = [second, third, deletion].map(({ revision }) => revision - first.revision)
    return [revisions, first.header?.revision === first.revision, attached?.keys.length, ...deletion.results]
  },
  'transactions: every comparison, and one within another': async (client) => {
    const notes = client.with({ codec: codecs.text, prefix: 'compare/' })
    await notes.put('a', 'm')
    const entry = await notes.get('a')
    assert.ok(entry)
    const { value, version, createRevision, modRevision, lease, ...when } = notes.when('a')
    const holds = async (...of: readonly Comparison[]): Promise<boolean> =>
      (
        await client
          .txn()
          .if(...of)
          .commit()
      ).succeeded
    const told = [
      [await holds(when.exists()), await holds(when.missing()), await holds(notes.when('b').missing())],
      [
        await holds(value.equals('m')),
        await holds(value.notEquals('m')),
        await holds(notes.when('b').value.equals('')),
      ],
      [await holds(value.greaterThan('l')), await holds(value.lessThan('l')), await holds(version.equals(1))],
      [await holds(createRevision.equals(entry.createRevision)), await holds(modRevision.lessThan(entry.modRevision))],
      [await holds(lease.equals(0n)), await holds(lease.greaterThan(0n))],
      [await holds(when.unchangedSince(entry), notes.when('b').unchangedSince(undefined))],
    ]
    const inner = client.txn().if(when.missing()).else(notes.op.get('a'), notes.op.put('b', 'inner'))
    const outer = await client.txn().do(inner.nested(), notes.op.get('b')).commit()
    assert.ok(outer.succeeded)
    const [nested, b] = outer.results
    assert.ok(!nested.succeeded)
    return [told, nested.results[0]?.value, b?.value]
  },
  'what a transaction may not hold is refused, and nothing is written': async (client) => {
    const notes = client.with({ codec: codecs.text, prefix: 'refused/' })
    const twice = await errorOf(async () => client.txn().do(notes.op.put('a', '1'), notes.op.put('a', '2')).commit())
    const many = Array.from({ length: 3_000 }, (_, i) => notes.op.put(`${i}`, 'x'))
    const tooMany = await errorOf(async () =>
      client
        .txn()
        .do(...many)
        .commit(),
    )
    return [twice.code, tooMany.code, (await notes.scan().all()).length]
  },
  'a codec that throws: the error names key and codec, and nothing is lost': async (client) => {
    const raw = client.with({ codec: codecs.text, prefix: 'picky/' })
    const view = client.with({ codec: picky, prefix: 'picky/' })
    const refused = await errorOf(async () => view.put('a', 'bad'))
    assert.ok(refused.cause instanceof RangeError)
    await assert.rejects(async () => client.txn().do(view.op.put('a', 'bad')).commit(), { code: 'codec-failed' })
    assert.equal(await view.get('a'), undefined)
    for (const [key, value] of Object.entries({ a: '1', b: 'BAD', c: '3' })) await raw.put(key, value)
    const told: string[] = []
    for (const entry of await view.scan().all())
      told.push(entry.key === 'b' ? `${(await errorOf(() => entry.value)).code} ${text(entry.bytes)}` : entry.value)
    const entry = await view.get('b')
    const error = await errorOf(() => entry?.value)
    assert.match(error.message, /picky cannot decode the value of "picky\/b": what is this/)
    const outcome = await client.txn().do(view.op.get('b'), view.op.get('c')).commit()
    assert.ok(outcome.succeeded)
    // A watch also delivers an entry that the codec cannot decode, and continues after it.
    const watch = view.watch({ startRevision: (entry?.modRevision ?? 0) - 1 })
    const watched: string[] = []
    for await (const { events } of watch) {
      for (const { entry: of } of events) watched.push(of.key === 'b' ? text(of.bytes) : of.value)
      if (watched.length === 3) break
    }
    const kept = await errorOf(async () => view.update('b', () => 'x'))
    return [
      refused.code,
      refused.details['key'],
      refused.details['codec'],
      told,
      outcome.results[1]?.value,
      watched,
      kept.code,
    ]
  },
  'JSON that is none, and what JSON cannot say': async (client) => {
    const json = client.with({ codec: codecs.json(), prefix: 'json/' })
    await client.put('json/a', '{')
    await client.put('json/b', new Uint8Array([0xff]))
    const [a, b] = [await json.get('a'), await json.get('b')]
    const codes = [await errorOf(() => a?.value), await errorOf(() => b?.value)].map(({ code }) => code)
    const nothing = await errorOf(async () => json.put('c', undefined))
    await json.put('d', { deep: [1, null, 'ü'] })
    return [codes, nothing.code, (await json.get('d'))?.value]
  },
  'transact: a hot key, and a range with a phantom': async (client) => {
    const seats = client.with<number>({ prefix: 'seat/' })
    const next = async (tx: Tx): Promise<void> => tx.do(seats.op.put('n', ((await tx.get(seats, 'n')) ?? 0) + 1))
    await Promise.all(Array.from({ length: 12 }, async () => client.transact(next)))
    await client.transact(async (tx) => {
      const { length } = await tx.range(seats, { reverse: true, limit: 5 })
      if (length === 1) await asRival(async () => seats.put('phantom', 0))
      tx.do(seats.op.put('counted', length))
    })
    return [(await seats.get('counted'))?.value, (await seats.get('n'))?.value]
  },
  'update: many at once, none lost': async (client) => {
    const counts = client.with({ codec: codecs.json<number>(), prefix: 'count/' })
    const add = async (): Promise<unknown> => counts.update('n', (n = 0) => n + 1, { attempts: 100 })
    await Promise.all(Array.from({ length: 12 }, add))
    const { value } = await counts.update('n', () => undefined)
    const contended = await errorOf(async () => {
      await counts.update('n', (n = 0) => (void client.put('count/n', `${n}`), n + 1), { attempts: 1 })
      // The competing write may arrive after the first attempt of one update. Then it arrives before that of the next
      // one.
      for (;;) await counts.update('n', (n = 0) => (void client.put('count/n', `${n}`), n + 1), { attempts: 1 })
    })
    return [value, contended.code, contended.retryable]
  },
  'a view of everything, from and to, and deletion': async (client) => {
    const view = client.with({ codec: codecs.text, prefix: 'part/' })
    for (const key of ['a', 'b', 'ba', 'c']) await view.put(key, key)
    const all = client.with({ codec: codecs.text })
    return [
      shown(await view.scan({ prefix: 'b' }).all()),
      shown(await view.scan({ from: 'b', to: 'c' }).all()),
      shown(await all.scan({ prefix: 'part/c' }).all()),
      await view.delete('a'),
      await view.delete('a'),
      await client.delete('part/b'),
      await view.deleteRange({ from: 'b' }),
      (await view.scan().all()).length,
    ]
  },
  'watches through a view, many on one client': async (client) => {
    const { users, notes } = views(client, 'watch/')
    const watches = Array.from({ length: 50 }, (_, i) => users.watch({ key: `u${i}`, prevKv: true }))
    const all = notes.watch()
    await Promise.all([...watches, all].map(async ({ started }) => started))
    for (let i = 0; i < 50; i++) {
      await users.put(`u${i}`, user('x', i))
      await users.put(`u${i}`, user('x', i + 1))
    }
    const seen = await Promise.all(
      watches.map(async (watch) => {
        const told: string[] = []
        for await (const { events } of watch) {
          for (const { type, entry, previous } of events)
            told.push(`${type} ${entry.key} ${entry.value.balance} ${previous?.value.balance}`)
          if (told.length === 2) return told
        }
        return told
      }),
    )
    assert.deepEqual(
      seen,
      Array.from({ length: 50 }, (_, i) => [`put u${i} ${i} undefined`, `put u${i} ${i + 1} ${i}`]),
    )
    // The watches that were closed must not affect the others.
    await notes.put('n', '1')
    await notes.delete('n')
    const told: string[] = []
    for await (const { events } of all) {
      told.push(...events.map(({ type, entry }) => `${type} ${entry.key}`))
      if (told.length === 2) break
    }
    return told
  },
  'a signal ends a call, a scan and a watch, and says what became of it': async (client) => {
    const controller = new AbortController()
    const why = new Error('enough')
    const { signal } = controller
    const watch = client.watch({ key: 'signal', signal })
    await watch.started
    const next = watch[Symbol.asyncIterator]().next()
    controller.abort(why)
    const errors = [
      await errorOf(async () => next),
      await errorOf(async () => client.get('signal', { signal })),
      await errorOf(async () => client.put('signal', '1', { signal })),
      await errorOf(async () => client.scan({ prefix: 'signal', signal }).all()),
      await errorOf(async () => client.watch({ key: 'signal', signal }).started),
    ]
    assert.ok(errors.every(({ cause }) => cause === why))
    return [errors.map(({ code }) => code), await client.get('signal')]
  },
}

const EXPECTED: Readonly<Record<string, unknown>> = {
  'a scan is of one revision, each key once and in order, whatever is written meanwhile': [
    [40, 40, 40, 40, 40, 40, 10],
    ['0003="3"', '0004="4"', '0005="5"', '0006="6"', '0007="7"', '0008="8"', '0009="9"'],
    151,
    [
      'scan/02400',
      'scan/02410',
      'scan/02420',
      'scan/02430',
      'scan/02440',
      'scan/02450',
      'scan/02460',
      'scan/02470',
    ].concat(['scan/02480', 'scan/02490']),
  ],
  'pages hold about a megabyte, so a range of large values takes many': [100, 52, 48],
  'a range that is compacted while it is read says so and gives no mixture': 'compacted',
  'transactions: if, do, else, over two views, with results of their types': [
    100,
    ['ann={"name":"Ann","balance":70}', 'bob={"name":"Bob","balance":50}'],
    2,
    'Ann',
    'thirty from Ann to Bob',
    1,
    ['1="thirty from Ann to Bob"'],
  ],
  'a write is told alike by the client and by a view, and takes a lease or its id': [
    [1, 2, 3],
    true,
    2,
    { deleted: 1, previous: [] },
  ],
  'transactions: every comparison, and one within another': [
    [[true, false, true], [true, false, false], [true, false, true], [true, false], [true, false], [true]],
    'm',
    'inner',
  ],
  'what a transaction may not hold is refused, and nothing is written': ['invalid-request', 'invalid-request', 0],
  'a codec that throws: the error names key and codec, and nothing is lost': [
    'codec-failed',
    'picky/a',
    'picky',
    ['1', 'codec-failed BAD', '3'],
    '3',
    ['1', 'BAD', '3'],
    'codec-failed',
  ],
  'JSON that is none, and what JSON cannot say': [
    ['codec-failed', 'codec-failed'],
    'codec-failed',
    { deep: [1, null, 'ü'] },
  ],
  'transact: a hot key, and a range with a phantom': [2, 12],
  'update: many at once, none lost': [12, 'contended', true],
  'a view of everything, from and to, and deletion': [
    ['b="b"', 'ba="ba"'],
    ['b="b"', 'ba="ba"'],
    ['part/c="c"'],
    true,
    false,
    true,
    2,
    0,
  ],
  'watches through a view, many on one client': ['put n', 'delete n'],
  'a signal ends a call, a scan and a watch, and says what became of it': [
    ['cancelled', 'cancelled', 'cancelled', 'cancelled', 'cancelled'],
    undefined,
  ],
}

describe('the client API', () => {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  let skein: TestCluster
  let client: Client
  before(async () => {
    skein = await startCluster(3)
    client = connectClient(world, { endpoints: skein.endpoints })
  })
  after(async () => {
    await client?.[Symbol.asyncDispose]()
    await skein?.close()
    world.stop()
  })

  testScenarios(STORIES, EXPECTED, () => client)

  test('job.transact runs again after a conflict, and completes its job once', async () => {
    const [rooms, bookings] = [client.with<number>({ prefix: 'room/' }), client.queue<number>('bookings')]
    await rooms.put('free', 2)
    await bookings.push(1)
    const job = await bookings.take()
    await job.transact(async (tx) => {
      const free = (await tx.get(rooms, 'free')) ?? 0
      if (free === 2) await asRival(async () => rooms.put('free', 5))
      tx.do(rooms.op.put('free', free - job.value))
    })
    assert.deepEqual([(await rooms.get('free'))?.value, await bookings.size()], [4, 0])
  })

  testScenariosOnEtcd(STORIES, EXPECTED, (endpoints) => connectClient(world, { endpoints }))
})
