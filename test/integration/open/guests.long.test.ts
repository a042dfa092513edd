/** A process that has opened a store, and has not called `start`. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import { Skein } from '../../../src/index.ts'
import { createSite, linesOf } from './processes.testkit.ts'

const socketsIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, withFileTypes: true }).flatMap((entry) =>
    entry.isSocket() ? entry.name : [],
  )

/** Prints the timers and sockets that would delay the exit. */
const USES_EVERYTHING = `
  skein.onDrain(() => client.counter('stops').add())
  await client.put('session', 'x', { ttlSeconds: 3_600 })
  await (await client.lock('mutex')).release()
  await client.queue('jobs').push(1)
  await client.spaces.create('other', { ifNotExists: true })
  await client.space('other').put('a', 'x')
  await client.buckets.create('documents')
  await client.bucket('documents').put('a', 'content')
  await (await client.bucket('documents').get('a')).text()
  const live = client.with({ prefix: 'live/' }).followAll()
  await live.ready
  live.close()
  await client.get('a')
  console.log(process.getActiveResourcesInfo().filter((name) => /Timeout|TCP/.test(name)).join())
  process.once('beforeExit', () => client.counter('flushes').add())`

for (const options of [{}, { thread: false }, { singleProcess: true, thread: false }])
  test(`a script exits when it has finished, and stops first, with ${JSON.stringify(options)}`, async (t) => {
    const site = await createSite(t)
    const script = site.run(USES_EVERYTHING, { options })
    assert.deepEqual([await script.exits(), linesOf(script)], [0, ['']])
    assert.deepEqual(socketsIn(site.options.dataDirectory), [])
    const { client } = site.open()
    assert.deepEqual([await client.counter('stops').get(), await client.counter('flushes').get()], [1, 1])
  })

test('a script beside the application exits too', async (t) => {
  const site = await createSite(t)
  await site.open().start()
  assert.equal(await site.run("await client.put('a', 'x')").exits(), 0)
})

const HOLDS: [name: string, begin: string, end: string][] = [
  ['a watch', "const held = client.watch({ key: 'a' }); await held.started", 'held.close()'],
  ['a lock', "const held = await client.lock('mutex')", 'held.release()'],
  [
    'a wait for a job',
    "const held = client.queue('jobs').take(); await client.get('a')",
    "client.queue('jobs').push(1); held.then((job) => job.complete())",
  ],
  ['server()', 'await skein.server()', 'skein.stop()'],
  [
    'server() of a second handle',
    "const other = Skein.open(skeinOptions); await client.get('a'); await other.server()",
    'other.stop()',
  ],
]
for (const [name, begin, end] of HOLDS)
  test(`${name} holds the process`, async (t) => {
    const script = (await createSite(t)).run(`${begin}
      process.once('beforeExit', () => console.log('idle'))
      setTimeout(() => { console.log('held'); ${end} }, 1_500).unref()`)
    assert.deepEqual([await script.exits(), linesOf(script)], [0, ['held', 'idle']])
  })

for (const [name, thread] of [
  ['a connected client holds the process', true],
  ['a connected client holds a process without a thread', false],
] as const)
  test(name, async (t) => {
    const site = await createSite(t)
    const script = site.run(
      `await client.put('a', 'x')
      const waiting = setInterval(() => {}, 1_000)
      process.once('SIGUSR2', () => (clearInterval(waiting), setTimeout(() => console.log('held'), 1_000).unref()))
      console.log('up')`,
      { options: { thread } },
    )
    await script.prints('up')
    const client = Skein.connect({ endpoints: [site.options.listen] })
    t.after(() => client.close())
    await client.get('a')
    script.child.kill('SIGUSR2')
    await script.prints('held')
    client.close()
    assert.equal(await script.exits(), 0)
  })

test('a guest yields its server to a process that starts, and continues as its client', async (t) => {
  const site = await createSite(t)
  const guest = site.open({ client: { timeoutMs: 60_000 } })
  const watch = guest.client.watch({ key: 'started' })
  await watch.started
  const lock = await guest.client.lock('mutex')
  assert.equal((await guest.server()).isLocal, true)
  const app = site.run(
    "await skein.start(); console.log((await skein.server()).address); await client.put('started', 'x')",
    {
      options: { listen: `127.0.0.1:${site.port}` },
    },
  )
  assert.equal((await watch[Symbol.asyncIterator]().next()).done, false)
  await app.prints(`127.0.0.1:${site.port}`)
  assert.deepEqual([(await guest.server()).isLocal, lock.signal.aborted], [false, false])
})

test('a guest that has called start keeps its server', async (t) => {
  const site = await createSite(t)
  const first = site.open()
  await first.server()
  await first.start()
  await site.run("await skein.start(); console.log('local:', (await skein.server()).isLocal)").prints('local: false')
})

test('a guest keeps a server that has a peer', async (t) => {
  const site = await createSite(t)
  const peer = { name: 'S2', address: `127.0.0.1:${site.port}` }
  const shared = { cluster: [{ name: 'S1', address: site.options.listen }, peer], clusterKey: '55'.repeat(32) as never }
  const other = site.open({ ...shared, name: 'S2', listen: peer.address, dataDirectory: `${site.root}/other` })
  const guest = site.open({ ...shared, name: 'S1' })
  await Promise.all([other.start(), guest.client.put('a', 'x')])
  const code = "await skein.start(); console.log('local', (await skein.server()).isLocal)"
  await site.run(code, { options: { ...shared, name: 'S1' } }).prints('local false')
  assert.equal((await guest.server()).isLocal, true)
})

test('a guest keeps a server that has gained a peer since it started', async (t) => {
  const site = await createSite(t)
  const shared = { clusterKey: '55'.repeat(32) as never }
  const guest = site.open(shared)
  await guest.client.put('a', 'x')
  const joining = { name: 'S2', listen: `127.0.0.1:${site.port}`, join: [(await guest.server()).address] }
  await site.open({ ...shared, ...joining, dataDirectory: `${site.root}/other` }).start()
  const code = "await skein.start(); console.log('local', (await skein.server()).isLocal)"
  await site.run(code, { options: shared }).prints('local false')
})
