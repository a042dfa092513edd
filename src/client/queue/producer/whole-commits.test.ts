/** A commit does all that it was given, or is refused. */
import assert from 'node:assert/strict'
import type { Operation } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'

clusterTest('a transaction that cannot cancel a job writes nothing', async ({ clients: [ann], simulation }) => {
  const [issues, reminders] = [ann.table<{ due: string }>('issues'), ann.queue<string>('reminders')]
  const { cancel, push } = reminders.op
  const move = async (...operations: Operation<unknown>[]): Promise<void> =>
    ann.transact((tx) => tx.do(issues.op.put('7', { due: 'new' }), ...operations))
  await issues.put('7', { due: 'old' })
  await reminders.push('old', { id: 'sleeping' })
  const worker = reminders.work(async (job) => job.sleep('until due', '1h'))
  while ((await reminders.get('sleeping'))?.state !== 'delayed') await simulation.sleep(10)
  await worker.stop()
  await reminders.push('old', { id: 'active' })
  const active = await reminders.take()

  await assert.rejects(move(cancel('sleeping')), { code: 'already-exists', hint: /active: true/ })
  for (const id of ['sleeping', 'active'])
    await assert.rejects(move(cancel(id), push('new', { id })), { code: 'already-exists', hint: /replace: true/ })
  assert.equal((await issues.get('7'))?.due, 'old')

  await move(cancel('finished'), push('new', { id: 'active', replace: true, afterActive: true }))
  await active.complete()
  assert.equal((await reminders.take()).value, 'new')
})

clusterTest('a cancellation whose result is not returned refuses an active job', async ({ clients: [ann] }) => {
  const [reminders, others] = [ann.queue<number>('reminders'), ann.queue<number>('others')]
  const { cancel, promote } = reminders.op
  const refusal = { code: 'already-exists', hint: /active: true/ }
  await reminders.push(0, { id: 'named' })
  await reminders.take()
  const [packed = '', waiting = ''] = await reminders.pushMany([1, 2])
  await reminders.take()
  const nested = ann.txn().do(cancel('named')).nested()
  const lists = [[cancel('named')], [cancel(packed)], [promote('named'), cancel('named')], [nested, promote('named')]]
  for (const operations of lists) {
    const committing = ann.transact((tx) => tx.do(ann.with({}).op.put('written', ''), ...operations))
    await assert.rejects(committing, refusal)
  }
  await others.push(0)
  await assert.rejects((await others.take()).complete(cancel('named')), refusal)
  assert.equal(await ann.get('written'), undefined)

  assert.deepEqual((await ann.txn().do(cancel('named')).commit()).results, [false])
  await ann.transact((tx) => tx.do(cancel(waiting)))
  assert.equal(await reminders.get(waiting), undefined)
})

clusterTest('a transaction function cancels a job or fails, though a worker races it', async ({ clients }) => {
  const [ann, bob] = clients
  await ann.queue('q').push(0, { id: 'a' })
  // The claim of a job without metadata changes no other key.
  await ann.delete('q/about/a')
  // Operations are prepared in order, so the worker claims the job between the cancellation's read and the commit.
  const claiming = { ...ann.with({}).op.put('written', ''), prepare: async () => void (await bob.queue('q').tryTake()) }
  const committing = ann.transact((tx) => tx.do(ann.queue('q').op.cancel('a'), claiming))
  await assert.rejects(committing, { code: 'already-exists' })
  assert.equal(await ann.get('written'), undefined)
})

clusterTest('a transaction does not cancel a follow-up in place of its run', async ({ clients: [ann], simulation }) => {
  const reminders = ann.queue<string>('reminders')
  const { cancel, promote } = reminders.op
  const worker = reminders.work(async (job) => {
    await job.step('load', () => 1)
    await job.step('send', async () => simulation.sleep(2_000))
  })
  await reminders.push('old', { id: 'a' })
  await simulation.sleep(1_000)
  await reminders.push('edited', { id: 'a', replace: true, afterActive: true })
  for (const operations of [[cancel('a')], [promote('a'), cancel('a')]])
    await assert.rejects(
      ann
        .txn()
        .do(...operations)
        .commit(),
      { code: 'already-exists', hint: /active: true/ },
    )
  assert.equal(await reminders.cancel('a'), true)
  await worker.stop()
})

clusterTest(
  'a handler sees earlier jobs’ writes through the name of its space',
  async ({ clients: [ann], simulation }) => {
    const [queue, paid] = [ann.queue<number>('payments'), ann.with<boolean>({ prefix: 'paid/' })]
    await queue.pushMany(Array.from({ length: 32 }, (_, i) => i))
    const seen: boolean[] = []
    const worker = queue.work(async ({ value }) => {
      if (value % 8 === 7) seen.push((await ann.space('default').get(`paid/${value - 1}`)) !== undefined)
      return paid.op.put(String(value), true)
    })
    await simulation.sleep(2_000)
    await worker.stop()
    assert.deepEqual(seen, [true, true, true, true])
  },
)

clusterTest('an operation refuses an option that it would ignore', async ({ clients: [ann] }) => {
  const [queue, table, view] = [ann.queue('q').op, ann.table('t').op, ann.with({}).op]
  const builders: Record<string, readonly [(...given: never[]) => unknown, ...unknown[]]> = {
    'queue.op.cancel': [queue.cancel, 'id'],
    'queue.op.promote': [queue.promote, 'id'],
    'queue.op.wake': [queue.wake, 'id'],
    'queue.op.push': [queue.push, 1],
    'table.op.put': [table.put, 'id', {}],
    'table.op.insert': [table.insert, {}],
    'table.op.delete': [table.delete, 'id'],
    'view.op.get': [view.get, 'key'],
    'view.op.delete': [view.delete, 'key'],
  }
  for (const [name, [build, ...given]] of Object.entries(builders)) {
    const refusal = { code: 'invalid-request', message: new RegExp(name) }
    assert.throws(() => Reflect.apply(build, undefined, [...given, { ttlSeconds: 1 }]), refusal)
  }
  assert.equal(['a', 'b'].map(table.delete).length, 2)
})

clusterTest(
  'a retention with a lone m is refused, and one in minutes is returned as such',
  async ({ clients: [ann] }) => {
    const queue = ann.queue<number>('q')
    const calls = (time: '6m' | '6min'): (() => Promise<unknown>)[] => [
      async () => queue.configure({ keepDone: time }),
      async () => queue.push(1, { keepResult: time }),
      async () => queue.pushMany([1], { keepResult: time }),
      async () => queue.pushMany([1], { each: () => ({ keepResult: time }) }),
      async () => queue.op.push(1, { keepResult: time }),
      async () => queue.schedules.set('hourly', { every: '1h' }, 1, { keepResult: time }),
    ]
    for (const call of calls('6m')) await assert.rejects(call, { message: /minutes or months/, hint: /6min/ })
    for (const call of calls('6min')) await call()
    assert.equal((await queue.settings()).keepDone, '6min')
    assert.equal((await queue.schedules.get('hourly'))?.options.keepResult, '6min')
  },
)
