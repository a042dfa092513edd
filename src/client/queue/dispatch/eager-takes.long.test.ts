/** Tests the take that follows a client's own push. */
import assert from 'node:assert/strict'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { codecs, type Client, type Job, type Worker } from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'
import { numbers, queueOf } from '../workers.testkit.ts'

type Working = {
  /** Each start, as `WORKER VALUE ATTEMPT`. */
  readonly starts: string[]
  readonly own: Worker
  /** Restarts ann's long poll, so that the leader would wake bob for the next job. */
  readonly putAnnLast: () => Promise<void>
}

/** Starts a worker on both clients. Ann, who is to push, gets a job ahead of bob only by an eager take. */
async function working(
  { clients: [ann, bob], simulation }: Scene,
  concurrency = 4,
  handle: (job: Job<string>, name: string) => unknown = () => undefined,
): Promise<Working> {
  const starts: string[] = []
  const start = (client: Client, name: string): Worker =>
    queueOf(client).work(
      async (job) => {
        starts.push(`${name} ${job.value} ${job.attempt}`)
        return handle(job, name)
      },
      { concurrency },
    )
  const putAnnLast = async (): Promise<void> => {
    await simulation.sleep(500)
    await queueOf(ann).tryTake()
    await simulation.sleep(500)
  }
  start(bob, 'bob')
  const own = start(ann, 'ann')
  await simulation.sleep(2_000)
  await putAnnLast()
  return { starts, own, putAnnLast }
}

clusterTest('a take follows every kind of push', async (scene) => {
  const [ann] = scene.clients
  const [queue, parents, notes] = [queueOf(ann), ann.queue('parents', codecs.text), ann.with({ codec: codecs.text })]
  parents.work(async (job) => {
    const child = queue.op.push(job.value, { attempts: 3 })
    return job.value === 'returned' ? [child] : job.transact(async (tx) => tx.do(child))
  })
  const { starts, putAnnLast } = await working(scene)
  const pushes: Record<string, (value: string) => Promise<unknown>> = {
    plain: async (value) => queue.push(value),
    id: async (value) => queue.push(value, { id: value, attempts: 2 }),
    many: async (value) => queue.pushMany([value]),
    txn: async (value) =>
      ann
        .txn()
        .do(notes.op.put('a', '', { ttlSeconds: 60 }), queue.op.push(value))
        .commit(),
    otherwise: async (value) => ann.txn().if(notes.when('a').missing()).else(queue.op.push(value)).commit(),
    transact: async (value) => ann.transact(async (tx) => tx.do(queue.op.push(value))),
    returned: async (value) => parents.push(value),
    completion: async (value) => parents.push(value),
  }
  for (const settings of [{}, { batched: true }, { defaults: { attempts: 3 } }]) {
    await queue.configure(settings)
    await putAnnLast()
    for (const [name, push] of Object.entries(pushes)) {
      await push(name)
      await putAnnLast()
    }
    assert.deepEqual(
      starts.splice(0),
      Object.keys(pushes).map((name) => `ann ${name} 1`),
    )
  }
})

clusterTest('a take follows the job that a handler returns for its own queue', async (scene) => {
  const queue = queueOf(scene.clients[0])
  const { starts } = await working(scene, 4, ({ value }) =>
    value === 'a' ? [queue.op.push('b', { attempts: 2 })] : [],
  )
  await queue.push('a')
  await scene.simulation.sleep(500)
  assert.deepEqual(starts, ['ann a 1', 'ann b 1'])
})

clusterTest('a job with one attempt is not taken eagerly', async (scene) => {
  const [ann, bob] = scene.clients
  const queue = queueOf(ann)
  await queue.configure({ defaults: { attempts: 2 } })
  const { starts, putAnnLast } = await working(scene)
  const once = { attempts: 1 }
  for (const push of [
    async () => queue.push('once', once),
    async () => queue.pushMany(['once', 'other'], { each: (_, i) => (i === 0 ? once : {}) }),
    async () => Promise.all([ann.txn().do(queue.op.push('once', once)).commit(), queue.push('other')]),
    // Ann's worker sleeps through this change, and knows of it only at the last push.
    async () =>
      queueOf(bob)
        .configure({ defaults: once })
        .then(async () => queue.push('once')),
    async () => queue.push('once'),
  ]) {
    await push()
    // An eager take's response comes with that of the push, and a woken worker needs another commit.
    await scene.simulation.sleep(0.2)
    assert.equal(starts.join(), '')
    await putAnnLast()
    assert.equal(starts.splice(0).filter((start) => start.endsWith('once 1')).length, 1)
  }
})

clusterTest('an awaited push costs two entries, because the last completion carries its take', async (scene) => {
  const queue = queueOf(scene.clients[0])
  const { starts, putAnnLast } = await working(scene)
  // If the network splits a write, the leader wakes a worker between the push and its take.
  const { simulation, cluster } = scene
  for (const link of cluster.servers.flatMap(({ name }) => [
    simulation.link('ann', name),
    simulation.link(name, 'ann'),
  ]))
    link.profile = { ...link.profile, splitChance: 0 }
  for (const optionsOf of [() => ({ attempts: 3 }), (id: string) => ({ id })]) {
    const calls = await scene.callsOf(async () => {
      for (const value of numbers(50)) await queue.push(value, optionsOf(value))
      await scene.simulation.sleep(200)
    })
    assert.equal(starts.splice(0).length, 50)
    assert.ok(calls.length <= 2 * 50 + 3, `${calls.length} writes`)
    await putAnnLast()
  }
})

clusterTest(
  'takes fall back into step with awaited pushes after a split write',
  async ({ clients, simulation, callsOf }) => {
    const queue = queueOf(clients[0])
    queue.work(async () => undefined, { concurrency: 4 })
    await simulation.sleep(2_000)
    const calls = await callsOf(async () => {
      for (const value of numbers(100)) await queue.push(value, { attempts: 3 })
    })
    assert.ok(calls.length <= 225, `${calls.length} writes`)
  },
)

clusterTest('no take follows delayed jobs, and few follow duplicates', async (scene) => {
  const queue = queueOf(scene.clients[0])
  await working(scene)
  await queue.push('a', { id: 'a', delay: '1h' })
  const callsFor = async (push: () => Promise<unknown>): Promise<number> =>
    (
      await scene.callsOf(async () => {
        for (let i = 0; i < 20; i++) await push()
      })
    ).length
  assert.equal(await callsFor(async () => queue.push('b', { delay: '1h' })), 20)
  assert.ok((await callsFor(async () => queue.push('a', { id: 'a' }))) <= 24)
})

async function checkSpread(scene: Scene, handle: (name: string) => unknown): Promise<void> {
  const { starts } = await working(scene, 40, (_, name) => handle(name))
  for (const value of numbers(40)) await queueOf(scene.clients[0]).push(value)
  await scene.simulation.sleep(1_000)
  const own = starts.filter((start) => start.startsWith('ann')).length
  assert.ok(starts.length === 40 && own >= 10 && own <= 28, `${own} of ${starts.length}`)
}

clusterTest('one producer’s jobs spread if handlers wait', async (scene) =>
  checkSpread(scene, async () => scene.simulation.sleep(500)),
)

clusterTest('one producer’s jobs spread if handlers compute', async (scene) =>
  checkSpread(scene, (name) => scene.simulation.process(name).clock.leap(20)),
)

clusterTest('stop waits for the eager take, whose job loses no attempt', async (scene) => {
  const [ann] = scene.clients
  const { starts, own } = await working(scene)
  const pushed = codeOf(
    ann
      .txn()
      .do(queueOf(ann).op.push('a', { attempts: 2 }))
      .commit(),
  )
  await Promise.all([own.stop(), pushed])
  ann.close()
  await scene.simulation.sleep(1_000)
  assert.deepEqual(starts, ['bob a 1'])
})

clusterTest('the job of an eager take with a lost response is requeued', async (scene) => {
  const { simulation, cluster, clients } = scene
  const { starts } = await working(scene)
  for (const { name } of cluster.servers) simulation.partition(name, 'ann', { oneWay: true })
  await codeOf(queueOf(clients[0]).push('a', { attempts: 2 }))
  await simulation.sleep(500)
  assert.deepEqual([starts.length, (await queueOf(clients[1]).counts()).active], [0, 1])
  for (const { name } of cluster.servers) simulation.heal(name, 'ann')
  await simulation.sleep(10_000)
  assert.match(starts.join(), /^\w+ a 1$/)
})

clusterTest('a client whose last slot took eagerly swallows no wake-up', async (scene) => {
  const {
    simulation,
    clients: [ann, bob],
  } = scene
  const { starts } = await working(scene, 1, (_, name) => name === 'ann' && simulation.sleep(5_000))
  await queueOf(ann).push('a')
  for (const value of ['b', 'c']) {
    await simulation.sleep(500)
    await queueOf(bob).push(value, { attempts: 1 })
    // The leader wakes a second worker after 50 ms.
    await simulation.sleep(40)
    assert.equal(starts.at(-1), `bob ${value} 1`)
  }
  assert.equal(starts[0], 'ann a 1')
})
