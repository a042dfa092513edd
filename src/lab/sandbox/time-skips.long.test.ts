/** `world.skip`, with an embedded server and with a cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Skein, type Client } from '../../index.ts'
import { lab, type Scene } from './index.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

async function passThreeDays(world: Scene, client: Client): Promise<void> {
  const beganMs = Date.now()
  const seen: string[] = []
  const note = (what: string): void => {
    const elapsedMs = Date.now() - beganMs
    const hours = Math.round(elapsedMs / HOUR_MS)
    // A TTL may share a lease that lasts a little longer.
    if (what !== 'expiry') assert.ok(Math.abs(elapsedMs - hours * HOUR_MS) < 10_000, `${what} after ${elapsedMs} ms`)
    seen.push(what === 'expiry' ? what : `${what} ${hours}`)
  }
  const queue = client.queue<string>('reminders')
  queue.work(
    async (job) => {
      note(job.value)
      if (job.value !== 'slow') return
      await world.sleep(40 * HOUR_MS)
      note(`attempt ${job.attempt} of slow ends`)
    },
    { concurrency: 3 },
  )
  const lock = await client.lock('held')
  await queue.push('slow')
  await queue.push('third day', { delayMs: 60 * HOUR_MS })
  await queue.push('first day', { delayMs: 2 * HOUR_MS })
  await queue.schedules.set('daily', '0 6 * * *', 'tick')
  await client.put('session', 'x', { ttlSeconds: 10 * 3_600 })
  void (async () => {
    for await (const _ of client.watch({ key: 'session', noPut: true })) return note('expiry')
  })()
  setTimeout(() => note('timer'), 20 * HOUR_MS)
  await world.skip(3 * DAY_MS)
  assert.deepEqual(seen, [
    'slow 0',
    'first day 2',
    'tick 6',
    'expiry',
    'timer 20',
    'tick 30',
    'attempt 1 of slow ends 40',
    'tick 54',
    'third day 60',
  ])
  assert.equal(lock.signal.aborted, false)
  assert.equal(await client.tryLock('held'), undefined)
  assert.equal(Math.round(world.nowMs / HOUR_MS), 72)
}

test('three days with an embedded server take few events', async () => {
  const { events } = await lab.simulate(
    async (world) => {
      const server = await Skein.start({ dataDirectory: './data' })
      await passThreeDays(world, server.client)
      await server.stop()
    },
    { seeds: 1, verify: true },
  )
  assert.ok(events < 20_000, `${events} events`)
})

test('a cluster keeps its leader through three days, and a dead client loses its lock', async () => {
  await lab.simulate(
    async (world) => {
      const cluster = await world.cluster(3)
      const { endpoints } = cluster
      const holder = world.process('holder', async () =>
        Skein.connect({ endpoints }).lock('orphan', { ttlSeconds: 3_600 }),
      )
      await world.sleep(1_000)
      holder.crash()
      const term = cluster.leader()?.running?.status().term
      const client = Skein.connect({ endpoints })
      await passThreeDays(world, client)
      assert.equal(cluster.leader()?.running?.status().term, term)
      assert.notEqual(await client.tryLock('orphan'), undefined)
    },
    { seeds: 2 },
  )
})
