/** A release that changes a workflow never repeats an effect of its unfinished jobs (STEP-65). */
import assert from 'node:assert/strict'
import type { Job, StepChangeOptions, StepContext } from '../../index.ts'
import { stepsTest, type Handler, type StepsScene } from './steps.testkit.ts'

/** Runs the job with the first release until it waits, and makes it ready. */
async function begin({ queue, work, push, reaches }: StepsScene, release: Handler): Promise<void> {
  const worker = work(release)
  await push({ backoff: '1h' })
  await reaches('delayed')
  await worker.stop()
  await queue.promote('a')
}

/** Resolves with the error of one attempt, after which the job is ready again. */
async function refusalOf({ queue, errors, work, until, reaches }: StepsScene, release: Handler): Promise<string> {
  const worker = work(release)
  await until(() => errors.some((error) => error.includes('unknown step')))
  await reaches('delayed')
  await worker.stop()
  await queue.promote('a')
  return errors.splice(0).join()
}

const charging =
  ({ ran }: StepsScene) =>
  ({ idempotencyKey }: StepContext): string =>
    `receipt ${ran.push(idempotencyKey)}`

stepsTest('a renamed step fails before it runs, and takes over its result with was', async (scene) => {
  const release = (name: string, options?: StepChangeOptions) => async (job: Job<unknown>) => {
    const receipt = await job.step(name, charging(scene), { ...options })
    await job.sleep('cool off', '20s')
    return receipt
  }
  await begin(scene, release('charge'))
  assert.match(await refusalOf(scene, release('pay')), /unknown step pay .* was: 'charge'/)
  scene.work(release('pay', { was: 'charge' }))
  assert.deepEqual([await scene.result(), scene.ran.length], ['receipt 1', 1])
})

stepsTest('a renamed step in a backoff keeps its idempotency key, or does not run', async (scene) => {
  const release = (name: string, options?: StepChangeOptions) => async (job: Job<unknown>) =>
    job.step(name, (step) => charging(scene)(step) !== 'receipt 1' || step.fail('lost'), { ...options, backoff: '20s' })
  await begin(scene, release('charge'))
  assert.match(await refusalOf(scene, release('pay')), /has stored charge/)
  scene.work(release('pay', { was: 'charge' }))
  await scene.result()
  assert.deepEqual([scene.ran.length, new Set(scene.ran).size], [2, 1])
})

stepsTest('a renamed sleep does not start anew, and a rollback heals its job', async (scene) => {
  const release = (name: string) => async (job: Job<unknown>) => job.sleep(name, '20s').then(() => 'woke')
  await begin(scene, release('nap'))
  assert.match(await refusalOf(scene, release('rest')), /has stored nap/)
  scene.work(release('nap'))
  assert.equal(await scene.result(), 'woke')
})

stepsTest('a removed wait stops no later call', async (scene) => {
  await begin(scene, async (job) => job.sleep('nap', '1d'))
  scene.work(async (job) => {
    await scene.note(job, 'ship')
    await job.sleep('review', '2s')
    await job.sleep('archive', '2s')
  })
  await scene.result()
  assert.deepEqual([scene.ran, scene.errors], [['ship'], []])
})

stepsTest('one marked step is enough to remove a step that is in a backoff', async (scene) => {
  await begin(scene, async (job) => job.step('notify', (step) => step.fail('down')))
  scene.work(async (job) => {
    await job.step('pack', () => scene.ran.push('pack'), { ifPassed: 'run' })
    await job.sleep('nap', '2s')
    await scene.note(job, 'ship')
  })
  await scene.result()
  assert.deepEqual(scene.ran, ['pack', 'ship'])
})

stepsTest('a stored step whose call is late is no divergence', async ({ simulation, errors, ran, note, run }) => {
  let replays = 0
  await run(async (job) => {
    const isReplay = replays++ > 0
    const slow = async (): Promise<void> => {
      if (isReplay) await simulation.sleep(2_000)
      await job.sleep('long', '20s')
    }
    const quick = async (): Promise<void> => {
      await job.sleep('short', '2s')
      await job.sleep('next', '2s')
      await note(job, 'done')
    }
    await job.all('both', [slow, quick])
  })
  assert.deepEqual([ran, errors], [['done'], []])
})

stepsTest('a step cannot share its former name with another, which would share its key', async (scene) => {
  const handle: Handler = async (job) => {
    await job.step('pay', () => 1, { was: 'charge' })
    await scene.note(job, 'charge')
  }
  await assert.rejects(scene.run(handle), /two steps have the name charge/)
})

stepsTest('a handler that returns during a step does not complete its job', async (scene) => {
  const { simulation, note, run } = scene
  const handle: Handler = async (job) => {
    void (async () => {
      await job.step('charge', async () => simulation.sleep(500))
      await note(job, 'ship')
    })()
    await simulation.sleep(100)
  }
  await assert.rejects(run(handle), /returned during its step charge/)
})
