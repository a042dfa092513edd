/** Races and parallel branches, through `job.race` and `job.all`, and through the native combinators. */
import assert from 'node:assert/strict'
import type { Job, View } from '../../index.ts'
import { numbers } from '../workers.testkit.ts'
import { stepsTest, type Handler } from './steps.testkit.ts'

const consume = (job: Job<unknown>, data: View<unknown>, key: string, name = key): Promise<unknown> =>
  job.waitFor(name, async (tx) => [await tx.get(data, key), tx.do(data.op.delete(key))][0], { timeout: '1d' })

const aborted = async (signal: AbortSignal): Promise<unknown> =>
  new Promise((resolve) => signal.addEventListener('abort', resolve))

stepsTest('of two events, the earlier wins, and the other is kept', async (scene) => {
  const { queue, data, warnings, ran, work, push, reaches, result } = scene
  for (const key of ['second', 'first']) await data.put(key, key)
  work(async (job) => {
    ran.push(
      await job.race('race', {
        a: () => consume(job, data, 'first'),
        b: () => consume(job, data, 'second'),
        c: () => job.sleep('late', '1d'),
      }),
    )
    await job.sleep('nap', '2s')
  })
  await push()
  await reaches('delayed')
  const states = (await queue.get('a'))?.steps?.map(({ name, state, winner }) => `${name} ${winner ?? state}`)
  assert.deepEqual(states?.toSorted(), ['late interrupted', 'nap waiting', 'race b', 'second completed'])
  await result()
  const won = { winner: 'b', value: 'second' }
  assert.deepEqual([ran, (await data.get('first'))?.value, warnings], [[won, won], 'first', []])
})

for (const [title, eventMs, expected] of [
  ['behind a backlog, an event stays in time', 1_000, 'in time'],
  ['behind a backlog, an event stays late', 10_000, 'late'],
] as const)
  stepsTest(title, async (scene) => {
    const { queue, data, simulation, work, push, reaches, send, waitForEvent, result } = scene
    work(async (job) => {
      const own = job.waitFor('own', async (tx) => tx.get(data, 'event'), { timeout: '5s' })
      const { value } = await job.race('race', {
        event: () => waitForEvent(job),
        late: () => job.sleep('deadline', '5s'),
      })
      return [value ?? 'late', (await own) ?? 'late']
    })
    await push()
    await reaches('delayed')
    await queue.pause()
    // The second write does not make the event a later one.
    for (const ms of [eventMs, 10_000]) await simulation.sleep(ms).then(async () => send('in time'))
    await queue.resume()
    assert.deepEqual(await result(), [expected, expected])
  })

stepsTest('a race awaits its aborted bodies for a bounded time, and they commit nothing', async (scene) => {
  const { data, simulation, ran, increment, run } = scene
  await run(async (job) => {
    await job.race('race', {
      hung: () => job.step('hung', async () => simulation.sleep(1e6)),
      async slow() {
        job.defer(() => ran.push('cleaned up'))
        await job
          .step('slow', async (step) => {
            await aborted(step.signal).then(async () => simulation.sleep(2_000))
            return step.transact(increment).finally(() => ran.push('unwound'))
          })
          .catch(() => undefined)
        ran.push('continued')
      },
      late: () => job.sleep('deadline', '2s'),
    })
    await job.step('next', () => ran.push('next'))
  })
  assert.deepEqual([ran, await data.get('count')], [['unwound', 'cleaned up', 'next'], undefined])
})

stepsTest('no branch is retried, and no child runs, after the compensation', async (scene) => {
  const { client, simulation, ran, run } = scene
  const children = client.queue('children')
  const booked = await run(async (job) => {
    const done: string[] = []
    await job
      .all('trip', [
        async () => done.push(await job.step('car', () => 'car')),
        () => job.step('hotel', (step) => ran.push('hotel') && step.fail('busy')),
        () => job.map('tours', children, [1, 2]),
        () => job.step('flight', async (step) => step.fail(await simulation.sleep(200), { final: true })),
      ])
      .catch(async () => job.step('refund', async () => ran.push(await children.size())))
    await job.sleep('nap', '5s')
    return done
  })
  assert.deepEqual([booked, ran], [['car'], ['hotel', 0]])
})

stepsTest('after an unhandled failure, a retry resumes all branches', async (scene) => {
  const { queue, ran, work, push, reaches, result } = scene
  work(async (job) => {
    const { b } = await job.all('both', {
      a: async () => (ran.push('start') === 1 ? assert.fail('outside a step') : job.sleep('nap', 500)),
      b: () => job.step('call', (step) => (ran.length > 2 ? 7 : step.fail('down', { final: true }))),
    })
    return [b satisfies number, await job.all('none', [])]
  })
  await push()
  await reaches('dead')
  assert.equal(ran.length, 2)
  await queue.dead.retry('a')
  assert.deepEqual(await result(), [7, []])
})

stepsTest('a loop of a thousand races leaves no wait behind', async (scene) => {
  const { queue, data, warnings, work, push } = scene
  work(async (job) => {
    for (const turn of numbers(1_001)) {
      if (turn === '1000') await job.step('send', async () => data.put('event', turn))
      const { value } = await job.race(`race ${turn}`, {
        event: () => consume(job, data, 'event', `wait ${turn}`),
        reminder: () => job.sleep(`remind ${turn}`, turn.endsWith('500') ? 2_000 : 0),
      })
      if (value !== undefined) return [turn, value]
    }
    return 'missed'
  })
  await push()
  assert.deepEqual([await queue.result('a', { timeoutMs: 600_000 }), warnings], [['1000', '1000'], []])
})

stepsTest('a native race keeps its winner when a deploy makes it job.race', async (scene) => {
  const { queue, ran, note, work, push, until, result } = scene
  const release =
    (isNative: boolean): Handler =>
    async (job) => {
      const branches = {
        late: async () => job.sleep('deadline', '2s').then(() => 'late'),
        done: async () => note(job, 'one').then(() => 'done'),
      }
      const winner = isNative
        ? await Promise.race([branches.late(), branches.done()])
        : (await job.race('race', branches)).value
      await note(job, winner)
      for (const name of ['nap', 'second nap']) await job.sleep(name, '5s')
    }
  const first = work(release(true))
  await push()
  await until(async () => (await queue.get('a'))?.steps?.filter(({ state }) => state === 'completed').length === 3)
  await first.stop()
  work(release(false))
  await result()
  assert.deepEqual(ran, ['one', 'done'])
})

stepsTest(
  'a native race that is decided at once is no missing await',
  async ({ warnings, note, send, waitForEvent, run }) => {
    await send(7)
    const result = await run(async (job) => {
      const cancelled = waitForEvent(job)
      await Promise.all([cancelled, note(job, 'charge')])
      return Promise.race([cancelled, job.sleep('month', '30d')])
    })
    assert.deepEqual([result, warnings], [7, []])
  },
)

stepsTest('a native loser warns if it has effects', async ({ data, warnings, note, run }) => {
  const flaky = (job: Job<unknown>, name: string): Promise<unknown> =>
    job.step(name, (step) => step.attempt > 1 || step.fail('busy'))
  const failing = (job: Job<unknown>): Promise<unknown> =>
    job.step('failing', (step) => step.fail('no', { final: true }))
  const send = async (job: Job<unknown>): Promise<unknown> => job.step('send', async () => data.put('event', 1))
  for (const handle of [
    async (job) =>
      Promise.race([consume(job, data, 'event', 'direct'), job.sleep('first', 0)]).then(async () => send(job)),
    async (job) => {
      await Promise.race([consume(job, data, 'event', 'hidden').then(String), note(job, 'one')])
      await Promise.race([
        consume(job, data, 'event', 'next').then(String),
        job.sleep('pause', 300).then(async () => send(job)),
      ])
    },
    async (job) => Promise.all([flaky(job, 'retried'), failing(job)]).catch(() => undefined),
    async (job) => Promise.allSettled([flaky(job, 'settled'), failing(job)]),
    async (job) => Promise.all([flaky(job, 'awaited'), consume(job, data, 'event'), send(job)]),
    async (job) => Promise.race([job.sleep('harmless', 500), note(job, 'one')]),
  ] satisfies Handler[])
    await run(async (job) => [await handle(job), await job.sleep('nap', '3s')].length)
  const names = warnings.map((warning) => /^step-abandoned: .* its step (\w+)/.exec(warning)?.[1])
  assert.deepEqual([...new Set(names)], ['direct', 'hidden', 'retried'])
})

stepsTest('a wait that holds key locks does not wait for a later check', async ({ simulation, increment, run }) => {
  let waitedMs = Infinity
  const counts = await run(async (job) => {
    let second: Promise<unknown> | undefined
    const check: typeof increment = async (tx) => {
      const count = await increment(tx)
      second ??= simulation.sleep(0).then(async () => job.waitFor('second', increment, { timeout: '1d' }))
      return count
    }
    const startMs = simulation.nowMs
    const first = await job.waitFor('first', check, { timeout: '1d' })
    waitedMs = simulation.nowMs - startMs
    return [first, await second]
  })
  assert.deepEqual(counts, [1, 2])
  // The run would end such a deadlock after 250 simulated ms, by releasing the locks.
  assert.ok(waitedMs < 200, `the first wait took ${waitedMs} ms`)
})
