/** The back end's calls when the cluster rejects some of their writes. `test/compatibility/bullmq/` has BullMQ's classes. */
import assert from 'node:assert/strict'
import type { JobJson, JobsOptions, MinimalJob } from 'bullmq'
import { refuse } from '../../platform/base/index.ts'
import { ALARM_TYPE, type TxnRequest } from '../../protocol/etcd/index.ts'
import type { Client } from '../index.ts'
import { exhaustStore, freeStore, SMALL_QUOTA } from '../full-store.testkit.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'
import type { BackendOptions } from './connection.ts'
import { openBackend, type SkeinBackend } from './index.ts'

const LOCK_MS = 1_000
const FULL = { memberId: 1n, alarm: ALARM_TYPE.nospace }

const nowOf = ({ cluster }: Scene): number => Math.floor(cluster.servers[0]?.process.world.clock.wallMs() ?? 0)

function open(scene: Scene, client: Client, options: BackendOptions = {}): SkeinBackend {
  const host = {
    applicationMs: () => nowOf(scene),
    loadBullmq: () => undefined,
    borrow: () => ({ client, release() {} }),
  }
  const all = { connection: { client }, lockDuration: LOCK_MS, stalledInterval: LOCK_MS, ...options }
  return openBackend(host, 'q', all, { withBlockingConnection: true })
}

const jobOf = (opts: JobsOptions = {}): JobJson => ({ name: 'job', data: '{}', opts, timestamp: 0 }) as JobJson

const named = (id: string): MinimalJob => ({ id }) as MinimalJob

/** A client whose transactions are rejected if `isRejected` says so. */
function rejecting(client: Client, isRejected: (request: TxnRequest) => boolean): Client {
  const txn = async (request: TxnRequest): Promise<unknown> =>
    isRejected(request) ? refuse('permission-denied', 'rejected by the test') : client.txn(request)
  return { ...client, txn: Object.assign(txn, client.txn) }
}

async function start(backend: SkeinBackend, token: string): Promise<string> {
  return (await backend.moveToActive(token))[1] as string
}

clusterTest('a started job reaches its worker although the next take fails', async (scene) => {
  const producer = open(scene, scene.clients[0])
  for (const id of ['a', 'b', 'c']) await producer.addJob(jobOf(), id)
  let takesLeft = Infinity
  const client = rejecting(scene.clients[1], ({ success }) => success[0]?.type === 'take' && takesLeft-- <= 0)
  // With this limiter, each take claims one job.
  const worker = open(scene, client, { limiter: { max: 1, duration: 0 } })
  await start(worker, 'builds the index')
  takesLeft = 1
  const [first, second] = [start(worker, 'first'), start(worker, 'second')]
  assert.equal(await first, 'b')
  assert.equal(await worker.extendLock('b', 'first', LOCK_MS), 1)
  await assert.rejects(second, { code: 'permission-denied' })
})

clusterTest('an addBulk that fails after its commit says so, and a stall check completes it', async (scene) => {
  const isLarge = ({ success }: TxnRequest): boolean => success.length > 1
  const producer = open(scene, rejecting(scene.clients[0], isLarge))
  const entries = Array.from({ length: 501 }, () => ({ job: jobOf(), jobId: '' }))
  await assert.rejects(producer.addJobs(entries), { code: 'outcome-unknown', message: /is committed/ })
  await scene.simulation.sleep(31_000)
  const worker = open(scene, scene.clients[1])
  await worker.moveStalledJobsToWait()
  assert.deepEqual(await worker.getCounts(['waiting']), [501])
})

clusterTest('a queue drains in a full store', async (scene) => {
  const [ann, bob] = scene.clients
  const early = open(scene, ann)
  for (const id of ['running', 'removed', 'kept']) await early.addJob(jobOf(), id)
  await early.addJob({ ...jobOf({ delay: 500 }), timestamp: nowOf(scene) }, 'delayed')
  await start(early, 'early')
  await ann.maintenance.raise(FULL)
  const late = open(scene, bob)
  assert.deepEqual([await start(late, 'removed'), await start(late, 'kept')], ['removed', 'kept'])
  for (let round = 0; round < 4; round++) {
    await scene.simulation.sleep(LOCK_MS / 2)
    assert.equal(await early.extendLock('running', 'early', LOCK_MS), 1)
    assert.deepEqual(await late.extendLocks(['removed', 'kept'], ['removed', 'kept'], LOCK_MS), [])
    assert.deepEqual(await late.moveStalledJobsToWait(), [])
  }
  await late.updateProgress('kept', 50)
  await late.addLog('kept', 'row')
  await assert.rejects(late.moveToCompleted(named('kept'), 1, false, 'other', false), { code: -6 })
  await early.moveToCompleted(named('running'), 1, true, 'early', false)
  await late.moveToCompleted(named('removed'), 1, true, 'removed', false)
  const { result } = await late.moveToCompleted(named('kept'), 1, 1_000, 'kept', true)
  assert.equal(result?.[1], 'delayed')
  await late.moveToFailed(named('delayed'), 'broken', true, 'kept', false)
  assert.deepEqual(await late.getCounts(['waiting', 'active', 'delayed', 'completed', 'failed']), [0, 0, 0, 0, 0])
  assert.ok(scene.warnings.some((warning) => warning.includes('keeps no completed jobs')))
})

clusterTest(
  'a child that a full store cannot complete runs again, and does not fail',
  async (scene) => {
    const [ann] = scene.clients
    const backend = open(scene, ann)
    await backend.addJob(jobOf(), 'parent')
    await start(backend, 'parent')
    for (const id of ['a', 'b']) await backend.addJob({ ...jobOf(), parent: { queueKey: 'bull:q', id: 'parent' } }, id)
    await backend.moveToWaitingChildren('parent', 'parent')
    await exhaustStore(ann)
    assert.equal(await start(backend, 'first'), 'a')
    await assert.rejects(backend.moveToCompleted(named('a'), 1, true, 'first', false), { code: 'quota-exceeded' })
    // As BullMQ's worker does after that error.
    await assert.rejects(backend.moveToFailed(named('a'), 'full', true, 'first', false), { code: -2 })
    await freeStore(ann)
    await backend.moveStalledJobsToWait()
    await scene.simulation.sleep(LOCK_MS)
    assert.deepEqual(await backend.moveStalledJobsToWait(), ['a'])
    assert.equal(await start(backend, 'second'), 'a')
    await backend.moveToCompleted(named('a'), 1, true, 'second', false)
    assert.deepEqual(await backend.getProcessedChildrenValues('parent'), { 'bull:q:a': '1' })
  },
  SMALL_QUOTA,
)

clusterTest(
  'a full store does not lift a rate limit',
  async (scene) => {
    const backend = open(scene, scene.clients[0], { limiter: { max: 1, duration: 60_000 } })
    await backend.addJob(jobOf(), 'a')
    await exhaustStore(scene.clients[0])
    await assert.rejects(start(backend, 'token'), { code: 'quota-exceeded' })
    assert.equal(await backend.getState('a'), 'waiting')
  },
  SMALL_QUOTA,
)

clusterTest('due jobs are promoted before a retry, and while the limiter blocks', async (scene) => {
  const producer = open(scene, scene.clients[0])
  const worker = open(scene, scene.clients[1], { limiter: { max: 2, duration: 60_000 } })
  const addDue = async (id: string): Promise<void> => {
    await producer.addJob({ ...jobOf({ delay: 100 }), timestamp: nowOf(scene) }, id)
    await scene.simulation.sleep(200)
  }
  await producer.addJob(jobOf(), 'retried')
  await start(worker, 'token')
  await addDue('first')
  await worker.retryJob('retried', false, 'token')
  assert.equal(await start(worker, 'token'), 'first')
  await addDue('second')
  assert.equal(await start(worker, 'token'), 0)
  assert.equal(await producer.getState('second'), 'waiting')
})

clusterTest('a replacement for a job that is not delayed changes nothing, and has no event', async (scene) => {
  const [ann] = scene.clients
  const backend = open(scene, ann)
  const job = { ...jobOf({ deduplication: { id: 'once', replace: true } }), deduplicationId: 'once' }
  await backend.addJob(job, 'first')
  const { revision } = await ann.put('other', 'before')
  assert.equal(await backend.addJob(job, 'second'), 'first')
  assert.equal((await ann.put('other', 'after')).revision, revision + 1)
})

clusterTest('metadata is read after the changes that were not awaited', async (scene) => {
  const backend = open(scene, scene.clients[0])
  const [, meta] = await Promise.all([backend.setQueueMeta({ version: '6' }), backend.getQueueMeta()])
  assert.deepEqual(meta, { version: '6' })
})

clusterTest('a stall check from the future does not suspend the others', async (scene) => {
  const [ann] = scene.clients
  const backend = open(scene, ann)
  await backend.addJob(jobOf(), 'a')
  await start(backend, 'token')
  await ann.put('bull:q/bullmq/stall-check', JSON.stringify({ atMs: nowOf(scene) + 3_600_000, validMs: LOCK_MS }))
  await scene.simulation.sleep(2 * LOCK_MS)
  assert.deepEqual(await backend.moveStalledJobsToWait(), ['a'])
})

clusterTest('an addBulk with custom ids completes beside a busy producer', async (scene) => {
  const [bulk, busy] = [open(scene, scene.clients[0]), open(scene, scene.clients[1])]
  const state = { isAdding: true, added: 0 }
  const produce = async (): Promise<void> => {
    while (state.isAdding) await busy.addJob(jobOf(), `job-5-other-${state.added++}`)
  }
  const producing = Promise.all([produce(), produce(), produce()])
  const entries = Array.from({ length: 100 }, (_, i) => ({ job: jobOf(), jobId: `job-${i}` }))
  const ids = await bulk.addJobs(entries).finally(() => (state.isAdding = false))
  await producing
  assert.deepEqual(
    ids,
    entries.map(({ jobId }) => jobId),
  )
  assert.deepEqual(await bulk.getCounts(['waiting']), [100 + state.added])
})

clusterTest('concurrent adds with a duplicate among them complete beside a busy producer', async (scene) => {
  const [burst, busy] = [open(scene, scene.clients[0]), open(scene, scene.clients[1])]
  await burst.addJob(jobOf(), 'weekly')
  const state = { isAdding: true, added: 0 }
  const produce = async (): Promise<void> => {
    while (state.isAdding) await busy.addJob(jobOf(), `other-${state.added++}`)
  }
  const producing = Promise.all([produce(), produce(), produce()])
  const adding = Array.from({ length: 60 }, async (_, i) => burst.addJob(jobOf(), i === 30 ? 'weekly' : ''))
  const ids = await Promise.all(adding).finally(() => (state.isAdding = false))
  await producing
  assert.equal(new Set(ids).size, 60)
  assert.deepEqual(await burst.getCounts(['waiting']), [60 + state.added])
})

clusterTest('a result that is too large fails the job for good, and a large error is truncated', async (scene) => {
  const backend = open(scene, scene.clients[0])
  const large = 'x'.repeat(800_000)
  await backend.addJob(jobOf({ attempts: 3 }), 'a')
  await start(backend, 'token')
  const tooLarge = { name: 'UnrecoverableError', message: /its result is too large/ }
  await assert.rejects(backend.moveToCompleted(named('a'), large, false, 'token', false), tooLarge)
  const stacktrace = JSON.stringify([...Array(9).fill(large), `newest ${large}`])
  await backend.moveToFailed(named('a'), large, false, 'token', false, { stacktrace })
  const job = await backend.getJobData('a')
  assert.match(job?.failedReason ?? '', /^x{16384}…$/)
  assert.match(JSON.parse(job?.stacktrace ?? '').at(-1), /^newest x+…$/)
})

async function addFamily(backend: SkeinBackend, children: number): Promise<void> {
  await backend.addJob(jobOf(), 'parent')
  await start(backend, 'parent')
  const job = { ...jobOf(), parent: { queueKey: 'bull:q', id: 'parent' } }
  await backend.addJobs(Array.from({ length: children }, (_, i) => ({ job, jobId: `child-${100 + i}` })))
}

clusterTest('pages of pending children skip none while others finish', async (scene) => {
  const backend = open(scene, scene.clients[0])
  await addFamily(backend, 9)
  const listed: string[] = []
  let cursor = 0
  do {
    const page = await backend.getDependencies('parent', { unprocessed: { cursor, count: 3 } })
    listed.push(...(page.unprocessed ?? []))
    cursor = page.nextUnprocessedCursor ?? 0
    await backend.moveToCompleted(named(await start(backend, 'token')), 1, true, 'token', false)
  } while (cursor !== 0)
  assert.deepEqual(
    listed,
    Array.from({ length: 9 }, (_, i) => `bull:q:child-${100 + i}`),
  )
})

clusterTest('the removal of a flow says that it is partial if a worker starts a child meanwhile', async (scene) => {
  const worker = open(scene, scene.clients[0], { lockDuration: 60_000 })
  await addFamily(worker, 100)
  await worker.moveToWaitingChildren('parent', 'parent')
  const [, bob] = scene.clients
  let started: string | undefined
  const txn = async (request: TxnRequest): Promise<unknown> => {
    if (request.compare.length > 0) started ??= await start(worker, 'token')
    return bob.txn(request)
  }
  const remover = open(scene, { ...bob, txn: Object.assign(txn, bob.txn) })
  await assert.rejects(remover.remove('parent', true), { code: 'contended', message: /partly removed.*child-100/ })
  await worker.moveToCompleted(named(started ?? ''), 1, true, 'token', false)
  assert.equal(await remover.remove('parent', true), 1)
  assert.deepEqual(await worker.getCounts(['waiting', 'active', 'waiting-children']), [0, 0, 0])
})

clusterTest('the stall checks of an idle worker do not keep an undo from running', async (scene) => {
  const [ann] = scene.clients
  const worker = open(scene, ann)
  await worker.addJob(jobOf(), 'a')
  const { revision } = await ann.put('kept', '')
  await ann.put('mistake', '')
  await worker.moveStalledJobsToWait()
  await ann.undo({ prefix: '', revision })
  assert.equal(await ann.get('mistake'), undefined)
})
