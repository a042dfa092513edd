/** A staged flow or `addBulk` whose producer dies, and the calls that follow it. */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import { backendTest, flowOf, idsUpTo, named, start, type Machine, type MachineScene } from './backend.testkit.ts'

/** Together these exceed a request, and take six chunks. */
const IDS = idsUpTo(12)
const data = JSON.stringify('x'.repeat(140_000))

const CALLS = {
  flow: async (on: Machine) => {
    const entries = flowOf(on, 'parent', IDS)
    for (const { jobData } of entries.slice(1)) jobData.data = data
    return (await on.open({}, '').addFlow(entries)).slice(1).map(([, id]) => id)
  },
  bulk: async (on: Machine) => on.open().addJobs(IDS.map((jobId) => ({ job: { ...on.job(), data }, jobId }))),
}

/** Cuts the producer off once the job `id` exists. */
async function interrupt(
  { machine }: MachineScene,
  call: (on: Machine) => Promise<unknown>,
  id: string,
): Promise<void> {
  const [producer, { client }] = [machine(), machine()]
  const adding = assert.rejects(call(producer), { code: 'outcome-unknown' })
  for await (const { events } of client.watch({ prefix: 'bull:q/bullmq/events/', startRevision: 1 }))
    if (events.some(({ kv }) => text(kv.value).includes(`"${id}"`))) break
  producer.client.close()
  await adding
}

async function checkStallsLater({ machine, simulation }: MachineScene): Promise<void> {
  await simulation.sleep(31_000)
  for (const name of ['q', 'wholes']) await machine().open({}, name).moveStalledJobsToWait()
}

for (const [kind, call] of Object.entries(CALLS)) {
  for (const id of ['child-0', 'child-6'])
    backendTest(`a ${kind} that is repeated after a crash at ${id} runs each job once`, async (scene) => {
      await interrupt(scene, call, id)
      const worker = scene.machine().open({ lockDuration: 90_000 })
      const ran: string[] = []
      const work = async (): Promise<void> => {
        for (let job = await start(worker); job; job = await start(worker)) {
          ran.push(job)
          await worker.moveToCompleted(named(job), 1, true, 'token', false)
        }
      }
      // As on Redis, a job that has run and was removed before the repetition is added again.
      await work()
      ran.length = 0
      const state = { isAdding: true }
      const adding = call(scene.machine()).finally(() => (state.isAdding = false))
      while (state.isAdding) await Promise.all([work(), scene.simulation.sleep(20)])
      await work()
      assert.deepEqual([await adding, ran.toSorted()], [IDS, IDS.toSorted()])
      await checkStallsLater(scene)
      assert.deepEqual(await worker.getCounts(['waiting', 'waiting-children']), [0, 0])
      if (kind === 'flow') assert.equal(await worker.forQueue('wholes').getState('parent'), 'waiting')
    })

  backendTest(`a ${kind} that is repeated beside its live producer fails neither call`, async ({ machine }) => {
    const first = call(machine())
    const queue = machine().open()
    while ((await queue.getState('child-0')) === 'unknown');
    assert.deepEqual(await Promise.all([first, call(machine())]), [IDS, IDS])
    assert.deepEqual(await queue.getCounts(['waiting', 'waiting-children']), [IDS.length, 0])
  })
}

backendTest('the jobs of an interrupted bulk do not appear after a drain', async (scene) => {
  await interrupt(scene, CALLS.bulk, 'child-0')
  const queue = scene.machine().open()
  await queue.drain(false)
  await checkStallsLater(scene)
  assert.deepEqual(await queue.getCounts(['waiting']), [0])
})
