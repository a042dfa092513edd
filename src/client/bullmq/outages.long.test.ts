/** Calls wait out an outage, take effect once, and keep their order. */
import assert from 'node:assert/strict'
import { internalsOf } from '../index.ts'
import { backendTest, named, start, type Machine, type MachineScene } from './backend.testkit.ts'

const OUTAGE_MS = 25_000

/** With `oneWay`, requests still arrive, and only the responses are lost. */
async function outage({ simulation, cluster }: MachineScene, oneWay: boolean, forMs = OUTAGE_MS): Promise<void> {
  for (const { name } of cluster.servers) simulation.partition(name, 'machine-0', { oneWay })
  await simulation.sleep(forMs)
  for (const { name } of cluster.servers) simulation.heal(name, 'machine-0')
}

for (const oneWay of [false, true])
  backendTest(`calls outlast lost ${oneWay ? 'responses' : 'requests'}, and take effect once`, async (scene) => {
    const on = scene.machine()
    const [queue, worker] = [on.open(), on.open({ lockDuration: 90_000 })]
    await queue.addJob(on.job(), 'running')
    await start(worker)
    const calls = Promise.all([
      queue.addJob(on.job(), ''),
      queue.addJobs([{ job: on.job(), jobId: '' }]),
      worker.addLog('running', 'row'),
      worker.updateProgress('running', 50),
      worker.extendLock('running', 'token', 90_000),
      worker.moveToCompleted(named('running'), 7, false, 'token', false),
      queue.setQueueMeta({ concurrency: 3 }),
      queue.getRanges(['waiting'], 0, -1),
      on.open({}, 'other').waitUntilReady(),
    ])
    await Promise.all([outage(scene, oneWay), calls])
    assert.deepEqual(await queue.getCounts(['waiting', 'active', 'completed']), [2, 0, 1])
    assert.deepEqual(await queue.getJobLogs('running', 0, -1, true), { logs: ['row'], count: 1 })
    assert.equal((await queue.getJobData('running'))?.progress, 50)
  })

backendTest('a timeoutMs limits calls, except those whose rejection BullMQ would not handle', async (scene) => {
  const on = scene.machine({ timeoutMs: 2_000 })
  const queue = on.open()
  await queue.addJob(on.job(), 'a')
  const down = outage(scene, false)
  const waits = Promise.all([queue.isFinished('a', true), on.open({}, 'q', { blocking: true }).waitUntilReady()])
  await assert.rejects(queue.getState('b'), { code: /timed-out|unreachable/ })
  await down
  assert.deepEqual((await waits)[0], [0, ''])
  on.client.close()
  assert.match(String(await queue.isFinished('a', true)), /^-1,.*the client is closed/)
})

backendTest('a queue and a worker close while the cluster is down', async (scene) => {
  const on = scene.machine()
  const [queue, worker] = [on.open(), on.open()]
  await queue.waitUntilReady()
  const state = { isDown: true }
  const down = outage(scene, false).then(() => (state.isDown = false))
  const adding = assert.rejects(queue.addJob(on.job(), 'a'), {
    code: /cancelled|outcome-unknown|unreachable|timed-out/,
  })
  const closeWorker = async (): Promise<void> => {
    const [id] = await Promise.all([start(worker), worker.disconnectBlocking()])
    assert.equal(id, 0)
    await worker.close()
  }
  await Promise.all([queue.close(), closeWorker(), adding])
  assert.ok(state.isDown)
  await down
})

/** Begins an outage just before the machine's `nth` commit. Takes are not counted. Call before the first `open`. */
function cutAt(scene: MachineScene, on: Machine, nth: number, forMs: number): { down?: Promise<void> } {
  const internals = internalsOf(on.client) ?? assert.fail()
  const { keyCallsWith } = internals
  const state: { down?: Promise<void> } = {}
  let commits = 0
  const counting: typeof keyCallsWith = (persist) =>
    keyCallsWith(async (attempt, isIdempotent) => {
      if (!isIdempotent && ++commits === nth) state.down = outage(scene, false, forMs)
      return persist(attempt, isIdempotent)
    })
  Object.assign(internals, { keyCallsWith: counting })
  return state
}

backendTest('a job whose start outlasts its lock runs with a new one', async (scene) => {
  const on = scene.machine()
  const state = cutAt(scene, on, 1, 12_000)
  const worker = on.open({ lockDuration: 10_000 })
  await scene.machine().open().addJob(on.job(), 'a')
  assert.equal(await start(worker), 'a')
  assert.ok(state.down)
  await worker.moveToCompleted(named('a'), 7, false, 'token', false)
})

backendTest('a job that starts after its worker has paused is requeued', async (scene) => {
  const on = scene.machine()
  const state = cutAt(scene, on, 1, 12_000)
  const worker = on.open({ lockDuration: 90_000 })
  await scene.machine().open().addJob(on.job(), 'a')
  const starting = start(worker)
  while (state.down === undefined) await scene.simulation.sleep(10)
  await worker.disconnectBlocking()
  assert.equal(await starting, 0)
  await state.down
  await scene.simulation.sleep(5_000)
  assert.deepEqual([await worker.getState('a'), (await worker.getJobData('a'))?.attemptsStarted], ['waiting', 1])
})

backendTest('a stall check spares a staged addBulk whose producer has waited out an outage', async (scene) => {
  const [on, other] = [scene.machine(), scene.machine()]
  const state = cutAt(scene, on, 2, 40_000)
  const adding = on.open().addJobs(Array.from({ length: 501 }, () => ({ job: on.job(), jobId: '' })))
  while (state.down === undefined) await scene.simulation.sleep(10)
  await scene.simulation.sleep(39_000)
  const [ids] = await Promise.all([adding, other.open().moveStalledJobsToWait()])
  assert.equal(new Set(ids).size, 501)
})

backendTest('calls that are not awaited take effect in their order', async ({ machine }) => {
  const on = machine()
  const queue = on.open()
  await queue.addJob(on.job(), 'replaced')
  const [, , , before, , , , counts] = await Promise.all([
    queue.remove('replaced', true),
    queue.addJob({ ...on.job(), data: '"new"' }, 'replaced'),
    queue.addJob(on.job(), 'next'),
    queue.getState('dropped'),
    queue.addJobs([{ job: on.job(), jobId: 'dropped' }]),
    queue.updateProgress('dropped', 1),
    queue.remove('dropped', true),
    queue.getCounts(['waiting']),
  ])
  assert.deepEqual([before, counts], ['unknown', [2]])
  assert.deepEqual(await queue.getRanges(['waiting'], 0, -1, false), [['next', 'replaced']])
  assert.equal((await queue.getJobData('replaced'))?.data, '"new"')
  const [, , kept] = await Promise.all([queue.addJob(on.job(), ''), queue.drain(false), queue.addJob(on.job(), '')])
  assert.deepEqual(await queue.getRanges(['waiting'], 0, -1, false), [[kept]])
})
