/** Stored schedules, through the calls that applications use. */
import assert from 'node:assert/strict'
import { messageOf } from '../../../platform/base/index.ts'
import { codecs, connectClient, type Client, type JobQueue, type StoredSchedule, type Worker } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'
import { inEveryDispatchMode, numbers, queueOf, watched } from '../workers.testkit.ts'
import { queueView } from '../key-layout.ts'

const SECOND = { everyMs: 1_000 }
const SLOW = { everyMs: 10_000 }
const HOUR_MS = 3_600_000

const nowOf = ({ simulation }: Scene): number => simulation.process('ann').world.clock.wallMs()
const tickIn = (id: string): number => Number(id.slice(id.lastIndexOf('-') + 1))
const revisionOf = async (client: Client): Promise<number> => (await client.range({ key: 'q' })).header?.revision ?? 0

/** Sleeps until halfway between two whole seconds, `count` of them later. */
async function ticks(scene: Scene, count: number): Promise<void> {
  await scene.simulation.sleep(count * 1_000 + 500 - (nowOf(scene) % 1_000))
}

/** Starts a worker that appends each job's value and tick to `runs`. */
function record(queue: JobQueue<string>, runs: (readonly [string, number])[]): Worker {
  return queue.work(async ({ id, value }) => void runs.push([value, tickIn(id)]))
}

/** Starts a schedule just after a multiple of `SLOW`. Resolves with its first tick. */
async function startSlowSchedule(scene: Scene, queue: JobQueue<string>): Promise<number> {
  await scene.simulation.sleep(SLOW.everyMs - (nowOf(scene) % SLOW.everyMs) + 100)
  await queue.schedules.set('stored', SLOW, 'stored')
  await ticks(scene, 0)
  return Math.ceil(nowOf(scene) / SLOW.everyMs) * SLOW.everyMs
}

async function listed(queue: JobQueue<string>): Promise<readonly StoredSchedule<string>[]> {
  const all: StoredSchedule<string>[] = []
  for await (const schedule of queue.schedules.list()) all.push(schedule)
  return all
}

inEveryDispatchMode('running workers push one job per tick, from set until delete', async (scene) => {
  const [ann, bob] = [queueOf(scene.clients[0]), queueOf(scene.clients[1])]
  const runs: [string, number][] = []
  for (const queue of [ann, ann, bob]) record(queue, runs)
  await ticks(scene, 1)
  const firstMs = Math.ceil(nowOf(scene) / 1_000) * 1_000
  await ann.schedules.set('a', SECOND, 'old')
  await ticks(scene, 2)
  await bob.schedules.set('a', SECOND, 'new', { attempts: 2 })
  await ticks(scene, 2)
  const [lastMs, nextMs] = [firstMs + 3_000, firstMs + 4_000]
  assert.deepEqual(await listed(ann), [
    { name: 'a', schedule: SECOND, value: 'new', options: { attempts: 2 }, lastMs, nextMs },
  ])
  assert.deepEqual([await ann.schedules.delete('a'), await ann.schedules.delete('a')], [true, false])
  await ticks(scene, 2)
  const expected = ['old', 'old', 'new', 'new'].map((value, i) => [value, firstMs + i * 1_000])
  assert.deepEqual([runs, await ann.schedules.get('a'), scene.warnings], [expected, undefined, []])
})

inEveryDispatchMode('ticks do not pile up, and outlive a cancel and a purge', async (scene) => {
  const queue = queueOf(scene.clients[0])
  await queue.pause()
  await queue.schedules.set('a', SECOND, 'x')
  record(queue, [])
  const waitingAfter = async (remove: () => Promise<unknown>): Promise<number> => {
    assert.ok(await remove())
    await ticks(scene, 3)
    return queue.size()
  }
  const lastId = async () => `a-${String((await queue.schedules.get('a'))?.lastMs).padStart(15, '0')}`
  assert.equal(await waitingAfter(async () => true), 1)
  assert.equal(await waitingAfter(async () => queue.cancel(await lastId())), 1)
  assert.equal(await waitingAfter(async () => queue.purge()), 1)
})

clusterTest('a job holds ticks back while it is active or awaits its retry, but not once it is dead', async (scene) => {
  const queue = queueOf(scene.clients[0])
  await ticks(scene, 1)
  await queue.schedules.set('a', SECOND, 'x', { attempts: 2, backoffMs: 3_500, group: 'g', priority: 300 })
  const started: string[] = []
  const firstMs = (await queue.schedules.get('a'))?.nextMs ?? 0
  queue.work(
    async ({ id, attempt, group }) => {
      started.push(`${group} ${(tickIn(id) - firstMs) / 1_000}.${attempt}`)
      if (tickIn(id) !== firstMs) return
      if (attempt === 1) await scene.simulation.sleep(1_200)
      throw new Error('no')
    },
    { concurrency: 2, onError() {} },
  )
  await ticks(scene, 7)
  assert.deepEqual(started, ['g 0.1', 'g 0.2', 'g 5.1', 'g 6.1'])
  assert.equal((await queue.counts()).dead, 1)
})

inEveryDispatchMode('a loop of take fires schedules while it runs, and tryTake fires none', async (scene) => {
  const eve = watched(scene)
  await eve.queue.schedules.set('a', SECOND, 'x')
  await ticks(scene, 2)
  assert.equal(await eve.queue.tryTake(), undefined)
  await assert.rejects(eve.queue.take({ signal: AbortSignal.abort() }), { code: 'cancelled' })
  await ticks(scene, 1)
  assert.equal(await eve.queue.size(), 0)
  for (let i = 0; i < 3; i++) await (await eve.queue.take({ timeoutMs: 5_000 })).complete()
  await ticks(scene, 2)
  const stopped = await eve.queue.schedules.get('a')
  await ticks(scene, 2)
  assert.deepEqual(await eve.queue.schedules.get('a'), stopped)
  await eve.close()
})

clusterTest('a worker that returns pushes the latest missed tick, unless it is too old', async (scene) => {
  const queue = queueOf(scene.clients[0])
  const cron = { cron: '*/5 * * * *' }
  await queue.schedules.set('kept', cron, 'kept')
  await queue.schedules.set('dropped', cron, 'dropped', { catchUpMs: 0 })
  const firstMs = (await queue.schedules.get('kept'))?.nextMs ?? 0
  assert.deepEqual(await scene.clients[0].queues(), ['q'])
  await scene.simulation.sleep(firstMs + 7 * 60_000 - nowOf(scene))
  // As at every startup: it writes nothing, and keeps the overdue tick.
  const revision = await revisionOf(scene.clients[0])
  await queue.schedules.set('kept', cron.cron, 'kept')
  assert.equal(await revisionOf(scene.clients[0]), revision)
  const runs: [string, number][] = []
  record(queue, runs)
  await ticks(scene, 1)
  assert.deepEqual(runs, [['kept', firstMs + 300_000]])
  const nextMs = (await listed(queue)).map((schedule) => schedule.nextMs - firstMs)
  assert.deepEqual(nextMs, [600_000, 600_000])
})

clusterTest('many schedules fire once each, and cost no call between ticks', async (scene) => {
  const queue = queueOf(scene.clients[0])
  await queue.pause()
  const everyMs = 20_000
  await scene.simulation.sleep(everyMs - (nowOf(scene) % everyMs))
  await Promise.all(numbers(70).map(async (name) => queue.schedules.set(name, { everyMs }, name)))
  const eve = watched(scene)
  const worker = record(eve.queue, [])
  record(queueOf(scene.clients[1]), [])
  await ticks(scene, 2)
  assert.equal(await eve.callsIn(async () => ticks(scene, 15)), 0)
  await ticks(scene, 5)
  assert.equal(await queue.size(), 70)
  await worker.stop()
  await eve.close()
})

clusterTest('a schedule that is deleted while a worker fires it stays deleted', async (scene) => {
  const { simulation, cluster } = scene
  const queue = queueOf(scene.clients[0])
  let onCall = (): void => {}
  const slow = connectClient(simulation.process('slow').world, { endpoints: cluster.endpoints, onCall: () => onCall() })
  // A deletion that starts at one of the worker's responses commits before its next request arrives.
  for (const { name } of cluster.servers) simulation.link('slow', name).impair({ addedMs: 30 })
  const runs: [string, number][] = []
  record(queueOf(slow), runs)
  let calls = 0
  while (runs.length === 0) {
    assert.ok(calls < 50, 'no tick has fired')
    await ticks(scene, 1)
    await queue.schedules.set('a', SECOND, 'x')
    await simulation.sleep(((await queue.schedules.get('a'))?.nextMs ?? 0) - nowOf(scene))
    let left = ++calls
    await new Promise<void>((resolve) => (onCall = () => void (--left === 0 && resolve())))
    await queue.schedules.delete('a')
    await simulation.sleep(300)
    assert.equal(await queue.schedules.get('a'), undefined, `after ${calls} calls`)
  }
  assert.ok(calls > 2, 'no deletion came between a read and the write')
})

clusterTest('only a running worker fires, also after an outage and a compaction', async (scene) => {
  const [ann, bob] = scene.clients
  const runs: [string, number][] = []
  const worker = record(queueOf(ann), runs)
  await ticks(scene, 1)
  scene.cluster.servers[0]?.stop()
  await ticks(scene, 2)
  scene.cluster.servers[0]?.start()
  await ticks(scene, 2)
  await queueOf(bob).schedules.set('a', SECOND, 'x')
  await bob.compact((await bob.put('a', '')).revision)
  await ticks(scene, 6)
  await worker.stop()
  const stopped = await queueOf(bob).schedules.get('a')
  assert.ok(runs.length > 0)
  await ticks(scene, 2)
  assert.deepEqual(await queueOf(bob).schedules.get('a'), stopped)
})

clusterTest('a schedule that cannot fire is reported, and holds up no other', async (scene) => {
  const [ann] = scene.clients
  const queue = queueOf(ann)
  await ticks(scene, 1)
  await queue.schedules.set('good', SECOND, 'good')
  const nextMs = (await queue.schedules.get('good'))?.nextMs
  const time = String(nextMs).padStart(15, '0')
  const schedule = { cron: '* * * * * *', zone: 'Mars/Gale' }
  await ann.put('q/schedules/bad', `${JSON.stringify({ nextMs, schedule, options: {} })}\n`)
  for (const name of ['bad', 'gone']) await ann.put(`q/timetable/${time}-${name}`, '')
  await ann.put(`q/timetable/${time}-own`, 'an application’s')
  const [runs, errors]: [string[], string[]] = [[], []]
  queue.work(async ({ value }) => void runs.push(value), { onError: (error) => void errors.push(messageOf(error)) })
  await ticks(scene, 3)
  assert.deepEqual([runs, errors.length], [['good', 'good', 'good'], 1])
  assert.match(errors.join(), /the schedule bad cannot push its job: there is no time zone "Mars\/Gale"/)
  const left = await queueView(ann, { codec: codecs.text, prefix: `q/timetable/${time}-` })
    .scan()
    .all()
  assert.deepEqual(
    left.map(({ key }) => key),
    ['bad', 'own'],
  )
})

clusterTest('set resumes a schedule that a fast clock has stalled, or whose entry is lost', async (scene) => {
  const [ann] = scene.clients
  const queue = queueOf(ann)
  await queue.schedules.set('lost', SECOND, 'lost')
  await ann.deleteRange({ prefix: 'q/timetable/' })
  const stalled = { nextMs: Math.ceil(nowOf(scene)) + HOUR_MS, schedule: SECOND, options: {} }
  await ann.put('q/schedules/stalled', `${JSON.stringify(stalled)}\nstalled`)
  const runs: [string, number][] = []
  record(queue, runs)
  for (const name of ['lost', 'stalled']) await queue.schedules.set(name, SECOND, name)
  await ticks(scene, 2)
  assert.deepEqual(new Set(runs.map(([value]) => value)), new Set(['lost', 'stalled']))
})

clusterTest('bad input is refused by name, and writes nothing', async ({ clients: [ann] }) => {
  const { schedules } = queueOf(ann)
  await ann.put('q/schedules/own', 'an application’s')
  const revision = await revisionOf(ann)
  const wrong: readonly [Parameters<typeof schedules.set>, RegExp][] = [
    [['', SECOND, 'x'], /name of a schedule/],
    [['a'.repeat(1_900), SECOND, 'x'], /key/],
    [['a', '0 25 * * *', 'x'], /has no hour/],
    [['a', { cron: '0 9 * * *', tz: 'UTC' } as never, 'x'], /"tz"/],
    [['a', { ...SECOND, zone: 'Europe/Berlin' }, 'x'], /everyMs has no zone/],
    [['a', (() => 1) as never, 'x'], /a stored schedule is/],
    [['a', SECOND, 'x'.repeat(300_000)], /at most 262144 bytes/],
    [['a', SECOND, 'x', { attempts: 0 }], /at least one attempt/],
    [['a', SECOND, 'x', { catchUpMs: -1 }], /catchUpMs/],
    [['a', SECOND, 'x', { delayMs: 5 } as never], /no option "delayMs"/],
    [['own', SECOND, 'x'], /q\/schedules\/own has a value that is not a schedule/],
  ]
  for (const [given, why] of wrong) await assert.rejects(schedules.set(...given), why)
  await assert.rejects(schedules.delete('own'), /not a schedule/)
  assert.deepEqual([await revisionOf(ann), await listed(queueOf(ann))], [revision, []])
})

clusterTest('a user who may not push cannot schedule, and a worker that may not fire says so', async (scene) => {
  const [root] = scene.clients
  const userWith = async (username: string, sections: readonly string[]): Promise<JobQueue<string>> => {
    await root.users.add(username, 'password')
    await root.users.roles.add(username)
    for (const section of sections) await root.users.roles.allow(username, 'readwrite', { prefix: `q/${section}` })
    await root.users.roles.allow(username, 'read', { prefix: 'q/' })
    await root.users.grant(username, username)
    const options = { endpoints: scene.cluster.endpoints, auth: { username, password: 'password' } }
    return queueOf(connectClient(scene.simulation.process(username).world, options))
  }
  await userWith('root', [])
  const planner = await userWith('planner', ['schedules/', 'timetable/'])
  const worker = await userWith('worker', ['about', 'claims', 'd', 'jobs', 'later', 'results', 'settings', 'w'])
  await queueOf(root).schedules.set('b', SECOND, 'x')
  await root.users.enable()
  await assert.rejects(planner.schedules.set('a', SECOND, 'x'), { code: 'permission-denied' })
  const seen: string[] = []
  const running = worker.work(async ({ value }) => void seen.push(value), {
    onError: (error) => void seen.push(messageOf(error)),
  })
  await ticks(scene, 2)
  await running.stop()
  assert.match(seen.join('\n'), /the schedule b cannot push its job: .*may not write "q\/schedules\/b"/)
})

clusterTest('an undo reverts a schedule together with its entry in the timetable', async (scene) => {
  const [ann] = scene.clients
  const queue = queueOf(ann)
  for (const name of ['changed', 'deleted']) await queue.schedules.set(name, SECOND, name)
  const [revision, before] = [await revisionOf(ann), await listed(queue)]
  await queue.schedules.delete('deleted')
  for (const name of ['added', 'changed']) await queue.schedules.set(name, '@yearly', 'mistake')
  const untilRevision = await revisionOf(ann)
  for (const prefix of ['q/schedules/', 'q/timetable/']) {
    const { reverted, failed } = await ann.undo({ prefix, revision })
    assert.equal(reverted, 0)
    assert.match(failed[0]?.reason ?? '', /undo the prefix q\//)
  }
  const { failed, conflicts } = await ann.undo({ prefix: 'q/', revision, untilRevision })
  assert.deepEqual([failed, conflicts, await listed(queue)], [[], [], before])
  assert.equal((await ann.undo({ prefix: 'q/', revision, untilRevision })).reverted, 0)
  const runs: [string, number][] = []
  record(queue, runs)
  await ticks(scene, 2)
  assert.deepEqual(new Set(runs.map(([value]) => value)), new Set(['changed', 'deleted']))
})

clusterTest(
  'stored ticks of repeat are listed, return with an undo, and can be deleted',
  async ({ clients: [ann] }) => {
    const queue = queueOf(ann)
    await ann.put('q/ticks/a', '001700000000000')
    const { revision } = await ann.put('q/next/a', '001700000060000')
    await queue.deleteRepeated('a')
    await ann.undo({ prefix: 'q/', revision })
    assert.deepEqual(await queue.repeated(), [{ name: 'a', lastMs: 1_700_000_000_000, nextMs: 1_700_000_060_000 }])
    assert.deepEqual([await queue.deleteRepeated('a'), await queue.deleteRepeated('a')], [true, false])
    assert.equal((await ann.range({ prefix: 'q/' })).count, 0)
  },
)

clusterTest('a schedule under the name of a deleted one does not fire for the past', async (scene) => {
  const queue = queueOf(scene.clients[0])
  await queue.schedules.set('a', SECOND, 'old')
  await ticks(scene, 3)
  await queue.schedules.delete('a')
  await queue.schedules.set('a', SECOND, 'new')
  const [runs, firstMs]: [[string, number][], number] = [[], Math.ceil(nowOf(scene) / 1_000) * 1_000]
  record(queue, runs)
  await ticks(scene, 1)
  assert.deepEqual(runs, [['new', firstMs]])
})

type Mistake = (queue: JobQueue<string>, client: Client) => Promise<unknown>
const deleteBoth: Mistake = async (queue) =>
  Promise.all([queue.schedules.delete('stored'), queue.deleteRepeated('repeated')])

const MISTAKES: readonly (readonly [title: string, mistake: Mistake])[] = [
  ['an undo repeats no tick', async () => undefined],
  ['an undo of a new value repeats no tick', async (queue) => queue.schedules.set('stored', SLOW, 'mistake')],
  ['an undo of new times repeats no tick', async (queue) => queue.schedules.set('stored', '@yearly', 'stored')],
  ['an undo of a deletion repeats no tick', deleteBoth],
  ['an undo of a deleted queue repeats no tick', async (_queue, client) => client.deleteRange({ prefix: 'q/' })],
]

for (const [title, mistake] of MISTAKES)
  clusterTest(title, async (scene) => {
    const [ann] = scene.clients
    const [queue, runs]: [JobQueue<string>, [string, number][]] = [queueOf(ann), []]
    const firstMs = await startSlowSchedule(scene, queue)
    const revision = await revisionOf(ann)
    record(queue, runs)
    await ticks(scene, 12)
    await mistake(queue, ann)
    const options = { prefix: 'q/', revision, untilRevision: await revisionOf(ann) }
    const { failed, conflicts } = await ann.undo(options)
    assert.deepEqual([failed, conflicts], [[], []])
    assert.equal((await ann.undo({ prefix: 'q/', revision })).reverted, 0)
    await ticks(scene, 10)
    assert.deepEqual(
      runs.flatMap(([value, atMs]) => (value === 'stored' ? atMs : [])),
      [firstMs, firstMs + SLOW.everyMs],
    )
  })

clusterTest('an undo keeps the waiting job of the latest tick, unless it reverts its schedule', async (scene) => {
  const [ann] = scene.clients
  const queue = queueOf(ann)
  await queue.pause()
  const firstMs = await startSlowSchedule(scene, queue)
  await queue.schedules.set('changed', SLOW, 'right')
  const revision = await revisionOf(ann)
  await queue.schedules.set('changed', SLOW, 'mistake')
  const runs: [string, number][] = []
  record(queue, runs)
  await ticks(scene, 22)
  assert.equal(await queue.size(), 2)
  await ann.undo({ prefix: 'q/', revision })
  await queue.resume()
  await ticks(scene, 2)
  assert.deepEqual(runs, [['stored', firstMs]])
})
