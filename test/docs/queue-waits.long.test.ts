/** What the manual says of job operations, debouncing and deploys, in the simulator. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { httpGetText } from '../../src/client/index.ts'
import { codecs, Skein, type Client } from '../../src/index.ts'
import { lab, type Scene } from '../../src/lab.ts'
import { examineUnattendedQueues } from '../../src/ops/health/unattended-queues.ts'
import { parseMetrics } from '../../src/ops/health/prometheus.ts'
import { jobsIn } from '../../src/client/queue/listing.testkit.ts'

const DAY_MS = 86_400_000

function simulated(name: string, seeds: number, body: (client: Client, world: Scene) => Promise<void>): void {
  const scenario = async (world: Scene): Promise<void> => {
    const server = await Skein.start({ dataDirectory: 'data' })
    await server.ready({ featureLevel: true })
    await body(server.client, world)
  }
  test(name, () => lab.simulate(scenario, { seeds }))
}

simulated('one mail is sent whenever the webhook comes', 3, async (client, world) => {
  const [charges, mails] = [client.queue<string>('charges'), client.queue<string>('mails')]
  const sent: string[] = []
  const webhooks: Promise<unknown>[] = []
  // These webhooks race with the charge's completion.
  const racing = Array.from({ length: 30 }, (_, i) => `racing ${i}`)
  const charge = async (id: string): Promise<void> => {
    if (racing.includes(id)) webhooks.push(world.sleep(racing.indexOf(id) / 10).then(async () => onWebhook(id)))
    await world.sleep(1)
  }
  const payments = client.with({ codec: codecs.text, prefix: 'payments/' })
  const onWebhook = async (id: string) => client.txn().do(payments.op.put(id, 'paid'), mails.op.promote(id)).commit()
  charges.work(async ({ value: id }) => {
    await charge(id)
    return client
      .txn()
      .if(payments.when(id).exists())
      .do(mails.op.push(id, { id }))
      .else(mails.op.push(id, { id, delay: '3d' }))
  })
  mails.work(async ({ value: id }) => void sent.push(`${(await payments.get(id)) ? 'receipt' : 'reminder'} ${id}`))
  await onWebhook('early')
  await charges.pushMany(['early', 'late', 'never', ...racing])
  await world.skip(DAY_MS)
  await Promise.all([...webhooks, onWebhook('late')])
  await world.sleep(2_000)
  assert.deepEqual(sent.splice(0).toSorted(), ['early', 'late', ...racing].map((id) => `receipt ${id}`).toSorted())
  await world.skip(2 * DAY_MS)
  assert.deepEqual(sent, ['reminder never'])
})

simulated(
  'op.cancel and op.promote commit with a transaction, in either branch and from a handler',
  1,
  async (client, world) => {
    const queue = client.queue('mails')
    const keys = client.with({ prefix: 'keys/' })
    await queue.tryTake()
    await queue.push(0, { id: 'active' })
    await queue.take()
    const [packed = '', kept] = await queue.pushMany([1, 2])
    for (const id of ['a', 'b', 'c']) await queue.push(id, { id, delay: '1h' })
    const unmet = client.txn().if(keys.when('x').exists())
    assert.deepEqual(
      (await unmet.do(queue.op.cancel('a')).else(queue.op.promote('b'), keys.op.get('x')).commit()).results,
      [true, undefined],
    )
    const ids = ['a', packed, 'active', 'unknown']
    const { results } = await client
      .txn()
      .do(...ids.map((id) => queue.op.cancel(id)))
      .commit()
    assert.deepEqual(results, [true, true, false, false])
    const others = client.queue('others')
    others.work(async () => queue.op.promote('c'))
    await others.push('')
    await world.sleep(1_000)
    const waiting: string[] = []
    for await (const { id } of queue.list({ state: 'waiting' })) waiting.push(id)
    assert.deepEqual([waiting, await jobsIn(queue, 'delayed')], [[kept, 'b', 'c'], []])
  },
)

for (const ending of ['completes', 'fails', 'dies', 'requeues'])
  simulated(`the latest value runs after an active job that ${ending}`, 1, async (client, world) => {
    const queue = client.queue<number>('render')
    const debounce = async (value: number) =>
      queue.push(value, { id: 'page', replace: true, afterActive: true, delay: '100ms', attempts: 4 })
    const runs: string[] = []
    queue.work(
      async (job) => {
        runs.push(`${job.value} begins ${job.attempt}/${job.maxAttempts}`)
        if (job.value === 1) for (const value of [2, 3]) await debounce(value)
        await world.sleep(3_000)
        runs.push(`${job.value} ends`)
        if (job.value !== 1 || ending === 'completes') return
        await (ending === 'requeues' ? job.requeue({ delay: '1s' }) : job.fail('no', { final: ending === 'dies' }))
      },
      { concurrency: 2, onError() {} },
    )
    await debounce(1)
    await world.sleep(1_000)
    await assert.rejects(queue.push(9, { id: 'page', replace: true }), { code: 'already-exists', hint: /afterActive/ })
    await world.sleep(15_000)
    assert.deepEqual(runs, ['1 begins 1/4', '1 ends', '3 begins 1/4', '3 ends'])
    assert.deepEqual([await queue.size(), await jobsIn(queue, 'delayed')], [0, []])
  })

simulated('a handler’s successor yields to the latest value', 1, async (client, world) => {
  const queue = client.queue<string>('render')
  const debounce = async (value: string) => queue.push(value, { id: 'page', replace: true, afterActive: true })
  const runs: string[] = []
  queue.work(async ({ id, value }) => {
    runs.push(value)
    if (value === 'first') await debounce('latest')
    return value.startsWith('after') ? undefined : queue.op.push(`after ${value}`, { id })
  })
  await debounce('first')
  await world.sleep(5_000)
  assert.deepEqual(runs, ['first', 'latest', 'after latest'])
})

simulated('one transaction promotes 40 jobs', 1, async (client) => {
  const queue = client.queue('mails')
  const ids = Array.from({ length: 40 }, (_, i) => `job ${i}`)
  for (const id of ids) await queue.push(0, { id, delay: '1h' })
  await client
    .txn()
    .do(...ids.map((id) => queue.op.promote(id)))
    .commit()
  assert.equal(await queue.size(), 40)
})

simulated('setValue does not keep a field that the schema has renamed', 1, async (client) => {
  const old = z.object({ euros: z.number() }).transform(({ euros }) => ({ cents: euros * 100 }))
  const queue = client.queue('bills', codecs.json(z.union([old, z.object({ cents: z.number() })])))
  await client.queue('bills').push({ euros: 5, payer: 'ann' })
  const job = await queue.take()
  await job.setValue({ cents: 300 })
  await job.requeue()
  assert.deepEqual((await client.queue('bills').take()).value, { payer: 'ann', cents: 300 })
})

simulated('an old worker’s setValue keeps a new field', 1, async (client) => {
  const old = z.object({
    step: z.number(),
    note: z.string().optional(),
    to: z.object({}),
    lines: z.array(z.object({})),
  })
  const value = { step: 0, currency: 'JPY', to: { vat: 7 }, lines: [{ unit: 'kg' }] }
  await client.queue('bills').push({ ...value, note: 'remove' })
  const job = await client.queue('bills', codecs.json(old)).take()
  for (const step of [1, 2]) await job.setValue({ step, to: job.value.to, lines: job.value.lines })
  await job.requeue()
  assert.deepEqual((await client.queue('bills').take()).value, { ...value, step: 2 })
})

simulated('times have units, and a queue has a default jitter', 1, async (client) => {
  const queue = client.queue('mails')
  await queue.configure({ defaults: { backoff: '1h', jitter: 0.5 } })
  await queue.configure({ defaults: { timeLimit: '1m30s' } })
  assert.deepEqual((await queue.settings()).defaults, { backoffMs: 3_600_000, timeLimitMs: 90_000, jitter: 0.5 })
  await queue.pushMany([1, 2, 3, 4], { each: (_, i) => (i % 2 === 0 ? { id: `job ${i}`, attempts: 3 } : {}) })
  for (let i = 0; i < 4; i++) await (await queue.take()).fail('no')
  const minutes: number[] = []
  for await (const job of queue.list({ state: 'delayed' })) minutes.push(((job.atMs ?? 0) - Date.now()) / 60_000)
  assert.ok(minutes.length === 4 && minutes.every((left) => left > 29 && left < 59.9), minutes.join())
  await queue.schedules.set('daily', '0 6 * * *', 0, { catchUp: '2h', maxBackoff: '1s' })
  assert.deepEqual((await queue.schedules.get('daily'))?.options, { catchUpMs: 7_200_000, maxBackoffMs: 1_000 })
  await assert.rejects(queue.push(0, { delay: '3 days' as never }), /delay is a time such as/)
  await assert.rejects(queue.push(0, { delay: '3d', delayMs: 1 }), /not both/)
  await assert.rejects(queue.configure({ defaults: { jitter: 2 } }), /from 0 to 1/)
  await queue.configure({ defaults: undefined })
  assert.equal((await queue.settings()).defaults, undefined)
})

simulated('overdue work without a worker is reported, unless the queue is paused', 1, async (client, world) => {
  for (const name of ['ready', 'paused', 'busy', 'idle']) await client.queue(name).push(0)
  await client.queue('delayed').push(0, { delay: '1m' })
  await client.queue('later').push(0, { delay: '1h' })
  await client.queue('scheduled').schedules.set('often', { everyMs: 30_000 }, 0)
  await client.queue('paused').pause()
  await client.queue('busy').push(0)
  client.queue('busy').work(async () => world.sleep(DAY_MS))
  client.queue('idle').work(async () => {})
  for (const [name, connected] of [
    ['limited', 'bull:a'],
    ['listened', 'bull:a:qe'],
  ] as const) {
    await client.queue(name).push(0)
    await client.put(`${name}/bullmq/clients/1`, connected)
  }
  await world.skip(180_000)
  const metrics = await httpGetText(world, {
    address: '127.0.0.1:7701',
    path: '/metrics',
    timeoutMs: 1_000,
    maxBytes: 1_000_000,
  })
  const findings = examineUnattendedQueues([parseMetrics(metrics ?? '')])
  assert.deepEqual(findings.map(({ what }) => /"(\w+)"/.exec(what)?.[1] ?? '').toSorted(), [
    'delayed',
    'listened',
    'ready',
    'scheduled',
  ])
})
