/** Tests how workers settle jobs: only the handler's own outcome can fail one. */
import assert from 'node:assert/strict'
import { SkeinError } from '../../../platform/base/index.ts'
import { codecs, connectClient, type Job, type JobQueue, type WorkOptions } from '../../index.ts'
import { type Scene, clusterTest } from '../../simulated.testkit.ts'
import { jobsIn } from '../listing.testkit.ts'
import { tickJobId } from '../schedules/schedule.ts'

/** Asserts that the queue has no jobs left, failed ones included. */
async function assertAllDone(queue: JobQueue<string>): Promise<void> {
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 0 })
}

clusterTest('a job completes whatever its handler returns, and returned operations are committed', async (scene) => {
  const [client] = scene.clients
  const sent = client.with({ codec: codecs.text, prefix: 'sent/' })
  const unreadable = new Proxy(
    {},
    { get: (_, name) => (name === 'then' ? undefined : assert.fail('nobody may read this')) },
  )
  const results = new Map<string, unknown>([
    ['an answer of a mail server', { accepted: ['ann'], messageId: '<1@example.org>' }],
    ['an answer of an HTTP client', { status: 200, request: { type: 'put', path: '/' } }],
    ['a client of the store', client],
    ['a transaction', client.txn()],
    ['a value that nobody can read', unreadable],
    ...[
      true,
      false,
      null,
      0,
      1n,
      'sent',
      '',
      Symbol('sent'),
      new Map([['a', 1]]),
      new Set(['a']),
      Buffer.from('a'),
    ].map((value, i) => [`${typeof value} ${i}`, value] as const),
    ['a list of answers', [{ id: 1 }, undefined, 'sent']],
    ['an operation', sent.op.put('one', 'yes')],
    ['operations beside answers', [{ id: 1 }, sent.op.put('two', 'yes'), null, sent.op.put('three', 'yes')]],
  ])
  const queue = client.queue('mails', codecs.text)
  const begun: string[] = []
  const errors: unknown[] = []
  const work = async ({ value }: { readonly value: string }): Promise<unknown> => {
    begun.push(value)
    return results.get(value)
  }
  const worker = queue.work(work, { onError: (error) => void errors.push(error) })
  for (const what of results.keys()) await queue.push(what, { backoffMs: 10 })
  await scene.simulation.sleep(10_000)
  await worker.stop()
  assert.deepEqual([begun, errors], [[...results.keys()], []])
  await assertAllDone(queue)
  assert.deepEqual((await sent.scan().all()).map(({ key }) => key).toSorted(), ['one', 'three', 'two'])
})

clusterTest('a finished job is not rerun when its worker temporarily loses write permission', async (scene) => {
  const { simulation, cluster, clients } = scene
  const { users } = clients[0]
  for (const name of ['root', 'eve']) await users.add(name, 'password')
  await users.grant('root', 'root')
  await users.roles.add('workers')
  await users.roles.allow('workers', 'readwrite', { prefix: 'mails/' })
  await users.grant('eve', 'workers')
  await users.enable()
  const connect = (username: string) =>
    connectClient(simulation.process(username).world, {
      endpoints: cluster.endpoints,
      auth: { username, password: 'password' },
    })
  const [root, eve] = [connect('root'), connect('eve')]
  let begun = 0
  const work = async (): Promise<void> => {
    begun++
    await root.users.roles.allow('workers', 'read', { prefix: 'mails/' })
  }
  const worker = eve.queue('mails', codecs.text).work(work, { onError: () => undefined })
  const queue = root.queue('mails', codecs.text)
  await queue.push('to ann', { backoffMs: 10 })
  // Shorter than the TTL of the worker's lease.
  await simulation.sleep(5_000)
  await root.users.roles.allow('workers', 'readwrite', { prefix: 'mails/' })
  await simulation.sleep(10_000)
  await assertAllDone(queue)
  assert.equal(begun, 1)
  await worker.stop()
  for (const client of [root, eve]) client.close()
})

clusterTest('a transaction rejects non-operations before writing anything', async ({ clients: [client] }) => {
  const queue = client.queue('mails', codecs.text)
  await queue.push('to ann')
  const job = await queue.take()
  for (const wrong of [undefined, null, { accepted: ['ann'] }, 'sent'])
    await assert.rejects(
      async () => job.complete(wrong as never),
      (error) => error instanceof SkeinError && error.code === 'invalid-request',
    )
  await job.complete()
  await assertAllDone(queue)
})

/** Runs a worker until it is stopped, and records the attempts that started. */
function busy(scene: Scene, at: 0 | 1, onError?: WorkOptions['onError']) {
  const begun: string[] = []
  const reasons: unknown[] = []
  const work = async ({ value, attempt, signal }: Job<string>): Promise<void> => {
    begun.push(`${value} ${attempt}`)
    if (value !== 'short') await scene.simulation.sleep(60_000)
    if (signal.aborted) reasons.push((signal.reason as SkeinError).message)
  }
  const options = onError === undefined ? { concurrency: 5 } : { concurrency: 5, onError }
  return { begun, reasons, worker: scene.clients[at].queue('q', codecs.text).work(work, options) }
}

clusterTest('a worker that may not wait gives back what is not finished', async (scene) => {
  const { simulation, clients } = scene
  const queue = clients[1].queue('q', codecs.text)
  for (const [value, options] of [
    ['plain', {}],
    ['twice', { attempts: 2 }],
    ['once', { attempts: 1 }],
  ] as const)
    await queue.push(value, options)
  await queue.push('short')
  const errors: string[] = []
  const first = busy(scene, 0, (error) => void errors.push((error as SkeinError).message))
  await simulation.sleep(5_000)
  const beganMs = simulation.nowMs
  await first.worker.stop({ withinMs: 3_000 })
  const tookMs = simulation.nowMs - beganMs
  assert.ok(tookMs >= 3_000 && tookMs < 3_500, `${tookMs} ms`)
  assert.deepEqual(first.begun.toSorted(), ['once 1', 'plain 1', 'short 1', 'twice 1'])
  // A single-attempt job must not start twice.
  assert.deepEqual(errors, ['its worker was stopped before the job was done'])
  assert.deepEqual(await queue.counts(), { waiting: 2, active: 0, delayed: 0, dead: 1 })

  const second = busy(scene, 1)
  await simulation.sleep(2_000)
  assert.deepEqual(second.begun.toSorted(), ['plain 1', 'twice 1'])
  await second.worker.stop({ withinMs: 0 })
  // For a job with two attempts, the second interruption counts as a failure.
  assert.deepEqual(await queue.counts(), { waiting: 1, active: 0, delayed: 1, dead: 1 })
  const third = busy(scene, 1)
  await simulation.sleep(70_000)
  assert.deepEqual(third.begun.toSorted(), ['plain 1', 'twice 2'])
  await third.worker.stop({ withinMs: 1_000 })
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 1 })
  assert.deepEqual(first.reasons.length, 3)
})

clusterTest('stopping a worker does not wait for unresponsive servers', async (scene) => {
  const { simulation, cluster, clients } = scene
  const queue = clients[1].queue('q', codecs.text)
  await queue.push('long')
  const { worker } = busy(scene, 0)
  const signals: AbortSignal[] = []
  const once = clients[0].queue('once', codecs.text)
  await once.push('long', { attempts: 1 })
  const other = once.work(async ({ signal }) => {
    signals.push(signal)
    await simulation.sleep(60_000)
  })
  await simulation.sleep(2_000)
  for (const { name } of cluster.servers) simulation.partition('ann', name)
  const beganMs = simulation.nowMs
  await Promise.all([worker.stop({ withinMs: 1_000 }), other.stop({ withinMs: 1_000 })])
  assert.ok(simulation.nowMs - beganMs <= 6_100, `${simulation.nowMs - beganMs} ms`)
  // The handler must be aborted regardless.
  assert.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true],
  )
  for (const { name } of cluster.servers) simulation.heal('ann', name)
  await simulation.sleep(20_000)
  assert.deepEqual(await queue.counts(), { waiting: 1, active: 0, delayed: 0, dead: 0 })
  await assert.rejects(worker.stop({ withinMs: -1 }), /withinMs is 0 or more/)
  // `stop` is often passed as a callback, so it gets arbitrary arguments.
  for (const told of ['SIGTERM', null, new Error('closed'), { withinMs: null }]) await worker.stop(told as never)
})

clusterTest('an empty queue with idle workers is listed, along with those workers', async (scene) => {
  const { simulation, cluster, clients } = scene
  const [ann] = clients
  const shop = connectClient(simulation.process('shop').world, { endpoints: cluster.endpoints, name: 'shop-1' })
  const worker = shop.queue('mails', codecs.text).work(async () => simulation.sleep(5_000))
  await simulation.sleep(1_000)
  assert.deepEqual(await ann.queues(), ['mails'])
  const mails = ann.queue('mails', codecs.text)
  assert.deepEqual(
    (await mails.idle()).map((one) => one.worker),
    ['shop-1'],
  )
  await assertAllDone(mails)
  await mails.push('to ann')
  await simulation.sleep(1_000)
  assert.deepEqual([await mails.idle(), (await jobsIn(mails, 'active')).length], [[], 1])
  await simulation.sleep(10_000)
  assert.equal((await mails.idle()).length, 1)

  // The worker re-registers after its lease expired during a partition.
  for (const { name } of cluster.servers) simulation.partition('shop', name)
  await simulation.sleep(30_000)
  assert.deepEqual(await ann.queues(), [])
  for (const { name } of cluster.servers) simulation.heal('shop', name)
  await simulation.sleep(10_000)
  assert.equal((await mails.idle()).length, 1)
  await worker.stop()
  await simulation.sleep(2_000)
  assert.deepEqual([await ann.queues(), await mails.idle()], [[], []])
  shop.close()
})

clusterTest('a schedule whose run hangs takes one slot, whatever its attempts', async ({ clients, simulation }) => {
  const queue = clients[0].queue('q', codecs.text)
  const started: string[] = []
  let release = (): void => undefined
  const hang = new Promise<void>((resolve) => (release = resolve))
  const handle = async ({ value }: Job<string>): Promise<void> => (
    started.push(value),
    value === 'sync' ? hang : undefined
  )
  const worker = queue.work(handle, { concurrency: 2, onError: () => undefined })
  await queue.schedules.set('sync', { everyMs: 1_000 }, 'sync', { attempts: 1, timeLimitMs: 300 })
  await simulation.sleep(6_000)
  await queue.push('mail')
  await simulation.sleep(500)
  assert.deepEqual(started, ['sync', 'mail'])
  release()
  await simulation.sleep(6_000)
  assert.ok(started.length > 3, 'the schedule resumes')
  await worker.stop()
})

clusterTest('a tick that hangs without a time limit takes one slot', async ({ clients, simulation }) => {
  const queue = clients[0].queue('q', codecs.text)
  const started: string[] = []
  let release = (): void => undefined
  const hang = new Promise<void>((resolve) => (release = resolve))
  const handle = async ({ value }: Job<string>): Promise<void> => {
    started.push(value)
    if (value === 'sync') await hang
  }
  const worker = queue.work(handle, { concurrency: 2, onError: assert.ifError })
  // As the former `queue.repeat` has pushed them.
  for (let second = 0; second < 6; second++) {
    await queue.push('sync', { id: tickJobId('sync', 1_800_000_000_000 + 1_000 * second), attempts: 1 })
    await simulation.sleep(1_000)
  }
  await queue.push('mail')
  await simulation.sleep(500)
  assert.deepEqual(started, ['sync', 'mail'])
  const { waiting, active, delayed } = await queue.counts()
  assert.ok(delayed >= 3, `${delayed} ticks are put off`)
  release()
  await simulation.sleep(6_000)
  assert.equal(started.length, 1 + waiting + active + delayed, 'every tick runs')
  await assertAllDone(queue)
  await worker.stop()
})
