/** What one call of a run must not do to the others: change the job after it has lost, or hold them up. */
import assert from 'node:assert/strict'
import type { Job } from '../../index.ts'
import { stepsTest, type Handler } from './steps.testkit.ts'

const CHANGES: Readonly<Record<string, Handler>> = {
  fail: (job) => job.fail('lost', { final: true }),
  requeue: (job) => job.requeue({ delay: '1d' }),
  setValue: (job) => job.setValue('lost'),
  progress: (job) => job.progress('lost'),
}

const lose = async (job: Job<unknown>, loser: () => unknown): Promise<unknown> =>
  job.race('race', { loser, winner: () => job.sleep('deadline', 500) })

for (const [method, change] of Object.entries(CHANGES))
  for (const caller of ['a lost branch', 'a lost body', 'a timed-out body'])
    stepsTest(`job.${method} in ${caller} changes nothing`, async ({ queue, simulation, ran, errors, run }) => {
      const result = await run(async (job) => {
        const late = async (): Promise<unknown> => simulation.sleep(2_000).then(async () => change(job))
        const body = async (): Promise<unknown> => late().finally(() => ran.push('unwound'))
        if (caller === 'a lost branch') await lose(job, late)
        else if (caller === 'a lost body') await lose(job, () => job.step('slow', body))
        else await job.step('slow', body, { timeLimitMs: 500, attempts: 1 }).catch(() => undefined)
        await job.step('next', async () => simulation.sleep(3_000))
        const status = await queue.get('a')
        return [job.value, status?.state === 'active' && (status.progress ?? null)]
      })
      assert.deepEqual([result, ran, errors], [[null, null], caller === 'a lost branch' ? [] : ['unwound'], []])
    })

stepsTest('a replayed loser passes its updates without repeating them', async ({ warnings, note, run }) => {
  const result = await run(async (job) => {
    await lose(job, async () => {
      await job.setValue('early')
      await job.progress('early')
      await note(job, 'stored')
      await job.sleep('long', '1d')
    })
    await job.step('update', async () => job.setValue(`${String(job.value)}, late`))
    await job.sleep('nap', '2s')
    return job.value
  })
  assert.deepEqual([result, warnings], ['early, late', []])
})

for (const isLast of [true, false])
  stepsTest(`job.transact commits nothing if it loses ${isLast ? 'the last' : 'an early'} race`, async (scene) => {
    const { data, simulation, ran, errors, increment, run } = scene
    const result = await run(async (job) => {
      await lose(job, async () =>
        job
          .transact(async (tx) => simulation.sleep(1_000).then(async () => increment(tx)))
          .finally(() => ran.push('continued')),
      )
      if (!isLast) await job.sleep('nap', '3s')
      return 'won'
    })
    assert.deepEqual([result, await data.get('count'), ran, errors], ['won', undefined, [], []])
  })

stepsTest('a step that waits for its turn to commit gives up its key locks', async (scene) => {
  const { clients, simulation, ran, increment, run } = scene
  const result = await run(async (job) => {
    // The decision awaits this body, and the debit awaits the decision.
    const unwind = async (): Promise<unknown> =>
      simulation.sleep(1_500).then(async () => ran.push(await clients[0].transact(increment, { timeoutMs: 2_000 })))
    const { debit } = await job.all('both', {
      race: () => lose(job, () => job.step('slow', unwind)),
      debit: () => job.step('debit', async (step) => simulation.sleep(1_000).then(() => step.transact(increment))),
    })
    return debit
  })
  assert.deepEqual([ran, result], [[1], 2])
})

stepsTest('polls that always overlap do not starve a deadline', async ({ simulation, run }) => {
  const result = await run(async (job) => {
    const poll = async (name: string, offsetMs: number): Promise<unknown> => {
      await job.step(`start ${name}`, async () => simulation.sleep(offsetMs))
      return job.waitFor(name, async () => simulation.sleep(2_000), { every: '1s', timeout: '1h' })
    }
    const { winner } = await job.race('race', {
      a: () => poll('a', 0),
      b: () => poll('b', 1_500),
      late: () => job.sleep('deadline', '5s'),
    })
    return winner
  })
  assert.equal(result, 'late')
})
