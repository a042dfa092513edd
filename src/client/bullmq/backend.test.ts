/** The back end's calls when the cluster rejects some of their writes. `test/compatibility/bullmq/` has BullMQ's classes. */
import assert from 'node:assert/strict'
import type { JobJson, JobsOptions } from 'bullmq'
import { refuse } from '../../platform/base/index.ts'
import type { TxnRequest } from '../../protocol/etcd/index.ts'
import type { Client } from '../index.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'
import type { BackendOptions } from './connection.ts'
import { openBackend, type SkeinBackend } from './index.ts'

const LOCK_MS = 1_000

function open({ simulation }: Scene, client: Client, options: BackendOptions = {}): SkeinBackend {
  const { clock } = simulation.process('application').world
  const host = { applicationMs: () => Math.floor(clock.wallMs()), loadBullmq: () => undefined, connect: () => client }
  const all = { connection: { client }, lockDuration: LOCK_MS, stalledInterval: LOCK_MS, ...options }
  return openBackend(host, 'q', all, { withBlockingConnection: true })
}

const jobOf = (opts: JobsOptions = {}): JobJson => ({ name: 'job', data: '{}', opts, timestamp: 0 }) as JobJson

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
