/**
 * Runs BullMQ jobs and flows on three server processes while leaders and workers are killed. Checks that no acknowledged
 * job is lost, that none completes twice, and that every parent starts after its children have completed.
 *
 *   node dist/test/chaos/bullmq-kills.js [JOBS] [FLOWS]
 */
import assert from 'node:assert/strict'
import { fork, type ChildProcess } from 'node:child_process'
import { withBackend } from 'bullmq'
import { createSkeinBackend } from '../../src/bullmq.ts'
import { Skein } from '../../src/client.ts'
import { pause, serverProcesses, type ServerProcesses } from '../support/processes.testkit.ts'

const { Queue, QueueEvents, Worker, FlowProducer } = withBackend(createSkeinBackend)
const NAME = 'kills'
const WORKERS = 3
const PRODUCERS = 20
const CHILDREN = 5
const KILL_INTERVAL_MS = 3_000
/** The run fails if no job completes for this long. */
const PATIENCE_MS = 120_000

function work(endpoints: readonly string[]): void {
  const options = {
    connection: { endpoints },
    concurrency: 10,
    lockDuration: 5_000,
    stalledInterval: 2_000,
    maxStalledCount: 1_000,
  }
  // Errors are expected during failovers.
  new Worker(NAME, async () => pause(Math.random() * 20), options).on('error', () => undefined)
  process.on('disconnect', () => process.exit())
}

/** Repeats an idempotent call until the cluster acknowledges it. */
async function acknowledged<T>(call: () => Promise<T>): Promise<T> {
  for (const untilMs = Date.now() + PATIENCE_MS; ; await pause(100))
    try {
      return await call()
    } catch (error) {
      if (Date.now() > untilMs) throw error
    }
}

async function killLeader(servers: ServerProcesses): Promise<void> {
  for (const [i, endpoint] of servers.endpoints.entries()) {
    const client = Skein.connect({ endpoints: [endpoint] })
    const { header, leader } = await acknowledged(async () => client.status(endpoint)).finally(() => client.close())
    if (header?.memberId !== leader) continue
    await servers.kill(i)
    servers.start(i)
    return servers.healthy(i)
  }
}

async function check(servers: ServerProcesses, jobs: number, flows: number): Promise<void> {
  const connection = { endpoints: servers.endpoints }
  const [queue, producer] = [new Queue(NAME, { connection }), new FlowProducer({ connection })]
  const events = new QueueEvents(NAME, { connection, lastEventId: '0' }).on('error', () => undefined)
  const childrenOf = (parent: string): string[] => Array.from({ length: CHILDREN }, (_, i) => `${parent}-${i}`)
  const completed = new Set<string>()
  const problems: string[] = []
  let progressMs = Date.now()
  events.on('completed', ({ jobId }) => {
    if (completed.has(jobId)) problems.push(`${jobId} completed twice`)
    completed.add(jobId)
    progressMs = Date.now()
  })
  events.on('active', ({ jobId }) => {
    const isEarly = /^flow\d+$/.test(jobId) && !childrenOf(jobId).every((child) => completed.has(child))
    if (isEarly) problems.push(`${jobId} started before its children`)
  })
  const node = (jobId: string) => ({ name: 'node', queueName: NAME, opts: { jobId } })
  const add = async (i: number): Promise<unknown> => {
    if (i % Math.floor(jobs / flows) === 0 && i / Math.floor(jobs / flows) < flows)
      await producer.add({ ...node(`flow${i}`), children: childrenOf(`flow${i}`).map(node) })
    return queue.add('job', { i }, { jobId: `job${i}` })
  }
  const startWorker = (): ChildProcess => fork(process.argv[1] as string, ['work', ...servers.endpoints])
  const workers = Array.from({ length: WORKERS }, startWorker)
  const total = jobs + flows * (1 + CHILDREN)
  let [next, kills] = [0, 0]
  const produce = async (): Promise<void> => {
    for (let i = next++; i < jobs; i = next++) await acknowledged(async () => add(i))
  }
  const disturb = async (): Promise<void> => {
    for (await pause(KILL_INTERVAL_MS); completed.size < total; await pause(KILL_INTERVAL_MS)) {
      assert.ok(Date.now() - progressMs < PATIENCE_MS, `${total - completed.size} jobs are lost`)
      workers.shift()?.kill('SIGKILL')
      workers.push(startWorker())
      if (kills++ % 2 === 0) await killLeader(servers)
    }
  }
  try {
    await Promise.all([disturb(), ...Array.from({ length: PRODUCERS }, produce)])
    assert.deepEqual(problems, [])
    assert.deepEqual([await queue.getCompletedCount(), await queue.count()], [total, 0])
    const leaders = servers.lives.reduce((sum, starts) => sum + starts - 1, 0)
    assert.ok(leaders > 0, 'no leader was killed: run more jobs')
    console.log(`${total} jobs completed once each, while ${kills} workers and ${leaders} leaders were killed`)
  } finally {
    for (const worker of workers) worker.kill('SIGKILL')
    await Promise.all([queue.close(), producer.close(), events.close()])
  }
}

const [first = '10000', ...rest] = process.argv.slice(2)
if (first === 'work') work(rest)
else {
  const servers = await serverProcesses(3)
  try {
    await servers.startAll()
    await check(servers, Number(first), Number(rest[0] ?? 100))
  } finally {
    await servers.close()
  }
}
