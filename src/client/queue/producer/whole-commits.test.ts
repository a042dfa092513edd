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
