/** Hot reloads under `Skein.open`, and `server.setUp`, in the simulator. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Skein, type EmbeddedServer, type OpenedSkein, type OpenOptions } from '../../src/index.ts'
import { lab, type Scene } from '../../src/lab.ts'

async function start(changes?: Partial<OpenOptions>): Promise<OpenedSkein> {
  const skein = Skein.open({ dataDirectory: 'data', listen: '127.0.0.1:7711', ...changes })
  await skein.start()
  return skein
}

function simulated(name: string, body: (world: Scene) => Promise<void>): void {
  test(name, async (t) => {
    const { env } = process
    process.env = { ...env, NODE_ENV: 'development', NEXT_RUNTIME: 'nodejs' }
    t.after(() => void (process.env = env))
    await lab.simulate(body, { seeds: 1, limitMs: 400_000 })
  })
}

simulated('a reload replaces workers, and stops removed ones', async (world) => {
  const ran: string[] = []
  const old = await start()
  await old.client.spaces.create('other')
  old.client.queue('mails').work(async () => void ran.push('old'), { concurrency: 4 })
  old.client
    .space('other')
    .queue('removed')
    .work(async () => void ran.push('removed'))
  await world.sleep(100)
  const { client, signal } = await start()
  client.queue('mails').work(async () => void ran.push('new'))
  // Requests that are under way still have the old handle.
  await old.client.queue('mails').pushMany([1, 2, 3])
  await client.space('other').queue('removed').push(1)
  await world.sleep(61_000)
  assert.deepEqual(ran, ['new', 'new', 'new'])
  await old.stop()
  assert.ok(signal.aborted)
})

simulated('a running job finishes, and prefetched ones go to the successor', async (world) => {
  const ran: string[] = []
  const mails = (await start()).client.queue<number>('mails')
  await mails.pushMany(Array.from({ length: 1_000 }, (_, i) => i))
  await new Promise<void>((reached) => {
    mails.work(async ({ value }) => {
      if (value === 20) await Promise.all([world.sleep(5_000), Promise.resolve(reached())])
      ran.push(`old ${value}`)
    })
  })
  assert.ok((await mails.counts()).active > 21 - ran.length, 'the worker has a batch')
  const server = await start()
  server.client.queue('mails').work(async ({ attempt }) => void ran.push(`new, attempt ${attempt}`))
  await world.sleep(3_000)
  await server.stop()
  assert.deepEqual(ran.slice(20), [...Array.from({ length: 979 }, () => 'new, attempt 1'), 'old 20'])
  assert.equal(await (await start()).client.queue('mails').size(), 0)
})

simulated('of concurrent evaluations the last one works, also if an earlier one is slower', async (world) => {
  const ran = new Set<string>()
  const [first, second] = await Promise.all([start(), start()])
  const worker = second.client.queue('mails').work(async () => void ran.add('second'))
  await worker.stop()
  first.client.queue('mails').work(async () => void ran.add('first'))
  await first.client.queue('mails').push(1)
  await world.sleep(1_000)
  second.client.queue('mails').work(async () => void ran.add('second'))
  await world.sleep(1_000)
  assert.deepEqual([...ran], ['second'])
})

simulated('changed options are refused, and a stopped server starts again', async () => {
  const server = await start()
  await assert.rejects(start({ quotaBytes: 1e9 }), /cannot change its quotaBytes$/)
  await assert.rejects(start({ dataDirectory: 'other' }), /cannot change its dataDirectory$/)
  await assert.rejects(Skein.start({ dataDirectory: 'other', hotReload: true } as never), /no option "hotReload"/)
  assert.ok(!server.signal.aborted)
  await server.client.put('kept', '1')
  await server.stop()
  assert.ok(await (await start({ quotaBytes: 1e9 })).client.get('kept'))
})

simulated('a reload ends the leadership, takes and watches of the old code, without an error', async (world) => {
  const seen: string[] = []
  const evaluate = async (version: string): Promise<OpenedSkein> => {
    const server = await start({
      client: { onCall: ({ method }) => method === 'KV/DeleteRange' && seen.push(`${version} removes`) },
    })
    const { client } = server
    const lead = async (): Promise<void> => {
      const { signal } = await client.election('chief').campaign(version)
      seen.push(`${version} leads`)
      signal.addEventListener('abort', () => void lead())
    }
    const watch = async (): Promise<void> => {
      for await (const _ of client.with({ prefix: 'flags/' }).watch()) seen.push(`${version} watches`)
    }
    const take = async (): Promise<unknown> =>
      client
        .queue('mails')
        .take()
        .then(() => seen.push(`${version} takes`))
    Promise.all([lead(), watch(), take()]).catch((error: unknown) => seen.push(String(error)))
    await world.sleep(1_000)
    return server
  }
  await evaluate('old')
  const { client } = await evaluate('new')
  await client.put('flags/dark', 'true')
  await client.delete('flags/dark')
  await client.queue('mails').pushMany([1, 2])
  await world.sleep(1_000)
  assert.deepEqual([...new Set(seen)].sort(), ['new leads', 'new removes', 'new takes', 'new watches', 'old leads'])
})

simulated('a reload ends the observers of an election, and a leadership won after many watches', async (world) => {
  const seen: string[] = []
  const old = (await start()).client
  for (let i = 0; i < 1_000; i++) old.watch({ key: 'flag' }).close()
  await old.election('chief').campaign('old')
  const observe = async (): Promise<void> => {
    for await (const leader of old.election('chief').observe()) seen.push(leader?.text ?? 'none')
  }
  observe().catch((error: unknown) => seen.push(String(error)))
  await world.sleep(1_000)
  await (await start()).client.election('chief').campaign('new', { timeoutMs: 5_000 })
  await world.sleep(1_000)
  assert.deepEqual(seen, ['old'])
})

simulated('a reload ends the live queries of the old code', async (world) => {
  const { client } = await start()
  const counts: unknown[] = []
  const follow = async (): Promise<void> => {
    for await (const { count } of client.with({ prefix: 't/' }).index(['a']).where().follow({ count: true }))
      counts.push(count)
    counts.push('ended')
  }
  void follow()
  await world.sleep(5_000)
  await (await start()).client.put('t/1', '{}')
  await world.sleep(1_000)
  assert.deepEqual(counts, [0, 'ended'])
})

simulated('old code that closes its client stops only its own workers', async (world) => {
  const old = (await start()).client
  const worker = old.queue('mails').work(async () => undefined)
  old.close()
  await worker.stopped
  const mails = (await start()).client.queue('mails')
  mails.work(async () => undefined)
  await old[Symbol.asyncDispose]()
  await mails.push(1)
  await world.sleep(1_000)
  assert.equal(await mails.size(), 0)
})

simulated('a set-up outlasts an outage, but not a mistake or its timeout', async (world) => {
  const cluster = [1, 2].map((i) => ({ name: `S${i}`, address: `127.0.0.1:770${i}` }))
  const member = async (i: number): Promise<EmbeddedServer> =>
    Skein.start({
      name: `S${i}`,
      listen: `127.0.0.1:770${i}`,
      dataDirectory: `data/${i}`,
      cluster,
      clusterKey: new Uint8Array(32),
    })
  const [server, peer] = await Promise.all([member(1), member(2)])
  let runs = 0
  await server.setUp(async () => {
    if (++runs === 1) {
      await peer.stop()
      void world.sleep(30_000).then(async () => member(2))
    }
    await server.client.spaces.create('orders', { ifNotExists: true })
  })
  assert.ok(runs > 1)
  await assert.rejects(
    server.setUp(async () => server.client.spaces.create('orders')),
    { code: 'space-exists' },
  )
  await server.client.lock('held')
  await assert.rejects(
    server.setUp(async () => server.client.lock('held', { timeoutMs: 500 }), { timeoutMs: 2_000 }),
    { code: 'timed-out', message: /the set-up failed/ },
  )
  await assert.rejects(server.setUp(Promise.resolve() as never), /takes a function/)
})
