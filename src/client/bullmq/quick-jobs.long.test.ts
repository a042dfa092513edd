/** The path of quick jobs: deferred starts, group commits and coalesced adds, and what can go wrong on it. */
import assert from 'node:assert/strict'
import type { JobJson } from 'bullmq'
import { text } from '../../platform/base/index.ts'
import { backendTest, named, start, type Machine, type MachineScene } from './backend.testkit.ts'
import type { BackendOptions } from './connection.ts'
import type { SkeinBackend } from './index.ts'

const LOCK_MS = 5_000
const LOCKS = { lockDuration: LOCK_MS, stalledInterval: 1_000 }

/** As a worker with a processor makes them. */
const tokenOf = (worker: number, slot: number = 0): string => `${String(worker).padStart(36, '0')}:${slot}`
const TOKEN = tokenOf(0)

/** Completes and removes a job. Resolves with the id of the slot's next job. */
async function complete(worker: SkeinBackend, id: string, token: string = TOKEN): Promise<string | undefined> {
  const { result } = await worker.moveToCompleted(named(id), 1, true, token, true)
  return result?.[1] as string | undefined
}

/** A worker on `machine-0` that has just started the job `id`, and deferred that start. */
async function workerRunning(on: Machine, id: string, options: BackendOptions = LOCKS): Promise<SkeinBackend> {
  const worker = on.open(options)
  await worker.addJobs(['first', id].map((jobId) => ({ job: on.job(), jobId })))
  assert.equal(await complete(worker, await start(worker, TOKEN)), id)
  return worker
}

function disconnect({ simulation, cluster }: MachineScene, oneWay: boolean = false): () => void {
  for (const { name } of cluster.servers) simulation.partition(name, 'machine-0', { oneWay })
  return () => cluster.servers.forEach(({ name }) => simulation.heal(name, 'machine-0'))
}

async function eventsOf(on: Machine, id: string | undefined): Promise<readonly string[]> {
  const listener = on.open()
  const events: string[] = []
  for (let read = await listener.readEvents('0', 500); read; read = await listener.readEvents('0', 500))
    for (const [, fields] of read[0]?.[1] ?? []) if (fields[3] === id) events.push(fields[1] ?? '')
  await listener.close()
  return events
}

const hasWrittenLock = async (on: Machine, id: string): Promise<boolean> =>
  text((await on.client.get(`bull:q/jobs/${id}`))?.value ?? assert.fail()).includes('"lock"')

backendTest('under load, a job makes at most 4.5 changes, and a tenth of a transaction', async ({ machine }) => {
  const JOBS = 1_000
  const [on, observer] = [machine(), machine()]
  const queue = on.open()
  const { revision: before } = await observer.client.put('other', '')
  const produce = async (): Promise<void> => {
    for (let i = 0; i < JOBS / 50; i++) await queue.addJob(on.job({ attempts: 3 }), '')
  }
  await Promise.all(Array.from({ length: 50 }, produce))
  const ran: string[] = []
  const runSlot = async (worker: SkeinBackend, token: string): Promise<void> => {
    for (let id: string | undefined = await start(worker, token); id; id = await complete(worker, id, token))
      ran.push(id)
  }
  const workers = Array.from({ length: 10 }, () => on.open())
  await Promise.all(workers.flatMap((worker, i) => [0, 1, 2, 3, 4].map(async (n) => runSlot(worker, tokenOf(i, n)))))
  assert.deepEqual([ran.length, new Set(ran).size], [JOBS, JOBS])
  const { revision: after } = await observer.client.put('bull:q/end', '')
  let changes = 0
  for await (const { events } of observer.client.watch({ prefix: 'bull:q/', startRevision: before })) {
    changes += events.length
    if (events.at(-1)?.kv.modRevision === after) break
  }
  assert.ok(changes <= 4.5 * JOBS, `${changes} changes`)
  assert.ok(after - before <= JOBS / 10, `${after - before} transactions`)
  assert.deepEqual(await eventsOf(observer, '500'), ['added', 'waiting', 'active', 'completed'])
})

backendTest('a lone job takes one request to start and one to complete, before the look for drained', async (scene) => {
  const calls: string[] = []
  const [on, producer] = [scene.machine({ onCall: ({ method }) => calls.push(method) }), scene.machine()]
  const worker = await workerRunning(on, 'a')
  await complete(worker, 'a')
  await producer.open().addJob(producer.job(), 'lone')
  calls.length = 0
  assert.deepEqual([await start(worker, TOKEN), await start(worker, tokenOf(0, 1))], ['lone', 0])
  assert.equal(calls.length, 1, calls.join())
  await complete(worker, 'lone')
  assert.equal(calls.length, 4, calls.join())
})

backendTest('the start of a job that runs for longer is written once', async ({ machine, simulation }) => {
  const [on, other] = [machine(), machine()]
  const worker = await workerRunning(on, 'a')
  await simulation.sleep(200)
  assert.ok(await hasWrittenLock(other, 'a'))
  await worker.updateProgress('a', 1)
  await worker.moveToCompleted(named('a'), 1, false, TOKEN, false)
  assert.equal((await other.open().getJobData('a'))?.attemptsStarted, 1)
  assert.deepEqual(await eventsOf(other, 'a'), ['added', 'waiting', 'active', 'progress', 'completed'])
})

backendTest('to other clients, a job with a deferred start is locked, and its token finishes it', async (scene) => {
  const [on, other] = [scene.machine(), scene.machine()]
  await workerRunning(on, 'a')
  disconnect(scene)
  const queue = other.open()
  assert.equal(await hasWrittenLock(other, 'a'), false)
  const { attemptsStarted, processedOn = 0 } = (await queue.getJobData('a')) ?? assert.fail()
  assert.deepEqual([attemptsStarted, processedOn > 0, await queue.remove('a', true)], [1, true, 0])
  await assert.rejects(queue.moveToCompleted(named('a'), 1, false, tokenOf(1), false), { code: -6 })
  await queue.updateProgress('a', 1)
  await queue.moveToCompleted(named('a'), 1, false, TOKEN, false)
  assert.equal((await queue.getJobData('a'))?.attemptsStarted, 1)
  assert.deepEqual(await eventsOf(other, 'a'), ['added', 'waiting', 'active', 'progress', 'completed'])
})

backendTest(
  'a job that kills its worker at once has stalled, when a stall check frees it',
  killedAtOnce('a stall check'),
)
backendTest('a job that kills its worker at once has stalled, when its lease frees it', killedAtOnce('its lease'))

function killedAtOnce(by: 'a stall check' | 'its lease'): (scene: MachineScene) => Promise<void> {
  return async (scene) => {
    const [on, other] = [scene.machine(), scene.machine()]
    await workerRunning(on, 'killer')
    disconnect(scene)
    const worker = other.open({ ...LOCKS, maxStalledCount: 0 })
    for (let waitedMs = 0; waitedMs < LOCK_MS - 1_000; waitedMs += 1_000) {
      assert.deepEqual(await worker.moveStalledJobsToWait(), [])
      await scene.simulation.sleep(1_000)
    }
    assert.deepEqual([await worker.getState('killer'), await hasWrittenLock(other, 'killer')], ['active', false])
    await scene.simulation.sleep(by === 'its lease' ? 30_000 : 2_000)
    if (by === 'a stall check') assert.deepEqual(await worker.moveStalledJobsToWait(), ['killer'])
    const [job] = (await worker.moveToActive(tokenOf(1))) as [JobJson]
    assert.deepEqual([job.stalledCounter, job.attemptsStarted], [1, 2])
    assert.match(job.deferredFailure ?? '', /stalled/)
    assert.deepEqual(await eventsOf(other, 'killer'), ['added', 'waiting', 'active', 'waiting', 'stalled', 'active'])
  }
}

backendTest('no start is deferred after getNextJob', async (scene) => {
  const other = scene.machine()
  const manual = other.open({}, 'q')
  await manual.addJobs(['a', 'b'].map((jobId) => ({ job: other.job(), jobId })))
  assert.equal(await complete(manual, await start(manual, 'token'), 'token'), 'b')
  assert.ok(await hasWrittenLock(other, 'b'))
})

backendTest('a completion whose response with a small job is lost succeeds, and stalls no job', losingResponse(1))
// Servers do not keep so large a response for a retry.
backendTest('a completion whose response with a large job is lost succeeds, and stalls no job', losingResponse(20_000))

function losingResponse(dataLength: number): (scene: MachineScene) => Promise<void> {
  return async (scene) => {
    const [on, other] = [scene.machine(), scene.machine()]
    const worker = await workerRunning(on, 'a', { lockDuration: 90_000 })
    await worker.addJob({ ...on.job(), data: JSON.stringify('x'.repeat(dataLength)) }, 'next')
    const heal = disconnect(scene, true)
    const [fetched] = await Promise.all([complete(worker, 'a'), scene.simulation.sleep(25_000).then(heal)])
    await scene.simulation.sleep(1_000)
    assert.equal(fetched ?? (await start(worker, TOKEN)), 'next')
    const { stalledCounter, attemptsStarted } = (await worker.getJobData('next')) ?? assert.fail()
    assert.deepEqual([stalledCounter, attemptsStarted], [0, 1])
    assert.deepEqual(await eventsOf(other, 'a'), ['added', 'waiting', 'active', 'completed'])
  }
}

backendTest('the members of a group commit succeed or fail alone', async ({ machine }) => {
  const [on, other] = [machine(), machine()]
  const [worker, queue] = [on.open(), other.open()]
  const ids = ['changed', 'logged', 'foreign']
  await queue.addJobs([...ids, 'next'].map((jobId) => ({ job: other.job(), jobId })))
  for (const id of ids) assert.equal(await start(worker, TOKEN), id)
  await queue.updateData(named('changed'), 'new')
  await queue.addLog('logged', 'row')
  const [next] = await Promise.all([
    complete(worker, 'logged'),
    worker.moveToCompleted(named('changed'), 1, false, TOKEN, false),
  ])
  await Promise.all([
    assert.rejects(complete(worker, 'foreign', tokenOf(1)), { code: -6 }),
    complete(worker, next ?? assert.fail()),
  ])
  assert.equal((await queue.getJobData('changed'))?.data, '"new"')
  assert.deepEqual(await queue.getJobLogs('logged', 0, -1, true), { logs: [], count: 0 })
  assert.deepEqual(await queue.getCounts(['waiting', 'active', 'completed']), [0, 1, 1])
})

backendTest('two last jobs that finish in successive commits report drained once', async ({ machine, simulation }) => {
  const on = machine()
  const worker = on.open()
  await worker.addJobs(['a', 'b'].map((jobId) => ({ job: on.job(), jobId })))
  const ids = [await start(worker), await start(worker)]
  await Promise.all(ids.map(async (id, i) => simulation.sleep(i / 10).then(async () => complete(worker, id, 'token'))))
  assert.deepEqual(await eventsOf(on, undefined), ['drained'])
})

backendTest('generated ids overwrite no job after the counter was lowered', async ({ machine }) => {
  const [on, other] = [machine(), machine()]
  const addMany = async (by: Machine, queue: SkeinBackend): Promise<readonly string[]> =>
    Promise.all(Array.from({ length: 30 }, async (_, i) => queue.addJob(by.job({ delay: (i % 2) * 60_000 }), '')))
  const first = await addMany(on, on.open())
  await other.client.put('bull:q/bullmq/last-id', '10')
  const second = await addMany(other, other.open())
  assert.equal(new Set([...first, ...second]).size, 60)
  assert.deepEqual(await on.open().getCounts(['waiting', 'delayed']), [30, 30])
})
