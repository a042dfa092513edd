/** Each job is counted once, by the leader, and the busiest queues keep their rows. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { createJobCounts, type JobCounts } from './job-counts.ts'

const HOUR_MS = 3_600_000
const HOME = groupId(1)

type Stage = { wallMs: number; open(): Promise<JobCounts>; close(jobs: JobCounts): Promise<void> }

function stage(name: string, act: (stage: Stage) => Promise<void>): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const { world } = simulation.process('S1')
    const stage: Stage = {
      wallMs: 500_000 * HOUR_MS,
      async open() {
        const jobs = createJobCounts({ world, directory: 'data', owner: 'a', wallMs: () => stage.wallMs })
        await simulation.sleep(100)
        return jobs
      },
      close: async (jobs) => new Promise((done) => jobs.close(done)),
    }
    await simulation.runAsync(async () => {
      await new Promise<void>((done) => world.disk.makeDirectory('data', () => done()))
      await act(stage)
    })
  })
}

stage('hours before a queue was seen are unknown, and old ones are forgotten, also after a restart', async (it) => {
  const first = await it.open()
  first.add(HOME, [{ queue: 'mails', done: 3, failed: 1, failedAttempts: 1 }])
  it.wallMs += 2 * HOUR_MS
  first.add(HOME, [{ queue: 'mails', done: 4, failed: 0, failedAttempts: 5 }])
  await it.close(first)
  const next = await it.open()
  const [mails] = next.hours()
  assert.deepEqual([mails?.space, mails?.queue, mails?.from, mails?.done.length], [1, 'mails', 500_002 - 167, 168])
  assert.deepEqual(mails?.done.slice(-4), [null, 3, 0, 4])
  assert.deepEqual(mails?.failed.slice(-4), [null, 1, 0, 0])
  assert.deepEqual(mails?.failedAttempts?.slice(-4), [null, 1, 0, 5])
  it.wallMs += 167 * HOUR_MS
  assert.deepEqual(next.hours()[0]?.done.slice(0, 2), [4, 0])
  it.wallMs += HOUR_MS
  assert.deepEqual(new Set(next.hours()[0]?.done), new Set([0]))
})

stage('fifty queues have room, and a busier one takes the place of the least busy', async (it) => {
  const jobs = await it.open()
  for (let i = 0; i < 50; i++) jobs.add(HOME, [{ queue: `q${i}`, done: 10 + i, failed: 0, failedAttempts: 0 }])
  const names = (): readonly string[] => jobs.hours().map(({ queue }) => queue)
  for (let i = 0; i < 10; i++) jobs.add(HOME, [{ queue: 'new', done: 1, failed: 0, failedAttempts: 0 }])
  assert.ok(!names().includes('new'))
  jobs.add(HOME, [{ queue: 'new', done: 1, failed: 0, failedAttempts: 0 }])
  assert.ok(names().includes('new') && !names().includes('q0') && names().length === 50)
  jobs.add(HOME, [{ queue: 'x'.repeat(300), done: 1_000, failed: 0, failedAttempts: 0 }])
  assert.ok(names().every((name) => name.length < 10))
})

stage('queues of deleted spaces are forgotten', async (it) => {
  const jobs = await it.open()
  for (const space of [1, 2, 5]) jobs.add(groupId(space), [{ queue: 'mails', done: 1, failed: 0, failedAttempts: 0 }])
  jobs.keepOnly(new Set([1, 3]))
  assert.deepEqual(
    jobs.hours().map(({ space }) => space),
    [1, 5],
  )
})

stage('the last hour is counted by the minute, also across a restart', async (it) => {
  const first = await it.open()
  first.add(HOME, [{ queue: 'mails', done: 3, failed: 1, failedAttempts: 1 }])
  it.wallMs += 120_000
  first.add(HOME, [{ queue: 'mails', done: 4, failed: 0, failedAttempts: 0 }])
  await it.close(first)
  const next = await it.open()
  const [mails] = next.minutes()
  assert.deepEqual([mails?.from, mails?.done.length], [500_000 * 60 + 2 - 59, 60])
  assert.deepEqual(
    [mails?.done.slice(-4), mails?.failed.slice(-3)],
    [
      [null, 3, 0, 4],
      [1, 0, 0],
    ],
  )
  it.wallMs += HOUR_MS
  assert.deepEqual(new Set(next.minutes()[0]?.done), new Set([0]))
  assert.deepEqual(next.hours()[0]?.done.slice(-2), [7, 0])
})
