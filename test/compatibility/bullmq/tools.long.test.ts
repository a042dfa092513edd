/** Skein's own calls and commands on a queue of the BullMQ back end. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, test, type TestContext } from 'node:test'
import * as bullmq from 'bullmq'
import { startRedis } from '../../../bench/redis.ts'
import { createSkeinBackend } from '../../../src/bullmq.ts'
import { skein, temporaryDirectory, untilTrue } from '../../../src/cli/cli.testkit.ts'
import { Skein, type Client } from '../../../src/index.ts'
import { ALARM_TYPE } from '../../../src/protocol/etcd/index.ts'
import { startCluster, until, type TestCluster } from '../../support/cluster.testkit.ts'
import { missing } from '../etcd/etcd.testkit.ts'

const HOUR_MS = 3_600_000
const { Queue, Worker, FlowProducer } = bullmq.withBackend(createSkeinBackend)

let cluster: TestCluster
let client: Client
before(async () => {
  cluster = await startCluster(1)
  client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
})
after(async () => {
  client.close()
  await cluster.close()
})

const run = async (...words: readonly string[]) => skein([...words, '--endpoints', cluster.endpoints.join(',')])

function closing<T extends { close(): Promise<unknown> }>(context: TestContext, part: T): T {
  context.after(async () => part.close())
  return part
}

test('native changes are refused, and the flow still completes', async (context) => {
  const connection = { client }
  const { revision } = await client.put('other', 'before')
  const child = { name: 'resize', queueName: 'parts', data: { width: 7 }, opts: { jobId: 'child' } }
  const flows = closing(context, new FlowProducer({ connection }))
  const { job: parent } = await flows.add({ name: 'album', queueName: 'wholes', children: [child] })
  await client.put('other', 'after')

  const native = client.queue('bull:parts')
  const refusal = (hint: RegExp) => ({ code: 'unimplemented', message: /belongs to BullMQ/, hint })
  await assert.rejects(native.cancel('child'), refusal(/job\.remove/))
  await assert.rejects(native.purge(), refusal(/queue\.drain/))
  await assert.rejects(native.configure({ keepDead: '1h' }), refusal(/removeOnFail/))
  for (const prefix of ['', 'bull:parts/jobs/', 'bull:wholes/'])
    await assert.rejects(client.undo({ prefix, revision }), refusal(/job\.retry/), prefix)
  assert.equal((await client.undo({ key: 'other', revision })).reverted, 1)
  assert.match((await run('queue', 'jobs', 'bull:parts')).stdout, /child +waiting.* resize \{"width":7\}/)

  const worker = closing(context, new Worker('parts', null, { connection }))
  const first = await worker.getNextJob('token')
  await first.moveToFailed(new Error('broken'), 'token', false)
  await assert.rejects(native.dead.retry('child'), refusal(/job\.retry/))
  await assert.rejects(native.dead.delete('child'), refusal(/queue\.clean/))
  await first.retry()
  await (await worker.getNextJob('token')).moveToCompleted('done', 'token', false)
  assert.equal(await parent.getState(), 'waiting')
})

test('a worker completes the waiting, delayed and active jobs and the flow of a restored space', async (context) => {
  const directory = temporaryDirectory()
  context.after(async () => directory.remove())
  await client.spaces.create('saved')
  const saved = { connection: { client: client.space('saved') } }
  const original = closing(context, new Queue('mails', saved))
  const options = { ...saved, lockDuration: 5_000, skipLockRenewal: true, skipStalledCheck: true }
  const manual = closing(context, new Worker('mails', null, options))
  for (const name of ['completed', 'active', 'waiting']) await original.add(name, {})
  const delayed = await original.add('delayed', {}, { delay: HOUR_MS })
  const flow = { name: 'parent', queueName: 'mails', children: [{ name: 'child', queueName: 'mails' }] }
  await closing(context, new FlowProducer(saved)).add(flow)
  await (await manual.getNextJob('token')).moveToCompleted('sent', 'token', false)
  assert.equal((await manual.getNextJob('token')).name, 'active')

  const file = join(directory.path, 'saved.skein')
  assert.equal((await run('backup', 'create', file, '--space', 'saved')).code, 0)
  assert.equal((await run('restore', file, '--space', 'restored')).code, 0)
  assert.match((await run('queue', 'resume', '--restored')).stdout, /resumed "\S*mails" in restored/)

  const restored = { connection: { client: client.space('restored') } }
  const queue = closing(context, new Queue('mails', restored))
  const ran: string[] = []
  closing(context, new Worker('mails', async ({ name }) => ran.push(name), { ...restored, stalledInterval: 500 }))
  await queue.add('new', {})
  await untilTrue('all but the delayed job are complete', async () => (await queue.getCompletedCount()) === 6)
  assert.deepEqual(ran.toSorted(), ['active', 'child', 'new', 'parent', 'waiting'])
  assert.ok(ran.indexOf('child') < ran.indexOf('parent'))
  await (await queue.getJob(delayed.id ?? ''))?.promote()
  await untilTrue('the delayed job has run', () => ran.includes('delayed'))
})

test("a job's last failure shows with its stack, while it waits for a retry and once it is dead", async (context) => {
  const connection = { client }
  const queue = closing(context, new Queue('flaky', { connection }))
  const job = await queue.add('send', {}, { jobId: 'mail', attempts: 2, backoff: HOUR_MS })
  const worker = closing(context, new Worker('flaky', null, { connection }))
  const fail = async (message: string): Promise<unknown> =>
    (await worker.getNextJob('token')).moveToFailed(new Error(message), 'token', false)
  const show = async (...words: string[]): Promise<string> =>
    (await run('queue', 'show', 'bull:flaky', ...words)).stdout
  assert.equal(await show('mail'), 'mail is waiting\n')

  await fail('first')
  assert.match(await show('mail'), /^mail is delayed\n\nmail failed in attempt 1:\n {2}Error: first\n +at fail /)
  assert.match((await run('queue', 'jobs', 'bull:flaky')).stdout, /mail +delayed.* first/)
  assert.match(await show(), /mail failed in attempt 1:\n {2}Error: first\n +at fail /)
  await job.promote()
  await fail(`second ${'x'.repeat(20_000)}`)
  assert.match(await show('mail'), /^mail is dead\n\nmail failed in attempt 2:\n {2}Error: second x{900,}\n +at fail /)
  const failedMs: unknown[] = []
  for await (const { failure } of client.queue('bull:flaky').list({ state: 'dead' })) failedMs.push(failure?.failedMs)
  assert.deepEqual(failedMs, [(await queue.getJob('mail'))?.finishedOn ?? assert.fail('the job has not finished')])
  assert.match(await show(), /mail failed in attempt 2:/)
})

test('a new worker drains a queue in a full store, past a job that fails', async (context) => {
  const queue = closing(context, new Queue('full', { connection: { client } }))
  await queue.addBulk(['fails', 'first', 'second'].map((name) => ({ name, data: {}, opts: { removeOnComplete: 10 } })))
  await client.maintenance.raise({ memberId: 1n, alarm: ALARM_TYPE.nospace })
  context.after(async () => client.maintenance.disarm())
  const completed: string[] = []
  const handle = async ({ name }: bullmq.Job): Promise<void> => assert.notEqual(name, 'fails')
  const worker = closing(context, new Worker('full', handle, { connection: { endpoints: cluster.endpoints } }))
  worker.on('completed', ({ name }) => completed.push(name)).on('error', () => undefined)
  await until(() => completed.length === 2)
  const counts = await queue.getJobCounts('waiting', 'active', 'completed', 'failed')
  assert.deepEqual(counts, { waiting: 0, active: 0, completed: 0, failed: 1 })
})

test('a native job keeps its own failure, even if its value is a failed BullMQ job', async (context) => {
  const queue = client.queue('team:copies')
  const copy = {
    name: 'send',
    opts: {},
    timestamp: 1,
    failedReason: 'theirs',
    stacktrace: '["theirs"]',
    attemptsMade: 7,
  }
  const id = await queue.push(JSON.stringify(copy), { attempts: 1 })
  const worker = queue.work(() => assert.fail('ours'))
  context.after(async () => worker.stop())
  await untilTrue('the job is dead', async () => (await queue.counts()).dead === 1)
  assert.match((await run('queue', 'show', 'team:copies', id)).stdout, /failed in attempt 1[^]*ours/)
})

test('a native queue may have a colon in its name', async () => {
  const queue = client.queue('team:mails')
  const id = await queue.push('hello')
  const { revision } = await client.put('other', 'pushed')
  assert.equal(await queue.cancel(id), true)
  await client.undo({ prefix: 'team:mails/', revision })
  assert.equal(await queue.purge(), 1)
})

test('import --backend moves jobs with their options', { skip: missing('redis-server') }, async (context) => {
  const redis = await startRedis()
  const source = new bullmq.Queue('mails', { connection: { host: '127.0.0.1', port: redis.port } })
  context.after(async () => {
    await source.close()
    await redis.stop()
  })
  const target = closing(context, new Queue('mails', { connection: { client } }))
  await target.add('early', {})
  await source.add('renamed', {})
  const backoff = { type: 'custom', delay: 5 }
  const jobs = [
    await source.add('low', { n: 1 }, { priority: 2_000, attempts: 3, backoff, keepLogs: 4 }),
    await source.add('high', [2], { priority: 20, removeOnComplete: { count: 5 } }),
    await source.add('later', 'text', { delay: HOUR_MS, deduplication: { id: 'throttled', ttl: HOUR_MS } }),
    await source.add('once', {}, { jobId: 'a/b', deduplication: { id: 'once' } }),
  ]
  await jobs[0]?.updateProgress({ step: 2 })
  const factsIn = async (queue: Pick<bullmq.Queue, 'getJob'>) =>
    Promise.all(
      jobs.map(async ({ id = '' }) => {
        const job = await queue.getJob(id)
        const { name, opts, timestamp, delay, priority, progress } = job ?? {}
        return [name, job?.data as unknown, opts, timestamp, delay, priority, progress, await job?.getState()]
      }),
    )
  const expected = await factsIn(source)

  const words = ['import', 'bullmq', 'mails', '--backend', '--url', `redis://127.0.0.1:${redis.port}`]
  assert.match((await run(...words, '--dry-run')).stdout, /^5 jobs would be moved/)
  assert.equal(await target.count(), 1)
  const { code, stdout, stderr } = await run(...words)
  assert.deepEqual([code, stdout], [0, '5 jobs moved\n'], stderr)
  assert.match(stderr, /job "1" has the id "6" in Skein/)
  assert.equal(await source.count(), 0)
  assert.deepEqual(await factsIn(target), expected)
  assert.equal((await target.add('again', {}, { deduplication: { id: 'once' } })).id, 'a/b')
  assert.equal((await target.add('again', {}, { deduplication: { id: 'throttled' } })).id, '4')

  const worker = closing(context, new Worker('mails', null, { connection: { client } }))
  for (const name of ['early', 'renamed', 'once', 'high', 'low'])
    assert.equal((await worker.getNextJob('token')).name, name)
})
