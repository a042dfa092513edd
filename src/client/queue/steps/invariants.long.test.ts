/** The invariants of docs/internals/steps.md, each in the case that would break it. */
import assert from 'node:assert/strict'
import { failure, SkeinError } from '../../../platform/base/index.ts'
import { StepError, type Operation, type Tx } from '../../index.ts'
import { stepsTest, type Handler } from './steps.testkit.ts'
import { codecs } from '../../base/codec.ts'
import { queueView } from '../key-layout.ts'

stepsTest('a worker that has lost its claim commits no step', async ({ client, data, ran, errors, run }) => {
  await run(async (job) =>
    job.step('one', async (step) => {
      if (ran.push(step.idempotencyKey) === 1) await client.delete('q/claims/a')
      return step.transact((tx) => tx.do(data.op.put(`by-${job.attempt}`, true)))
    }),
  )
  assert.deepEqual(
    (await data.scan().all()).map(({ key }) => key),
    ['by-2'],
  )
  assert.deepEqual(ran, [ran[0], ran[0]])
  assert.deepEqual(errors, ["the job a is not this worker's any more"])
})

/** The first commit with this operation is applied, but rejects as if its response were lost. */
function losingResponse<R>(operation: Operation<R>): Operation<R> {
  let responses = 0
  return {
    ...operation,
    read(response) {
      if (responses++ === 0) throw new SkeinError(failure('outcome-unknown', 'the response was lost'))
      return operation.read(response)
    },
  }
}

stepsTest('a checkpoint that is sent again commits once', async ({ client, data, ran, errors, run }) => {
  const write = client
    .txn()
    .if(data.when('other').missing())
    .do(losingResponse(data.op.put('key', 1)))
    .nested()
  await run(async (job) => job.step('one', async (step) => step.transact((tx) => void ran.push(tx.do(write)))))
  assert.equal((await data.get('key'))?.version, 1)
  assert.equal(ran.length, 1)
  assert.deepEqual(errors, ['the response was lost'])
})

stepsTest('a conflict repeats the transaction, but not the body', async ({ data, ran, increment, run, simulation }) => {
  let conflicts = 0
  const result = await run(async (job) =>
    job.step('one', async (step) => {
      ran.push('external call')
      return step.transact(async (tx) => {
        const count = await increment(tx)
        // Together these outlast the timeout of one transaction.
        if (conflicts < 20) await Promise.all([data.put('count', ++conflicts), simulation.sleep(400)])
        return count
      })
    }),
  )
  assert.deepEqual([result, ran], [21, ['external call']])
})

stepsTest('a later job with the same id inherits no steps', async ({ queue, ran, work, until, reaches }) => {
  work(async (job) => {
    await job.step('one', (step) => ran.push(step.idempotencyKey))
    if (job.value === 'first') return queue.op.push('successor', { id: 'a' })
    if (job.value === 'follow-up') return job.sleep('nap', '1d')
    if (job.value !== 'successor') return undefined
    await queue.push('follow-up', { id: 'a', replace: true, afterActive: true })
    return job.fail('broken', { final: true })
  })
  await queue.push('first', { id: 'a' })
  await until(() => ran.length === 3)
  await reaches('delayed')
  await queue.dead.delete('a')
  await queue.cancel('a', { force: true })
  await queue.push('replacement', { id: 'a', replace: true })
  await reaches(undefined)
  assert.equal(new Set(ran).size, 4)
})

stepsTest('an event between the check and the suspension is not lost', async ({ data, send, run }) => {
  const handle: Handler = async (job) =>
    job.waitFor('event', async (tx) => (await tx.get(data, 'event')) ?? void (await send(7)), { timeout: '1d' })
  assert.equal(await run(handle), 7)
})

stepsTest('a race keeps its winner in a replay', async ({ simulation, ran, run }) => {
  await run(async (job) => {
    const racers = [300, 100, 200].map(async (ms) =>
      job.step(`after ${ms}`, async () => simulation.sleep(ms).then(() => ms)),
    )
    ran.push(await Promise.race(racers))
    await Promise.all(racers)
    await job.sleep('nap', '2s')
  })
  assert.deepEqual(ran, [100, 100])
})

stepsTest('a timeout stays one after a late event, and no catch sees a suspension', async ({ data, ran, run }) => {
  await run(
    async (job) => {
      try {
        const event = await job.waitFor('event', async (tx) => tx.get(data, 'event'), { timeout: '2s' })
        await job.step('send', async () => void (await data.put('event', 1)))
        await job.sleep('nap', '2s')
        ran.push(event ?? 'timed out')
      } catch {
        ran.push('catch')
      } finally {
        ran.push('finally')
      }
    },
    { attempts: 1 },
  )
  assert.deepEqual(ran, ['timed out', 'finally'])
})

stepsTest('an error of the store reaches neither the body nor the handler', async ({ client, data, ran, run }) => {
  const lease = await client.grantLease(60)
  await lease.revoke()
  const handle: Handler = async (job) =>
    job
      .step('one', async (step) =>
        step.transact((tx) => tx.do(data.op.put('key', 1, { lease: lease.id }))).catch(() => ran.push('body')),
      )
      .catch(() => ran.push('handler'))
  await assert.rejects(run(handle, { attempts: 1 }), /dead-lettered: .*lease/)
  assert.deepEqual(ran, [])
})

stepsTest('each checkpoint restarts the job’s attempts', async ({ run }) => {
  let failures = 0
  const handle: Handler = async (job) => {
    for (let i = 0; i < 5; i++) if ((await job.step(`${i}`, () => i)) === failures) throw new Error(`${failures++}`)
    return failures
  }
  assert.equal(await run(handle, { attempts: 2, backoffMs: 1 }), 5)
})

for (const [title, isOlder] of [
  ['dead.retry resumes at the failed step', false],
  ['an older client’s dead.retry resumes there too', true],
] as const)
  stepsTest(title, async (scene) => {
    const { client, queue, ran, note, work, push, reaches, result, keysOfRuns } = scene
    work(async (job) => {
      await note(job, 'one')
      await job
        .step('two', (step) => ran.push(step.attempt) === 5 || step.fail('no'))
        .catch(async () => Promise.reject(new Error('wrapped')))
    })
    await push({ attempts: 2 })
    await reaches('dead')
    if (isOlder)
      await queueView<object>(client, { codec: codecs.json(), prefix: 'q/why/' }).update('a', (why) => ({
        ...why,
        run: undefined,
      }))
    await queue.dead.retry('a')
    await result()
    assert.deepEqual([ran, await keysOfRuns()], [['one', 1, 2, 1, 2], []])
  })

stepsTest('a compensated step never runs again, and replays the same error', async (scene) => {
  const { queue, data, ran, increment, work, push, reaches } = scene
  const caught: unknown[] = []
  const declined = Object.assign(new Error('declined'), { code: 'card', status: 402, secret: 'key' })
  work(async (job) => {
    try {
      await job.step('charge', (step) => ran.push('charge') && step.fail(declined, { final: true }))
    } catch (error) {
      assert.ok(error instanceof StepError)
      caught.push([error.message, error.step, error.code, error.status, 'secret' in error])
      await job.step('refund', async (step) => step.transact(increment))
      throw error
    }
  })
  await push()
  await reaches('dead')
  await queue.dead.retry('a')
  await reaches('dead')
  const error = ['the step charge failed: declined', 'charge', 'card', 402, false]
  assert.deepEqual([ran, (await data.get('count'))?.value, caught], [['charge'], 1, [error, error]])
})

stepsTest('without its header a run waits, and uses no attempt', async (scene) => {
  const { client, queue, simulation, ran, note, work, push, reaches, result } = scene
  work(async (job) => [ran.push('start'), await note(job, 'one'), await job.sleep('nap', '5s')])
  await push({ attempts: 1 })
  await reaches('delayed')
  const stored = [
    ...(await client.range({ prefix: 'q/steps/' })).kvs,
    ...(await client.range({ prefix: 'q/workflows/' })).kvs,
  ]
  for (const { key } of stored) await client.delete(key)
  for (let waitedMs = 0; waitedMs < 20_000; waitedMs += 100) {
    await simulation.sleep(100)
    assert.deepEqual(ran, ['start', 'one'])
  }
  assert.equal((await queue.counts()).dead, 0)
  for (const { key, value } of stored) await client.put(key, value)
  await result()
  assert.deepEqual(ran, ['start', 'one', 'start'])
})

stepsTest('a failed read repeats the transaction, but not the body', async (scene) => {
  const { client, cluster, simulation, data, ran, increment, work, push, until, result } = scene
  let runs = 0
  const body = async (tx: Tx): Promise<number> => {
    await tx.get(data, 'first')
    if (++runs === 1) await client.compact((await data.put('other', 1)).revision)
    if (runs === 2) for (const { name } of cluster.servers) simulation.partition(name, 'ann', { oneWay: true })
    await tx.get(data, `key ${runs}`)
    return increment(tx)
  }
  work(async (job) => job.step('one', async (step) => ran.push('external call') && step.transact(body)), {
    ttlSeconds: 300,
  })
  await push()
  await until(() => runs === 2)
  await simulation.sleep(40_000)
  for (const { name } of cluster.servers) simulation.heal(name, 'ann')
  assert.deepEqual([await result(), ran], [1, ['external call']])
})
