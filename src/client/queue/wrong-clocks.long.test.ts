/** No single wrong clock, of a client or a server, makes a job run early, stops a schedule or deletes a dead job. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimCluster, createSimulation } from '../../lab/index.ts'
import { examineClusterTime } from '../../ops/health/clock-skew.ts'
import { parseMetrics } from '../../ops/health/prometheus.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { httpGetText } from '../http-get.ts'
import { connectClient, type Client, type JobQueue } from '../index.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS

function setUp(servers: number) {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, servers)
  const clients: Client[] = []
  const connect = (aheadMs = 0, endpoints = cluster.endpoints): Client => {
    const process = simulation.process(`client-${clients.length}`)
    process.clock.jumpWall(aheadMs)
    clients.push(connectClient({ ...process.world, warn: () => undefined }, { endpoints }))
    return clients.at(-1) as Client
  }
  return { simulation, cluster, connect, clients, sleep: async (ms: number) => simulation.sleep(ms) }
}

function clockTest(name: string, servers: number, run: (scene: ReturnType<typeof setUp>) => Promise<void>): void {
  test(name, async () => {
    const scene = setUp(servers)
    await scene.simulation.runAsync(async () => {
      await scene.sleep(3_000)
      await run(scene)
      for (const client of scene.clients) client.close()
    })
  })
}

/** Every way to delay a job by a minute, each as the first call of a new client. */
const DELAYS: Record<string, (client: Client, queue: JobQueue<string>) => Promise<unknown>> = {
  push: async (_, queue) => queue.push('push', { delayMs: MINUTE_MS }),
  pushMany: async (_, queue) => queue.pushMany(['pushMany'], { delayMs: MINUTE_MS }),
  txn: async (client, queue) => client.writeMany([queue.op.push('txn', { delayMs: MINUTE_MS })]),
  async nested(client, queue) {
    const push = client.txn().do(queue.op.push('nested', { delayMs: MINUTE_MS }))
    const { results } = await client.txn().do(push.nested()).commit()
    assert.equal((await queue.get(results[0]?.results[0] ?? ''))?.state, 'delayed')
  },
  async takeWith(client, queue) {
    const push = queue.op.push('takeWith', { delayMs: MINUTE_MS })
    await client.rateLimiter('limit', { limit: 9, windowMs: 1_000 }).takeWith('ann', [push])
  },
}

for (const aheadMs of [-2 * HOUR_MS, 2 * HOUR_MS])
  clockTest(`delays hold for clients that are ${aheadMs} ms ahead and know one such server`, 3, async (scene) => {
    const { cluster, connect, sleep } = scene
    cluster.servers[0]?.process.clock.jumpWall(aheadMs)
    await sleep(15_000)
    const wrong = (): Client => connect(aheadMs, cluster.endpoints.slice(0, 1))
    const right = connect().queue<string>('jobs')
    await right.push('fail', { backoffMs: MINUTE_MS })
    await (await wrong().queue('jobs').take()).fail(new Error('later'))
    await right.push('requeue')
    await (await wrong().queue('jobs').take()).requeue({ delayMs: MINUTE_MS })
    for (const delay of Object.values(DELAYS)) {
      const client = wrong()
      await delay(client, client.queue('jobs'))
    }
    const ran: string[] = []
    right.work(async ({ value }) => void ran.push(value))
    await sleep(55_000)
    assert.deepEqual([...ran], [])
    await sleep(10_000)
    assert.deepEqual(ran.toSorted(), ['fail', 'requeue', ...Object.keys(DELAYS)].toSorted())
  })

clockTest('a worker with a fast clock fires no future tick after an outage', 1, async (scene) => {
  const { cluster, connect, sleep } = scene
  const reports = connect().queue('reports')
  await reports.schedules.set('report', { everyMs: 20_000 }, 'report')
  let runs = 0
  connect(2 * HOUR_MS)
    .queue('reports')
    .work(async () => void runs++, { onError: () => undefined })
  for (let round = 0; round < 4; round++) {
    await sleep(33_000)
    const resume = cluster.servers[0]?.process.pause()
    await sleep(4_000)
    resume?.()
  }
  const before = runs
  await sleep(MINUTE_MS)
  assert.ok(runs - before >= 3, `${runs - before} ticks in a minute`)
})

clockTest('cluster time that is a month ahead keeps dead jobs, delays and ticks', 1, async (scene) => {
  const { cluster, connect, sleep } = scene
  const [server] = cluster.servers
  assert.ok(server !== undefined)
  const running = connect().queue<string>('mails')
  await running.configure({ keepDead: '14d' })
  server.process.clock.jumpWall(30 * DAY_MS)
  await running.tryTake()
  await sleep(2_000)
  server.process.clock.jumpWall(-30 * DAY_MS)
  await sleep(MINUTE_MS)

  const ran: string[] = []
  const client = connect()
  const mails = client.queue<string>('mails')
  const handle = async ({ value }: { value: string }): Promise<void> => {
    if (value === 'dies') throw new Error('the mail server is down')
    ran.push(value)
  }
  running.work(handle, { onError: () => undefined })
  const id = await mails.push('dies', { attempts: 1 })
  await mails.push('delayed', { delayMs: MINUTE_MS })
  await mails.push('dated', { at: new Date(server.process.world.clock.wallMs() + MINUTE_MS) })
  await mails.schedules.set('tick', { everyMs: MINUTE_MS }, 'tick')
  await sleep(55_000)
  assert.deepEqual(
    ran.filter((value) => value !== 'tick'),
    [],
  )
  await sleep(10_000)
  assert.deepEqual(ran.toSorted(), ['dated', 'tick'])
  await sleep(MINUTE_MS)
  assert.deepEqual(ran.toSorted(), ['dated', 'delayed', 'tick', 'tick'])
  assert.equal((await mails.get(id))?.state, 'dead')

  const request = { address: server.address, path: '/metrics', timeoutMs: 1_000, maxBytes: 1e7 }
  const metrics = await httpGetText(scene.simulation.process('doctor').world, request)
  const [finding] = examineClusterTime([parseMetrics(metrics ?? '')])
  assert.match(finding?.what ?? '', /^Cluster time is 30\.0 days ahead/)
})

clockTest('a space whose cluster time is right does not inherit the lead of default', 1, async (scene) => {
  const { cluster, connect, sleep } = scene
  const [client, clock] = [connect(), cluster.servers[0]?.process.clock]
  clock?.jumpWall(30 * DAY_MS)
  await client.queue('any').tryTake()
  clock?.jumpWall(-30 * DAY_MS)
  await client.spaces.create('mails')
  const mails = client.space('mails').queue('mails')
  for (let poll = 0; poll < 2; poll++) {
    await mails.push('later', { delayMs: 1_000 })
    await sleep(15_000)
    await ((await mails.tryTake()) ?? assert.fail(`the job ${poll} is not due`)).complete()
  }
})
