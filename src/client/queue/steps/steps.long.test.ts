/** Steps through the public calls, and beside the queue's other features. */
import assert from 'node:assert/strict'
import { asyncContext } from '../../../platform/world/node/index.ts'
import { connectClient, type WorkerEvent } from '../../index.ts'
import { inEveryDispatchMode, numbers, watched } from '../workers.testkit.ts'
import { stepsSceneOf, stepsTest, type Handler, type StepsScene } from './steps.testkit.ts'

inEveryDispatchMode('every kind of step runs once among plain jobs, and leaves no key', async (scene) => {
  const { queue, data, ran, errors, increment, work, until, keysOfRuns } = stepsSceneOf(scene)
  await queue.tryTake()
  await queue.pushMany(numbers(30))
  await queue.pushMany(numbers(30), { attempts: 3 })
  await data.put('event', 'early')
  work(
    async (job) => {
      if (typeof job.value !== 'string' || !job.value.endsWith('7')) return job.value
      await job.step('count', async (step) => step.transact(increment))
      await job.sleep('nap', '2s')
      const event = await job.waitFor('event', async (tx) => tx.get(data, 'event'), { timeout: '1d' })
      return ran.push([event, await job.map('all', queue, [1, 2]), await job.map('none', queue, [])])
    },
    { concurrency: 3 },
  )
  await until(async () => ran.length === 6 && (await queue.size()) === 0)
  assert.deepEqual(
    ran,
    numbers(6).map(() => ['early', [{ result: 1 }, { result: 2 }], []]),
  )
  assert.deepEqual([(await data.get('count'))?.value, errors, await keysOfRuns(), scene.warnings], [6, [], [], []])
})

stepsTest('the first run gets a result as a replay does', async ({ ran, run }) => {
  await run(async (job) => {
    const result = await job.step('one', () => ({ at: new Date(0), list: [undefined, 1], method: () => 1 }))
    ran.push(result satisfies { at: string; list: (number | null)[]; method?: never })
    await job.sleep('nap', 2_000)
  })
  const expected = { at: '1970-01-01T00:00:00.000Z', list: [null, 1] }
  assert.deepEqual(ran, [expected, expected])
})

stepsTest('steps may be added, removed and reordered', async ({ ran, note, work, push, reaches, result }) => {
  const version = (names: readonly string[]) =>
    work(async (job) => {
      for (const name of names)
        if (name === 'nap') await job.sleep(name, '5s')
        else if (name === 'new') await job.step(name, () => ran.push(name), { ifPassed: 'run' })
        else await note(job, name)
    })
  const first = version([...numbers(40), 'nap'])
  await push()
  await reaches('delayed')
  await first.stop()
  version(['9', 'new', '0', 'nap', 'last'])
  await result()
  assert.deepEqual(ran, [...numbers(40), 'new', 'last'])
})

stepsTest('a step chooses its delay and its last attempt, and reports each failure', async (scene) => {
  const { queue, simulation, ran, errors, work, push, reaches } = scene
  const onEvent = (event: WorkerEvent<unknown>): void =>
    void ran.push(event.type === 'step-failed' ? [event.step, event.attempt, event.willRetry] : event.type)
  work(
    async (job) =>
      job.step('one', (step) => step.fail(new TypeError('busy'), { delay: '1h', final: step.attempt === 2 })),
    { onEvent },
  )
  await push()
  await simulation.sleep(10_000)
  assert.deepEqual(ran.splice(0), ['started', ['one', 1, true]])
  await queue.promote('a')
  await reaches('dead')
  assert.deepEqual(ran, ['started', ['one', 2, false], 'dead'])
  assert.deepEqual(errors, ['busy', 'the step one failed: busy'])
  assert.match(JSON.stringify(await queue.get('a')), /the step one failed: TypeError: busy/)
})

stepsTest('promote ends one sleep but no wait, and wake ends no sleep', async (scene) => {
  const { client, queue, simulation, ran, note, work, push, send, waitForEvent, result } = scene
  work(async (job) => {
    const naps = (['2d', '1d'] as const).map(async (time) =>
      job.sleep(time, time).then(async () => note(job, `after ${time}`)),
    )
    return (await Promise.all([waitForEvent(job), ...naps]))[0]
  })
  const after = async (call: Promise<unknown>): Promise<unknown> =>
    call.then(async () => simulation.sleep(2_000)).then(() => ran.splice(0))
  await after(push())
  assert.deepEqual(await after(client.txn().do(queue.op.wake('a')).commit()), [])
  for (const expected of [['after 1d'], ['after 2d'], []]) assert.deepEqual(await after(queue.promote('a')), expected)
  await send(0)
  assert.equal(await result(), 0)
})

stepsTest('an event and a timer are noticed while a step hangs', async ({ simulation, send, waitForEvent, run }) => {
  const result = await run(async (job) => {
    const hung = job.step('hung', async () => [
      await simulation.sleep(2_000),
      await send(7),
      await simulation.sleep(1e6),
    ])
    return Promise.race([hung, Promise.all([waitForEvent(job), job.sleep('nap', '3s')])])
  })
  assert.deepEqual(result, [7, null])
})

stepsTest('an event beats a sleep that has ended while no worker ran', async (scene) => {
  const { simulation, work, push, reaches, send, waitForEvent, result } = scene
  const handle: Handler = async (job) => Promise.race([job.sleep('deadline', '5s'), waitForEvent(job)])
  const first = work(handle)
  await push()
  await reaches('delayed')
  await first.stop()
  await send(7)
  await simulation.sleep(10_000)
  work(handle)
  assert.equal(await result(), 7)
})

stepsTest('a check polls, and only its last run writes', async ({ data, ran, warnings, increment, run }) => {
  const result = await run(async (job) =>
    job.waitFor('third', async (tx) => (ran.push(await increment(tx)) >= 3 ? true : null), {
      timeout: '1d',
      every: '2s',
    }),
  )
  // The fourth run is on the past, to date the event.
  assert.deepEqual([result, ran, (await data.get('count'))?.version, warnings], [true, [1, 1, 1, 1], 1, []])
})

stepsTest('a missing wake-up and an untracked check warn, and a missing await is a mistake', async (scene) => {
  const { data, warnings, work, push, reaches, result } = scene
  work(async (job) => {
    await job.waitFor('event', async (tx) => tx.get(data, 'event'), { timeout: '3s' })
    void job.sleep('nap', '1d')
    await job.waitFor('untracked', () => undefined, { timeout: '1s' })
  })
  await push()
  await reaches('delayed')
  await data.put('event', 1)
  await assert.rejects(result(), /without awaiting its step nap/)
  assert.match(warnings.join(), /only at the timeout.*reads nothing through tx/)
})

stepsTest('a job with afterActive may wait as long as nothing follows it', async ({ run }) => {
  const debounced = { replace: true, afterActive: true }
  assert.equal(await run(async (job) => job.sleep('nap', '2s').then(() => 7), debounced), 7)
})

for (const cause of ['sleep', 'retry'])
  stepsTest(`a name that changes at each ${cause} repeats nothing`, async ({ ran, note, run }) => {
    let replays = 0
    const handle: Handler = async (job) => {
      await note(job, `at ${++replays}`)
      if (cause === 'sleep') await job.sleep('nap', '2s')
      throw new Error('outside a step')
    }
    await assert.rejects(run(handle, { attempts: 3 }), /unknown step at \d where its job has stored at 1/)
    assert.deepEqual(ran, ['at 1'])
  })

stepsTest('the loser of a race suspends no call of the job', async ({ warnings, ran, note, increment, run }) => {
  const result = await run(async (job) => {
    ran.push('start')
    await Promise.race([job.sleep('deadline', '1d'), note(job, 'one')])
    for (const percent of [50, 100]) await job.progress(percent)
    return job.transact(increment)
  })
  assert.deepEqual([result, ran, warnings], [1, ['start', 'one'], []])
})

stepsTest(
  'I/O outside steps is not postponed by a sleep beside it',
  async ({ simulation, warnings, ran, note, run }) => {
    await run(async (job) => {
      await Promise.race([job.sleep('deadline', '1d'), simulation.sleep(300).then(async () => note(job, 'one'))])
      await simulation.sleep(3_000)
    })
    assert.deepEqual(ran, ['one'])
    assert.match(warnings.join(), /step-delayed: .*move that into job.step/)
  },
)

stepsTest('a replay that waits for its own lock warns', async ({ client, warnings, work, push, until }) => {
  work(async (job) => [await client.lock('held'), await job.sleep('nap', '2s')])
  await push()
  await until(() => warnings.some((warning) => warning.includes('take locks inside a step')))
})

stepsTest('stop hands a run on between two steps', async ({ simulation, ran, note, work, push, until, result }) => {
  const handle: Handler = async (job) => [
    await job.step('one', async () => simulation.sleep(2_000 * ran.push('one'))),
    await note(job, 'two'),
  ]
  const first = work(handle)
  await push({ attempts: 1 })
  await until(() => ran.length > 0)
  await first.stop()
  ran.push('stopped')
  work(handle)
  await result()
  assert.deepEqual(ran, ['one', 'stopped', 'two'])
})

stepsTest(
  'a deleted claim aborts a long step, and frees the slot',
  async ({ client, ran, work, push, until, result }) => {
    work(async (job) =>
      job.step(
        'long',
        async () =>
          ran.push(job.attempt) > 1 ||
          new Promise((resolve) => job.signal.addEventListener('abort', () => resolve(false))),
      ),
    )
    await push()
    await until(async () => (await client.range({ prefix: 'q/steps/' })).count === 1)
    await client.delete('q/claims/a')
    assert.equal(await result(), true)
  },
)

stepsTest('a closed client keeps no timer of a run', async (scene) => {
  const { simulation, work, push, waitForEvent } = scene
  const eve = watched(scene)
  const worker = work(
    async (job) =>
      Promise.all([waitForEvent(job), job.sleep('nap', '1h'), job.step('long', async () => simulation.sleep(5_000))]),
    {},
    eve.client,
  )
  await push()
  await simulation.sleep(3_000)
  await eve.close()
  await worker.stopped
})

stepsTest(
  'timeLimit restarts at each wake, and fails the job’s attempt',
  async ({ simulation, errors, ran, note, run }) => {
    await run(
      async (job) => {
        await note(job, 'one')
        await job.sleep('nap', '10s')
        await job.step('slow', async (step) => simulation.sleep(ran.push(step.attempt) === 2 ? 2_500 : 0))
      },
      { timeLimit: '2s' },
    )
    assert.deepEqual([ran, errors], [['one', 1, 1], ['the job a took longer than its limit of 2000 ms']])
  },
)

stepsTest('each tick of a schedule is a run of its own', async ({ queue, ran, work, until }) => {
  work(async (job) => [await job.step('one', (step) => ran.push(step.idempotencyKey)), await job.sleep('nap', '3s')])
  await queue.schedules.set('often', { everyMs: 2_000 }, null)
  await until(() => ran.length === 4)
  assert.equal(new Set(ran).size, 4)
})

for (const [settings, started] of [
  [{ concurrency: 1 }, 4],
  [{ groups: { concurrency: 2 } }, 4],
  [{ groups: { concurrency: 1 } }, 1],
] as const)
  stepsTest(
    `${started} of 4 sleepers start under ${JSON.stringify(settings)}`,
    async ({ queue, simulation, ran, note, work, until }) => {
      await queue.configure(settings)
      await queue.pushMany(numbers(4), { group: 'g' })
      work(async (job) => [await note(job, 'one'), await job.sleep('nap', '5s'), await note(job, 'two')], {
        concurrency: 4,
      })
      await simulation.sleep(3_000)
      assert.equal(ran.length, started)
      await until(() => ran.length === 8)
    },
  )

stepsTest('a parent learns how each child has ended, also after crashes alone', async ({ client, queue, ran, run }) => {
  const outcomes = await run(async (job) => {
    if (job.value === '1') throw Object.assign(new Error('broken'), { status: 503 })
    if (job.value === '119') await client.delete(`q/claims/${job.id}`)
    if (job.id !== 'a') return job.value
    ran.push('parent')
    return job.map('all: of them', queue, numbers(120), {
      attempts: 2,
      each: (_, i) => (i === 1 ? { attempts: 1 } : {}),
    })
  })
  const expected: unknown[] = numbers(120).map((result) => ({ result }))
  expected[1] = { error: 'broken', status: 503 }
  expected[119] = { error: 'each time the worker that had the job was lost' }
  assert.deepEqual([outcomes, ran], [expected, ['parent', 'parent']])
})

stepsTest(
  'a parent’s poll finds a child that was deleted',
  async ({ client, simulation, work, push, reaches, result }) => {
    work(async (job) => {
      const outcomes = await job.map('all', client.queue<number, Date>('children'), [1])
      return outcomes.map((outcome) => outcome.error ?? outcome.result.toUpperCase())
    })
    await push()
    await reaches('delayed')
    await client.deleteRange({ prefix: 'children/' })
    await simulation.sleep(60_000)
    assert.match(JSON.stringify(await result()), /cancelled or deleted/)
  },
)

stepsTest('the errors of many children do not exceed the limit of a result', async ({ queue, work, push, result }) => {
  work(
    async (job) => {
      if (job.id !== 'a') throw new Error('€'.repeat(1_000))
      const outcomes = await job.map('all', queue, numbers(140), { attempts: 1 })
      return outcomes.filter(({ error = '' }) => /^€{24,999}$/.test(error)).length
    },
    { concurrency: 20 },
  )
  await push()
  assert.equal(await result(), 140)
})

stepsTest('a damaged record is the error of its child alone', async ({ client, work, push, result }) => {
  const children = client.queue('children')
  work(async (job) => job.map('all', children, [1, 2, 3]))
  await push()
  const [done, dead, last] = [await children.take(), await children.take(), await children.take()]
  await done.complete()
  await dead.fail('broken', { final: true })
  for (const key of [`results/${done.id}`, `why/${dead.id}`]) await client.put(`children/${key}`, '{')
  await last.completeWith('x'.repeat(100_000))
  assert.match(JSON.stringify(await result()), /is damaged.*was dead-lettered.*"result":"x{100000}"/)
})

stepsTest('a run may wait for a hundred keys', async ({ data, run }) => {
  const check: Handler = async (job) =>
    job.waitFor('all', async (tx) => void (await tx.getMany(data, numbers(100))), { timeout: '2s' })
  assert.equal(await run(check), undefined)
})

stepsTest('a run’s handler may return 120 operations, like any other', async ({ client, note, run }) => {
  const next = client.queue('next')
  await run(async (job) => [
    await note(job, 'one'),
    numbers(120).map((id) => next.op.push(1, { id, delay: '1h', keepResult: '1h' })),
  ])
  assert.equal((await next.counts()).delayed, 120)
})

stepsTest('cancel stops an active run before its next checkpoint', async (scene) => {
  const { queue, data, ran, errors, note, increment, work, push, until, keysOfRuns } = scene
  work(async (job) => {
    await job
      .step('one', async (step) => ran.push(await queue.cancel('a', { force: true })) && step.transact(increment))
      .catch(() => ran.push('caught'))
    await note(job, 'two')
  })
  await push()
  await until(() => errors.length > 0)
  assert.deepEqual([ran, await data.get('count'), await keysOfRuns()], [[true], undefined, []])
})

stepsTest('cancel reaches the children of a dead child', async ({ client, queue, work, push, until }) => {
  const [children, grandchildren] = [client.queue('children'), client.queue('grandchildren')]
  work(async (job) => job.map('all', children, ['dies', 'waits']))
  children.work(
    async (job) => {
      const mapped = job.map('all', grandchildren, [1, 2])
      if (job.value === 'waits') return mapped
      await Promise.race([mapped, job.sleep('patience', '1s')])
      return job.fail(new Error('too slow'), { final: true })
    },
    { onError: () => undefined },
  )
  await grandchildren.push('unrelated')
  await push()
  await until(async () => (await children.counts()).dead === 1 && (await grandchildren.size()) === 5)
  await queue.cancel('a', { force: true })
  assert.deepEqual(await children.counts(), { waiting: 0, active: 0, delayed: 0, dead: 1 })
  assert.deepEqual([await grandchildren.size(), (await grandchildren.take()).value], [1, 'unrelated'])
})

const mistakesIn = ({ client, queue, data, simulation, note }: StepsScene): readonly (readonly [RegExp, Handler])[] => [
  [/two steps have the name a/, async (job) => [await note(job, 'a'), await job.sleep('a', '1s')]],
  [
    /stored a as a step/,
    async (job) => (job.attempt === 1 ? note(job, 'a').then(async () => job.fail('again')) : job.sleep('a', '1s')),
  ],
  [/b is inside the step a/, async (job) => job.step('a', async () => note(job, 'b'))],
  [
    /b is inside the step a/,
    async (job) => job.step('a', async () => [await simulation.sleep(10), await job.sleep('b', '1d')]),
  ],
  [/b is inside the step a/, async (job) => job.waitFor('a', async () => note(job, 'b'), { timeout: '1d' })],
  [
    /a called job.transact,/,
    async (job) => job.step('a', async () => simulation.sleep(10).then(async () => job.transact(() => 1))),
  ],
  [/a called job.complete,/, async (job) => job.step('a', async () => job.complete(data.op.put('a', 1)))],
  [/a called job.completeWith,/, async (job) => job.step('a', async () => job.completeWith(1))],
  [/not JSON: its field m is of type Map/, async (job) => job.step('a', () => ({ m: new Map() }))],
  [/not JSON: it is of type BigInt/, async (job) => job.step('a', async (step) => step.transact(() => 1n))],
  [/exceeds 256 KiB/, async (job) => job.step('a', () => 'x'.repeat(300_000))],
  [/returned an operation/, async (job) => job.step('a', () => data.op.put('a', 1))],
  [/another value/, async (job) => job.step('a', async (step) => 1 + (await step.transact(() => 1)))],
  [/threw after/, async (job) => job.step('a', async (step) => step.fail(await step.transact(() => 1)))],
  [
    /transact twice/,
    async (job) => job.step('a', async (step) => [await step.transact(() => 1), await step.transact(() => 2)]),
  ],
  [
    /exceed one transaction/,
    async (job) =>
      job.step('a', async (step) => step.transact((tx) => tx.do(...numbers(2_100).map((key) => data.op.put(key, 1))))),
  ],
  [/returned before the step a/, async (job) => void note(job, 'a')],
  [/first argument is its name/, async (job) => note(job, '\ud800')],
  [/takes a function/, async (job) => job.step('a', Promise.resolve() as never)],
  [/no option "retries"/, async (job) => job.step('a', () => 1, { retries: 1 } as never)],
  [/at least one attempt/, async (job) => job.step('a', () => 1, { attempts: 0 })],
  [/functions, not promises/, async (job) => job.race('a', { b: job.sleep('b', '1d') as never })],
  [/job.race takes/, async (job) => job.race('a', {})],
  [
    /branch 1, which is missing/,
    async (job) => job.race('a', { [job.attempt]: () => 1 }).then(async () => job.fail('again')),
  ],
  [
    /b is awaited after its branch/,
    async (job) => {
      let leaked: Promise<void> | undefined
      await job.race('a', { lost: () => (leaked = job.sleep('b', '1d')), won: () => 1 })
      await leaked
    },
  ],
  [/a called job.continue,/, async (job) => job.step('a', async () => job.continue(1))],
  [/with its offset/, async (job) => job.sleepUntil('a', '2030-01-01T09:00')],
  [/not soon/, async (job) => job.sleep('a', 'soon' as never)],
  [/not soon/, async (job) => job.transact(async () => job.sleep('a', 'soon' as never))],
  [/not Invalid Date/, async (job) => job.sleep('a', new Date(Number.NaN))],
  // @ts-expect-error -- the type refuses it too.
  [/returned false/, async (job) => job.waitFor('a', async (tx) => (await tx.get(data, 'a')) === 1, { timeout: '1d' })],
  [/list without values/, async (job) => job.waitFor('a', async (tx) => tx.range(data), { timeout: '1d' })],
  [/needs a timeout/, async (job) => job.waitFor('a', () => 1, {})],
  [/use timeoutMs/, async (job) => job.waitFor('a', () => 1, { timeout: 5 as never })],
  [
    /waits for 200 keys/,
    async (job) =>
      Promise.all(
        numbers(4).map(async (name) =>
          job.waitFor(name, async (tx) => void (await tx.getMany(data, numbers(50))), { timeout: '1d' }),
        ),
      ),
  ],
  [/1000 unfinished steps/, async (job) => Promise.all(numbers(1_001).map(async (name) => note(job, name)))],
  [/up to 10000 values/, async (job) => job.map('a', queue, numbers(10_001))],
  [/a queue from client.queue/, async (job) => job.map('a', 'q' as never, [])],
  [/another space/, async (job) => job.map('a', client.space('other').queue('q'), [1])],
  [/ordered group g/, async (job) => job.map('a', queue, [1], { group: 'g' })],
]

stepsTest('a mistake cannot be caught, and dead-letters the job at once', async (scene) => {
  const { simulation, cluster, queue, work, push, result } = scene
  const eve = connectClient({ ...simulation.process('eve').world, asyncContext }, { endpoints: cluster.endpoints })
  await queue.configure({ groups: { concurrency: 1 } })
  for (const [message, handle] of mistakesIn(scene)) {
    const worker = work(async (job) => handle(job).catch(() => 'caught'), {}, eve)
    await push({ group: 'g', attempts: 100 })
    await assert.rejects(result(), message)
    await worker.stop()
  }
  eve.close()
})
