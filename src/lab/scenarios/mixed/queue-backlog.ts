/**
 * A slow worker that also pushes a backlog. Without it the queue is mostly empty and jobs are held for milliseconds, so
 * that an operator's command would find nothing to get wrong.
 */
import { codecs, type Job } from '../../../client/index.ts'
import type { QUEUE } from '../queue.ts'
import type { ScenarioTemplate } from '../scenario-template.ts'

type QueueState = ReturnType<typeof QUEUE.begin>

/** The kinds of queue whose checker needs to know nothing more of a job. */
const PLAIN_KINDS: ReadonlySet<string> = new Set(['ordinary', 'batched', 'switched'])
/** The operations that push, once the other clients have configured the queue. */
const PUSHES = { from: 5, to: 9 } as const
const BURST = 20
const MAX_HOLD_MS = 2_000

export const RESULT_PREFIX = 'result/'

export function slowWorkerOf(state: QueueState): ScenarioTemplate<QueueState> {
  return {
    name: 'slow-worker',
    summary: 'pushes a backlog, then holds each job for a while',
    begin: () => state,
    async act({ client, id, number, fraction, sleep }, { kind, asked, acknowledged }) {
      if (number < PUSHES.from || !PLAIN_KINDS.has(kind)) return
      const queue = client.queue('jobs', codecs.text)
      if (number <= PUSHES.to) {
        const jobs = Array.from({ length: BURST }, (_, i) => `${id}.${i}`)
        for (const job of jobs) asked.set(job, { notBeforeMs: 0, attempts: Number.POSITIVE_INFINITY })
        await Promise.all(jobs.map(async (job) => queue.push(job)))
        for (const job of jobs) acknowledged.add(job)
        return
      }
      const results = client.with({ codec: codecs.text, prefix: RESULT_PREFIX })
      const holdMs = fraction(0) * MAX_HOLD_MS
      const handle = async ({ value }: Job<string>): Promise<unknown> => {
        await sleep(holdMs)
        return results.op.put(value, '')
      }
      const worker = queue.work(handle, { ttlSeconds: 2, onError: () => undefined })
      await sleep(holdMs)
      await worker.stop()
    },
    settle: async () => undefined,
    check: () => [],
  }
}
