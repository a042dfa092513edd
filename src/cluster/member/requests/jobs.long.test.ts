/** Server-side job dispatch: across an upgrade, with clock skew, and with idle workers. */
import assert from 'node:assert/strict'
import { MAX_SUPPORTED_LEVEL } from '../../../platform/base/index.ts'
import { codecs, connectClient, type Client } from '../../../client/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

const HOUR = 3_600_000

/** A client with a count of its calls per RPC. */
function clientOf(it: ClusterTest, name: string): { readonly client: Client; readonly calls: Map<string, number> } {
  const calls = new Map<string, number>()
  const client = connectClient(it.simulation.process(name).world, {
    endpoints: it.cluster.servers.map(({ address }) => address),
    onCall: ({ method }) => void calls.set(method, (calls.get(method) ?? 0) + 1),
  })
  return { client, calls }
}

async function atLevel(it: ClusterTest, level: number): Promise<void> {
  await it.until(`the level is ${level}`, () =>
    it.cluster.servers.every((server) => server.running?.status().level === level),
  )
}

/** Completes the next job and returns its value, or undefined if none is ready. */
async function doNext(client: Client): Promise<string | undefined> {
  const job = await client.queue('mails', codecs.text).tryTake()
  await job?.complete()
  return job?.value
}

clusterTest('a leader with a clock an hour ahead neither starts jobs early nor delays them', {}, async (it) => {
  const leader = await it.leader()
  await atLevel(it, MAX_SUPPORTED_LEVEL)
  const { client } = clientOf(it, 'worker')
  const queue = client.queue('mails', codecs.text)
  await it.simulation.sleep(2_000)
  const clockOf = (server: SimServer) => server.process.clock
  clockOf(leader).jumpWall(HOUR)
  await queue.push('later', { delayMs: 3_000 })
  const beganMs = it.simulation.nowMs
  assert.equal(await doNext(client), undefined)
  const job = await queue.take()
  const waitedMs = it.simulation.nowMs - beganMs
  assert.ok(waitedMs >= 2_900 && waitedMs < 3_500, `after ${waitedMs} ms`)
  await job.complete()

  // The next leader continues from the same cluster time.
  const [next] = (await it.followers()) as [SimServer]
  clockOf(leader).jumpWall(-HOUR)
  clockOf(next).jumpWall(-HOUR)
  assert.equal(await it.moveLeader(leader, next), 'ok')
  await it.leader()
  await queue.push('again', { delayMs: 500 })
  const againMs = it.simulation.nowMs
  await (await queue.take()).complete()
  assert.ok(it.simulation.nowMs - againMs < 1_500, `after ${it.simulation.nowMs - againMs} ms`)
  client.close()
})

clusterTest('a job completed while there is no leader is not rerun', {}, async (it) => {
  await it.leader()
  await atLevel(it, MAX_SUPPORTED_LEVEL)
  await it.simulation.sleep(2_000)
  const { client } = clientOf(it, 'worker')
  const queue = client.queue('mails', codecs.text)
  await queue.push('mail', { attempts: 1 })
  const most = it.cluster.servers.slice(1)
  const failed: string[] = []
  let begun = 0
  const worker = queue.work(
    async () => {
      begun++
      for (const server of most) server.crash()
    },
    {
      ttlSeconds: 60,
      onError(_error, id) {
        if (id !== undefined) failed.push(id)
      },
    },
  )
  await it.until('the job is begun', () => begun === 1)
  await it.simulation.sleep(10_000)
  for (const server of most) server.start()
  await it.leader()
  await it.simulation.sleep(10_000)
  assert.deepEqual([begun, failed], [1, []])
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 0 })
  await worker.stop()
  client.close()
})

clusterTest('a job wakes one of many idle workers', {}, async (it) => {
  await it.leader()
  await atLevel(it, MAX_SUPPORTED_LEVEL)
  await it.simulation.sleep(2_000)
  const workers = Array.from({ length: 10 }, (_, i) => clientOf(it, `worker ${i}`))
  let done = 0
  for (const { client } of workers) client.queue('mails', codecs.text).work(async () => void done++)
  const { client } = clientOf(it, 'pusher')
  await it.simulation.sleep(3_000)
  const asked = (): number => workers.reduce((sum, { calls }) => sum + (calls.get('v1.Store/Do') ?? 0), 0)
  const before = asked()
  for (let i = 0; i < 20; i++) {
    await client.queue('mails', codecs.text).push(`mail ${i}`)
    await it.simulation.sleep(30)
    assert.equal(done, i + 1, 'the job is begun at once')
    await it.simulation.sleep(70)
  }
  assert.ok(asked() - before <= 3 * 20, `${asked() - before} questions for 20 jobs`)
  for (const worker of workers) worker.client.close()
  client.close()
})

clusterTest('a paused queue hands out nothing', {}, async (it) => {
  await it.leader()
  await atLevel(it, MAX_SUPPORTED_LEVEL)
  await it.simulation.sleep(2_000)
  const [ann, bob] = [clientOf(it, 'ann'), clientOf(it, 'bob')]
  const queue = ann.client.queue('mails', codecs.text)
  for (const value of ['a', 'b', 'c', 'd', 'e', 'f']) await queue.push(value)
  await queue.push('later', { delayMs: 1_000 })
  assert.equal(await doNext(bob.client), 'a')
  await queue.pause()
  assert.equal(await doNext(bob.client), undefined)
  let isTaken = false
  const waiting = bob.client
    .queue('mails', codecs.text)
    .take()
    .then((job) => {
      isTaken = true
      return job
    })
  await it.simulation.sleep(5_000)
  await queue.push('g')
  const callsMade = (): number => [...bob.calls.values()].reduce((sum, count) => sum + count, 0)
  const before = callsMade()
  await it.simulation.sleep(10_000)
  assert.equal(isTaken, false)
  assert.ok(callsMade() - before <= 5, `${callsMade() - before} calls while nothing could be had`)
  const resumedMs = it.simulation.nowMs
  await queue.resume()
  const job = await waiting
  assert.equal(job.value, 'b')
  assert.ok(it.simulation.nowMs - resumedMs < 1_500)
  await job.complete()
  const rest = new Set<string>()
  for (let next = await doNext(bob.client); next !== undefined; next = await doNext(bob.client)) rest.add(next)
  assert.deepEqual(rest, new Set(['c', 'd', 'e', 'f', 'g', 'later']))
  ann.client.close()
  bob.client.close()
})
