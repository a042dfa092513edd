/** Tests default options, groups and limits through the client, on a simulated server. */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import { type Client, codecs, type Job, type JobQueue } from '../index.ts'
import { clusterTest } from '../simulated.testkit.ts'
import { queueOf, watched } from './workers.testkit.ts'
import { jobsIn } from './listing.testkit.ts'

/** Claims every job that may start now. */
async function takeAll(queue: JobQueue<string>): Promise<Job<string>[]> {
  const jobs: Job<string>[] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) jobs.push(job)
  return jobs
}

const valuesOf = (jobs: readonly Job<string>[]): string => jobs.map(({ value }) => value).join(' ')
const byLetter = { each: (value: string) => ({ group: value.slice(0, 1) }) }
const keysOf = async (client: Client, prefix: string): Promise<readonly string[]> =>
  (await client.range({ prefix })).kvs.map(({ key }) => text(key))

clusterTest('a setting stays until it is removed, and a bad one is refused', async ({ clients: [ann] }) => {
  const queue = queueOf(ann)
  const rate = { limit: 5, windowMs: 1_000 }
  await queue.configure({ keepDone: '1h', defaults: { attempts: 3 }, concurrency: 4, groups: { concurrency: 1 } })
  await queue.configure({ rate, groups: { rate }, concurrency: undefined })
  const flow = { defaults: { attempts: 3 }, rate, groups: { concurrency: 1, rate } }
  assert.deepEqual(await queue.settings(), { paused: false, keepDone: '1h', ...flow })
  await queue.configure({})
  const bad: readonly (readonly [object, RegExp])[] = [
    [{ concurrency: 0 }, /concurrency is a whole number from 1/],
    [{ groups: { concurrency: '1' } }, /groups.concurrency is .* not "1"/],
    [{ groups: { concurency: 1 } }, /groups has no field concurency/],
    [{ rate: { limit: 5 } }, /rate.windowMs is/],
    [{ rate: 5 }, /rate is an object/],
    [{ defaults: { attempts: 0.5 } }, /defaults.attempts is a whole number/],
    [{ defaults: { priority: 1 } }, /defaults has no field priority/],
  ]
  for (const [settings, message] of bad) await assert.rejects(queue.configure(settings), message)
  for (const group of ['', 7, 'x'.repeat(257), '\ud83d']) {
    await assert.rejects(queue.push('a', { group: group as string }), { code: 'invalid-request', message: /group/ })
    await assert.rejects(queue.schedules.set('r', '* * * * *', 'a', { group: group as string }), /group/)
  }
  await assert.rejects(queue.push('a', { group: 'g'.repeat(200), id: 'i'.repeat(1_700) }), /exceed 1800 bytes/)
  assert.deepEqual(await queue.settings(), { paused: false, keepDone: undefined, ...flow })
  await queue.configure({ defaults: undefined, rate: undefined, groups: undefined })
  assert.deepEqual(await queue.settings(), { paused: false, keepDone: undefined })
})

clusterTest('an application keeps its own keys under groups/ and its own settings', async ({ clients: [ann] }) => {
  const queue = queueOf(ann)
  await ann.put('q/settings', '{"concurrency":1}')
  await ann.put('q/groups/admins', 'ann')
  await queue.pushMany(['a', 'b'])
  for (const values of ['a b', '']) {
    await assert.rejects(queue.configure({ concurrency: 1 }), /q\/groups\/admins has another value/)
    await assert.rejects(queue.push('c', { group: 'admins' }), /q\/groups\/admins has another value/)
    assert.equal(valuesOf(await takeAll(queue)), values)
  }
  assert.deepEqual(await keysOf(ann, 'q/groups/'), ['q/groups/admins'])
})

clusterTest(
  'defaults keep jobs packed, and apply to what a push did not give',
  async ({ clients: [ann], simulation }) => {
    const queue = queueOf(ann)
    await queue.configure({ batched: true, defaults: { attempts: 2, backoffMs: 10, timeLimitMs: 100 } })
    const ids = [...(await queue.pushMany(['first', 'packed'])), await queue.push('late', { delayMs: 1 })]
    ids.push(await queue.push('own', { attempts: 3 }), await queue.push('grouped', { group: 'g' }))
    assert.equal((await keysOf(ann, 'q/segments/')).length, 4)
    const packed: string[] = []
    const worker = queue.work(
      async (job) => {
        if (job.held.compare.batch !== undefined) packed.push(job.value)
        // The first attempt binds the defaults.
        if (job.value === 'own' && job.attempt === 2) await queue.configure({ defaults: { attempts: 9 } })
        await simulation.sleep(150)
      },
      { onError: () => undefined },
    )
    while ((await queue.counts()).dead < ids.length) await simulation.sleep(200)
    await worker.stop()
    const dead = await Promise.all(ids.map(async (id) => queue.get(id)))
    assert.deepEqual(
      dead.map((job) => job?.attempts),
      [2, 2, 2, 3, 2],
    )
    assert.ok(packed.includes('packed'))
  },
)

clusterTest('with one attempt by default, a lost worker loses only the job that it ran', async (scene) => {
  const { clients, simulation } = scene
  const queue = queueOf(clients[0])
  await queue.configure({ batched: true, defaults: { attempts: 1 } })
  await queue.pushMany(Array.from({ length: 40 }, (_, i) => String(i)))
  const eve = watched(scene)
  await new Promise<void>((stuck) => {
    eve.queue.work(async ({ value }) => (value === '5' ? new Promise(() => stuck()) : undefined))
  })
  const [active, ...prefetched] = await jobsIn(queue, 'active')
  assert.deepEqual(prefetched, [])
  await clients[0].revokeLease(active?.lease ?? 0n)
  eve.client.close()
  const worker = queue.work(async () => undefined, { onError: () => undefined })
  while ((await queue.size()) > 0) await simulation.sleep(100)
  await worker.stop()
  assert.equal((await queue.counts()).dead, 1)
  assert.equal((await queue.get(active?.id ?? ''))?.value, '5')
})

clusterTest('groups take turns, with the ungrouped jobs as one more', async ({ clients: [ann] }) => {
  const queue = queueOf(ann)
  await queue.configure({ batched: true })
  await queue.pushMany(['u1', 'u2', 'u3'])
  await queue.pushMany(['a1', 'a2', 'a3', 'a4', '/1'], byLetter)
  await queue.push('a0', { group: 'a', priority: 1 })
  const jobs = await takeAll(queue)
  assert.equal(valuesOf(jobs), 'u1 /1 a0 u2 a1 u3 a2 a3 a4')
  assert.deepEqual([jobs[0]?.group, jobs[1]?.group], [undefined, '/'])
  assert.deepEqual(
    (await queue.groups()).map(({ name, active }) => `${name}${active}`),
    ['a5', '/1'],
  )
  for (const job of jobs) await job.complete()
  await queue.tryTake()
  assert.deepEqual(await keysOf(ann, 'q/'), ['q/settings'])
})

clusterTest('a job keeps its slot until it ends', async ({ clients: [ann], simulation }) => {
  const queue = queueOf(ann)
  await queue.configure({ groups: { concurrency: 1 }, defaults: { attempts: 3, backoffMs: 500 } })
  await queue.pushMany(['a1', 'a2', 'a3', 'a4'], byLetter)
  const only = async (value: string): Promise<Job<string>> => {
    const jobs = await takeAll(queue)
    assert.equal(valuesOf(jobs), value)
    return jobs[0] as Job<string>
  }
  await (await only('a1')).requeue()
  await queue.push('a0', { group: 'a', priority: 9 })
  await (await only('a1')).fail(new Error('busy'))
  await only('')
  assert.deepEqual(await queue.groups(), [{ name: 'a', waiting: 4, active: 0, delayed: 1, blockedBy: 'retry' }])
  await simulation.sleep(600)
  const lease = await ann.grantLease(10)
  assert.equal((await queue.take({ lease })).value, 'a1')
  await lease.revoke()
  const last = await only('a1')
  await last.fail(new Error('for good'))
  await queue.dead.retry(last.id)
  const urgent = await only('a0')
  await urgent.requeue({ delayMs: 60_000 })
  await only('')
  await queue.cancel(urgent.id)
  for (const value of ['a2', 'a3', 'a4', 'a1']) await (await only(value)).complete()
})

clusterTest('a changed limit applies at once, and stops no active job', async ({ clients: [ann] }) => {
  const queue = queueOf(ann)
  await queue.pushMany(['a1', 'a2', 'a3', 'a4', 'a5', 'a6', 'a7'], byLetter)
  const [first, second] = [await queue.take(), await queue.take()]
  await queue.configure({ groups: { concurrency: 1 } })
  await first.complete()
  assert.equal(valuesOf(await takeAll(queue)), '')
  await queue.configure({ groups: { concurrency: 2, rate: { limit: 1, windowMs: 60_000 } } })
  assert.equal(valuesOf(await takeAll(queue)), 'a3')
  await second.complete()
  assert.equal(valuesOf(await takeAll(queue)), '')
  await queue.configure({ groups: { concurrency: undefined, rate: { limit: 3, windowMs: 60_000 } } })
  assert.equal(valuesOf(await takeAll(queue)), 'a4 a5')
  await queue.configure({ groups: undefined, concurrency: 4 })
  assert.equal(valuesOf(await takeAll(queue)), 'a6')
})

clusterTest('workers keep to the limits, without spinning or oversleeping', async (scene) => {
  const { clients, simulation } = scene
  const queue = queueOf(clients[0])
  const [rate, groupRate] = [
    { limit: 6, windowMs: 400 },
    { limit: 2, windowMs: 300 },
  ]
  await queue.configure({ batched: true, concurrency: 3, rate, groups: { rate: groupRate } })
  const starts: { readonly group: string | undefined; readonly atMs: number }[] = []
  let [active, peak] = [0, 0]
  const eve = watched(scene)
  const { clock } = simulation.process('clock').world
  const workers = [eve.queue, queueOf(clients[1])].map((own) =>
    own.work(
      async ({ group }) => {
        starts.push({ group, atMs: clock.monotonicMs() })
        peak = Math.max(peak, ++active)
        await simulation.sleep(60)
        active--
      },
      { concurrency: 5 },
    ),
  )
  const calls = await eve.callsIn(async () => {
    await queue.pushMany(
      Array.from({ length: 12 }, () => 'a'),
      byLetter,
    )
    await queue.pushMany(Array.from({ length: 12 }, () => 'plain'))
    while ((await keysOf(clients[0], 'q/groups/')).length > 0 || starts.length < 24) await simulation.sleep(100)
  })
  await Promise.all(workers.map(async (worker) => worker.stop()))
  await eve.close()
  assert.equal(peak, 3)
  assert.ok(calls < 100, `${calls} calls`)
  // A start follows its claim by a commit and a response.
  const SLACK_MS = 40
  for (const [some, { limit, windowMs }] of [
    [starts, rate],
    [starts.filter(({ group }) => group === 'a'), groupRate],
  ] as const)
    for (const [i, { atMs }] of some.slice(limit).entries())
      assert.ok(atMs - (some[i]?.atMs ?? 0) > windowMs - SLACK_MS)
  const tookMs = (starts.at(-1)?.atMs ?? 0) - (starts[0]?.atMs ?? 0)
  assert.ok(tookMs < 2_600, `${tookMs} ms`)
})

clusterTest('a worker completes grouped jobs together, and alone if their writes collide', async (scene) => {
  const { clients, simulation } = scene
  const queue = queueOf(clients[0])
  await queue.configure({ groups: { concurrency: 1 } })
  const eve = watched(scene)
  const marks = eve.client.with({ codec: codecs.text, prefix: 'marks/' })
  const values = ['0', '1', '2'].flatMap((round) => Array.from('abcdefghijklmnopqrstuvwxyz', (one) => one + round))
  const callsFor = async (keyOf: (value: string) => string): Promise<number> => {
    await queue.pushMany(values, byLetter)
    const started: string[] = []
    const calls = await eve.callsIn(async () => {
      const worker = eve.queue.work(async ({ value }) => (started.push(value), marks.op.put(keyOf(value), value)), {
        concurrency: 8,
        onError: (error) => assert.ifError(error),
      })
      while ((await queue.size()) > 0) await simulation.sleep(100)
      await worker.stop()
    })
    const byGroup = started.toSorted((a, b) => a.charCodeAt(0) - b.charCodeAt(0))
    assert.deepEqual(byGroup, values.toSorted())
    return calls
  }
  const calls = await callsFor((value) => value)
  assert.ok(calls < values.length / 2, `${calls} calls`)
  await callsFor(() => 'shared')
  assert.equal((await marks.get('shared'))?.version, values.length)
  await eve.close()
})

clusterTest('a stopped worker leaves no claim behind, even if its client closes at once', async (scene) => {
  const { clients, simulation } = scene
  const queue = queueOf(clients[0])
  await queue.configure({ groups: { concurrency: 1 }, defaults: { attempts: 1 } })
  await queue.pushMany(Array.from('ab'.repeat(100)), byLetter)
  // The limit keeps most of the worker's loops waiting, so a request for jobs is often in flight.
  for (let runsMs = 0; runsMs < 60; runsMs += 3) {
    const eve = watched(scene)
    const worker = eve.queue.work(async () => undefined, { concurrency: 8 })
    await simulation.sleep(runsMs)
    await worker.stop()
    await eve.close()
    const { active, dead } = await queue.counts()
    assert.deepEqual({ active, dead }, { active: 0, dead: 0 }, `stopped after ${runsMs} ms`)
  }
})

clusterTest('purge removes waiting and delayed jobs, and an undo returns them to their groups', async (scene) => {
  const [ann] = scene.clients
  const queue = queueOf(ann)
  await queue.configure({ batched: true, groups: { concurrency: 1 } })
  await queue.pushMany(['u1', 'u2', 'u3'])
  await queue.pushMany(['a1', 'a2', 'a3', 'b1'], byLetter)
  await queue.push('later', { delayMs: 60_000, id: 'later' })
  const running = [await queue.take(), await queue.take()]
  assert.equal(valuesOf(running), 'u1 a1')
  const revision = (await ann.range({ key: 'q/settings' })).header?.revision ?? 0
  assert.equal(await queue.purge(), 6)
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 2, delayed: 0, dead: 0 })
  await ann.undo({ prefix: 'q/', revision })
  assert.equal(
    valuesOf(await takeAll(queue))
      .split(' ')
      .sort()
      .join(' '),
    'b1 u2 u3',
  )
  await running[1]?.complete()
  assert.equal(valuesOf(await takeAll(queue)), 'a2')
})

clusterTest('purge does not wait for busy workers to leave the cursor alone', async ({ clients, simulation }) => {
  const [ann, bob] = clients
  const queue = queueOf(ann)
  const total = 2_000
  await queue.configure({ batched: true, defaults: { attempts: 1 } })
  await queue.pushMany(Array.from({ length: total }, (_, i) => String(i)))
  const done = new Set<string>()
  const worker = queueOf(bob).work(async ({ value }) => void done.add(value), { concurrency: 8 })
  while (done.size < 20) await simulation.sleep(1)
  const removed = await queue.purge()
  await worker.stop()
  // Stopped workers requeue the jobs that they had claimed next.
  assert.equal(removed + done.size + (await queue.counts()).waiting, total)
  assert.ok(done.size < total / 4, `the workers ran ${done.size} jobs`)
  assert.deepEqual(await keysOf(ann, 'q/segments/'), [])
  assert.deepEqual(await keysOf(ann, 'q/cursor'), [])
})

const SPACED = { limit: 1, windowMs: 300 }
for (const [limits, settings, gapMs] of [
  ['a concurrency limit', { concurrency: 1 }, 100],
  ['a group’s concurrency limit', { groups: { concurrency: 1 } }, 100],
  ['a concurrency limit and a rate', { concurrency: 1, rate: SPACED }, SPACED.windowMs],
  ['a group’s concurrency limit and rate', { groups: { concurrency: 1, rate: SPACED } }, SPACED.windowMs],
] as const)
  clusterTest(
    `idle slots on any server start the next job as soon as ${limits} allows`,
    async ({ clients, simulation }) => {
      const { clock } = simulation.process('clock').world
      const queue = queueOf(clients[0])
      await queue.configure(settings)
      const startsMs: number[] = []
      const handle = async (): Promise<void> => {
        startsMs.push(clock.monotonicMs())
        await simulation.sleep(100)
      }
      const workers = clients.map((client) => queueOf(client).work(handle, { concurrency: 3 }))
      await queue.pushMany(['a1', 'a2', 'a3', 'a4'], byLetter)
      await queue.pushMany(['a5', 'a6', 'a7', 'a8'], { ...byLetter, delayMs: 250 })
      while (startsMs.length < 8) await simulation.sleep(100)
      await Promise.all(workers.map(async (worker) => worker.stop()))
      const gapsMs = startsMs.slice(1).map((atMs, i) => atMs - (startsMs[i] ?? 0))
      // A missed wake-up would wait for the server's next poll, up to a second later.
      assert.ok(Math.max(...gapsMs) < gapMs + 100, gapsMs.join())
    },
    {},
    {},
    3,
  )

clusterTest('under flow control, a slot joins the long poll without an empty take', async (scene) => {
  const { clients, simulation } = scene
  const queue = queueOf(clients[0])
  await queue.configure({ concurrency: 2 })
  const worker = queueOf(clients[1]).work(async () => simulation.sleep(50), { concurrency: 2 })
  const runJob = async (): Promise<void> => {
    await queue.push('a')
    await simulation.sleep(200)
  }
  await runJob()
  assert.equal((await scene.callsOf(runJob)).length, 3, 'a push, a take and a completion')
  await worker.stop()
})

clusterTest(
  'a lone grouped job takes three log entries, and its group’s key is deleted beside a busy queue',
  async ({ clients: [ann], cluster, simulation }) => {
    const queue = queueOf(ann)
    const worker = queue.work(async () => undefined, { concurrency: 4 })
    const logIndex = async (): Promise<number> =>
      (await ann.status(cluster.servers[0]?.address ?? assert.fail())).raftIndex
    const runJobs = async (count: number): Promise<void> => {
      for (let n = 0; n < count; n++) {
        await queue.push('job', { group: `tenant-${n}` })
        await simulation.sleep(60)
      }
    }
    await runJobs(5)
    const before = await logIndex()
    await runJobs(20)
    const entries = (await logIndex()) - before
    assert.ok(entries < 20 * 3.5, `${entries} entries`)
    assert.equal(await queue.size(), 0)

    // Each job of another queue restarts the server's timer for this one.
    const other = ann.queue<string>('other')
    const otherWorker = other.work(async () => undefined)
    for (let n = 0; n < 20; n++) await Promise.all([other.push('job'), simulation.sleep(100)])
    assert.deepEqual(await keysOf(ann, 'q/groups/'), [])
    await Promise.all([worker.stop(), otherWorker.stop()])
  },
)
