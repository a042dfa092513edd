/** No call drops a run in silence, and a cancelled run compensates (STEP-50 to STEP-52). */
import assert from 'node:assert/strict'
import { StepError, type Job, type Operation } from '../../index.ts'
import { stepsTest, type Handler, type StepsScene } from './steps.testkit.ts'

const REPLACING = { id: 'a', replace: true } as const

/** The refund needs a second attempt, after a suspension. */
function order({ ran, note }: StepsScene, middle: Handler): Handler {
  return async (job) => {
    await note(job, 'charge')
    try {
      await middle(job)
      await note(job, 'ship')
    } catch (error) {
      const reason = error instanceof StepError ? error.code : error
      await job.step(
        'refund',
        (step) => (step.attempt > 1 ? ran.push(`refund, ${String(reason)}`) : step.fail('busy')),
        {
          backoff: '6s',
        },
      )
      throw error
    }
  }
}

const nap: Handler = async (job) => job.sleep('nap', '1d')

stepsTest('cancel, replace and purge spare a run, whether it waits or is ready', async (scene) => {
  const { client, queue, ran, work, push, reaches, result } = scene
  const commit = async (...operations: readonly Operation<unknown>[]): Promise<unknown> =>
    (
      await client
        .txn()
        .do(...operations)
        .commit()
    ).results
  const worker = work(order(scene, nap))
  await push()
  await reaches('delayed')
  await worker.stop()
  for (const state of ['delayed', 'waiting']) {
    await queue.push('unstarted', { delay: state === 'delayed' ? '1d' : '0s' })
    assert.deepEqual([await queue.cancel('a'), await queue.purge()], [false, 1])
    await assert.rejects(commit(queue.op.cancel('a')), { code: 'already-exists' })
    await assert.rejects(commit(queue.op.push(1, { id: 'a' }), queue.op.cancel('a')), { code: 'already-exists' })
    for (const options of [REPLACING, { ...REPLACING, afterActive: true }]) {
      const refusal = { code: 'already-exists', message: /has begun its steps/ }
      await assert.rejects(queue.push(1, options), refusal)
      await assert.rejects(commit(queue.op.push(1, options)), refusal)
      await assert.rejects(commit(queue.op.cancel('a'), queue.op.push(1, options)), refusal)
    }
    assert.equal((await queue.get('a'))?.state, state)
    await queue.promote('a')
  }
  work(order(scene, nap))
  await result()
  assert.deepEqual(ran, ['charge', 'ship'])
})

const WAITS: Readonly<Record<string, (scene: StepsScene, job: Job<unknown>) => Promise<unknown>>> = {
  'a sleep': async (_scene, job) => nap(job),
  'a wait': async ({ waitForEvent }, job) => waitForEvent(job),
  'a backoff': async (_scene, job) => job.step('call', (step) => step.fail('down'), { backoff: '1h' }),
  'a body': async ({ simulation }, job) => job.step('call', async () => simulation.sleep(3_000)),
  'a race': async ({ waitForEvent }, job) => job.race('race', { a: () => nap(job), b: () => waitForEvent(job) }),
  'Promise.all': async ({ waitForEvent }, job) => Promise.all([nap(job), waitForEvent(job)]),
}

for (const [name, wait] of Object.entries(WAITS))
  stepsTest(`a run that is cancelled in ${name} compensates once, and is gone`, async (scene) => {
    const { queue, simulation, ran, work, push, reaches, keysOfRuns } = scene
    work(order(scene, async (job) => wait(scene, job)))
    await push()
    await simulation.sleep(1_500)
    assert.equal(await queue.cancel('a', { active: true }), true)
    await simulation.sleep(5_500)
    // This must not cancel the refund.
    assert.equal(await queue.cancel('a', { active: true }), true)
    await reaches(undefined)
    assert.deepEqual([ran, await keysOfRuns()], [['charge', 'refund, cancelled'], []])
    await assert.rejects(queue.result('a'), { code: 'no-result' })
  })

stepsTest('a run that is cancelled while it compensates a failure is dead-lettered, and can finish', async (scene) => {
  const { queue, ran, work, push, until, reaches } = scene
  let isDown = true
  work(async (job) => {
    try {
      await job.step('ship', (step) => step.fail('sold out', { final: true }))
    } catch {
      await job.step('refund', (step) => (isDown ? step.fail('down') : ran.push('refund')), { backoff: '1h' })
    }
  })
  await push()
  await reaches('delayed')
  assert.equal(await queue.cancel('a', { active: true }), true)
  await reaches('dead')
  isDown = false
  await queue.dead.retry('a')
  await until(() => ran.length > 0)
  await reaches(undefined)
  assert.deepEqual(ran, ['refund'])
})

stepsTest('the children of a cancelled run compensate too', async (scene) => {
  const { client, queue, ran, work, push, until, reaches } = scene
  const children = client.queue('children')
  children.work(order(scene, nap), { onError() {} })
  work(async (job) => job.map('all', children, [1]))
  await push()
  await until(async () => (await children.counts()).delayed === 1)
  await queue.cancel('a', { active: true })
  await reaches(undefined)
  await until(() => ran.length === 2)
  assert.deepEqual(ran, ['charge', 'refund, cancelled'])
})

stepsTest('force removes a run without its compensation', async (scene) => {
  const { queue, ran, work, push, reaches, keysOfRuns } = scene
  work(order(scene, nap))
  for (const remove of [async () => queue.cancel('a', { force: true }), async () => queue.purge({ force: true })]) {
    await push()
    await reaches('delayed')
    assert.ok(await remove())
    assert.deepEqual([ran.splice(0), await keysOfRuns()], [['charge'], []])
  }
})

stepsTest('a run that waits or fails beside its follow-up is dead-lettered with its steps', async (scene) => {
  const { queue, ran, note, work, push, until } = scene
  for (const interrupt of [nap, async () => assert.fail('broken')]) {
    const worker = work(async (job) => {
      if (job.value !== null) return void ran.push(job.value)
      await note(job, 'charge')
      await queue.push('follow-up', { ...REPLACING, afterActive: true })
      return interrupt(job)
    })
    await push()
    await until(() => ran.includes('follow-up'))
    await worker.stop()
    assert.deepEqual(ran.splice(0), ['charge', 'follow-up'])
    assert.deepEqual((await queue.dead.retry('a', { dryRun: true })).kept, ['charge'])
    await queue.dead.delete('a')
  }
})
