/** What a worker of 0.6.0 does with the job options of 0.7.0, as docs/releases/mixed-versions.md describes it. */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { codecs, Skein, type JobQueue } from '../../../src/index.ts'
import { startCluster } from '../../support/cluster.testkit.ts'
import { pause } from '../../support/processes.testkit.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'

const { commit } = RELEASES.find(({ version }) => version === '0.6.0') ?? assert.fail()
const HOUR_MS = 3_600_000

type Queues = { readonly current: JobQueue<string>; readonly older: JobQueue<string> }

async function until(isSo: () => Promise<boolean>): Promise<void> {
  while (!(await isSo())) await pause(20)
}

async function drain(queue: JobQueue<string>): Promise<readonly string[]> {
  const values: string[] = []
  for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
    values.push(job.value)
    await job.complete()
  }
  return values
}

const CASES: Readonly<Record<string, (queues: Queues) => Promise<void>>> = {
  async 'follows wide priorities and front, also after a retry'({ current, older }) {
    for (const priority of [-1_000, 0, 9, 1_000]) await current.push(String(priority), { priority })
    await current.push('front', { front: true })
    const id = await current.push('retried', { priority: 2_000, backoffMs: HOUR_MS })
    await (await older.take()).fail('no')
    assert.equal(await current.promote(id), true)
    assert.deepEqual(await drain(older), ['retried', '1000', '9', 'front', '0', '-1000'])
  },

  async 'leaves a failed job at the front'({ current, older }) {
    for (const [worker, order] of [
      [older, ['front', 'plain']],
      [current, ['plain', 'front']],
    ] as const) {
      await current.push('plain')
      const id = await current.push('front', { front: true, backoffMs: HOUR_MS })
      await (await worker.take()).fail('no')
      await current.promote(id)
      assert.deepEqual(await drain(older), order)
    }
  },

  async 'ignores maxBackoffMs and jitter, and keeps them for other workers'({ current, older }) {
    const id = await current.push('x', { backoffMs: 10 * HOUR_MS, maxBackoffMs: HOUR_MS, jitter: 0.5 })
    const backoffOf = async (worker: JobQueue<string>): Promise<number> => {
      await (await worker.take()).fail('no')
      const job = await current.get(id)
      assert.ok(job?.state === 'delayed' && job.atMs !== undefined && job.failure !== undefined)
      await current.promote(id)
      return Math.round(job.atMs - job.failure.failedMs)
    }
    assert.equal(await backoffOf(older), 10 * HOUR_MS)
    const cappedMs = await backoffOf(current)
    assert.ok(cappedMs >= HOUR_MS / 2 && cappedMs <= HOUR_MS, `${cappedMs} ms`)
  },

  async 'gets and keeps the value of setValue'({ current, older }) {
    await current.configure({ batched: true })
    const id = await current.push('old')
    const job = await current.take()
    await job.setValue('new')
    await job.requeue()
    await (await older.take()).fail('no')
    await current.promote(id)
    assert.deepEqual(await drain(older), ['new'])
  },

  async 'gets a replacement with fresh attempts, and is not replaced while it holds the job'({ current, older }) {
    await current.push('old', { id: 'a', backoffMs: HOUR_MS })
    const first = await older.take()
    await assert.rejects(current.push('early', { id: 'a', replace: true }), { code: 'already-exists' })
    await first.fail('no')
    await current.push('new', { id: 'a', replace: true })
    const second = await older.take()
    assert.deepEqual([second.value, second.attempt], ['new', 1])
    await second.complete()
    assert.deepEqual(await current.counts(), { waiting: 0, active: 0, delayed: 0, dead: 0 })
  },

  async 'lets its dead jobs expire by keepDead, and keeps that setting'({ current, older }) {
    await current.push('x', { attempts: 1 })
    await (await older.take()).fail('no')
    assert.equal((await current.counts()).dead, 1)
    await current.configure({ keepDead: '1s' })
    await older.configure({ keepDone: '1h' })
    const worker = older.work(async () => undefined)
    await until(async () => (await current.counts()).dead === 0)
    await worker.stop()
  },

  async 'fires no stored schedule, but runs its jobs, and cannot purge it'({ current, older }) {
    const values: string[] = []
    const worker = older.work(async ({ value }) => void values.push(value))
    await current.schedules.set('a', { everyMs: 1_000 }, 'tick')
    const before = (await current.schedules.get('a')) ?? assert.fail()
    await current.push('later', { at: new Date(before.nextMs + 1_000) })
    await until(async () => values.length > 0)
    await worker.stop()
    await older.purge()
    assert.deepEqual([values, await current.schedules.get('a')], [['later'], before])

    await current.pause()
    const scheduler = current.work(async () => assert.fail('the queue is paused'))
    await until(async () => (await current.size()) > 0)
    await scheduler.stop()
    await current.resume()
    assert.deepEqual(await drain(older), ['tick'])
  },
}

test('a worker of 0.6.0', { skip: missing(commit) }, async (t) => {
  const url = pathToFileURL(join(dirname(buildOlder(commit)), '..', 'index.js')).href
  const library = (await import(url)) as { readonly Skein: typeof Skein }
  const cluster = await startCluster(1)
  const options = { endpoints: cluster.endpoints, timeoutMs: 60_000 }
  const [current, older] = [Skein.connect(options), library.Skein.connect(options)]
  t.after(async () => {
    for (const client of [current, older]) client.close()
    await cluster.close()
  })
  for (const [i, [name, run]] of Object.entries(CASES).entries())
    await t.test(name, async () =>
      run({ current: current.queue(`q${i}`, codecs.text), older: older.queue(`q${i}`, codecs.text) }),
    )
})
