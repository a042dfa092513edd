/** All servers count the same downtime, including one that was down. A leader change does not count. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpGetText, connectClient } from '../client/index.ts'
import { uptimes } from '../ops/health/index.ts'
import { createSimCluster, createSimulation } from '../lab/index.ts'
import { EVENT_HISTORY_PATH, type EventHistoryResponse } from '../protocol/wire/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'

const HOUR_MS = 3_600_000
const OUTAGE_MS = 20_000

test('each server reports today’s write downtime per space', async () => {
  const simulation = createSimulation({ seed: 5, yieldMacrotask })
  const cluster = createSimCluster(simulation, 3)
  await simulation.runAsync(async () => {
    while (cluster.leader() === undefined || cluster.servers.some(({ up }) => !up)) await simulation.sleep(100)
    const { world } = simulation.process('operator')
    const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 20_000 })
    await client.spaces.create('orders')
    await client.space('orders').put('first', '')
    client.close()
    await simulation.sleep(150_000)
    const ask = async (): Promise<readonly EventHistoryResponse[]> =>
      Promise.all(
        cluster.servers.map(async ({ address }) => {
          const path = `${EVENT_HISTORY_PATH}?also=days&step=${HOUR_MS}&figures=ranMs`
          const text = await httpGetText(world, { address, path, timeoutMs: 5_000, maxBytes: 1_000_000 })
          return JSON.parse(text ?? assert.fail('it answers')) as EventHistoryResponse
        }),
      )
    for (const answer of await ask()) {
      const all = uptimes([answer])
      assert.deepEqual([...all.keys()], ['default', 'orders'])
      for (const { downMs, percent } of all.values()) assert.deepEqual([downMs, percent], [0, 100])
    }
    const victims = cluster.servers.slice(1)
    for (const victim of victims) victim.crash({ keepWrites: true, silent: false })
    await simulation.sleep(OUTAGE_MS)
    for (const victim of victims) victim.start()
    await simulation.sleep(200_000)
    for (const answer of await ask())
      for (const [name, { downMs, percent }] of uptimes([answer])) {
        assert.ok(Math.abs(downMs - OUTAGE_MS) < 5_000, `${answer.name} tells ${downMs} ms for ${name}`)
        assert.ok(percent > 90 && percent < 96, String(percent))
      }
  })
  assert.deepEqual([cluster.problems, simulation.findings], [[], []])
})
