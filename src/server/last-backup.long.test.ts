/** Every server reports the last backup time, even without a replica of the space that records it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectClient, connectObjectBackup } from '../client/index.ts'
import { httpGet } from '../lab/http-get.ts'
import { createSimCluster, createSimulation } from '../lab/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'

const METRIC = /^skein_backup_last_success_timestamp_seconds (\S+)$/m
const WITHOUT_INSTANT = /^skein_backup_last_without_instant (\S+)$/m

test('all servers report the last backup time, even in a cluster without objects', async () => {
  const simulation = createSimulation({ seed: 41, yieldMacrotask })
  const cluster = createSimCluster(simulation, 5)
  await simulation.runAsync(async () => {
    while (cluster.leader() === undefined || cluster.servers.some(({ up }) => !up)) await simulation.sleep(100)
    const { world } = simulation.process('operator')
    const told = (metric = METRIC): Promise<readonly number[]> =>
      Promise.all(
        cluster.servers.map(async ({ address }) => {
          const text = await new Promise<string>((hear) =>
            httpGet(world, address, '/metrics', (reply) => hear(reply?.body ?? assert.fail('it answers'))),
          )
          return Number(metric.exec(text)?.[1] ?? 0)
        }),
      )
    /** Waits until all servers report a time after `before`, and returns those times. */
    const toldAfter = async (before: number): Promise<readonly number[]> => {
      const endMs = simulation.nowMs + 120_000
      for (;;) {
        const times = await told()
        if (times.every((time) => time > before)) return times
        assert.ok(simulation.nowMs < endMs, `after two minutes they tell ${times.join()}`)
        await simulation.sleep(1_000)
      }
    }
    await simulation.sleep(20_000)
    assert.deepEqual(await told(), [0, 0, 0, 0, 0], 'nobody has made a backup')

    const calls = connectObjectBackup(world, { endpoints: cluster.endpoints, timeoutMs: 20_000 })
    await calls.noteBackup({ lacksInstant: true })
    const [first = 0, ...others] = await toldAfter(0)
    assert.deepEqual(others, [first, first, first, first])
    assert.deepEqual(await told(WITHOUT_INSTANT), [1, 1, 1, 1, 1])
    await calls.noteBackup()
    await toldAfter(first)
    assert.deepEqual(await told(WITHOUT_INSTANT), [0, 0, 0, 0, 0])

    // Only root may record a backup.
    const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 20_000 })
    await client.users.add('root', 'secret')
    await client.users.grant('root', 'root')
    await client.users.enable()
    client.close()
    await assert.rejects(calls.noteBackup(), { code: 'authentication-failed' })
    calls.close()
  })
  assert.deepEqual([cluster.problems, simulation.findings], [[], []])
})
