/** Indexes through the calls that applications use, in a simulated cluster. */
import assert from 'node:assert/strict'
import { enableAuth, ROOT } from '../../../lab/scenarios/mixed/users.ts'
import { connectClient, gt, gte, httpGetText, startsWith, type Page, type Query, type Tx } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { deskOf, fill, keysOf, type Ticket } from './tickets.testkit.ts'

const INVALID = { code: 'invalid-request' }

clusterTest(
  'the first query builds the index, and pages, bounds and counts agree',
  async ({ clients: [ann], callsOf }) => {
    await fill(ann, 2_400)
    assert.deepEqual(await callsOf(async () => deskOf(ann)), [])
    const { tickets, byStatus, open } = deskOf(ann)
    assert.equal(await open.count(), 1_200)
    const first = await open.page({ limit: 2, reverse: true })
    const second = await open.page({ limit: 2, reverse: true, after: first.next, count: true })
    assert.deepEqual([keysOf(first), keysOf(second), second.count], ['2398,2396', '2394,2392', 1_200])
    assert.equal(keysOf(await byStatus.where({ status: 'open', n: gt(8).lte(12) }).page()), '10,12')
    assert.equal(keysOf(await byStatus.where({ status: 'open', n: gte(8).lt(12) }).page()), '8,10')
    assert.equal((await byStatus.where({ status: startsWith('c') }).first())?.key, '1')
    let scanned = 0
    for await (const { key, value } of open.scan()) if (scanned++ === 0) await tickets.put(key, { ...value, n: 1e6 })
    assert.equal(scanned, 1_200)
    const found = []
    for await (const { key } of open.scan())
      if (found.push(key) === 1) await tickets.put('2398', { status: 'open', n: -1 })
    assert.deepEqual([found.length, found.at(-2)], [1_200, '2398'])
    await tickets.put('x', { status: 'open', n: 1, tags: ['a', 'b', 'a'], owner: { name: 'Zoë' } })
    assert.equal(
      keysOf(await tickets.index(['tags[]', 'owner.name']).where({ tags: 'a', 'owner.name': 'Zoë' }).page()),
      'x',
    )
    assert.equal(await tickets.index(['owner.name']).where({ 'owner.name': null }).count(), 2_400)
  },
)

clusterTest('mistakes are refused, and a forged cursor stays within its query', async ({ clients: [ann] }) => {
  await fill(ann, 10)
  const { tickets, byStatus, open } = deskOf(ann)
  // @ts-expect-error No such field.
  tickets.index(['state'])
  // @ts-expect-error No such status.
  byStatus.where({ status: 'opened' })
  // @ts-expect-error The tags are strings.
  tickets.index(['tags[]']).where({ tags: 1 })
  for (const wrong of [
    null,
    { n: 1 },
    { status: undefined },
    { status: {} },
    { status: ['open'] },
    { status: { ne: 1 } },
    { x: 1 },
    { status: { gt: '' }, n: 1 },
  ])
    assert.throws(() => byStatus.where(wrong as never), INVALID)
  for (const wrong of ['status', [], ['a[]', 'b[]'], ['a', 'a'], ['a[].b']])
    assert.throws(() => tickets.index(wrong as never), INVALID)
  for (const wrong of [{ limit: 0 }, { limit: 1_001 }, { after: '%' }, { after: ['1'] }, { offset: 5 }])
    await assert.rejects(open.page(wrong as never), INVALID)
  const some = byStatus.where({ status: 'open', n: gte(4).lte(6) })
  assert.equal(keysOf(await some.page({ after: '1AAAA' })), '4,6')
  assert.equal(keysOf(await some.page({ after: '1____', reverse: true })), '6,4')
})

clusterTest(
  'an index follows raw puts, expiries, range deletions and undo',
  async ({ simulation, clients: [ann, bob] }) => {
    await fill(ann, 4)
    const { open } = deskOf(ann)
    const { revision } = await open.page()
    await bob.put('t/raw', '{"status":"open","n":1}', { ttlSeconds: 5 })
    assert.equal(keysOf(await open.page()), '0,raw,2')
    await simulation.sleep(15_000)
    assert.equal(keysOf(await open.page()), '0,2')
    await bob.deleteRange({ prefix: 't/' })
    assert.equal(await open.count(), 0)
    await bob.undo({ prefix: 't/', revision })
    assert.equal(keysOf(await open.page()), '0,2')
  },
)

clusterTest('a dropped index rejects, and only build restarts it', async ({ simulation, clients: [ann, bob] }) => {
  await fill(ann, 4)
  const { byStatus, open } = deskOf(ann)
  await byStatus.build()
  await byStatus.drop()
  await assert.rejects(deskOf(bob).open.page(), /was dropped/)
  await simulation.sleep(1_000)
  assert.deepEqual(await ann.indexes(), [
    { prefix: 't/', fields: ['status', 'n'], state: 'dropped', entries: 0, sizeBytes: 0 },
  ])
  await bob.delete('t/0')
  await byStatus.build()
  assert.equal(keysOf(await open.page()), '2')
})

clusterTest(
  'odd records are found, paged, followed and counted',
  async ({ simulation, cluster, clients: [ann, bob] }) => {
    const mails = ann.with<{ subject: unknown; to?: unknown }>({ prefix: 'm/' })
    const bySubject = mails.index(['subject'])
    const all = bySubject.where()
    const live = mails.index(['to[]', 'subject']).where({ to: 4_000 }).follow()
    await live.ready
    const long = '件'.repeat(2_000)
    const crowd = Array.from({ length: 5_000 }, (_, n) => n)
    await mails.put('1', { subject: `${long}b`, to: crowd })
    await mails.put('2', { subject: { text: 'a' }, to: 4_000 })
    await mails.put('3', { subject: `${long}a`, to: [{}, 4_000] })
    await mails.put('4', { subject: 'short' })
    await bob.put('m/5', 'no JSON')
    for (const reverse of [false, true]) {
      const keys: string[] = []
      for (let after: string | undefined = ''; after !== undefined;) {
        const page: Page<unknown> = await all.page({ limit: 1, after, reverse })
        keys.push(keysOf(page))
        after = page.next
      }
      assert.equal((reverse ? keys.toReversed() : keys).join(), '4,3,1,2')
    }
    assert.equal(keysOf(await bySubject.where({ subject: `${long}b` }).page()), '1')
    assert.equal(await bySubject.where({ subject: gt(`${long}a`) }).count(), 1)
    await simulation.sleep(1_000)
    assert.equal(keysOf(live.current), '3,1,2')
    live.close()

    let runs = 0
    await ann.transact(async (tx) => {
      const [first] = await tx.range(bySubject.where({ subject: startsWith(long) }), { limit: 1 })
      if (runs++ < 2) await mails.put(`rival${runs}`, { subject: runs === 1 ? `${long}0` : `${long}c` })
      tx.do(ann.with({}).op.put('first', first?.key))
    })
    assert.deepEqual(
      [
        runs,
        await ann
          .with({})
          .get('first')
          .then((entry) => entry?.value),
      ],
      [2, 'rival1'],
    )
    const status = (await ann.indexes()).find(({ fields }) => fields.length === 1)
    assert.deepEqual([status?.oddRecords, status?.unreadableRecords], [5, 1])
    const request = {
      address: cluster.servers[0]?.address ?? assert.fail(),
      path: '/metrics',
      timeoutMs: 5_000,
      maxBytes: 1e6,
    }
    const metrics = JSON.stringify(await httpGetText(simulation.process('scraper').world, request))
    assert.match(metrics, /skein_space_index_odd_records\{space=\\"default\\"\} 8\\n/)
    assert.match(metrics, /skein_space_index_unreadable_records\{space=\\"default\\"\} 2\\n/)
  },
)

clusterTest('a transaction guards a count of any size', async ({ clients: [ann, bob] }) => {
  await fill(ann, 10_100)
  const { byStatus } = deskOf(ann)
  const other = deskOf(bob).tickets
  await byStatus.build()
  const counts: number[] = []
  await ann.transact(async (tx) => {
    counts.push(await tx.count(byStatus.where()))
    await (counts.length === 1 ? other.delete('1') : other.put('2', { status: 'closed', n: -1 }))
    tx.do(ann.with({}).op.put('total', counts.at(-1)))
  })
  assert.deepEqual(counts, [10_100, 10_099])
})

clusterTest('a wait that the servers refuse to suspend is dead-lettered', async ({ clients: [ann] }) => {
  await fill(ann, 10_100)
  const { byStatus } = deskOf(ann)
  await byStatus.build()
  const queue = ann.queue<number>('q')
  await queue.push(1, { id: 'one', keepResult: '1h' })
  const isEmpty = async (tx: Tx) => (await tx.range(byStatus.where())).length === 0 || undefined
  const worker = queue.work(async (job) => job.waitFor('empty', isEmpty, { timeout: '1h' }), { onError() {} })
  await assert.rejects(queue.result('one', { timeoutMs: 30_000 }), /at most 10000 records together, not 10100/)
  assert.equal((await queue.get('one'))?.state, 'dead')
  await worker.stop()
})

clusterTest('a transaction sees its own writes, and no phantoms', async ({ clients: [ann, bob] }) => {
  await fill(ann, 400)
  const { tickets, open } = deskOf(ann)
  const other = deskOf(bob).tickets
  const runsOf = async (read: (tx: Tx) => Promise<unknown>, disturb: () => Promise<unknown>): Promise<number> => {
    let runs = 0
    await ann.transact(async (tx) => {
      const before = await read(tx)
      if (runs++ === 0) await disturb()
      assert.deepEqual(await read(tx), before)
      tx.do(ann.with({}).op.put('out', 1))
    })
    return runs
  }
  const firstTwo = async (tx: Tx) => tx.range(open, { limit: 2 })
  const put = (key: string, n: number) => async () => other.put(key, { status: 'open', n })
  assert.equal(await runsOf(firstTwo, put('a', 1)), 2)
  assert.equal(await runsOf(firstTwo, put('a', 0.5)), 2)
  assert.equal(await runsOf(firstTwo, async () => other.delete('a')), 2)
  assert.equal(await runsOf(firstTwo, put('4', 5)), 1)
  for (const source of [open, tickets]) {
    const count = async (tx: Tx) => tx.count(source)
    assert.deepEqual(
      [
        await runsOf(count, put('b', 7)),
        await runsOf(count, put('b', 9)),
        await runsOf(count, async () => other.delete('b')),
      ],
      [2, 1, 2],
    )
  }
  await ann.transact(async (tx) => {
    tx.do(tickets.op.delete('0'), tickets.op.delete('2'), tickets.op.put('9', { status: 'open', n: -1 }))
    assert.deepEqual(
      (await firstTwo(tx)).map(({ key }) => key),
      ['9', '4'],
    )
    assert.deepEqual([await tx.count(open), await tx.count(tickets)], [199, 398])
    tx.do(tickets.op.deleteRange({}))
    assert.deepEqual([await tx.count(open), await tx.count(tickets)], [0, 0])
  })
})

clusterTest('functions, jobs and steps that race fill exactly the free seats', async ({ simulation, clients }) => {
  const errors: unknown[] = []
  const racing = clients.map(async (client, c) => {
    const { tickets, open } = deskOf(client)
    const book = (id: string) => async (tx: Tx) => {
      const n = await tx.count(open)
      assert.equal(await tx.count(tickets), n)
      if (n < 25) tx.do(tickets.op.put(id, { status: 'open', n }))
    }
    const queue = client.queue<number>(`q${c}`)
    await queue.pushMany(Array.from({ length: 12 }, (_, i) => i))
    const worker = queue.work(
      async (job) => {
        const booking = book(`job${c}-${job.value}`)
        await (job.value % 2 === 0 ? job.transact(booking) : job.step('book', async (step) => step.transact(booking)))
      },
      { concurrency: 4, onError: (error) => void errors.push(error) },
    )
    await Promise.all(Array.from({ length: 5 }, async (_, i) => client.transact(book(`${c}-${i}`))))
    while (Object.values(await queue.counts()).some((count) => count > 0) && errors.length === 0)
      await simulation.sleep(100)
    await worker.stop()
  })
  await Promise.all(racing)
  assert.deepEqual(errors, [])
  const { entries } = await deskOf(clients[0]).open.page()
  assert.deepEqual(
    entries.map(({ value }) => value.n),
    Array.from({ length: 25 }, (_, n) => n),
  )
})

clusterTest('a wait for a query is suspended, and woken', async ({ simulation, clients: [ann] }) => {
  const { tickets, open } = deskOf(ann)
  const queue = ann.queue<number, string | undefined>('q')
  await queue.push(1, { id: 'one', keepResult: '1h' })
  const worker = queue.work(async (job) =>
    job.waitFor('first', async (tx) => (await tx.range(open, { limit: 1 }))[0]?.key, { timeout: '1h' }),
  )
  await simulation.sleep(10_000)
  assert.equal((await queue.get('one'))?.state, 'delayed')
  await ann
    .txn()
    .do(tickets.op.put('a', { status: 'open', n: 1 }), queue.op.wake('one'))
    .commit()
  assert.equal(await queue.result('one', { timeoutMs: 5_000 }), 'a')
  await worker.stop()
})

clusterTest('plain views count and page', async ({ clients: [ann] }) => {
  await fill(ann, 5)
  const { tickets } = deskOf(ann)
  await ann.transact(async (tx) => tx.do(tickets.op.put(`${await tx.count(tickets)}`, { status: 'open', n: 5 })))
  const first = await tickets.page({ limit: 4, reverse: true, count: true })
  const second = await tickets.page({ limit: 2, reverse: true, after: first.next })
  assert.deepEqual([keysOf(first), first.count, keysOf(second), second.next], ['5,4,3,2', 6, '1,0', undefined])
  assert.equal(keysOf(await tickets.page({ prefix: '3', after: '0' })), '3')
  assert.equal(keysOf(await ann.with({}).page({ after: '\0', reverse: true })), '')
  assert.equal((await tickets.scan({ after: '3' }).all()).length, 2)
  assert.equal((await ann.transact(async (tx) => tx.range(tickets, { after: '4' })))[0]?.key, '5')
})

clusterTest(
  'a reader may query an index, but neither create nor drop one',
  async ({ simulation, cluster: { endpoints }, clients: [ann] }) => {
    await fill(ann, 4)
    for (const [name, prefix] of [
      ['reader', 't/'],
      ['narrow', 't/1'],
    ] as const) {
      await ann.users.roles.add(name)
      await ann.users.roles.allow(name, 'read', { prefix })
      await ann.users.add(name, name)
      await ann.users.grant(name, name)
    }
    await enableAuth(ann)
    const as = (username: string, password = username) =>
      deskOf(connectClient(simulation.process(username).world, { endpoints, auth: { username, password } }))
    const reader = as('reader')
    await assert.rejects(reader.open.page(), { code: 'permission-denied', message: /does not exist/ })
    await as(ROOT.username, ROOT.password).byStatus.build()
    await reader.byStatus.build()
    assert.equal(await reader.open.count(), 2)
    await assert.rejects(reader.byStatus.drop(), { code: 'permission-denied' })
    await assert.rejects(as('narrow').open.count(), { code: 'permission-denied' })
  },
)

clusterTest(
  'a build resumes after all servers restart, and answers nothing meanwhile',
  async ({ simulation, cluster, clients: [ann] }) => {
    await fill(ann, 8_000)
    const { byStatus, open } = deskOf(ann)
    const building = byStatus.build()
    while (((await ann.indexes())[0]?.scannedKeys ?? 0) === 0) await simulation.sleep(1)
    await assert.rejects(open.count({ timeoutMs: 5 }), { code: 'timed-out' })
    for (const server of cluster.servers) server.crash({ keepWrites: false, silent: false })
    await simulation.sleep(8_000)
    for (const server of cluster.servers) server.start()
    await building
    assert.equal(await open.count(), 4_000)
  },
)

clusterTest(
  'a build without room fails, and leaves the store writable',
  async ({ simulation, clients: [ann] }) => {
    const notes = ann.with({ prefix: 'n/' })
    const note = { words: Array.from({ length: 100 }, (_, i) => i), title: 'x'.repeat(100) }
    await ann.writeMany(Array.from({ length: 400 }, (_, n) => notes.op.put(`${n}`, { ...note, title: n + note.title })))
    await assert.rejects(notes.index(['words[]', 'title']).build(), { code: 'index-unavailable', message: /no room/ })
    await simulation.sleep(5_000)
    await notes.put('more', note)
    assert.deepEqual(await ann.maintenance.alarms(), [])
  },
  { quotaBytes: 4_000_000 },
)

for (const [title, eventMs, expected] of [
  ['behind a backlog, a wait for a query accepts an event in time', 1_000, ['1', 2]],
  ['behind a backlog, a wait for a query rejects a late event', 10_000, ['late', 'late']],
] as const)
  clusterTest(title, async ({ simulation, clients: [ann] }) => {
    await fill(ann, 2)
    const { tickets, byStatus, open } = deskOf(ann)
    const reopened = byStatus.where({ status: 'open', n: gt(0) })
    const queue = ann.queue<number>('q')
    await queue.push(1, { id: 'one', keepResult: '1h' })
    const worker = queue.work(async (job) => {
      const events = await Promise.all([
        job.waitFor('record', async (tx) => (await tx.range(reopened))[0]?.key, { timeout: '5s' }),
        job.waitFor('count', async (tx) => ((await tx.count(open)) > 1 ? 2 : undefined), { timeout: '5s' }),
      ])
      return events.map((event) => event ?? 'late')
    })
    while ((await queue.get('one'))?.state !== 'delayed') await simulation.sleep(100)
    await queue.pause()
    // The record is older than the wait, and its second change does not make the event a later one.
    for (const ms of [eventMs, 10_000])
      await simulation.sleep(ms).then(async () => tickets.put('1', { status: 'open', n: ms }))
    await queue.resume()
    assert.deepEqual(await queue.result('one', { timeoutMs: 5_000 }), expected)
    await worker.stop()
  })

clusterTest('of two events that queries find, the earlier wins', async ({ clients: [ann] }) => {
  const { tickets, byStatus } = deskOf(ann)
  for (const status of ['closed', 'open'] as const) await tickets.put(status, { status, n: 0 })
  const queue = ann.queue<number>('q')
  await queue.push(1, { id: 'one', keepResult: '1h' })
  const worker = queue.work(async (job) => {
    const waitFor = (status: 'open' | 'closed') => () =>
      job.waitFor(status, async (tx) => (await tx.range(byStatus.where({ status })))[0]?.key, { timeout: '1h' })
    return (await job.race('race', { open: waitFor('open'), closed: waitFor('closed') })).value
  })
  assert.equal(await queue.result('one', { timeoutMs: 5_000 }), 'closed')
  await worker.stop()
})

clusterTest('the limit of compared entries applies to each commit, even among others', async ({ clients: [ann] }) => {
  await fill(ann, 5_200)
  const { tickets, byStatus, open } = deskOf(ann)
  const queries = [open, byStatus.where({ status: 'closed' }), byStatus.where()]
  await byStatus.build()
  const counting = (key: string, counted: readonly Query<Ticket>[]) => async (tx: Tx) =>
    tx.do(ann.with({}).op.put(key, await Promise.all(counted.map(async (query) => (await tx.range(query)).length))))
  await assert.rejects(ann.transact(counting('all', queries)), {
    ...INVALID,
    message: /10000 records together, not 10400/,
  })
  const twice = [byStatus.where(), byStatus.where()]
  // These are coalesced into one request, as are the completions of jobs.
  await Promise.all(['a', 'b', 'c'].map(async (key) => ann.transact(counting(key, twice))))
  const queue = ann.queue<number>('q')
  for (const id of ['d', 'e', 'f']) await queue.push(1, { id, keepResult: '1h', attempts: 1 })
  const worker = queue.work(async (job) => job.transact(counting(job.id, twice)), { concurrency: 3 })
  for (const id of ['d', 'e', 'f']) await queue.result(id, { timeoutMs: 5_000 })
  await worker.stop()
  assert.equal(await ann.transact(async (tx) => tx.count(tickets)), 5_200)
})

clusterTest(
  'a commit runs again if the index of its query has stopped being maintained',
  async ({ clients: [ann, bob] }) => {
    await fill(ann, 2)
    const { tickets, open } = deskOf(ann)
    let runs = 0
    const booking = ann.transact(async (tx) => {
      const isFree = (await tx.count(deskOf(ann).byStatus.where({ status: 'open', n: 7 }))) === 0
      if (runs++ === 0) {
        await deskOf(bob).byStatus.drop()
        await deskOf(bob).tickets.put('rival', { status: 'open', n: 7 })
      }
      if (isFree) tx.do(tickets.op.put('mine', { status: 'open', n: 7 }))
    })
    await assert.rejects(booking, { code: 'index-unavailable' })
    assert.equal(await tickets.get('mine'), undefined)
    await assert.rejects(open.count(), /was dropped/)
  },
)

clusterTest(
  'the quota counts the entries of a write and of an undo beforehand',
  async ({ simulation, clients: [ann] }) => {
    const notes = ann.with({ prefix: 'n/' })
    const byWord = notes.index(['words[]', 'title'])
    // 400 bytes, with 13,000 of entries.
    const note = { words: Array.from({ length: 100 }, (_, i) => i), title: 'x'.repeat(100) }
    const puts = Array.from({ length: 100 }, (_, n) => notes.op.put(`${n}`, note))
    const { revision } = await ann
      .txn()
      .do(...puts)
      .commit()
    await notes.deleteRange({})
    await byWord.build()
    await assert.rejects(ann.undo({ prefix: 'n/', revision }), {
      code: 'quota-exceeded',
      message: /nothing was reverted/,
    })
    await assert.rejects(
      ann
        .txn()
        .do(...puts)
        .commit({ timeoutMs: 60_000 }),
      { code: 'quota-exceeded' },
    )
    await simulation.sleep(1_000)
    assert.equal(await byWord.where({ words: 1 }).count(), 0)
  },
  { quotaBytes: 1_000_000 },
)
