/** A run at its limits is dead-lettered with the reason, and keeps its steps. */
import assert from 'node:assert/strict'
import { stepsTest } from './steps.testkit.ts'

const HOUR_MS = 3_600_000

for (const [limit, resultBytes, fitting] of [
  ['exceed 16 MiB', 250_000, 67],
  ['at most 10000 steps', 0, 10_000],
] as const)
  stepsTest(`an endless run is dead-lettered: ${limit}`, async ({ client, queue, warnings, work, push }) => {
    work(async (job) => {
      for (let i = 0; ; i++) await job.step(String(i), () => 'x'.repeat(resultBytes))
    })
    await push({ attempts: 100 })
    await assert.rejects(queue.result('a', { timeoutMs: HOUR_MS }), new RegExp(limit))
    assert.match(warnings.join('\n'), /^limit-near: .*half.*job.continue.*$/)
    assert.equal((await client.range({ prefix: 'q/steps/', keysOnly: true })).kvs.length, fitting)
  })

stepsTest('a run waits an hour for its header, and resumes if it is retried with it', async (scene) => {
  const { client, queue, simulation, ran, note, work, push, reaches, result } = scene
  work(async (job) => [await note(job, 'one'), await job.sleep('nap', '5s'), await note(job, 'two')])
  await push()
  await reaches('delayed')
  const { kvs: headers } = await client.range({ prefix: 'q/workflows/' })
  for (const { key } of headers) await client.delete(key)
  await simulation.sleep(HOUR_MS)
  assert.equal((await queue.counts()).dead, 0)
  await simulation.sleep(120_000)
  await assert.rejects(result(), /the steps of the job a were deleted/)
  for (const { key, value } of headers) await client.put(key, value)
  await queue.dead.retry('a')
  await result()
  assert.deepEqual(ran, ['one', 'two'])
})
