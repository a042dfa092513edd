/** No single wrong clock of a producer or worker stops a schedule, moves a delay or deletes a job. */
import assert from 'node:assert/strict'
import { defaultRepeatStrategy, type JobJson, type JobsOptions, type RepeatOptions } from 'bullmq'
import { backendTest, named, start, type Machine } from './backend.testkit.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const TICK_MS = 10_000

/** The next tick and the job's options, as BullMQ computes them on a machine. */
function tickOn({ nowMs }: Machine, repeat: RepeatOptions, lastMs = 0): readonly [number, JobsOptions] {
  const nextMs = repeat.every ? 0 : (defaultRepeatStrategy(Math.max(nowMs(), lastMs), repeat) as number)
  return [nextMs, { repeat, prevMillis: nextMs, timestamp: nowMs() } as JobsOptions]
}

for (const aheadMs of [2 * HOUR_MS, -2 * HOUR_MS]) {
  const clock = `a clock that is ${aheadMs > 0 ? 'ahead' : 'behind'}`

  for (const repeat of [{ every: TICK_MS }, { pattern: '*/10 * * * * *' }])
    backendTest(`${clock} keeps the schedule ${JSON.stringify(repeat)}`, async ({ machine, simulation }) => {
      const [wrong, right] = [machine({ aheadMs }), machine()]
      const [firstMs, options] = tickOn(wrong, repeat)
      await wrong.open().addJobScheduler('s', firstMs, '{}', {}, { name: 'tick', ...repeat }, options)
      for (const on of [wrong, right, wrong, wrong, right]) {
        const worker = on.open()
        const inMs = Number((await worker.getJobScheduler('s'))[1]) - right.nowMs()
        assert.ok(inMs > -1_000 && inMs <= TICK_MS, `the next tick is in ${inMs} ms`)
        await simulation.sleep(Math.max(0, inMs) + 100)
        const [job, id] = (await worker.moveToActive('token')) as [JobJson, string]
        const [nextMs, next] = tickOn(on, repeat, job.opts.prevMillis)
        assert.ok(await worker.updateJobSchedulerNextMillis('s', nextMs, '{}', next, id))
        assert.equal(await start(worker), 0)
      }
    })

  backendTest(`${clock} deletes no fresh job, and has none deleted`, async ({ machine, simulation }) => {
    const [wrong, right] = [machine({ aheadMs }), machine()]
    const finishTwo = async (on: Machine): Promise<void> => {
      const worker = on.open()
      await worker.addJobs([0, 1].map(() => ({ job: on.job(), jobId: '' })))
      await worker.moveToCompleted(named(await start(worker)), 1, { age: 20 }, 'token', false)
      await worker.moveToFailed(named(await start(worker)), 'broken', { age: 20 }, 'token', false)
    }
    for (const on of [right, wrong, right]) await finishTwo(on)
    await wrong.open().addJob(wrong.job({ delay: HOUR_MS }), 'later')
    for (const on of [wrong, right])
      for (const state of ['completed', 'failed', 'delayed'] as const)
        assert.deepEqual(await on.open().cleanJobsByState(state, on.nowMs() - MINUTE_MS, 0), [])
    assert.deepEqual(await right.open().getCounts(['completed', 'failed']), [3, 3])
    await simulation.sleep(21_000)
    await finishTwo(wrong)
    assert.deepEqual(await right.open().getCounts(['completed', 'failed']), [1, 1])
  })

  backendTest(
    `${clock} moves no delay, and its worker gets times by its own clock`,
    async ({ machine, simulation }) => {
      const [wrong, right] = [machine({ aheadMs }), machine()]
      const worker = wrong.open()
      await worker.addJob(wrong.job(), 'retried')
      const [job] = (await worker.moveToActive('token')) as [JobJson]
      assert.ok(Math.abs((job.processedOn ?? 0) - wrong.nowMs()) < 1_000)
      await worker.moveToDelayed('retried', wrong.nowMs(), TICK_MS, 'token')
      for (const on of [wrong, right]) await on.open().addJob(on.job({ delay: TICK_MS }), '')
      assert.equal(await start(right.open()), 0)
      const [, id, , dueOn] = (await worker.moveToActive('token')) as number[]
      assert.equal(id, 0)
      assert.ok(Math.abs((dueOn ?? 0) - wrong.nowMs() - TICK_MS) < 1_000)
      await simulation.sleep(TICK_MS + 100)
      const other = right.open()
      assert.deepEqual([await start(other), await start(other), await start(worker)], ['retried', '1', '2'])
    },
  )
}
