/** Embedded servers finish an upgrade once every member has run the new version for long enough. */
import assert from 'node:assert/strict'
import { FLOOR_LEVEL, MAX_SUPPORTED_LEVEL } from '../../../platform/base/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import type { ServerOptions } from '../index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
/** In place of the day. A process saves its count at doubling intervals, so a crash loses up to half. */
const FINISH_MS = MINUTE_MS
const UPGRADED = { beginsAsOlder: true, isEmbedded: true, tuning: { finishAfterMs: FINISH_MS } } as const
const ALONE = { servers: 1, server: UPGRADED, limitMs: HOUR_MS } as const
/** It counts nothing, like the previous release. */
const ROLLED_BACK = { autoFinishUpgrade: false } as const

/** Restarts a server with these options, and returns the cluster's level after `ms`. */
async function run(it: ClusterTest, server: SimServer, ms: number, options: Partial<ServerOptions> = {}) {
  const undo = server.configure?.(() => options)
  server.crash({ keepWrites: true, silent: false })
  server.start()
  undo?.()
  await it.simulation.sleep(ms)
  return server.running?.status().level
}

clusterTest(
  'by default an upgrade is finished after a day',
  { servers: 1, server: { beginsAsOlder: true, isEmbedded: true, electionTimeoutMs: 50_000 }, limitMs: 25 * HOUR_MS },
  async (it) => {
    const { running } = await it.leader()
    await it.simulation.sleep(23.9 * HOUR_MS)
    assert.equal(running?.status().level, FLOOR_LEVEL)
    await it.simulation.sleep(0.3 * HOUR_MS)
    assert.deepEqual([running?.status().level, it.count('upgrade-finished')], [MAX_SUPPORTED_LEVEL, 1])
  },
)

clusterTest('the uptime adds up over restarts, and the downtime does not count', ALONE, async (it) => {
  const server = await it.leader()
  assert.equal(await run(it, server, FINISH_MS / 2), FLOOR_LEVEL)
  server.crash({ silent: false })
  await it.simulation.sleep(10 * FINISH_MS)
  assert.equal(await run(it, server, FINISH_MS / 3), FLOOR_LEVEL)
  for (let start = 0; start < 3; start++) await run(it, server, FINISH_MS / 2)
  assert.equal(server.running?.status().level, MAX_SUPPORTED_LEVEL)
})

clusterTest('a rollback restarts the count', ALONE, async (it) => {
  const server = await it.leader()
  for (let round = 0; round < 4; round++) {
    assert.equal(await run(it, server, 0.9 * FINISH_MS), FLOOR_LEVEL)
    await run(it, server, 1_000, ROLLED_BACK)
  }
})

clusterTest('an operator’s server, and one with `autoFinishUpgrade: false`, never finish', ALONE, async (it) => {
  const server = await it.leader()
  for (const options of [{ isEmbedded: false }, { autoFinishUpgrade: false }])
    assert.equal(await run(it, server, 3 * FINISH_MS, options), FLOOR_LEVEL)
})

clusterTest('a guest keeps the count, adds nothing to it, and counts once it has called `start`', ALONE, async (it) => {
  const server = await it.leader()
  await run(it, server, 0.9 * FINISH_MS)
  assert.equal(await run(it, server, 3 * FINISH_MS, { isGuest: true }), FLOOR_LEVEL)
  assert.equal(await run(it, server, 1_000), FLOOR_LEVEL)
  await run(it, server, 1_000, { isGuest: true })
  server.running?.onStarted()
  await it.until('it has finished', () => server.running?.status().level === MAX_SUPPORTED_LEVEL, 0.9 * FINISH_MS)
})

clusterTest('the count restarts when the last process of the previous release has left', ALONE, async (it) => {
  const server = await it.leader()
  await run(it, server, 0.9 * FINISH_MS)
  const level = () => server.running?.status().level
  for (const leave of [1, 2].map(() => server.running?.onOlderCaller())) {
    await it.simulation.sleep(5 * FINISH_MS)
    assert.equal(level(), FLOOR_LEVEL)
    leave?.()
  }
  await it.simulation.sleep(100)
  assert.equal(await run(it, server, 0.9 * FINISH_MS), FLOOR_LEVEL)
  await it.until('it has finished', () => level() === MAX_SUPPORTED_LEVEL, 2 * FINISH_MS)
})

clusterTest('a member withdraws its consent when such a process connects', { ...ALONE, servers: 3 }, async (it) => {
  const [early, late] = (await it.followers()) as [SimServer, SimServer]
  await run(it, late, 2.5 * FINISH_MS, ROLLED_BACK)
  assert.ok(it.count('upgrade-awaits', { members: late.name }) > 0)
  early.running?.onOlderCaller()
  assert.equal(await run(it, late, 4 * FINISH_MS), FLOOR_LEVEL)
})

clusterTest('a cluster waits for its last member, also while that is down', { ...ALONE, servers: 3 }, async (it) => {
  const [last = assert.fail()] = await it.followers()
  const levels = () => it.cluster.servers.flatMap(({ running }) => running?.status().level ?? [])
  assert.equal(await run(it, last, 2.5 * FINISH_MS, ROLLED_BACK), FLOOR_LEVEL)
  assert.equal(await run(it, last, 0.9 * FINISH_MS), FLOOR_LEVEL)
  last.crash({ silent: false })
  await it.simulation.sleep(4 * FINISH_MS)
  assert.deepEqual(levels(), [FLOOR_LEVEL, FLOOR_LEVEL])
  await run(it, last, 1.5 * FINISH_MS)
  assert.deepEqual(levels(), [MAX_SUPPORTED_LEVEL, MAX_SUPPORTED_LEVEL, MAX_SUPPORTED_LEVEL])
})

clusterTest('a member’s consent ends when it is stopped, or rolled back', { ...ALONE, servers: 3 }, async (it) => {
  const [early, late] = (await it.followers()) as [SimServer, SimServer]
  await run(it, late, 2.5 * FINISH_MS, ROLLED_BACK)
  await run(it, late, 2_000)
  early.crash({ silent: false })
  await it.simulation.sleep(3 * FINISH_MS)
  assert.equal(late.running?.status().level, FLOOR_LEVEL)
  assert.equal(await run(it, early, 8 * FINISH_MS, ROLLED_BACK), FLOOR_LEVEL)
})
