/** Deadlines behind a backlog: the order of a late replay, its limits, and `onTimeout`. `../steps-oracle/` covers their nesting. */
import assert from 'node:assert/strict'
import type { Job, StepError, Tx } from '../../index.ts'
import { stepsTest, type Handler, type StepsScene } from './steps.testkit.ts'

/** Suspends the job, and lets `meanwhile` happen without a worker. Resolves with the result, and how long that then took. */
async function behindBacklog(scene: StepsScene, handle: Handler, meanwhile: () => Promise<unknown>) {
  const { simulation, work, push, reaches, queue } = scene
  const first = work(handle)
  await push()
  await reaches('delayed')
  await first.stop()
  await meanwhile()
  const startMs = simulation.nowMs
  const second = work(handle)
  const result = await queue.result('a', { timeoutMs: 600_000 })
  await second.stop()
  return { result, seconds: Math.round((simulation.nowMs - startMs) / 1_000) }
}

/** Races the event, and then `work`, against a deadline of a minute. */
const againstDeadline =
  ({ waitForEvent, note }: StepsScene, work: Handler): Handler =>
  async (job) => {
    const { winner } = await job.race('race', {
      paid: async () => waitForEvent(job).then(async () => work(job)),
      late: async () => job.sleep('deadline', '60s').then(async () => note(job, 'cancel')),
    })
    return winner
  }

const sendAfter =
  ({ simulation, send }: StepsScene, ms: number) =>
  async () => {
    await simulation.sleep(ms)
    await send(7)
    await simulation.sleep(100_000)
  }

stepsTest('a deadline waits for the work of an earlier event, also through a short backoff', async (scene) => {
  const { ran, note, warnings } = scene
  const handle = againstDeadline(scene, async (job) => {
    await job.step('ship', (step) => step.attempt > 1 || step.fail('busy'))
    await job.progress(50)
    await note(job, 'receipt')
  })
  const { result } = await behindBacklog(scene, handle, sendAfter(scene, 5_000))
  assert.deepEqual([result, ran, warnings], ['paid', ['receipt'], []])
})

stepsTest('a deadline waits no longer than it came after the event', async (scene) => {
  const hang = async (job: Job<unknown>): Promise<unknown> =>
    job.step('hang', async ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve)))
  const { result, seconds } = await behindBacklog(scene, againstDeadline(scene, hang), sendAfter(scene, 40_000))
  assert.equal(result, 'late')
  assert.ok(seconds >= 18 && seconds <= 20, `it has waited ${seconds} s`)
})

stepsTest('a deadline does not wait for a branch that waits', async (scene) => {
  const handle = againstDeadline(scene, async (job) => job.sleep('cool off', '10s'))
  assert.deepEqual(await behindBacklog(scene, handle, sendAfter(scene, 5_000)), { result: 'late', seconds: 0 })
})

stepsTest('a timer that starts behind a backlog lasts no longer for it', async (scene) => {
  const { simulation, waitForEvent } = scene
  const handle: Handler = async (job) => {
    await waitForEvent(job)
    const slow = async (): Promise<unknown> => job.step('slow', async () => simulation.sleep(8_000))
    return (await job.race('race', { slow, late: async () => job.sleep('limit', '4s') })).winner
  }
  assert.equal((await behindBacklog(scene, handle, sendAfter(scene, 5_000))).result, 'late')
})

for (const [title, delayMs, expected] of [
  ['a backoff that has ended before the deadline is retried first', 20_000, ['call', [1, 2]]],
  ['a backoff that has ended after the deadline is not retried', 80_000, ['late', [1, 'cancel']]],
] as const)
  stepsTest(title, async (scene) => {
    const { simulation, ran, note } = scene
    const handle: Handler = async (job) => {
      const { winner } = await job.race('race', {
        call: async () =>
          job.step('call', async (step) =>
            ran.push(step.attempt) > 1 ? simulation.sleep(500) : step.fail('busy', { delayMs }),
          ),
        late: async () => job.sleep('deadline', '60s').then(async () => note(job, 'cancel')),
      })
      return winner
    }
    const { result } = await behindBacklog(scene, handle, async () => simulation.sleep(100_000))
    assert.deepEqual([result, ran], expected)
  })

stepsTest('children that have ended after the deadline lose', async (scene) => {
  const children = scene.client.queue('children')
  const handle: Handler = async (job) =>
    (
      await job.race('race', {
        done: async () => job.map('all', children, [1]),
        late: async () => job.sleep('due', '5s'),
      })
    ).winner
  const { result } = await behindBacklog(scene, handle, async () => {
    await scene.simulation.sleep(20_000)
    await (await children.take()).complete()
  })
  assert.equal(result, 'late')
})

stepsTest('a loop consumes only the events from before its deadline', async (scene) => {
  const { data, simulation, warnings } = scene
  const consume = async (tx: Tx): Promise<unknown> => {
    const [bid] = await tx.range(data, { prefix: 'bid', limit: 1 })
    if (bid !== undefined) tx.do(data.op.delete(bid.key))
    return bid?.value
  }
  const handle: Handler = async (job) => {
    const bids: unknown[] = []
    await job.race('auction', {
      async bidding() {
        for (;;) bids.push(await job.waitFor(`bid ${bids.length}`, consume, { timeout: '1d' }))
      },
      closed: async () => job.sleep('close', '25s'),
    })
    return bids
  }
  const { result } = await behindBacklog(scene, handle, async () => {
    for (const bid of [1, 2, 3]) await simulation.sleep(10_000).then(async () => data.put(`bid ${bid}`, bid))
  })
  assert.deepEqual(result, [1, 2])
  assert.match(warnings.join('\n'), /^event-ignored: the wait bid N .*$/)
})

stepsTest('the past dates a changed record, and the check writes from the current one', async (scene) => {
  const { data, queue, simulation, warnings } = scene
  const orders = scene.client.with<{ isPaid: boolean; note?: string; isSeen?: boolean }>({ prefix: 'data/' })
  const check = (key: string) => async (tx: Tx) => {
    const order = await tx.get(orders, key)
    if (order?.isPaid !== true) return undefined
    tx.do(orders.op.put(key, { ...order, isSeen: true }))
    return order.note
  }
  const keys = ['timely', 'late']
  for (const key of keys) await orders.put(key, { isPaid: false })
  const handle: Handler = async (job) => {
    const notes = await job.all(
      'both',
      keys.map((key) => async () => job.waitFor(key, check(key), { timeout: '15s' })),
    )
    return [notes, (await queue.get('a'))?.steps?.flatMap(({ ignoredKey }) => ignoredKey ?? [])]
  }
  const { result } = await behindBacklog(scene, handle, async () => {
    for (const key of keys)
      await simulation.sleep(10_000).then(async () => orders.put(key, { isPaid: true, note: 'old' }))
    for (const key of keys) await orders.put(key, { isPaid: true, note: 'new' })
  })
  assert.deepEqual(result, [['new', null], ['data/late']])
  assert.deepEqual((await data.get('timely'))?.value, { isPaid: true, note: 'new', isSeen: true })
  assert.match(warnings.join('\n'), /^event-ignored: the wait late .*onTimeout$/m)
})

const awaitsBriefly =
  ({ data }: StepsScene): Handler =>
  async (job) =>
    (await job.waitFor('event', async (tx) => tx.get(data, 'event'), { timeout: '5s' })) ?? 'timed out'

stepsTest('after a compaction, current data decides', async (scene) => {
  const { client } = scene
  const { result } = await behindBacklog(scene, awaitsBriefly(scene), async () => {
    await sendAfter(scene, 20_000)()
    await client.compact((await client.put('other', '')).revision)
  })
  assert.equal(result, 7)
})

stepsTest('after an undo, current data decides', async (scene) => {
  const { client, queue, simulation, send } = scene
  const { result } = await behindBacklog(scene, awaitsBriefly(scene), async () => {
    const { revision } = await client.put('mark', '')
    await queue.purge({ force: true })
    await simulation.sleep(20_000)
    await client.undo({ prefix: 'q/', revision })
    await simulation.sleep(20_000)
    await send(7)
  })
  assert.equal(result, 7)
})

stepsTest('a wake-up for a job that is already due is not reported as missing', async (scene) => {
  const { client, queue, simulation, warnings, send } = scene
  const { result } = await behindBacklog(scene, awaitsBriefly(scene), async () => {
    await queue.push(null, { id: 'b' })
    await simulation.sleep(5_200)
    // This makes all due jobs ready.
    await (await client.queue('q').take()).complete()
    assert.equal((await queue.get('a'))?.state, 'waiting')
    await send(7)
  })
  assert.deepEqual([result, warnings], [7, []])
})

for (const hasRival of [false, true])
  stepsTest(
    `onTimeout closes a record or accepts its event${hasRival ? ', beside another wait' : ''}`,
    async (scene) => {
      const { client, data, queue, simulation, warnings, work } = scene
      const jobs = Array.from({ length: 40 }, (_, i) => String(i))
      work(
        async (job) => {
          const check = async (tx: Tx): Promise<true | undefined> =>
            (await tx.get(data, job.id)) === 'shipped' || undefined
          const onTimeout = async (tx: Tx): Promise<'accepted' | void> =>
            (await check(tx)) === true ? 'accepted' : tx.do(data.op.put(job.id, 'closed'))
          const shipped = async (): Promise<true | 'accepted' | undefined> =>
            job.waitFor('shipped', check, { timeout: '3s', onTimeout })
          return hasRival
            ? (await job.race('race', { shipped, never: async () => job.sleep('never', '1d') })).value
            : shipped()
        },
        { concurrency: 8 },
      )
      await queue.pushMany(jobs, { keepResult: '1h', each: (id) => ({ id: String(id) }) })
      const ship = async (id: string): Promise<boolean> => {
        // Around the deadline, and the last ones long after it.
        await simulation.sleep(Number(id) < 35 ? 2_990 + 3 * Number(id) : 9_000)
        const shipment = client.txn().if(data.when(id).missing())
        return (await shipment.do(data.op.put(id, 'shipped'), queue.op.wake(id)).commit()).succeeded
      }
      const accepted = await Promise.all(jobs.map(ship))
      const results = await Promise.all(jobs.map(async (id) => queue.result(id)))
      assert.deepEqual(
        results.map((result) => result !== undefined),
        accepted,
      )
      assert.deepEqual([accepted.includes(true), accepted.includes(false), warnings], [true, true, []])
    },
  )

stepsTest('onTimeout gets a late event, and commits once', async (scene) => {
  const { data, ran, increment, warnings } = scene
  const onTimeout = async (tx: Tx): Promise<unknown> => {
    ran.push('onTimeout')
    return { late: await tx.get(data, 'event'), count: await increment(tx) }
  }
  const handle: Handler = async (job) => {
    const outcome = await job.waitFor('event', async (tx) => tx.get(data, 'event'), { timeout: '5s', onTimeout })
    await job.sleep('replay', '2s')
    return outcome
  }
  const { result } = await behindBacklog(scene, handle, sendAfter(scene, 20_000))
  assert.deepEqual([result, ran.length, (await data.get('count'))?.value, warnings], [{ late: 7, count: 1 }, 1, 1, []])
})

stepsTest('an onTimeout that throws is retried like a check', async ({ ran, run }) => {
  const onTimeout = (): number => (ran.push(1) === 1 ? assert.fail('busy') : ran.length)
  assert.equal(await run(async (job) => job.waitFor('a', () => undefined, { timeoutMs: 0, onTimeout })), 2)
})

stepsTest('onTimeout is a function that returns nothing ambiguous', async ({ run }) => {
  for (const [onTimeout, message] of [
    ['close', /onTimeout takes a function/],
    [() => false, /onTimeout of a returned false/],
  ] as const)
    await assert.rejects(
      run(async (job) => job.waitFor('a', () => undefined, { timeoutMs: 0, onTimeout: onTimeout as never })),
      message,
    )
})

stepsTest('a duplicate among the writes of a wait is its own error, also beside a rival', async ({ client, run }) => {
  const users = client.with<{ email: string }>({ prefix: 'users/', unique: [['email']] })
  await users.put('ann', { email: 'taken' })
  const onTimeout = (tx: Tx): void => tx.do(users.op.put('bob', { email: 'taken' }))
  const handle: Handler = async (job) =>
    job
      .race('race', {
        wait: async () => job.waitFor('a', () => undefined, { timeoutMs: 0, onTimeout }),
        never: async () => job.sleep('never', '1d'),
      })
      .catch((error: unknown) => (error as StepError).code)
  assert.equal(await run(handle, { attempts: 2 }), 'unique-violation')
})
