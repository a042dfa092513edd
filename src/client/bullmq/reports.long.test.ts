/** Reports that are not awaited share commits, and have the effects of awaited ones. */
import assert from 'node:assert/strict'
import fc from 'fast-check'
import { backendTest, named, start } from './backend.testkit.ts'
import type { SkeinBackend } from './index.ts'

const CALLS = {
  progress: async (queue, n) => queue.updateProgress('a', n),
  data: async (queue, n) => queue.updateData(named('a'), { n }),
  log: async (queue, n) => queue.addLog('a', `row ${n}`),
  boundedLog: async (queue, n) => queue.addLog('a', `row ${n}`, n % 4),
  clear: async (queue, n) => queue.clearLogs('a', n % 3),
  read: async (queue) => queue.getJobLogs('a', 0, -1, true),
  job: async (queue) => queue.getJobData('a').then((job) => [job?.progress, job?.data]),
  drain: async (queue) => queue.drain(false),
} satisfies Record<string, (queue: SkeinBackend, n: number) => Promise<unknown>>

backendTest('reports have the same results whether they are awaited or not', async ({ machine }) => {
  const on = machine()
  const step = fc.constantFrom('progress', 'data', 'log', 'log', 'boundedLog', 'boundedLog', 'clear', 'read', 'job')
  for (const [run, steps] of fc.sample(fc.array(step, { minLength: 12 }), { seed: 1, numRuns: 6 }).entries()) {
    const resultsOf = async (isAwaited: boolean): Promise<unknown> => {
      const queue = on.open({}, `${run}-${isAwaited}`)
      await queue.addJob(on.job(), 'a')
      const results: Promise<unknown>[] = []
      for (const [n, name] of ([...steps, 'read', 'job', 'log', 'drain', 'progress', 'log'] as const).entries()) {
        results.push(CALLS[name](queue, n).catch(String))
        if (isAwaited) await results.at(-1)
      }
      return Promise.all(results)
    }
    assert.deepEqual(await resultsOf(false), await resultsOf(true), steps.join())
  }
})

backendTest('a renewal overtakes thousands of reports, which take few commits and keep their events', async (scene) => {
  const on = scene.machine()
  const [worker, listener] = [on.open({ lockDuration: 30_000 }), on.open()]
  await worker.addJob(on.job(), 'a')
  await start(worker)
  const rows = Array.from({ length: 2_000 }, (_, row) => row)
  let written = 0
  const reports = rows.flatMap((row) => [worker.updateProgress('a', row).then(() => written++), worker.addLog('a', '')])
  assert.deepEqual(await worker.extendLocks(['a'], ['token'], 30_000), [])
  assert.ok(written < rows.length / 2, `${written} reports came first`)
  await Promise.all([...reports, worker.moveToCompleted(named('a'), 1, false, 'token', false)])

  const events: [id: string, fields: string[]][] = []
  while (!events.some(([, fields]) => fields[1] === 'completed'))
    events.push(...((await listener.readEvents('0', 1_000))?.[0]?.[1] ?? assert.fail('events are missing')))
  const progress = events.filter(([, fields]) => fields[1] === 'progress')
  assert.deepEqual(
    progress.map(([, fields]) => Number(fields.at(-1))),
    rows,
  )
  assert.ok(new Set(progress.map(([id]) => id.split('-')[0])).size <= 5)
  assert.equal((await worker.getJobLogs('a', 0, 0, true)).count, rows.length)
})
