/** A queue that nobody has configured packs its jobs, and no call of the queue shows it. */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import { codecs, connectClient, type Client, type JobQueue, type PushOptions } from '../index.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'
import { numbers, queueOf, workOff } from './workers.testkit.ts'
import { admitBareJobs } from './races.testkit.ts'

const countOf = async (client: Client, section: string): Promise<number> =>
  (await client.range({ prefix: `q/${section}/`, countOnly: true })).count

/** Starts automatic packing. */
async function packedQueue(client: Client): Promise<JobQueue<string>> {
  assert.equal(await queueOf(client).tryTake(), undefined)
  return queueOf(client)
}

async function drain(queue: JobQueue<string>): Promise<readonly string[]> {
  const values: string[] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    values.push(`${job.value} ${job.attempt}/${job.maxAttempts}`)
    await job.complete()
  }
  return values
}

clusterTest('a queue is packed from its first take, and its jobs keep their order and options', async ({ clients }) => {
  const [ann, bob] = clients
  await queueOf(ann).push('early', { attempts: 4 })
  assert.deepEqual([await countOf(ann, 'segments'), await drain(queueOf(bob))], [0, ['early 1/4']])
  const queue = queueOf(ann)
  const options: readonly PushOptions[] = [{ attempts: 2 }, {}, { id: 'own' }, { attempts: 3 }, { attempts: 5 }]
  const ids = await queue.pushMany(numbers(5), { each: (_, i) => options[i] })
  assert.deepEqual([await countOf(ann, 'segments'), await countOf(ann, 'jobs'), await countOf(ann, 'about')], [2, 1, 1])
  assert.deepEqual([(await queue.settings()).batched, (await queue.get(ids[0] ?? ''))?.attempts], [undefined, 0])
  assert.equal(await queue.cancel(ids[3] ?? ''), true)
  assert.deepEqual(await drain(queueOf(bob)), ['0 1/2', '1 1/10', '2 1/10', '4 1/5'])
})

clusterTest('a packed job counts its attempts exactly', async ({ clients: [ann] }) => {
  const queue = await packedQueue(ann)
  const [lost = ''] = await queue.pushMany(['lost', 'failed', 'requeued', 'reported'], { attempts: 3, backoffMs: 0 })
  await queue.take({ ttlSeconds: 30 })
  const active = await queue.get(lost)
  assert.ok(active?.state === 'active')
  assert.deepEqual([active.attempts, active.maxAttempts, await countOf(ann, 'held')], [1, 3, 1])
  const [failed, requeued, reported] = [await queue.take(), await queue.take(), await queue.take()]
  await ann.revokeLease(active.lease)
  await failed.fail('no')
  await requeued.requeue()
  await reported.progress(1)
  await reported.complete()
  assert.deepEqual(await drain(queue), ['lost 2/3', 'requeued 1/3', 'failed 2/3'])
  assert.equal(await countOf(ann, 'about'), 0)
})

clusterTest('a packed job can push its successor, whether or not it was unpacked', async ({ clients: [ann] }) => {
  const queue = await packedQueue(ann)
  await queue.pushMany(['packed', 'unpacked'], { attempts: 3 })
  const jobs = [await queue.take(), await queue.take()]
  await jobs[1]?.progress(1)
  for (const job of jobs) await job.complete(queue.op.push(`after ${job.value}`, { id: job.id, attempts: 2 }))
  assert.deepEqual(await drain(queue), ['after packed 1/2', 'after unpacked 1/2'])
})

clusterTest('a new client’s op.push is deduplicated against a packed job', async ({ clients: [ann, bob] }) => {
  const queue = await packedQueue(ann)
  const ids = await queue.pushMany(['held', 'waiting'])
  const held = await queue.take()
  const pushAgain = async (): Promise<readonly boolean[]> => {
    const pushes = ids.map((id) => queueOf(bob).op.push('again', { id, withOutcome: true }))
    const outcome = await bob
      .txn()
      .do(...pushes)
      .commit()
    return outcome.succeeded ? outcome.results.map(({ isNew }) => isNew) : []
  }
  assert.deepEqual(await pushAgain(), [false, false])
  await held.complete()
  assert.deepEqual(await pushAgain(), [true, false])
  assert.deepEqual(await drain(queue), ['waiting 1/10', 'again 1/10'])
})

clusterTest('the holder of a packed job is idle only once it waits', async ({ clients: [ann], simulation }) => {
  const queue = await packedQueue(ann)
  await queue.push('job')
  await (await queue.tryTake())?.complete()
  assert.deepEqual([await countOf(ann, 'workers'), await queue.idle()], [1, []])
  const waiting = queue.take()
  await simulation.sleep(500)
  assert.equal((await queue.idle()).length, 1)
  await queue.push('next')
  await (await waiting).complete()
})

/** The most jobs that a worker with one slot claims at once. */
async function mostHeld(scene: Scene, options: PushOptions): Promise<number> {
  await (await packedQueue(scene.clients[0])).pushMany(numbers(120), options)
  const byToken = new Map<number, number>()
  await workOff(scene, async ({ token }) => void byToken.set(token, (byToken.get(token) ?? 0) + 1))
  return Math.max(...byToken.values())
}

clusterTest('only a queue that is set to batched lets a worker hold more jobs', async (scene) => {
  const queue = queueOf(scene.clients[0])
  const automatic = [await mostHeld(scene, {}), await mostHeld(scene, { attempts: 3 })]
  await queue.configure({ batched: false })
  assert.deepEqual([await mostHeld(scene, {}), await mostHeld(scene, { attempts: 3 })], automatic)
  assert.deepEqual([automatic[1], (await queue.settings()).batched], [1, false])
  await queue.configure({ batched: true })
  assert.deepEqual([await mostHeld(scene, { attempts: 3 }), await mostHeld(scene, { attempts: 1 })], [64, 1])
})

clusterTest('batched: false, and an application’s own keys, keep a queue from being packed', async ({ clients }) => {
  const [ann] = clients
  await ann.queue('chosen').configure({ batched: false })
  await ann.put('themed/settings', '{"theme":"dark"}')
  await ann.put('paged/cursor', 'page 7')
  for (const name of ['chosen', 'themed', 'paged']) {
    await ann.queue(name).tryTake()
    await ann.queue(name).pushMany([1, 2])
    assert.equal((await ann.range({ prefix: `${name}/jobs/`, countOnly: true })).count, 2, name)
  }
  assert.equal(text((await ann.get('themed/settings'))?.value ?? assert.fail()), '{"theme":"dark"}')
})

clusterTest('a claim of 0.2.0 keeps a queue from being packed, or unpacks it', async ({ clients: [ann] }) => {
  const claimAsOlder = async (): Promise<void> => {
    await ann.put('q/claims/job', '0123456789abcdef 1700000000000')
    await ann.delete('q/claims/job')
  }
  await admitBareJobs({ client: ann, name: 'q' })
  const queue = await packedQueue(ann)
  await queue.pushMany(['a', 'b'], { attempts: 2 })
  await claimAsOlder()
  await queue.push('c')
  assert.deepEqual([await countOf(ann, 'segments'), await countOf(ann, 'jobs')], [0, 3])
  assert.deepEqual(await drain(queue), ['a 1/2', 'b 1/2', 'c 1/10'])

  await ann.put('r/claims/job', '0123456789abcdef')
  await ann.delete('r/claims/job')
  await ann.queue('r').tryTake()
  assert.equal(await ann.get('r/settings'), undefined)
})

/** Turns on authentication, and connects a user who may write only some of the queue's keys. */
async function narrowUser({ clients: [{ users }], simulation, cluster }: Scene): Promise<Client> {
  for (const name of ['root', 'eve']) await users.add(name, 'password')
  await users.grant('root', 'root')
  await users.roles.add('narrow')
  await users.roles.allow('narrow', 'read', { prefix: 'q/' })
  for (const section of ['jobs', 'claims', 'about'])
    await users.roles.allow('narrow', 'readwrite', { prefix: `q/${section}/` })
  await users.grant('eve', 'narrow')
  await users.enable()
  const auth = { username: 'eve', password: 'password' }
  return connectClient(simulation.process('eve').world, { endpoints: cluster.endpoints, auth })
}

clusterTest(
  'a worker with a narrow role is told which permission it lacks, and resumes once it has that',
  async (scene) => {
    await (await packedQueue(scene.clients[0])).pushMany(numbers(600), { attempts: 2 })
    const eve = await narrowUser(scene)
    const need = /a worker needs permission to read and write all keys with the prefix q\//
    await assert.rejects(queueOf(eve).take(), {
      code: 'permission-denied',
      message: need,
      hint: /readwrite q\/ --prefix/,
    })
    await assert.rejects(queueOf(eve).tryTake(), { code: 'permission-denied', message: need })
    const [done, errors]: [string[], unknown[]] = [[], []]
    const worker = queueOf(eve).work(async (job) => void done.push(`${job.value} ${job.maxAttempts}`), {
      onError: (error) => errors.push(error),
    })
    await scene.simulation.sleep(3_000)
    assert.equal(done.length, 0)
    assert.match(String(errors[0]), need)

    const auth = { username: 'root', password: 'password' }
    const root = connectClient(scene.simulation.process('root').world, { endpoints: scene.cluster.endpoints, auth })
    await root.users.roles.allow('narrow', 'readwrite', { prefix: 'q/' })
    for (let polls = 0; done.length < 600 && polls < 300; polls++) await scene.simulation.sleep(100)
    await worker.stop()
    assert.deepEqual(
      done,
      numbers(600).map((value) => `${value} 2`),
    )
    for (const client of [eve, root]) client.close()
  },
)

clusterTest('after one denied take, the leader unpacks the whole backlog', async (scene) => {
  await (await packedQueue(scene.clients[0])).pushMany(numbers(1_000))
  const eve = await narrowUser(scene)
  const take = { queue: codecs.text.encode('q'), lease: 1n, mark: 'older', most: 1, spare: 0, ttl: 0 }
  const denied = eve.txn({ compare: [], success: [{ type: 'take', take }], failure: [] })
  await assert.rejects(denied, { code: 'permission-denied' })
  await scene.simulation.sleep(2_000)
  assert.deepEqual([await countOf(eve, 'segments'), await countOf(eve, 'jobs')], [0, 1_000])
  eve.close()
})

clusterTest('an undo returns packed jobs with their options, and leaves the packing on', async ({ clients: [ann] }) => {
  const beforePacking = (await ann.put('q/other', '')).revision
  const queue = await packedQueue(ann)
  await queue.pushMany(['held', 'waiting'], { attempts: 2 })
  const held = await queue.take()
  const { newestRevision: revision } = await ann.historyBounds()
  await held.complete()
  await drain(queue)
  await ann.undo({ prefix: 'q/', revision })
  assert.equal((await ann.undo({ prefix: 'q/', revision })).reverted, 0)
  assert.deepEqual(await drain(queue), ['held 1/2', 'waiting 1/2'])
  assert.equal((await ann.undo({ prefix: 'q/', revision: beforePacking })).reverted, 0)
})

clusterTest('the oldest waiting job may have an id, a priority or a group', async ({ clients: [ann], simulation }) => {
  for (const [i, options] of [{ id: 'own' }, { priority: -3 }, { group: 'g' }, {}].entries()) {
    const queue = ann.queue(`aged-${i}`, codecs.text)
    await queue.tryTake()
    const id = await queue.push('old', options)
    await simulation.sleep(5_000)
    await queue.push('young', { priority: 100 })
    assert.equal(await queue.waitingSince(), (await queue.get(id))?.pushedMs ?? assert.fail(), id)
  }
  await ann.queue('aged-0/nested').push(1)
  await ann.put('aged-0/foreign/jobs/1', '')
  await (
    await ann
      .queue('finished')
      .push(1)
      .then(async () => ann.queue('finished').take())
  ).complete()
  await simulation.sleep(2_000)
  assert.deepEqual(await ann.queues(), ['aged-0/foreign', 'aged-0', 'aged-0/nested', 'aged-1', 'aged-2', 'aged-3'])
})

clusterTest(
  'queues that have finished add no call to the list of queues',
  async ({ clients: [ann], callsOf, simulation }) => {
    const callsAfter = async (names: readonly string[]): Promise<number> => {
      for (const queue of names.map((name) => ann.queue(`tenant-${name}`))) {
        await queue.push(1, { id: 'own' })
        await (await queue.take()).complete()
      }
      await simulation.sleep(2_000)
      return (await callsOf(async () => ann.queues())).length
    }
    assert.equal(await callsAfter(['a', 'b']), await callsAfter(numbers(130)))
    const unindexed = ['tenant-1/nested', 'tenant-2.between', 'tenant-3/settings', 'tenant-4/zone']
    for (const name of unindexed) await ann.put(`${name}/jobs/1`, '')
    assert.deepEqual(await ann.queues(), unindexed)
  },
)
