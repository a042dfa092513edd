/** What a retry from a step repeats, what `job.continue` ends, and what reaches a run in a short wait. */
import assert from 'node:assert/strict'
import type { Job, Tx } from '../../index.ts'
import { stepsTest, type Handler } from './steps.testkit.ts'

stepsTest('a retry from a branch spares its siblings, again and again', async (scene) => {
  const { queue, simulation, work, push, reaches, result } = scene
  const keys: Record<string, Set<string>> = {}
  let price = -2
  const step = async (job: Job<unknown>, name: string, ms: number): Promise<number> =>
    job.step(name, async ({ idempotencyKey }) => {
      await simulation.sleep(ms)
      ;(keys[name] ??= new Set()).add(idempotencyKey)
      return price
    })
  work(async (job) => {
    await step(job, 'before', 0)
    const { wrong } = await job.all('sellers', {
      wrong: async () => step(job, 'price', 10).then(async () => step(job, 'pay', 500)),
      other: async () =>
        step(job, 'other price', 50).then(async () => job.all('inner', [async () => step(job, 'other pay', 50)])),
    })
    await step(job, 'after', 0)
    return wrong < 0 ? job.fail('negative', { final: true }) : wrong
  })
  await push()
  for (const next of [-1, 5]) {
    await reaches('dead')
    price = next
    const plan = await queue.dead.retry('a', { from: 'price', dryRun: true })
    assert.deepEqual(plan, { reset: ['price', 'pay', 'after'], kept: ['before', 'other price', 'other pay'] })
    assert.deepEqual((await queue.dead.retry('a', { dryRun: true })).reset, [])
    await queue.dead.retry('a', { from: 'price' })
  }
  assert.equal(await result(), 5)
  const counts = Object.fromEntries(Object.entries(keys).map(([name, { size }]) => [name, size]))
  assert.deepEqual(counts, { before: 1, price: 3, pay: 3, 'other price': 1, 'other pay': 1, after: 3 })
  await assert.rejects(queue.dead.retry('a', { dryRun: 'yes' as never }), { code: 'invalid-request' })
})

stepsTest('a retry keeps the result of a wait that has written, unless it names that wait', async (scene) => {
  const { queue, data, ran, warnings, note, work, push, send, reaches, waitForEvent } = scene
  const consume = async (tx: Tx): Promise<unknown> =>
    [await tx.get(data, 'verdict'), tx.do(data.op.delete('verdict'))][0]
  work(async (job) => {
    await note(job, 'price')
    const verdict = await job.waitFor('review', consume, { timeout: '1d' })
    const event = await waitForEvent(job)
    await job.step('send', () => void ran.push([verdict, event]))
    await job.fail('broken', { final: true })
  })
  await Promise.all([data.put('verdict', 'yes'), send(1)])
  await push()
  await reaches('dead')
  assert.deepEqual(await queue.dead.retry('a', { from: 'price', dryRun: true }), {
    reset: ['price', 'event', 'send'],
    kept: ['review'],
  })
  await Promise.all([data.put('verdict', 'no'), send(2)])
  for (const from of ['price', 'price', 'review'])
    await queue.dead.retry('a', { from }).then(async () => reaches('dead'))
  assert.deepEqual([ran, warnings], [['price', ['yes', 1], 'price', ['yes', 2], 'price', ['yes', 2], ['no', 2]], []])
})

stepsTest('a dead run counts the attempts of its step', async ({ queue, run }) => {
  const fragile = async (job: Job<unknown>): Promise<unknown> =>
    job.step('fragile', (step) => step.fail('down'), { attempts: 8, backoffMs: 0 })
  for (const handle of [fragile, async (job) => fragile(job).catch(() => assert.fail('wrapped'))] satisfies Handler[]) {
    await assert.rejects(run(handle))
    const dead = await queue.get('a')
    assert.ok(dead?.state === 'dead')
    assert.deepEqual([dead.attempts, dead.failure?.attempt], [8, 8])
  }
})

stepsTest('job.continue acts after finally if it is returned, and otherwise warns of what it drops', async (scene) => {
  const { ran, warnings, note, run } = scene
  const withRelease =
    (end: Handler): Handler =>
    async (job) => {
      if (job.value !== null) return 'continued'
      try {
        return await end(job)
      } finally {
        await note(job, 'release')
      }
    }
  const returned: Handler = async (job) => {
    if (job.value !== null) return 'continued'
    try {
      return job.continue(1)
    } finally {
      await job.sleep('suspend', '2s')
      await note(job, 'release')
    }
  }
  for (const [handle, result, steps, warning] of [
    [returned, 'continued', ['release'], /^$/],
    [withRelease(async (job) => job.continue(1)), 'continued', [], /does not run/],
    [withRelease(async (job) => void job.continue(1)), 'continued', ['release'], /^$/],
    [withRelease(async (job) => void job.completeWith('done')), 'done', undefined, /does not run/],
  ] as const) {
    const before = warnings.length
    assert.equal(await run(handle), result)
    assert.deepEqual(ran.splice(0), steps ?? [])
    assert.match(warnings.slice(before).join(), warning)
  }
  const both: Handler = async (job) => [job.continue(1)].length
  await assert.rejects(run(both), /called job.continue, but returned something else/)
})

stepsTest('a failure in finally overrides a returned job.continue', async ({ run }) => {
  const failing = run(async (job) => {
    try {
      return job.value ?? job.continue('continued')
    } finally {
      if (job.value === null) await job.step('release', (step) => step.fail('stuck', { final: true }))
    }
  })
  await assert.rejects(failing, /stuck/)
})

stepsTest('a retry does not repeat the writes of an onTimeout', async (scene) => {
  const { queue, data, increment, note, work, push, reaches } = scene
  const onTimeout = async (tx: Tx): Promise<undefined> => void (await increment(tx))
  work(async (job) => {
    await note(job, 'price')
    await job.waitFor('payment', async (tx) => tx.get(data, 'payment'), { timeout: '2s', onTimeout })
    await job.fail('broken', { final: true })
  })
  await push()
  await reaches('dead')
  await queue.dead.retry('a', { from: 'price' })
  await reaches('dead')
  assert.equal((await data.get('count'))?.value, 1)
})

stepsTest('a job.continue of a branch that has lost does not replace the result', async ({ run, warnings }) => {
  const result = await run(async (job) => {
    if (job.value !== null) return 'continued'
    await job.race('first', {
      async slow() {
        const next = job.continue(1)
        await job.sleep('long', '1d')
        return next
      },
      quick: async () => job.sleep('short', '2s'),
    })
    return 'completed'
  })
  assert.deepEqual([result, warnings], ['completed', []])
})
