/** Several changes of jobs in one transaction, and the order of a bulk retry. */
import assert from 'node:assert/strict'
import { codecs, type Client, type JobQueue, type Operation } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { numbers, queueOf, workOff } from '../workers.testkit.ts'
import { jobsIn } from '../listing.testkit.ts'

const commit = async (client: Client, ...operations: readonly Operation<unknown>[]): Promise<readonly unknown[]> =>
  (
    await client
      .txn()
      .do(...operations)
      .commit()
  ).results

async function drain(queue: JobQueue<string>): Promise<readonly string[]> {
  const values: string[] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    values.push(job.value)
    await job.complete()
  }
  return values
}

clusterTest('a transaction cancels any set of packed jobs, wherever the cursor is', async ({ clients: [client] }) => {
  const values = numbers(4)
  const play = async (taken: number, mask: number): Promise<void> => {
    const name = `q-${taken}-${mask}`
    const queue = client.queue(name, codecs.text)
    await queue.configure({ batched: true })
    const ids = [...(await queue.pushMany(values.slice(0, 3))), await queue.push('3')]
    for (let i = 0; i < taken; i++) await (await queue.take()).complete()
    const chosen = values.map(Number).filter((i) => (mask & (1 << i)) !== 0)
    const results = await commit(client, ...chosen.map((i) => queue.op.cancel(ids[i] as string)))
    assert.deepEqual(
      results,
      chosen.map((i) => i >= taken),
      name,
    )
    const left = values.filter((_, i) => i >= taken && !chosen.includes(i))
    assert.equal((await queue.counts()).waiting, left.length, name)
    const segments = new Set(left.map((value) => value === '3')).size
    assert.equal((await client.range({ prefix: `${name}/segments/` })).count, segments, name)
    assert.deepEqual(await drain(queue), left, name)
    assert.equal(await client.get(`${name}/cursor`), undefined, name)
  }
  await Promise.all([0, 1, 2].flatMap((taken) => numbers(15).map(async (_, i) => play(taken, i + 1))))
})

clusterTest('a transaction cancels 100 jobs, of one segment or of one each', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  await queue.configure({ batched: true })
  const single: string[] = []
  for (const value of numbers(100)) single.push(await queue.push(value))
  for (const ids of [await queue.pushMany(numbers(100)), single])
    assert.deepEqual(
      await commit(client, ...ids.map((id) => queue.op.cancel(id))),
      ids.map(() => true),
    )
  assert.equal(await queue.size(), 0)
})

clusterTest('only the cancellations of the branch that runs remove packed jobs', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  await queue.configure({ batched: true })
  const ids = await queue.pushMany(numbers(6))
  const cancel = (...places: readonly number[]) => places.map((i) => queue.op.cancel(ids[i] as string))
  const never = client.txn().if(client.with({}).when('never').exists())
  assert.deepEqual(
    (
      await never
        .do(...cancel(0, 1))
        .else(...cancel(2, 3, 3))
        .commit()
    ).results,
    [true, true, false],
  )
  await assert.rejects(commit(client, never.else(...cancel(0)).nested(), ...cancel(4, 5)), /different conditions/)
  assert.deepEqual(await drain(queue), ['0', '1', '4', '5'])
})

clusterTest('a deadline moves with its data, or neither does', async ({ clients: [client], warnings }) => {
  const [queue, keys] = [queueOf(client), client.with({ prefix: 'keys/' })]
  const { push, cancel, promote } = queue.op
  const moved = () => push('new', { id: 'a', replace: true, delay: '7d' })
  await queue.push('old', { id: 'a', delay: '1d' })
  await client.txn().if(keys.when('a').exists()).do(moved()).commit()
  const sometimes = (one: Operation<unknown>) => client.txn().if(keys.when('a').missing()).do(one).nested()
  await assert.rejects(commit(client, cancel('a'), sometimes(push('new', { id: 'a' }))), { hint: /replace: true/ })
  for (const other of [cancel('a'), promote('a'), push('x', { id: 'a' }), moved()])
    await assert.rejects(commit(client, moved(), sometimes(other)), /cannot also/)
  assert.equal((await queue.get('a'))?.value, 'old')
  await commit(client, keys.op.put('a', 1), moved())
  await queue.promote('a')
  assert.equal((await queue.take()).value, 'new')
  await assert.rejects(commit(client, keys.op.put('a', 2), moved()), { code: 'already-exists' })
  assert.deepEqual([(await keys.get('a'))?.value, warnings], [1, []])
})

clusterTest('handlers that complete together move the same deadline', async (scene) => {
  const [client] = scene.clients
  const deadlines = client.queue('deadlines')
  await queueOf(client).pushMany(numbers(8))
  const move = async () => deadlines.op.push('', { id: 'a', replace: true, delay: '1d' })
  assert.deepEqual(await workOff(scene, move, { concurrency: 4 }), [])
  assert.equal((await jobsIn(deadlines, 'delayed')).length, 1)
})

clusterTest('dead jobs are retried in the order of their deaths', async ({ clients: [client] }) => {
  const queue = queueOf(client)
  const ids = ['c', 'a', 'b', 'a', 'a']
  for (const [i, id] of ids.entries()) {
    await queue.push(String(i), { id, attempts: 1 })
    await (await queue.take()).fail('broken')
  }
  assert.equal((await queue.dead.retryAll()).retried.length, ids.length)
  assert.deepEqual(await drain(queue), numbers(ids.length))
})
