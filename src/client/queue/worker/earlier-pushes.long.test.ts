/** A prefetched job inspects a queue to which the job before it has returned a push. */
import assert from 'node:assert/strict'
import type { JobQueue } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { numbers, queueOf, waitingIds, workOff } from '../workers.testkit.ts'

const READS: Record<string, (queue: JobQueue<unknown>) => Promise<number>> = {
  size: async (queue) => queue.size(),
  counts: async (queue) => (await queue.counts()).waiting,
  list: async (queue) => (await waitingIds(queue, 9)).length,
}

clusterTest('a handler sees the jobs that earlier ones have pushed', async (scene) => {
  const [ann] = scene.clients
  const seen: Record<string, number> = {}
  for (const [name, read] of Object.entries(READS)) {
    const other = ann.queue(name)
    // This gives the queue an index, from which the servers then answer.
    await other.push('first')
    await (await other.take()).complete()
    await queueOf(ann).pushMany(numbers(32))
    await workOff(scene, async ({ value }) => {
      if (value === '2') seen[name] = await read(other)
      return value === '1' && other.op.push('next')
    })
  }
  assert.deepEqual(seen, { size: 1, counts: 1, list: 1 })
})
