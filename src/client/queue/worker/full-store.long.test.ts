/** Tests that a queue drains in a store that accepts no more data, not even for claimed jobs. */
import assert from 'node:assert/strict'
import { exhaustStore, freeStore, SMALL_QUOTA } from '../../full-store.testkit.ts'
import type { Job } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { numbers, queueOf, workOff } from '../workers.testkit.ts'

for (const batched of [false, true])
  clusterTest(
    `failed and delayed jobs do not use up a limit${batched ? ' of a batched queue' : ''}`,
    async ({ clients, simulation }) => {
      const queue = queueOf(clients[0])
      await queue.configure({ batched, concurrency: 2, keepDone: '1h', defaults: { attempts: 1, timeLimitMs: 500 } })
      await queue.pushMany(['throws', 'delays', 'times out', 'throws', 'delays', ...numbers(20)])
      await exhaustStore(clients[0])
      let [running, peak] = [0, 0]
      const handle = async (job: Job<string>): Promise<unknown> => {
        if (job.value === 'throws') throw new Error('no')
        if (job.value === 'delays') return job.requeue({ delayMs: 600_000 })
        if (job.value === 'times out') return simulation.sleep(600)
        peak = Math.max(peak, ++running)
        await job.progress('half')
        return running--
      }
      const workers = clients.map((client) =>
        queueOf(client).work(handle, { concurrency: 5, onError: () => undefined }),
      )
      await simulation.sleep(10_000)
      assert.deepEqual(await queue.counts(), { waiting: 0, active: 5, delayed: 0, dead: 0 })
      assert.ok(peak <= 2, `${peak} jobs ran at once`)
      await freeStore(clients[0])
      await simulation.sleep(10_000)
      assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 2, dead: 3 })
      for (const worker of workers) await worker.stop()
    },
    SMALL_QUOTA,
  )

clusterTest(
  'an ordered group continues after a retry that cannot be recorded',
  async (scene) => {
    const [ann] = scene.clients
    await queueOf(ann).configure({ groups: { concurrency: 1 } })
    await queueOf(ann).pushMany(['flaky', 'next'], { group: 'g', keepResult: '1h' })
    await exhaustStore(ann)
    const runs: string[] = []
    await workOff(scene, async ({ value, attempt }) => assert.ok(runs.push(`${value} ${attempt}`) > 1))
    assert.deepEqual(runs, ['flaky 1', 'flaky 2', 'next 1'])
  },
  SMALL_QUOTA,
)
