/** Tests workers whose handlers hang, or block the event loop. */
import assert from 'node:assert/strict'
import type { Job } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { inEveryDispatchMode, numbers, queueOf, workOff } from '../workers.testkit.ts'
import { jobsIn } from '../listing.testkit.ts'

const never = async (): Promise<never> => new Promise(() => undefined)

for (const cause of ['time limit', 'lost lease', 'own fail', 'own requeue'])
  inEveryDispatchMode(`a handler that ignores its ${cause} keeps one slot, and its worker stops`, async (scene) => {
    const {
      clients: [ann, bob],
      simulation,
      warnings,
    } = scene
    const started: string[] = []
    const handle = async (job: Job<string>): Promise<void> => {
      if (started.push(job.value) > 1) return
      if (cause === 'own fail') await job.fail(new Error('no'))
      if (cause === 'own requeue') await job.requeue()
      await never()
    }
    const worker = queueOf(ann).work(handle, { concurrency: 2, onError: () => undefined })
    await queueOf(bob).push('hung', { attempts: 2, backoffMs: 10, ...(cause === 'time limit' && { timeLimitMs: 100 }) })
    await simulation.sleep(1_000)
    if (cause === 'lost lease') await bob.revokeLease((await jobsIn(queueOf(bob), 'active'))[0]?.lease ?? 0n)
    await simulation.sleep(5_000)
    await queueOf(bob).pushMany(numbers(3))
    await simulation.sleep(2_000)
    assert.deepEqual(started, ['hung', ...numbers(3)])
    assert.match(warnings.join(), /hung handler.*ignores job.signal/)
    assert.equal((await bob.range({ prefix: 'q/hung/' })).count, 1)
    await worker.stop()
    assert.equal((await bob.range({ prefix: 'q/hung/' })).count, 0)
    assert.equal((await queueOf(bob).take()).attempt, cause === 'own requeue' ? 1 : 2)
  })

clusterTest('a later job of an ordered group waits for a handler that has outlived its attempt', async (scene) => {
  const queue = queueOf(scene.clients[0])
  await queue.configure({ groups: { concurrency: 1 }, defaults: { attempts: 1, timeLimitMs: 100 } })
  await queue.pushMany(['slow', 'second', 'third'], { group: 'g' })
  const events: string[] = []
  const handle = async (job: Job<string>): Promise<void> => {
    if (job.value === 'slow') await scene.simulation.sleep(3_000)
    events.push(job.signal.aborted ? (job.signal.reason as { hint: string }).hint : job.value)
  }
  await workOff(scene, handle, { concurrency: 3 })
  assert.match(events.join(), /^Pass job.signal.*timeLimitMs\.,second,third$/)
})

for (const awaitsFirst of [false, true])
  clusterTest(`handlers that compute${awaitsFirst ? ' after an await' : ''} do not cost the lease`, async (scene) => {
    await queueOf(scene.clients[0]).pushMany(numbers(32), { attempts: 1 })
    const compute = async (): Promise<void> => {
      if (awaitsFirst) await Promise.resolve()
      scene.simulation.process('ann').clock.leap(1_000)
    }
    assert.deepEqual(await workOff(scene, compute, { concurrency: 32 }), [])
    assert.equal((await queueOf(scene.clients[1]).counts()).dead, 0)
  })
