/** Maintenance in a cluster whose servers all restart more often than any of its periods. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectClient, type Client } from '../client/index.ts'
import type { ServerOptions } from '../cluster/member/index.ts'
import { createSimCluster, createSimulation, type SimServer, type Simulation } from '../lab/index.ts'
import { filesOf } from '../objects/placement-groups/sim-cluster.testkit.ts'
import { askS3 } from '../objects/placement-groups/sim-s3.testkit.ts'
import { text, utf8 } from '../platform/base/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000

type Stage = {
  readonly simulation: Simulation
  readonly servers: readonly [SimServer, ...SimServer[]]
  readonly client: Client
  /** Kills all running servers, and lets them run for a minute, this many times. */
  readonly redeploy: (times: number) => Promise<void>
}

function restartTest(
  name: string,
  count: number,
  options: Partial<ServerOptions>,
  run: (stage: Stage) => Promise<void>,
): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const cluster = createSimCluster(simulation, count, {
      heartbeatIntervalMs: 200,
      electionTimeoutMs: 2_000,
      ...options,
    })
    const redeploy = async (times: number): Promise<void> => {
      const running = cluster.servers.filter(({ up }) => up)
      for (let round = 0; round < times; round++) {
        for (const server of running) server.crash()
        for (const server of running) server.start()
        await simulation.sleep(MINUTE_MS)
      }
    }
    await simulation.runAsync(
      async () => {
        await simulation.sleep(10_000)
        const client = connectClient(simulation.process('client').world, {
          endpoints: cluster.endpoints,
          timeoutMs: 30_000,
        })
        await run({ simulation, servers: cluster.servers as Stage['servers'], client, redeploy })
        client.close()
      },
      { untilMs: 60 * MINUTE_MS, maxEvents: 5_000_000 },
    )
    assert.deepEqual([cluster.problems, simulation.findings], [[], []])
  })
}

restartTest(
  'a retention compacts on a full store, raises no revision, and ignores a wrong clock',
  1,
  { quotaBytes: 500_000, autoCompaction: { mode: 'periodic', retentionMs: 4 * MINUTE_MS } },
  async ({ servers: [server], client, redeploy }) => {
    const { revision } = await client.put('report', 'first')
    const fill = async (): Promise<void> => {
      for (let i = 0; i < 100; i++) await client.put('report', 'x'.repeat(50_000))
    }
    await assert.rejects(fill, { code: 'quota-exceeded' })
    const newest = server.running?.status().revision
    await redeploy(1)
    server.process.clock.jumpWall(400 * DAY_MS)
    await redeploy(2)
    await client.range({ key: 'report', revision })
    await redeploy(3)
    await assert.rejects(client.range({ key: 'report', revision }), { code: 'compacted' })
    assert.equal(server.running?.status().revision, newest)
  },
)

restartTest(
  'objects, uploads and keys expire, and deleted blobs are freed',
  1,
  { tuning: { files: { inlineBytes: 1_024, dayMs: 72 * MINUTE_MS } } },
  async ({ simulation, servers: [server], client, redeploy }) => {
    await client.buckets.create('photos')
    const key = await client.accessKeys.create()
    const s3 = async (method: string, path: string, body = ''): Promise<string> => {
      const response = await askS3(simulation.process('client'), server.address, key, {
        method,
        path,
        body: utf8(body),
      })
      assert.ok(response.status < 300, `${method} ${path}: ${text(response.body)}`)
      return text(response.body)
    }
    const rule = '<Rule><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule>'
    await s3('PUT', '/photos?lifecycle', `<LifecycleConfiguration>${rule}</LifecycleConfiguration>`)
    await s3('PUT', '/photos/expires', 'small')
    await s3('POST', '/photos/abandoned?uploads')
    await s3('PUT', '/photos/deleted', 'x'.repeat(5_000))
    await s3('DELETE', '/photos/deleted')
    await client.put('session', 'ann', { ttlSeconds: 240 })
    for (const { clock } of [server.process, simulation.process('client')]) clock.jumpWall(8 * DAY_MS)
    const left = async () => ({
      object: (await s3('GET', '/photos?list-type=2')).includes('expires'),
      upload: (await s3('GET', '/photos?uploads')).includes('abandoned'),
      key: (await client.range({ key: 'session' })).count > 0,
      blob: filesOf(server).length > 0,
    })
    await redeploy(2)
    assert.deepEqual(await left(), { object: true, upload: true, key: true, blob: true })
    await redeploy(11)
    assert.deepEqual(await left(), { object: false, upload: false, key: false, blob: false })
  },
)

restartTest(
  'a lost server’s replica is replaced',
  4,
  { replaceAfterMs: 130_000 },
  async ({ servers, client, redeploy }) => {
    await client.spaces.create('orders')
    const holders = async (): Promise<readonly bigint[]> =>
      (await client.spaces.list()).find(({ name }) => name === 'orders')?.replicas.map(({ memberId }) => memberId) ?? []
    const [lost = 0n] = await holders()
    servers.find(({ running }) => running?.memberId === lost)?.crash()
    await redeploy(2)
    assert.ok((await holders()).includes(lost))
    await redeploy(1)
    assert.ok(!(await holders()).includes(lost))
  },
)
