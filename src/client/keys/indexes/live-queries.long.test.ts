/** Live queries and their event streams, in a simulated cluster. */
import assert from 'node:assert/strict'
import { text } from '../../../platform/base/index.ts'
import { eventStream, type Page } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { deskOf, fill, keysOf } from './tickets.testkit.ts'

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
  'a live count survives failovers and compactions, and ends with a failed index',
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
    await Promise.all([assert.rejects(ended, { code: 'index-unavailable' }), bob.put('t/bad', '{"n":[]}')])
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
