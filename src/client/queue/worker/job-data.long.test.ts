/** Tests handlers that read and write data: `job.transact`, returned transactions, and reads of earlier jobs' writes. */
import assert from 'node:assert/strict'
import { text } from '../../../platform/base/index.ts'
import type { Client, Job, Tx, View } from '../../index.ts'
import type { Comparison } from '../../keys/transaction.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { inEveryDispatchMode, numbers, queueOf, waitingIds, workOff } from '../workers.testkit.ts'

const dataOf = (client: Client): View<number> => client.with<number>({ prefix: 'data/' })
const sumOf = async (client: Client): Promise<number | undefined> => (await dataOf(client).get('sum'))?.value

async function add(tx: Tx, client: Client, amount = 1): Promise<number> {
  const sum = ((await tx.get(dataOf(client), 'sum')) ?? 0) + amount
  tx.do(dataOf(client).op.put('sum', sum))
  return sum
}

inEveryDispatchMode('a conflict repeats only the function of job.transact', async (scene) => {
  const [ann, bob] = scene.clients
  await queueOf(bob).pushMany(numbers(30), { attempts: 1 })
  const results: number[] = []
  const handle = (client: Client) => async (job: Job<string>) =>
    results.push(await job.transact(async (tx) => add(tx, client)))
  const rival = queueOf(bob).work(handle(bob), { concurrency: 5 })
  assert.deepEqual(await workOff(scene, handle(ann), { concurrency: 5 }), [])
  await rival.stop()
  assert.deepEqual([await sumOf(bob), results.length, new Set(results).size, scene.warnings], [30, 30, 30, []])
})

clusterTest('job.transact keeps its group’s slot, and stores the last run’s value', async ({ clients: [ann, bob] }) => {
  await queueOf(ann).configure({ groups: { concurrency: 1 } })
  for (const id of 'ab') await queueOf(ann).push(id, { id, group: 'g', keepResult: '1h' })
  const job = await queueOf(ann).take()
  await job.transact(async (tx) => {
    assert.equal(await queueOf(bob).tryTake(), undefined)
    const sum = await tx.get(dataOf(ann), 'sum')
    if (sum === undefined) await dataOf(bob).put('sum', 7)
    return sum
  })
  assert.equal(await queueOf(bob).result('a'), 7)
})

inEveryDispatchMode('job.transact writes nothing without its claim', async ({ clients: [ann, bob] }) => {
  await queueOf(ann).push('a')
  const lease = await ann.grantLease(60)
  const job = await queueOf(ann).take({ lease })
  await assert.rejects(
    job.transact(async (tx) => (await add(tx, ann), bob.revokeLease(lease.id))),
    { code: 'lease-lost' },
  )
  assert.equal(await sumOf(bob), undefined)
})

clusterTest('a job waits for a job.transact that is not awaited, and fails with it', async (scene) => {
  const [ann] = scene.clients
  await queueOf(ann).pushMany(['adds', 'throws'], { attempts: 1 })
  await queueOf(ann).push('too large', { attempts: 5 })
  const errors = await workOff(scene, async (job) => {
    void job.transact(async (tx) => {
      await add(tx, ann)
      if (job.value === 'throws') throw new Error('no credits')
      if (job.value === 'too large') await tx.getMany(dataOf(ann), numbers(2_048))
    })
  })
  assert.deepEqual([await sumOf(ann), errors.length, errors[0]], [1, 2, 'no credits'])
  assert.match(errors[1] ?? '', /2,000 of each/)
})

inEveryDispatchMode('queue operations commit once through tx.do', async ({ clients: [ann, bob], warnings }) => {
  const queue = queueOf(ann)
  for (const kind of ['job', 'client']) {
    if (kind === 'job') await queue.push('own')
    const caller = kind === 'job' ? await queue.take() : ann
    const cancelled = await queue.pushMany(['x', 'y'])
    for (const id of ['promoted', 'moved']) await queue.push('old', { id, delay: '1h' })
    await dataOf(ann).delete('sum')
    await caller.transact(async (tx) => {
      if ((await add(tx, ann)) === 1) await dataOf(bob).put('sum', 5)
      tx.do(...cancelled.map((id) => queue.op.cancel(id)), queue.op.promote('promoted'), queue.op.push('plain'))
      tx.do(queue.op.push('new', { id: 'moved', delay: '2h', replace: true }))
      tx.do(queue.op.push('new', { id: 'debounced', replace: true, afterActive: true }))
    })
    const waiting = await Promise.all(
      (await waitingIds(queue, 9)).map(async (id) => (await queue.get(id))?.value ?? ''),
    )
    assert.deepEqual(
      [waiting.toSorted(), (await queue.get('moved'))?.value, await sumOf(ann)],
      [['new', 'old', 'plain'], 'new', 6],
    )
    await queue.purge()
  }
  assert.deepEqual(warnings, [])
})

clusterTest('a returned transaction that is refused fails its job', async (scene) => {
  const [ann] = scene.clients
  const [own, foreign] = [dataOf(ann), dataOf(ann.space('other'))]
  const spanning = () => ann.txn().do(own.op.put('sum', 1), foreign.op.put('sum', 1))
  const shapes = [
    spanning,
    () => [own.op.put('sum', 1), new Set([spanning()])],
    () => ({ inside: spanning() }),
    () => ann.txn().if(foreign.when('sum').missing()).do(own.op.put('sum', 1)),
    () => foreign.txn().do(foreign.op.put('sum', 1)),
  ]
  await queueOf(ann).pushMany(numbers(shapes.length))
  const errors = await workOff(scene, async ({ value }) => shapes[Number(value)]?.())
  assert.deepEqual([errors.length, (await queueOf(ann).counts()).dead, await sumOf(ann)], [5, 5, undefined])
})

clusterTest('a job does not complete without the writes of its transaction', async (scene) => {
  const [ann] = scene.clients
  const { when, op } = dataOf(ann)
  await dataOf(ann).put('sum', 1)
  const write = (...conditions: Comparison[]) =>
    ann
      .txn()
      .if(...conditions)
      .do(op.put('sum', 2))
  const stale = when('sum').unchangedSince(undefined)
  const errorsOf = async (returned: () => unknown): Promise<string> => {
    await queueOf(ann).pushMany(['a', 'b'], { attempts: 2, backoffMs: 1 })
    const errors = await workOff(scene, async () => returned())
    return `${errors.length} ${errors.join()}`
  }
  const skipped = [() => write(stale).else(op.get('sum')), () => write(when('sum').missing(), stale)]
  for (const returned of skipped) assert.equal(await errorsOf(returned), '0 ')
  const lost = [
    () => write(stale),
    () => write(when('sum').value.equals(7)),
    () => write(when('receipt').missing(), when('sum').version.equals(7)),
  ]
  for (const returned of lost) assert.match(await errorsOf(returned), /^4 .*job\.transact/)
  const nested = () => [op.put('other', 3), ann.txn().if(when('other').missing()).do(write(stale).nested())]
  assert.match(await errorsOf(nested), /^4 /)
  assert.deepEqual(
    [await sumOf(ann), await dataOf(ann).get('other'), (await queueOf(ann).counts()).dead],
    [1, undefined, 8],
  )
})

clusterTest('a transaction function that is returned without job.transact fails its job', async (scene) => {
  await queueOf(scene.clients[0]).push('a')
  const errors = await workOff(scene, async () => async () => assert.fail('it ran'))
  assert.match(errors.join(), /returned a function.*job\.transact/)
})

clusterTest('a handler’s calls follow the writes that earlier jobs returned', async (scene) => {
  const [ann] = scene.clients
  const data = dataOf(ann)
  // Their commit reads the keys that they write, and must not wait for itself.
  const { op } = ann.queue('other')
  const deposit = (before = 0) => data.op.put('sum', before + 5)
  const deposits: Record<string, (job: Job<string>) => Promise<unknown>> = {
    get: async () => deposit((await Promise.all([sumOf(ann), sumOf(ann)]))[1]),
    scan: async () => deposit((await data.scan().all())[0]?.value),
    transact: async (job) => job.transact(async (tx) => add(tx, ann, 5)),
    'second read': async () =>
      deposit(await ann.transact(async (tx) => tx.get(data, 'x').then(() => tx.get(data, 'sum')))),
    getMany: async () => deposit((await data.getMany([...numbers(100), 'sum'])).at(-1)?.value),
    put: async () => data.put('sum', 105),
    complete: async (job) => job.complete(deposit(100)),
  }
  for (const [name, handle] of Object.entries(deposits)) {
    await data.delete('sum')
    await queueOf(ann).pushMany(numbers(32))
    // The first job is so quick that the next ones are prefetched.
    const opening = () => [
      data.op.put('sum', 100),
      op.cancel('a'),
      op.promote('b'),
      op.push(1, { id: 'c', replace: true }),
    ]
    const errors = await workOff(scene, async (job) =>
      job.value === '1' ? opening() : job.value === '2' && handle(job),
    )
    assert.deepEqual([name, await sumOf(ann), errors], [name, 105, []])
  }
})

clusterTest('a handler’s include and history have the writes that earlier jobs returned', async (scene) => {
  const [ann] = scene.clients
  const [customers, orders] = [ann.table<{ name: string }>('customers'), ann.table<{ customer: string }>('orders')]
  await Promise.all([orders.put('1', { customer: 'c' }), customers.put('c', { name: 'before' })])
  const reads: Record<string, () => Promise<unknown>> = {
    include: async () => (await orders.include({ customer: customers }).first())?.customer?.name,
    async history() {
      let last = ''
      for await (const { kv } of ann.history({ prefix: '' })) last = /"name":"(\w+)"/.exec(text(kv.value))?.[1] ?? last
      return last
    },
  }
  for (const [name, read] of Object.entries(reads)) {
    await queueOf(ann).pushMany(numbers(32))
    const errors = await workOff(scene, async ({ value }) => {
      if (value === '2') assert.equal(await read(), name)
      return value === '1' && customers.op.put('c', { name })
    })
    assert.deepEqual(errors, [])
  }
})

clusterTest('a read does not hang on an earlier completion that is refused', async (scene) => {
  const [ann] = scene.clients
  await queueOf(ann).pushMany(numbers(32))
  const errors = await workOff(scene, async ({ id, value }) => {
    if (value === '2') assert.equal(await sumOf(ann), undefined)
    return value === '1' && [dataOf(ann).op.put('sum', 1), dataOf(ann).op.put('sum', 2), queueOf(ann).op.cancel(id)]
  })
  assert.equal(errors.length, 1, errors.join())
})
