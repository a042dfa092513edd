/** Live queries and their event streams, in a simulated cluster. */
import assert from 'node:assert/strict'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { text } from '../../../platform/base/index.ts'
import { whenUnreachable } from '../../../platform/world/node/index.ts'
import { httpGet, type HttpReply } from '../../../lab/http-get.ts'
import { codecs, eventStream, type Client, type Entry, type Following, type Page } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'
import { deskOf, fill, keysOf, type Ticket } from './tickets.testkit.ts'

function collect(pages: AsyncIterable<Page<unknown>>): { readonly seen: string[]; readonly ended: Promise<void> } {
  const seen: string[] = []
  const read = async (): Promise<void> => {
    for await (const page of pages) seen.push(`${keysOf(page)}${page.next === undefined ? '' : '…'}${page.count ?? ''}`)
  }
  return { seen, ended: read() }
}

clusterTest(
  'equal live queries share reads, merge bursts and skip equal results',
  async ({ simulation, clients: [ann, bob], callsOf }) => {
    await fill(ann, 6)
    const { tickets } = deskOf(bob)
    const readsOf = async (work: () => Promise<unknown>): Promise<number> =>
      (await callsOf(async () => work().then(async () => simulation.sleep(1_000)))).filter((name) =>
        name.includes('QueryIndex'),
      ).length
    const lists = Array.from({ length: 20 }, () => collect(deskOf(ann).open.follow({ limit: 2 })))
    await simulation.sleep(1_000)
    assert.equal(await readsOf(async () => tickets.put('1', { status: 'closed', n: 0 })), 0)
    assert.equal(await readsOf(async () => tickets.put('far', { status: 'open', n: 99 })), 0)
    assert.equal(await readsOf(async () => tickets.put('0', { status: 'open', n: 0 })), 1)
    await readsOf(async () =>
      bob
        .txn()
        .do(tickets.op.delete('0'), tickets.op.put('a', { status: 'open', n: 1 }))
        .commit(),
    )
    await readsOf(async () => tickets.delete('far'))
    await readsOf(async () => tickets.put('4', { status: 'closed', n: 4 }))
    for (const { seen } of lists) assert.deepEqual(seen, ['0,2…', 'a,2…', 'a,2'])
    const reads = await readsOf(async () =>
      Promise.all(Array.from({ length: 200 }, async (_, n) => tickets.put(`b${n}`, { status: 'open', n: -n }))),
    )
    assert.ok(reads < 20, `${reads} reads`)
    assert.equal(lists[0]?.seen.at(-1), 'b199,b198…')
    ann.close()
    await Promise.all(lists.map(async ({ ended }) => ended))
  },
)

clusterTest(
  'a live count survives failovers and compactions, and ends with a dropped index',
  async ({ simulation, cluster, clients: [ann, bob] }) => {
    await fill(ann, 20)
    const { seen, ended } = collect(deskOf(ann).open.follow({ limit: 1, count: true }))
    for (const [i, server] of cluster.servers.entries()) {
      server.crash({ keepWrites: true, silent: true })
      await simulation.sleep(4_000)
      await bob.compact((await bob.deleteRange({ key: `t/${18 - 2 * i}` }, { timeoutMs: 60_000 })).revision)
      server.start()
      await simulation.sleep(40_000)
      assert.equal(seen.at(-1), `0…${9 - i}`)
    }
    const dropAndWrite = async (): Promise<void> => {
      await deskOf(bob).byStatus.drop()
      await bob.delete('t/0')
    }
    await Promise.all([assert.rejects(ended, { code: 'index-unavailable' }), dropAndWrite()])
  },
  {},
  {},
  3,
)

clusterTest(
  'an event stream sends a slow reader the newest page, and ends from either side',
  async ({ simulation, clients: [ann], callsOf }) => {
    const { open } = deskOf(ann)
    for (const ending of ['cancel', 'abort', 'close']) {
      await ann.deleteRange({ prefix: 't/' })
      const [live, request] = [open.follow(), new AbortController()]
      const response = eventStream(live, { map: keysOf, signal: request.signal })
      assert.equal(response.headers.get('content-type'), 'text/event-stream')
      const reader = (response.body as ReadableStream<Uint8Array>).getReader()
      const next = async (): Promise<string | undefined> => reader.read().then(({ value }) => value && text(value))
      assert.equal(await next(), 'data: ""\n\n')
      for (const count of [1, 3, 5]) await fill(ann, count).then(async () => simulation.sleep(500))
      assert.deepEqual([await next(), await next()], ['data: "0,2,4"\n\n', ':\n\n'])
      const last = next()
      if (ending === 'cancel') await reader.cancel()
      else if (ending === 'abort') request.abort()
      else live.close()
      assert.equal(await last, undefined)
      assert.doesNotMatch(
        (await callsOf(async () => fill(ann, 7).then(async () => simulation.sleep(500)))).join(),
        /QueryIndex/,
      )
    }
  },
)

clusterTest('a live query that starts in onError reads again', async ({ simulation, clients: [ann] }) => {
  await fill(ann, 2)
  const { tickets, byStatus, open } = deskOf(ann)
  const errors = new Set<unknown>()
  const note = (error: unknown): void => void errors.add(error)
  const onError = (error: unknown): void => {
    note(error)
    open.follow({ onError: note })
  }
  await Promise.all([open.follow({ onError }).ready, open.follow({ onError }).ready])
  await byStatus.drop()
  await tickets.delete('0')
  await simulation.sleep(5_000)
  assert.equal(errors.size, 2, 'the error of the first read, and that of the second')
})

clusterTest('one event stream carries several live queries', async ({ simulation, clients: [ann], callsOf }) => {
  await fill(ann, 2)
  const { tickets, byStatus, open } = deskOf(ann)
  const sources = {
    open: open.follow(),
    closed: byStatus.where({ status: 'closed' }).follow(),
    one: tickets.follow('2'),
  }
  const response = eventStream(sources, { map: (all) => [keysOf(all.open), keysOf(all.closed), all.one?.n] })
  const reader = (response.body as ReadableStream<Uint8Array>).getReader()
  const next = async (): Promise<string | undefined> => reader.read().then(({ value }) => value && text(value))
  assert.equal(await next(), 'data: ["0","1",null]\n\n')
  assert.equal((await Promise.all([next(), tickets.delete('1')]))[0], 'data: ["0","",null]\n\n')
  assert.equal(await next(), ':\n\n')
  const last = next()
  sources.one.close()
  assert.equal(await last, undefined)
  assert.doesNotMatch(
    (await callsOf(async () => fill(ann, 7).then(async () => simulation.sleep(500)))).join(),
    /QueryIndex/,
  )
  assert.throws(() => eventStream({ open } as never), { code: 'invalid-request' })
})

clusterTest('an event stream that is never read closes its source', async ({ simulation, clients: [ann], callsOf }) => {
  const { tickets, open } = deskOf(ann)
  eventStream(open.follow())
  const reader = (eventStream(tickets.follow('0')).body as ReadableStream<Uint8Array>).getReader()
  await reader.read()
  await simulation.sleep(70_000)
  assert.equal(text((await reader.read()).value ?? assert.fail()), ':\n\n', 'a followed key has heartbeats')
  assert.doesNotMatch(
    (await callsOf(async () => fill(ann, 1).then(async () => simulation.sleep(500)))).join(),
    /QueryIndex/,
  )
  await reader.cancel()
})

function openTab(response: Response) {
  const reader = (response.body as ReadableStream<Uint8Array>).getReader()
  const next = async (): Promise<string | undefined> => {
    const message = await reader.read().then(({ value }) => value && text(value))
    return message === ':\n\n' ? next() : message?.slice('data: '.length).trim()
  }
  return { next, close: async () => reader.cancel() }
}

/** Each yields the number in the ticket `0`. */
const SHARED_VALUES: Record<string, (client: Client) => [Following<never>, (value: never) => unknown]> = {
  key: (client) => [deskOf(client).tickets.follow('0') as never, (ticket?: Ticket) => ticket?.n],
  range: (client) => [deskOf(client).tickets.followAll() as never, (all: Map<string, Ticket>) => all.get('0')?.n],
  query: (client) => [deskOf(client).open.follow() as never, (page: Page<Ticket>) => page.entries[0]?.value.n],
}

async function watcherCount({ simulation, cluster }: Scene): Promise<number> {
  const { world } = simulation.process('metrics')
  const [address = ''] = cluster.endpoints
  const reply = await simulation.call<HttpReply | undefined>((done) => httpGet(world, address, '/metrics', done))
  return Number(/^etcd_debugging_mvcc_watcher_total (\d+)/m.exec(reply?.body ?? '')?.[1])
}

clusterTest('a closed tab releases only its own subscription of a shared value', async (scene) => {
  const { simulation, clients, warnings } = scene
  const set = async (n: number) => deskOf(clients[1]).tickets.put('0', { status: 'open', n })
  for (const [kind, follow] of Object.entries(SHARED_VALUES)) {
    await set(1)
    const [shared, map] = follow(clients[0])
    await shared.ready
    const [first, second] = [0, 1].map(() => openTab(eventStream({ shared }, { map: (all) => map(all.shared) })))
    assert.deepEqual([await first?.next(), await second?.next()], ['1', '1'], kind)
    await first?.close()
    await set(2)
    assert.equal(await second?.next(), '2', kind)
    await second?.close()
    await set(3).then(async () => simulation.sleep(100_000))
    assert.equal(map(shared.current), 3, kind)
    assert.equal(await watcherCount(scene), 1, kind)
    assert.deepEqual(warnings, [])
    shared.close()
  }
})

clusterTest('a value that is only streamed pauses without tabs, and resumes for the next', async (scene) => {
  const { simulation, clients, warnings } = scene
  const set = async (n: number) => deskOf(clients[1]).tickets.put('0', { status: 'open', n })
  for (const [kind, follow] of Object.entries(SHARED_VALUES)) {
    const [shared, map] = follow(clients[0])
    for (const n of [1, 2]) {
      await set(n)
      const tab = openTab(eventStream(shared, { map }))
      assert.equal(await tab.next(), `${n}`, kind)
      void tab.next()
      await tab.close().then(async () => simulation.sleep(1_000))
      assert.equal(await watcherCount(scene), 0, kind)
    }
    await set(3)
    for (const _ of [1, 2]) assert.throws(() => shared.current, /paused/, kind)
    await shared.ready
    assert.equal(map(shared.current), 3, kind)
    shared.close()
    assert.throws(() => shared.current, /is closed/, kind)
    assert.deepEqual(warnings, [])
    assert.equal(await openTab(eventStream(shared)).next(), undefined, 'a closed value stays closed')
  }
})

clusterTest(
  'a value that a finished request has awaited is closed once it is unreachable',
  async (scene) => {
    setFlagsFromString('--expose-gc')
    const collectGarbage = runInNewContext('gc') as () => void
    const request = async (follow: (typeof SHARED_VALUES)[string]): Promise<void> => {
      const [own] = follow(scene.clients[0])
      await own.ready
      const tab = openTab(eventStream(own))
      await tab.next()
      await tab.close()
    }
    for (const follow of Object.values(SHARED_VALUES)) await request(follow)
    // V8 finalizes in a task of its own, some time after a collection.
    for (let round = 0; round < 100 && (await watcherCount(scene)) > 0; round++) {
      collectGarbage()
      await scene.simulation.sleep(1_000)
    }
    assert.equal(await watcherCount(scene), 0)
  },
  {},
  { whenUnreachable },
)

clusterTest('a live query pauses after its last loop, and its readers share one decoded result', async (scene) => {
  const { simulation, clients, warnings } = scene
  await fill(clients[0], 4)
  let decoded = 0
  const schema = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => (decoded++, { value }) } }
  const follow = () =>
    clients[0]
      .with<Ticket>({ prefix: 't/', codec: codecs.json(schema as never) })
      .index(['status', 'n'])
      .where({ status: 'open' })
      .follow()
  const all = Array.from({ length: 50 }, follow)
  await Promise.all(all.map(async ({ ready }) => ready))
  decoded = 0
  for (const { current } of all) {
    const reversed = (current.entries as Entry<Ticket>[]).reverse()
    assert.deepEqual([reversed[0]?.value.n, reversed[1]?.value.n], [2, 0], 'each reader has its own list')
  }
  assert.equal(decoded, 2)
  for (const live of all) for await (const _ of live) break
  await simulation.sleep(1_000)
  assert.equal(await watcherCount(scene), 0)
  await all[0]?.ready
  assert.deepEqual([all[0]?.current.entries.length, warnings], [2, []])
})

clusterTest(
  'a live count is not counted again after a change',
  async ({ simulation, clients: [ann, bob], callsOf }) => {
    await fill(ann, 20)
    const { seen } = collect(deskOf(ann).open.follow({ limit: 1, count: true }))
    await simulation.sleep(1_000)
    const readsOf = async (key: string, ticket: Ticket): Promise<number> => {
      const write = async () => deskOf(bob).tickets.put(key, ticket)
      const calls = await callsOf(async () => write().then(async () => simulation.sleep(1_000)))
      return calls.filter((name) => name.includes('QueryIndex')).length
    }
    assert.equal(await readsOf('10', { status: 'open', n: 11 }), 0, 'an edit beyond the page')
    assert.equal(await readsOf('10', { status: 'closed', n: 11 }), 1, 'only the page')
    assert.deepEqual(seen, ['0…10', '0…9'])
  },
)
