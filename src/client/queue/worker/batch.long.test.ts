/** Tests workers that prefetch batches of short jobs. */
import assert from 'node:assert/strict'
import { codecs, connectClient, type Client, type PushOptions } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'

/** A client, and its number of `take` requests. */
function counting(
  { simulation, cluster }: Scene,
  name: string,
): { readonly client: Client; readonly asked: () => number } {
  let asked = 0
  const client = connectClient(simulation.process(name).world, {
    endpoints: cluster.endpoints,
    onCall: ({ method }) => void (method === 'v1.Store/Do' && asked++),
  })
  return { client, asked: () => asked }
}

/** Pushes jobs to a queue with server-side dispatch. */
async function push({ simulation, clients: [client] }: Scene, count: number, attempts?: number): Promise<void> {
  await client.maintenance.finishUpgrade()
  await simulation.sleep(1_000)
  const queue = client.queue('q', codecs.json<number>())
  // The first `take` builds the queue's index.
  await queue.tryTake()
  for (let i = 0; i < count; i++) await queue.push(i, attempts === undefined ? {} : { attempts })
}

async function untilEmpty({ simulation, clients: [client] }: Scene): Promise<void> {
  const queue = client.queue('q', codecs.json<number>())
  for (let i = 0; (await queue.size()) > 0; i++) {
    assert.ok(i < 600, 'the queue does not get empty')
    await simulation.sleep(100)
  }
}

clusterTest('short jobs are claimed and completed in batches, and start in order', async (scene) => {
  await push(scene, 100)
  const { client, asked } = counting(scene, 'worker')
  const begun: number[] = []
  const worker = client.queue('q', codecs.json<number>()).work(async ({ value }) => void begun.push(value))
  await untilEmpty(scene)
  assert.deepEqual(
    begun,
    Array.from({ length: 100 }, (_, i) => i),
  )
  // The last twenty are claimed singly, since other workers may be free.
  assert.ok(asked() > 20 && asked() < 40, `${asked()} calls`)
  await worker.stop()
  client.close()
})

clusterTest('jobs with an id are prefetched like plain ones, unless they have options', async (scene) => {
  await push(scene, 0)
  const { client, asked } = counting(scene, 'worker')
  const values = Array.from({ length: 100 }, (_, i) => i)
  const callsFor = async (options: PushOptions): Promise<number> => {
    const queue = scene.clients[0].queue('q', codecs.json<number>())
    await queue.pushMany(values, { ...options, each: (value) => ({ id: `job ${value}` }) })
    const [before, begun] = [asked(), new Array<readonly number[]>()]
    const worker = client.queue('q', codecs.json<number>()).work(async ({ value, attempt }) => {
      begun.push([value, attempt])
      // The rest of its batch is requeued.
      if (value === 30) await scene.simulation.sleep(200)
    })
    await untilEmpty(scene)
    await worker.stop()
    assert.deepEqual(
      begun,
      values.map((value) => [value, 1]),
    )
    return asked() - before
  }
  const [plain, withOptions] = [await callsFor({}), await callsFor({ attempts: 2 })]
  assert.ok(plain < 45 && withOptions >= 100, `${plain} and ${withOptions} calls`)
  client.close()
})

clusterTest('a job with few attempts is never prefetched, since a crash would cost it one', async (scene) => {
  await push(scene, 40, 1)
  const { client, asked } = counting(scene, 'worker')
  const worker = client.queue('q', codecs.json<number>()).work(async () => undefined)
  await untilEmpty(scene)
  assert.ok(asked() >= 40, `${asked()} calls`)
  await worker.stop()
  client.close()
})

clusterTest('jobs prefetched behind a long one are requeued without losing an attempt', async (scene) => {
  const { simulation, clients } = scene
  await push(scene, 60)
  const begun = new Map<number, number>()
  const attempts = new Set<number>()
  const workers = clients.map((client) =>
    client.queue('q', codecs.json<number>()).work(async ({ value, attempt }) => {
      begun.set(value, (begun.get(value) ?? 0) + 1)
      attempts.add(attempt)
      // One worker is busy for so long that the other one does everything else.
      if (value === 21) await simulation.sleep(20_000)
    }),
  )
  await simulation.sleep(10_000)
  assert.equal(begun.size, 60)
  assert.equal(await clients[0].queue('q', codecs.json<number>()).size(), 1)
  await untilEmpty(scene)
  assert.deepEqual([...new Set(begun.values()), ...attempts], [1, 1])
  for (const worker of workers) await worker.stop()
})

/** Warms up ten workers with short jobs, then pushes ten more at once. Returns each one's start delay in ms. */
async function beginIdle(
  scene: Scene,
  options: PushOptions,
  work: (value: number, name: string) => Promise<void>,
): Promise<readonly number[]> {
  const { simulation, cluster, clients } = scene
  const begunMs = new Map<number, number>()
  const names = Array.from({ length: 10 }, (_, i) => `idle${i}`)
  const idle = names.map((name) => connectClient(simulation.process(name).world, { endpoints: cluster.endpoints }))
  const workers = idle.map((client, i) =>
    client.queue('q', codecs.json<number>()).work(async ({ value }) => {
      begunMs.set(value, simulation.nowMs)
      if (value >= 100) await work(value - 100, names[i] as string)
    }),
  )
  await push(scene, 20)
  await untilEmpty(scene)
  await simulation.sleep(1_000)
  const pushedMs = simulation.nowMs
  const queue = clients[0].queue('q', codecs.json<number>())
  await Promise.all(names.map(async (_, i) => queue.push(100 + i, options)))
  await simulation.sleep(1_000)
  for (const worker of workers) await worker.stop({ withinMs: 0 })
  for (const client of idle) client.close()
  return names.map((_, i) => (begunMs.get(100 + i) ?? Infinity) - pushedMs)
}

/** Simulates a blocked event loop: the process neither receives nor sends. */
async function compute({ simulation }: Scene, name: string, ms: number): Promise<void> {
  const process = simulation.process(name)
  simulation.at(simulation.nowMs + ms, process.pause())
  await new Promise<void>((resolve) => void process.world.clock.setTimer(1, resolve))
}

clusterTest('idle workers start all jobs at once, even if the first job blocks its process', async (scene) => {
  const tookMs = await beginIdle(scene, {}, async (value, name) => {
    if (value === 0) await compute(scene, name, 4_000)
  })
  assert.ok(Math.max(...tookMs) < 50, tookMs.join(' '))
})

for (const options of [{}, { attempts: 5 }])
  clusterTest(`idle workers begin slow jobs at once, pushed with ${JSON.stringify(options)}`, async (scene) => {
    const tookMs = await beginIdle(scene, options, async () => scene.simulation.sleep(20_000))
    assert.ok(Math.max(...tookMs) < 50, tookMs.join(' '))
  })

clusterTest('jobs prefetched behind a blocking job are requeued as soon as it returns', async (scene) => {
  const { simulation, cluster } = scene
  await push(scene, 60)
  const begunMs = new Map<number, number>()
  const names = Array.from({ length: 6 }, (_, i) => `worker${i}`)
  const start = (name: string) => {
    const client = connectClient(simulation.process(name).world, { endpoints: cluster.endpoints })
    return client.queue('q', codecs.json<number>()).work(async ({ value }) => {
      begunMs.set(value, simulation.nowMs)
      // The first worker has claimed these five as a batch.
      if (value > 20 && value <= 25) await compute(scene, name, 1_000)
    })
  }
  const workers = [start('worker0')]
  while (!begunMs.has(21)) await simulation.sleep(1)
  workers.push(...names.slice(1).map(start))
  await untilEmpty(scene)
  const [first = 0, ...others] = [21, 22, 23, 24, 25].map((value) => begunMs.get(value) ?? Infinity)
  assert.ok(Math.min(...others) - first >= 1_000, 'the jobs were not taken together')
  assert.ok(Math.max(...others) - first < 1_500, others.map((ms) => ms - first).join(' '))
  for (const worker of workers) await worker.stop()
})

clusterTest('a retried job runs alone, since it may have crashed its worker', async (scene) => {
  const { simulation, clients } = scene
  await push(scene, 0)
  const queue = clients[0].queue('q', codecs.json<number>())
  const active: number[] = []
  const worker = queue.work(async ({ value, attempt }) => {
    if (value !== 100) return
    if (attempt === 1) throw new Error('not yet')
    active.push((await queue.counts()).active)
  })
  await queue.push(100, { priority: 8, backoffMs: 10 })
  await simulation.sleep(5)
  await queue.pause()
  // The response with this job reports many more waiting.
  await queue.push(0, { priority: 9 })
  for (let i = 1; i < 40; i++) await queue.push(i)
  await simulation.sleep(1_000)
  await queue.resume()
  await untilEmpty(scene)
  assert.deepEqual(active, [1])
  await worker.stop()
})

clusterTest('jobs that write the same key all complete, one at a time', async (scene) => {
  await push(scene, 60)
  const [client] = scene.clients
  const last = client.with({ codec: codecs.text })
  const errors: unknown[] = []
  const worker = client
    .queue('q', codecs.json<number>())
    .work(async ({ value }) => last.op.put('last', `${value}`), { onError: (error) => errors.push(error) })
  await untilEmpty(scene)
  const written = await last.get('last')
  assert.deepEqual([written?.value, written?.version, errors], ['59', 60, []])
  await worker.stop()
})

clusterTest('a stopped worker requeues its unstarted jobs', async (scene) => {
  const [client, other] = scene.clients
  await push(scene, 60)
  let done = 0
  const worker = client.queue('q', codecs.json<number>()).work(async () => {
    if (++done === 10) void worker.stop()
  })
  await worker.stopped
  assert.deepEqual(await other.queue('q', codecs.json<number>()).counts(), {
    waiting: 50,
    active: 0,
    delayed: 0,
    dead: 0,
  })
})

for (const retries of [false, true])
  clusterTest(
    `a guarded write behind prefetched jobs commits once, ${retries ? 'with' : 'without'} an else`,
    async (scene) => {
      const [client] = scene.clients
      await push(scene, 100)
      const totals = client.with({ codec: codecs.json<number>(), prefix: 'total/' })
      await totals.put('jobs', 0)
      const queue = client.queue('q', codecs.json<number>())
      const worker = queue.work(async (job) => {
        if (job.value < 30) return totals.op.put('jobs', job.value + 1)
        const total = (await totals.get('jobs')) ?? assert.fail()
        const guarded = client
          .txn()
          .if(totals.when('jobs').unchangedSince(total))
          .do(totals.op.put('jobs', total.value + 1))
        return retries ? guarded.else(queue.op.push(job.value)) : guarded
      })
      await untilEmpty(scene)
      await worker.stop()
      assert.equal((await totals.get('jobs'))?.value, 100)
    },
  )
