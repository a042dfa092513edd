/** The history has each queue's job counts across leader changes, and each shard's origin. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpGetText, type Client, codecs, connectClient } from '../client/index.ts'
import { createSimCluster, createSimulation, type SimCluster, type Simulation } from '../lab/index.ts'
import {
  EVENT_HISTORY_PATH,
  type EventHistoryResponse,
  latencyBucketsOf,
  type QueueHistory,
} from '../protocol/wire/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'

type Stage = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly client: Client
  ask(also: string): Promise<readonly EventHistoryResponse[]>
}

function stage(name: string, act: (stage: Stage) => Promise<void>): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 7, yieldMacrotask })
    const cluster = createSimCluster(simulation, 3)
    await simulation.runAsync(async () => {
      while (cluster.leader() === undefined || cluster.servers.some(({ up }) => !up)) await simulation.sleep(100)
      const { world } = simulation.process('operator')
      const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 20_000 })
      const ask = async (also: string): Promise<readonly EventHistoryResponse[]> =>
        Promise.all(
          cluster.servers.map(async ({ address }) => {
            const asked = { address, path: `${EVENT_HISTORY_PATH}?also=${also}`, timeoutMs: 5_000, maxBytes: 1_000_000 }
            return JSON.parse((await httpGetText(world, asked)) ?? assert.fail('it answers')) as EventHistoryResponse
          }),
        )
      await act({ simulation, cluster, client, ask })
      client.close()
    })
    assert.deepEqual([cluster.problems, simulation.findings], [[], []])
  })
}

stage('done and failed jobs are counted once, and those that come again are not', async (it) => {
  const { simulation, cluster, client } = it
  const queue = client.queue('mails', codecs.text)
  const doSome = async (): Promise<void> => {
    for (let i = 0; i < 3; i++) {
      await queue.push(`mail ${i}`)
      await (await queue.take()).complete()
    }
    await queue.push('bad', { attempts: 1 })
    await (await queue.take()).fail(new Error('no such address'))
    // This job is retried much later, and the next one is requeued.
    await queue.push('slow', { attempts: 2, backoffMs: 600_000 })
    await (await queue.take()).fail(new Error('busy'))
    await queue.cancel(await queue.push('unwanted'))
  }
  await doSome()
  // Job counts are saved within a minute, and an earlier crash would lose them.
  await simulation.sleep(60_000)
  const first = cluster.leader()
  first?.crash({ keepWrites: true, silent: false })
  while (cluster.leader() === undefined || cluster.leader() === first) await simulation.sleep(100)
  await doSome()
  const idle = client.queue('idle', codecs.text).work(async () => undefined)
  first?.start()
  await simulation.sleep(10_000)
  const queues = (await it.ask('queues')).flatMap((answer) => answer.queues ?? [])
  const sum = (name: string, of: (queue: QueueHistory) => QueueHistory['done']): number =>
    queues
      .filter(({ queue: one }) => one === name)
      .flatMap(of)
      .reduce<number>((all, count) => all + (count ?? 0), 0)
  assert.deepEqual([sum('mails', ({ done }) => done), sum('mails', ({ failed }) => failed)], [6, 2])
  assert.equal(
    sum('mails', ({ failedAttempts = [] }) => failedAttempts),
    4,
  )
  const minutes = queues.flatMap((one) => (one.queue === 'mails' ? (one.minutes?.done ?? []) : []))
  assert.equal(
    minutes.reduce<number>((all, count) => all + (count ?? 0), 0),
    6,
  )
  const live = queues.filter(({ leads }) => leads)
  assert.deepEqual(
    live
      .map(({ queue: name, workers, waitsMs }) => [name, workers, waitsMs])
      .toSorted(([a], [b]) => (String(a) < String(b) ? -1 : 1)),
    [
      ['idle', 1, undefined],
      ['mails', 0, undefined],
    ],
  )
  await idle.stop()
})

stage('the leader reports dead jobs, although a crash has lost their count', async (it) => {
  const { simulation, cluster, client } = it
  const queue = client.queue('mails', codecs.text)
  await queue.push('bad', { attempts: 1 })
  await (await queue.take()).fail(new Error('no such address'))
  // The next leader would count an entry that it has yet to apply.
  await simulation.sleep(1_000)
  const first = cluster.leader()
  first?.crash({ keepWrites: true, silent: false })
  await simulation.sleep(5_000)
  first?.start()
  await simulation.sleep(5_000)
  const queues = (await it.ask('queues')).flatMap((answer) => answer.queues ?? [])
  assert.deepEqual(
    queues.map(({ queue: name, dead, failed }) => [name, dead, failed.some(Boolean)]),
    [['mails', 1, false]],
  )
})

stage('a part of a wide space knows its size, and the cut by which it got its keys', async (it) => {
  const { simulation, client } = it
  await client.spaces.createSharded('users')
  const users = client.space('users', { kind: 'sharded' })
  for (let i = 0; i < 40; i++) await users.put(`${i + 10}/name`, 'x'.repeat(100))
  const begunMs = Date.UTC(2000, 0, 1)
  await client.spaces.split('users', '30/')
  await simulation.sleep(30_000)
  for (const { parts = [], nowMs } of await it.ask('parts')) {
    const [one, other] = parts
    assert.deepEqual(
      [parts.length, one?.space, one?.cut, other?.cut?.from, other?.cut?.why],
      [2, 'users', undefined, one?.part, 'asked'],
    )
    const { atMs = 0 } = other?.cut ?? {}
    assert.ok(atMs > begunMs && atMs <= nowMs)
    for (const { sizeBytes = 0 } of parts) assert.ok(sizeBytes > 1_000)
  }
})

stage('every write is counted in one latency bucket', async (it) => {
  for (let i = 0; i < 25; i++) await it.client.put('key', 'value')
  await it.simulation.sleep(6_000)
  const answers = await it.ask(`days&step=3600000&figures=writes,${latencyBucketsOf('write').join()}`)
  const sumOf = (prefix: string): number =>
    answers
      .flatMap(({ columns = {} }) => Object.entries(columns))
      .flatMap(([name, column = []]) => (name.startsWith(prefix) ? column : []))
      .reduce<number>((all, count) => all + (count ?? 0), 0)
  assert.deepEqual([sumOf('writes'), sumOf('writeBucket')], [25, 25])
  assert.equal(answers[0]?.latencyBoundsMs?.length, latencyBucketsOf('write').length - 1)
})
