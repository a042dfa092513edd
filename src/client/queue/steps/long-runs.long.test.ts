/** Runs that meet deploys, slow services, busy keys and their own length. */
import assert from 'node:assert/strict'
import { StepError } from '../../index.ts'
import { inEveryDispatchMode, numbers } from '../workers.testkit.ts'
import { stepsSceneOf, stepsTest, type Handler } from './steps.testkit.ts'

for (const [title, between] of [
  ['a replay keeps the winner of a native race across progress', 'progress'],
  ['a replay keeps the winner of a native race across I/O', 'I/O'],
  ['a replay keeps the winner of a native race across added steps', 'added steps'],
] as const)
  stepsTest(title, async ({ simulation, ran, note, run }) => {
    let replays = -1
    await run(async (job) => {
      const isLater = ++replays > 1
      const pipeline = async (): Promise<string> => {
        await note(job, 'charge')
        if (between === 'progress') await job.progress(50)
        if (between === 'I/O' && isLater) await simulation.sleep(3_000)
        if (between === 'added steps' && isLater)
          for (const name of numbers(70)) await job.step(name, () => 1, { ifPassed: 'run' })
        return note(job, 'pack').then(() => 'ship')
      }
      await note(job, await Promise.race([pipeline(), job.sleep('deadline', '2s').then(() => 'refund')]))
      for (const name of ['nap', 'second nap']) await job.sleep(name, '5s')
    })
    assert.deepEqual([ran, replays], [['charge', 'pack', 'ship'], 3])
  })

for (const options of [{ ifPassed: 'run' }, { ifPassed: 'skip' }, { skipIfPassed: true }] as const)
  stepsTest(
    `a step that is added to a loop with ${JSON.stringify(options)} does so for past turns`,
    async ({ warnings, ran, run }) => {
      let executions = 0
      await run(async (job) => {
        const isDeployed = ++executions > 3
        for (const month of numbers(5)) {
          if (isDeployed) await job.step(`fee ${month}`, () => ran.push(month), options)
          await job.step(`charge ${month}`, () => 1)
          await job.sleep(`month ${month}`, '2s')
        }
      })
      assert.deepEqual(ran, numbers(5).slice('ifPassed' in options && options.ifPassed === 'run' ? 0 : 3))
      assert.deepEqual(warnings, [])
    },
  )

stepsTest(
  'only one replay waits for a removed step, and not within the time limit',
  async ({ warnings, errors, note, run }) => {
    let executions = 0
    await run(
      async (job) => {
        if (++executions === 1) await note(job, 'removed')
        for (const name of numbers(3)) await job.sleep(name, '2s')
      },
      { timeLimitMs: 500 },
    )
    assert.match(warnings.join('\n'), /^replay-diverged: .*stored step removed.*$/)
    assert.deepEqual(errors, [])
  },
)

stepsTest('a map with other values fails its attempt, and with another count is a mistake', async (scene) => {
  const { queue, errors, run } = scene
  const mapping = async (...values: number[][]): Promise<unknown> =>
    run(async (job) => job.id !== 'a' || job.map('all', queue, values.shift() ?? []))
  await mapping([1, 2], [2, 1], [1, 2])
  assert.match(errors.join(), /the map all has other values than its children/)
  await assert.rejects(mapping([1, 2], [1]), /has other values or another queue/)
})

stepsTest('short waits keep the stack, and a suspension runs the clean-ups', async ({ warnings, ran, run }) => {
  await run(
    async (job) => {
      job.defer(() => ran.push('outer'))
      job.defer(() => ran.push('inner') && assert.fail('broken'))
      const release = job.defer(() => ran.push('released'))
      await job.step('flaky', (step) => step.attempt > 3 || step.fail('busy')).then(release)
      await job.sleep('short', '1s')
      await job.sleep('long', '2s')
    },
    { timeLimit: '2s' },
  )
  assert.deepEqual(ran, ['released', 'inner', 'outer', 'released', 'inner', 'outer'])
  assert.match(warnings.join(), /^callback-failed: .*broken/)
})

stepsTest('a loop of short sleeps lets other jobs run', async ({ queue, work, push, result }) => {
  work(async (job) => {
    for (let i = 0; job.id !== 'a'; i++) await job.sleep(`${i}`, 500)
    return 'ran'
  })
  await queue.push('endless')
  await push()
  assert.equal(await result(), 'ran')
})

stepsTest('a step’s time limit is a failure, after which it commits nothing', async (scene) => {
  const { data, simulation, ran, increment, run } = scene
  const code = await run(async (job) => {
    const error: unknown = await job
      .step(
        'slow',
        async (step) => {
          await simulation.sleep(step.attempt === 1 ? 1_500 : 5_000)
          ran.push(step.signal.aborted)
          return step.transact(increment)
        },
        { timeLimit: '1s', attempts: 2 },
      )
      .catch((thrown: unknown) => thrown)
    await job.step('refund', async () => simulation.sleep(5_000), { timeLimit: '1m' })
    return error instanceof StepError && error.code
  })
  assert.deepEqual([code, ran, await data.get('count')], ['timed-out', [true, true], undefined])
})

stepsTest('sleepUntil takes what a step returns', async (scene) => {
  const { queue, simulation, work, push, reaches } = scene
  const dueMs = Math.round(simulation.process('clock').world.clock.wallMs()) + 86_400_000
  work(async (job) => {
    const times = await job.step('due', () => [
      dueMs,
      new Date(dueMs),
      new Date(dueMs - 9_000_000).toISOString().replace('Z', '-02:30'),
    ])
    await Promise.all(times.map(async (time, i) => job.sleepUntil(`until ${i}`, time)))
  })
  await push()
  await reaches('delayed')
  const sleeps = (await queue.get('a'))?.steps?.filter(({ name }) => name.startsWith('until'))
  assert.deepEqual(
    sleeps?.map(({ deadlineMs = 0 }) => Math.abs(deadlineMs - dueMs) < 60_000),
    [true, true, true],
  )
})

inEveryDispatchMode('a job that continues has fresh steps, and keeps its parent', async (scene) => {
  const { queue, ran, errors, note, run, keysOfRuns } = stepsSceneOf(scene)
  const result = await run(async (job) => {
    if (job.value === null) return job.continue('parent')
    if (job.value === 'parent') return job.map('all', queue, [1], { attempts: 1 })
    await note(job, 'page')
    return job.value === 3 ? 'last' : job.continue(Number(job.value) + 1)
  })
  assert.deepEqual(
    [result, ran.length, errors, scene.warnings, await keysOfRuns()],
    [[{ result: 'last' }], 3, [], [], []],
  )
})

stepsTest('a job that continues keeps its place in an ordered group', async ({ queue, ran, work, until }) => {
  await queue.configure({ groups: { concurrency: 1 } })
  await queue.pushMany([1, 10], { group: 'g' })
  work(async (job) => ran.push(job.value) > 2 || job.continue(Number(job.value) + 1), { concurrency: 2 })
  await until(() => ran.length === 4)
  assert.deepEqual(ran, [1, 2, 3, 10])
})

stepsTest('a step or a child that pushes its successor is refused, and names job.continue', async (scene) => {
  const { queue, run } = scene
  const { op } = queue
  const inTransaction: Handler = async (job) =>
    job.step('operation', async (step) => step.transact((tx) => tx.do(op.push(1, { id: job.id }))))
  const inBody: Handler = async (job) => job.step('call', async () => queue.push(1, { id: job.id }), { attempts: 1 })
  for (const handle of [inTransaction, inBody]) await assert.rejects(run(handle), /its own job’s id.*job\.continue/)
  const outcomes = await run(async (job) => (job.id === 'a' ? job.map('all', queue, [1]) : op.push(2, { id: job.id })))
  assert.match(JSON.stringify(outcomes), /a child cannot push its successor.*job\.continue/)
})

stepsTest('a wait on a busy key backs off, and ends while the key is busy', async (scene) => {
  const { queue, data, simulation, ran, work, push, result } = scene
  let [count, isReached] = [0, false]
  work(async (job) => {
    ran.push(job.id)
    if (job.id !== 'a') return undefined
    return job.waitFor(
      'goal',
      async (tx) => {
        await tx.get(data, 'count')
        await data.put('count', ++count)
        return isReached || undefined
      },
      { timeout: '1d' },
    )
  })
  await push()
  await queue.push(1, { id: 'other' })
  await simulation.sleep(10_000)
  assert.ok(ran.includes('other') && ran.length < 20, ran.join())
  isReached = true
  assert.equal(await result(), true)
})

stepsTest('a successful poll resets the job’s attempts', async ({ run }) => {
  let executions = 0
  const result = await run(
    async (job) => {
      if (++executions % 2 === 0) throw new Error('passing')
      return job.waitFor('poll', () => executions > 8 || undefined, { timeout: '1d', every: '2s' })
    },
    { attempts: 2 },
  )
  assert.equal(result, true)
})

stepsTest('operations beside job.continue are reported as dropped', async ({ data, errors, run }) => {
  await run(async (job) => job.value ?? [data.op.put('key', 1), job.continue(1)])
  assert.match(errors.join(), /were not committed/)
})
