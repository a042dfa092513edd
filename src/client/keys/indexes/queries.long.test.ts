/** What queries refuse, and the limits of `oneOf` and `filter`, in a simulated cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gt, gte, lt, lte, oneOf, parseConditions, startsWith, type Query, type Tx } from '../../index.ts'
import { clusterTest, runScene } from '../../simulated.testkit.ts'
import { deskOf, fill, keysOf, type Ticket } from './tickets.testkit.ts'

const INVALID = { code: 'invalid-request' }

clusterTest('a query beside a transaction is refused', async (scene) => {
  const [ann, bob] = scene.clients
  await fill(ann, 4)
  const { open } = deskOf(ann)
  const calls: readonly ((query: Query<Ticket>) => unknown)[] = [
    async (query) => query.first(),
    async (query) => query.page(),
    async (query) => query.filter(() => true).count(),
    async (query) => query.scan()[Symbol.asyncIterator]().next(),
    (query) => query.follow(),
  ]
  for (const call of calls)
    await assert.rejects(
      ann.transact(() => call(open)),
      { ...INVALID, message: /tx\.first/ },
    )
  const [ofAnn, ofBob] = [deskOf(ann).open, deskOf(bob).open]
  const running = ann.transact(async (tx) => (await tx.first(ofAnn, { reverse: true }))?.key)
  assert.deepEqual([await ofAnn.count(), await running, await ann.transact(async () => ofBob.count())], [2, '2', 2])
  assert.deepEqual(scene.warnings, [])
  await assert.rejects(
    ann.transact(async (tx) => tx.first(deskOf(ann).tickets as never)),
    INVALID,
  )
  await assert.rejects(
    ann.transact(async (tx) => tx.first(ofAnn, { limit: 2 } as never)),
    INVALID,
  )
})

clusterTest('concurrent changes of one queried record are refused, and successive ones are not', async (scene) => {
  const [ann] = scene.clients
  const { tickets, open } = deskOf(ann)
  await fill(ann, 1)
  const increment = async (tx: Tx): Promise<void> => {
    const { key, value } = (await tx.first(open)) ?? assert.fail()
    tx.do(tickets.op.put(key, { ...value, n: value.n + 1 }))
  }
  await ann.transact(async (tx) => {
    await tx.getMany(tickets, ['0', '0'])
    await increment(tx)
    await increment(tx)
  })
  assert.deepEqual([(await open.first())?.value.n, scene.warnings], [2, []])
  await assert.rejects(
    ann.transact(async (tx) => Promise.all([increment(tx), increment(tx)])),
    /in parallel/,
  )
})

test('an import parses each of its own puts once, however often it queries', async (t) =>
  runScene(async ({ clients: [ann] }) => {
    const { tickets, byStatus } = deskOf(ann)
    await byStatus.build()
    const count = 100
    await ann.transact(async (tx) => {
      const parse = t.mock.method(JSON, 'parse')
      for (let n = 0; n < count; n++) {
        assert.equal(await tx.first(byStatus.where({ status: 'open', n })), undefined)
        tx.do(tickets.op.put(`${n}`, { status: 'open', n }))
      }
      assert.ok(parse.mock.callCount() < 5 * count, `${parse.mock.callCount()} parses`)
      tx.do(tickets.op.put('0', { status: 'closed', n: 0 }))
      assert.equal((await tx.first(byStatus.where({ status: 'open' })))?.key, '1')
    })
  }))

clusterTest('parsed JSON is never an operator', async (scene) => {
  const [ann] = scene.clients
  await fill(ann, 10)
  const { byStatus } = deskOf(ann)
  const bodies = ['{"gte":""}', '{"startsWith":""}', '{"values":["open"]}', '["open"]', '{"__proto__":{"gte":""}}']
  for (const body of [...bodies, JSON.stringify(gte('')), JSON.stringify(oneOf('open'))]) {
    const status = JSON.parse(body) as never
    for (const condition of [status, oneOf(status), gte(status), startsWith(status)])
      assert.throws(() => byStatus.where({ status: condition as never }), INVALID, body)
  }
  assert.equal(keysOf(await byStatus.where({ status: 'open', n: { ...gt(2), ...lte(6) } as never }).page()), '4,6')
  const typed = parseConditions('{"status":{"oneOf":["open","closed"]},"n":{"gte":3,"lt":6}}')
  assert.equal(keysOf(await byStatus.where(typed).page()), '3,4,5')
  assert.throws(() => byStatus.where(parseConditions('{"status":{"ne":1}}')), /not ne/)
  // @ts-expect-error The field is a number.
  byStatus.where({ status: 'open', n: lt('5') })
  // @ts-expect-error No such status.
  byStatus.where({ status: oneOf('open', 'opened') })
  assert.throws(() => gte(1).gte(2), INVALID)

  for (const status of [gt(null as never), gte(null as never), lt(null as never)])
    assert.throws(() => byStatus.where({ status }), /null cannot bound status/)
  assert.equal(await byStatus.where({ status: gte(null as never).lte(null as never) }).count(), 0)
})

clusterTest('a cursor belongs to its index and fixed fields, but not to its bounds', async ({ clients: [ann] }) => {
  await fill(ann, 10)
  const { tickets, byStatus, open } = deskOf(ann)
  const { next: after } = await open.page({ limit: 2 })
  for (const other of [
    byStatus.where({ status: 'closed' }),
    byStatus.where(),
    byStatus.where({ status: oneOf('open', 'closed') }),
    tickets.index(['status']).where({ status: 'open' }),
    ann.with<Ticket>({ prefix: 'other/' }).index(['status', 'n']).where({ status: 'open' }),
  ]) {
    await assert.rejects(other.page({ after }), /cursor of another query/)
    await assert.rejects(
      ann.transact(async (tx) => tx.range(other, { after })),
      /cursor of another query/,
    )
  }
  assert.throws(() => byStatus.where().follow({ after }), /cursor of another query/)
  assert.equal(keysOf(await byStatus.where({ status: 'open', n: lt(7) }).page({ after })), '4,6')
  assert.equal(keysOf(await open.page({ after, reverse: true })), '0')
  const { next: before } = await open.page({ limit: 2, reverse: true })
  assert.equal(keysOf(await open.page({ after: before })), '8')
  const { next: merged } = await byStatus.where({ status: oneOf('open', 'closed') }).page({ limit: 8 })
  assert.equal(keysOf(await byStatus.where({ status: oneOf('closed', 'open') }).page({ after: merged })), '8,9')

  // What 0.10.0 has issued after the record 2.
  assert.equal(keysOf(await open.page({ after: '1A8AAAAAAAAAAMg' })), '4,6,8')
  // Without its last byte a cursor has no trailer, and is read as 0.10.0 reads it.
  const asReleased = (cursor = ''): string =>
    `1${Buffer.from(cursor.slice(1), 'base64url').subarray(0, -1).toString('base64url')}`
  assert.equal(keysOf(await open.page({ after: asReleased(after) })), '4,6,8')
  assert.equal(keysOf(await open.page({ after: asReleased(before), reverse: true })), '4,2,0')
})

clusterTest('a filtered page is full, so its cursor names no rejected record', async ({ clients: [ann], callsOf }) => {
  await fill(ann, 10_050)
  const { byStatus } = deskOf(ann)
  const rare = byStatus.where({ status: oneOf('open', 'closed') }).filter(({ n }) => n === 5 || n >= 10_000)
  const first = await rare.page({ limit: 2 })
  const second = await rare.page({ limit: 2, after: first.next })
  assert.deepEqual([keysOf(first), keysOf(second)], ['5,10000', '10001,10002'])
  const live = rare.follow({ limit: 2 })
  await live.ready
  assert.deepEqual([keysOf(live.current), live.current.next], ['5,10000', first.next])
  live.close()
  let scanned = 0
  for await (const _ of rare.scan()) scanned++
  assert.equal(scanned, 51)
  const late = rare.filter(({ n }) => n > 10_040)
  assert.deepEqual([(await late.first())?.key, await rare.count()], ['10041', 51])
  const calls = await callsOf(async () => byStatus.where({ status: oneOf('open', 'closed') }).page({ limit: 20 }))
  assert.equal(calls.length, 2)
  const write = (tx: Tx): void => tx.do(ann.with({}).op.put('x', 1))
  await assert.rejects(
    ann.transact(async (tx) => (write(tx), tx.first(late))),
    INVALID,
  )
})

clusterTest('a page of oneOf has one revision, and ends after 4 MiB', async ({ clients: [ann, bob] }) => {
  const { tickets, byStatus } = deskOf(ann)
  await fill(ann, 2)
  const both = byStatus.where({ status: oneOf('open', 'closed') })
  const moving = { isOn: true }
  const moves = (async () => {
    for (let n = 0; moving.isOn; n++) await deskOf(bob).tickets.put('0', { status: n % 2 === 0 ? 'open' : 'closed', n })
  })()
  for (let i = 0; i < 30; i++) {
    const { entries, count } = await both.page({ count: true })
    assert.deepEqual([entries.length, count], [2, 2])
  }
  moving.isOn = false
  await moves
  const owner = { name: 'x'.repeat(1_100_000) }
  for (let n = 0; n < 6; n++) await tickets.put(`${n}`, { status: n % 2 === 0 ? 'open' : 'closed', n, owner })
  const first = await both.page()
  assert.deepEqual([keysOf(first), keysOf(await both.page({ after: first.next }))], ['0,1,2,3', '4,5'])
})

clusterTest('mistakes in oneOf and filter are refused', async ({ clients: [ann, bob] }) => {
  await fill(ann, 4)
  const { tickets, byStatus, open } = deskOf(ann)
  const numbers = Array.from({ length: 129 }, (_, n) => n)
  assert.throws(() => byStatus.where({ status: oneOf('open', 'closed'), n: oneOf(...numbers) }), /at most 256/)
  assert.equal(await byStatus.where({ status: oneOf('open', 'closed'), n: oneOf(...numbers.slice(1)) }).count(), 3)
  for (const wrong of [{ status: oneOf(undefined as never) }, { status: oneOf(), x: 1 }, { n: oneOf(1) }])
    assert.throws(() => byStatus.where(wrong as never), INVALID)
  assert.throws(() => open.filter({ n: 1 } as never), INVALID)
  await assert.rejects(open.filter(async () => false).page(), /returned a promise/)

  // A function that catches its filter's error has still read the record.
  const picky = open.filter(({ n }) => n > 0 || assert.fail())
  let runs = 0
  const found = await ann.transact(async (tx) => {
    tx.do(tickets.op.put('log', { status: 'closed', n: 0 }))
    const first = await tx.first(picky).catch(() => undefined)
    if (runs++ === 0) await bob.delete('t/0')
    return first?.key
  })
  assert.equal(found, '2')
})
