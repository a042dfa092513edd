/** Tests that what handlers return commits whole, in order, and as if each job had a transaction of its own. */
import assert from 'node:assert/strict'
import { codecs, type Job, type Operation } from '../../index.ts'
import { clusterTest } from '../../simulated.testkit.ts'
import { inEveryDispatchMode, numbers, queueOf, workOff } from '../workers.testkit.ts'
import { jobsIn } from '../listing.testkit.ts'

inEveryDispatchMode('conditions see the writes of the completions before them', async (scene) => {
  const [ann] = scene.clients
  for (const [concurrency, options] of [
    [1, {}],
    [8, { attempts: 2 }],
  ] as const) {
    const keys = ann.with({ codec: codecs.text, prefix: `${concurrency}/` })
    await ann
      .txn()
      .do(...numbers(10).map((i) => keys.op.put(`voucher/${i}`, '')))
      .commit()
    await queueOf(ann).pushMany(numbers(40), options)
    const redeem = async ({ value }: Job<string>): Promise<unknown> => {
      const voucher = `voucher/${Math.floor(Number(value) / 4)}`
      const removal = Number(value) < 20 ? keys.op.deleteRange({ prefix: voucher }) : keys.op.delete(voucher)
      return ann
        .txn()
        .if(keys.when(voucher).exists())
        .do(removal, keys.op.put(`credit/${value}`, ''))
        .nested()
    }
    assert.deepEqual(await workOff(scene, redeem, { concurrency }), [])
    assert.equal((await keys.scan({ prefix: 'credit/' }).all()).length, 10)
  }
})

inEveryDispatchMode('with one slot, a handler reads what the one before it returned', async (scene) => {
  const counts = scene.clients[0].with({ codec: codecs.json<number>() })
  await queueOf(scene.clients[0]).pushMany(numbers(40))
  await workOff(scene, async () => counts.op.put('sum', ((await counts.get('sum'))?.value ?? 0) + 1))
  assert.equal((await counts.get('sum'))?.value, 40)
})

inEveryDispatchMode(
  'jobs with results share commits, and keep them beside large and invalid neighbours',
  async (scene) => {
    const [ann] = scene.clients
    const ids = await queueOf(ann).pushMany(numbers(48), { keepResult: '1h' })
    const resultOf = (value: string): string => (Number(value) < 40 ? value : 'x'.repeat(250_000))
    const twice = ['a', 'b'].map((value) => ann.with({ codec: codecs.text }).op.put('same', value))
    const errors = await workOff(scene, async ({ value }) => (value === '0' ? twice : resultOf(value)), {
      concurrency: 8,
    })
    assert.match(errors.join('\n'), /^[^\n]*are invalid[^\n]*$/)
    for (const [i, id] of ids.entries()) if (i > 0) assert.equal(await queueOf(ann).result(id), resultOf(String(i)))
    const { kvs } = await ann.range({ prefix: 'q/results/', keysOnly: true })
    assert.ok(new Set(kvs.map(({ modRevision }) => modRevision)).size < 30)
  },
)

clusterTest('returned operations commit in every shape, or the job says why not', async (scene) => {
  const [ann] = scene.clients
  const keys = ann.with({ codec: codecs.text, prefix: 'shapes/' })
  const shapes: Record<string, (put: Operation<unknown>, job: Job<string>) => unknown> = {
    nested: (put) => [[[put]]],
    promised: (put) => [Promise.resolve([Promise.resolve(put)])],
    transaction: (put) => ann.txn().do(put),
    set: (put) => new Set([put]),
    iterator: (put) => [put].values(),
    async committed(put) {
      const transaction = ann.txn().do(put)
      await transaction.commit()
      return transaction
    },
    '!condition': (put) =>
      ann
        .txn()
        .if(true as never)
        .do(put),
    '!instance': (put) =>
      new (class {
        readonly writes = [put]
      })(),
    '!late': (put) => ({ write: Promise.resolve(put) }),
    '!own call': async (_, job) => job.complete(...numbers(2_200).map((i) => keys.op.put(i, ''))),
    '!twice': (put) => [put, put],
    '!object': (put) => ({ writes: [put] }),
    '!settled': async (put) => Promise.allSettled([Promise.resolve(put)]),
    '!many': (put) => [put, numbers(2_200).map((i) => keys.op.put(i, ''))],
    '!large': (put) => [put, numbers(2).map((i) => keys.op.put(i, 'x'.repeat(1_000_000)))],
    '!missing key': (put) => [put, keys.op.put('missing', '', { ignoreLease: true })],
    '!rejected': (put) => [put, Promise.reject(new Error('no template'))],
    '!completed': async (put, job) => job.complete().then(() => put),
  }
  await queueOf(ann).pushMany(Object.keys(shapes), { attempts: 2, backoffMs: 0, each: (id) => ({ id }) })
  const errors = await workOff(scene, async (job) => shapes[job.id]?.(keys.op.put(job.id, ''), job))
  const committed = Object.keys(shapes).filter((name) => !name.startsWith('!'))
  assert.deepEqual(
    (await keys.scan().all()).map(({ key, version }) => [key, version]),
    committed.toSorted().map((name) => [name, 1]),
  )
  assert.match(errors.join(), /handler of !late returned were not committed/)
  assert.match(errors.join(), /handler of !completed returned were not committed/)
  for (const [id, attempts, error] of [
    ['!condition', 1, /conditions with view.when/],
    ['!instance', 1, /inside the job’s result/],
    ['!own call', 1, /exceed one transaction/],
    ['!twice', 1, /shapes\/!twice/],
    ['!object', 1, /inside the job’s result/],
    ['!settled', 1, /inside the job’s result/],
    ['!many', 1, /exceed one transaction.*pushMany/],
    ['!large', 1, /exceed one transaction/],
    ['!missing key', 2, /key/],
    ['!rejected', 2, /no template/],
  ] as const) {
    const job = await queueOf(ann).get(id)
    assert.ok(job?.state === 'dead' && job.attempts === attempts, id)
    assert.match(job.error ?? '', error)
  }
})

inEveryDispatchMode('a completion has room for 120 pushes with options, beside its own records', async (scene) => {
  const [ann] = scene.clients
  const parts = ann.queue('parts', codecs.text)
  await queueOf(ann).configure({ keepDone: '1h' })
  await queueOf(ann).push('whole', { id: 'whole', keepResult: '1h' })
  const errors = await workOff(scene, async () =>
    numbers(120).map((id) => parts.op.push(id, { id, delayMs: 1, keepResult: '1h' })),
  )
  assert.deepEqual([errors, (await parts.counts()).delayed], [[], 120])
})

inEveryDispatchMode('a successor with the job’s own id joins the back, with fresh attempts', async (scene) => {
  const [ann, bob] = scene.clients
  const queue = queueOf(ann)
  const keys = ann.with({ codec: codecs.text })
  const options = { id: 'feed', attempts: 2, backoffMs: 0, keepResult: '1h' } as const
  await queue.push('1', { id: 'feed' })
  await queue.push('other')
  const runs: string[] = []
  await workOff(scene, async ({ value, attempt }) => {
    runs.push(`${value}/${attempt}`)
    if (value === '1') return queue.op.push('2', options)
    if (value === '2' && attempt === 1) throw new Error('once')
    if (value === '2') return queueOf(bob).op.push('3', { ...options, delayMs: 50 })
    if (value === 'other') return undefined
    return ann
      .txn()
      .if(keys.when('last').missing())
      .do(keys.op.put('last', ''), queue.op.push('4', { id: 'feed' }))
  })
  assert.deepEqual(runs, ['1/1', 'other/1', '2/1', '2/2', '3/1', '4/1'])
  assert.equal((await ann.range({ prefix: 'q/about/' })).count, 0)
})

inEveryDispatchMode('calls that a handler does not await commit in their order', async (scene) => {
  const queue = queueOf(scene.clients[0])
  await queue.pushMany(['taken', 'worked'])
  const job = await queue.take()
  await Promise.all(numbers(50).map(async (i) => job.progress(i)))
  assert.equal((await jobsIn(queue, 'active'))[0]?.progress, '49')
  await Promise.all([job.progress('last'), job.complete(), assert.rejects(job.complete(), { code: 'lease-lost' })])
  const reports: Promise<void>[] = []
  assert.deepEqual(await workOff(scene, async (one) => void reports.push(one.progress(1), one.progress(2))), [])
  await Promise.all(reports)
})

clusterTest('with one slot, handlers that only read see those that only write', async (scene) => {
  const keys = scene.clients[0].with({ codec: codecs.text })
  await queueOf(scene.clients[0]).pushMany(numbers(60))
  const handle = async ({ value }: Job<string>): Promise<unknown> =>
    Number(value) % 2 === 0
      ? keys.op.put('last', value)
      : assert.equal(Number((await keys.get('last'))?.value), Number(value) - 1)
  assert.deepEqual(await workOff(scene, handle), [])
})
