/** An alarm that blocks writes counts as an outage, even though there is a leader. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpGetText, connectClient } from '../client/index.ts'
import { mergeHistories, incidentReportOf } from '../ops/health/index.ts'
import { createSimCluster, createSimulation } from '../lab/index.ts'
import { ALARM_TYPE } from '../protocol/etcd/index.ts'
import { EVENT_HISTORY_PATH, type EventHistoryResponse } from '../protocol/wire/index.ts'
import { yieldMacrotask } from '../platform/world/node/index.ts'

test('NOSPACE and CORRUPT outages are reported with their cause, and end with the alarm', async () => {
  const simulation = createSimulation({ seed: 3, yieldMacrotask })
  const cluster = createSimCluster(simulation, 3)
  await simulation.runAsync(async () => {
    while (cluster.leader() === undefined || cluster.servers.some(({ up }) => !up)) await simulation.sleep(100)
    const { world } = simulation.process('operator')
    const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs: 20_000 })
    await client.put('first', '')
    for (const alarm of [ALARM_TYPE.nospace, ALARM_TYPE.corrupt]) {
      await simulation.sleep(10_000)
      await client.maintenance.raise({ memberId: 1n, alarm })
      await simulation.sleep(4_000)
      // Deletes still succeed, but do not end the outage.
      if (alarm === ALARM_TYPE.nospace) await client.delete('first')
      await simulation.sleep(4_000)
      await client.maintenance.disarm()
      await client.put('first', '')
    }
    await simulation.sleep(2_000)
    const [{ address, name }] = cluster.servers as [(typeof cluster.servers)[number]]
    const asked = { address, path: EVENT_HISTORY_PATH, timeoutMs: 5_000, maxBytes: 1_000_000 }
    const answer = JSON.parse((await httpGetText(world, asked)) ?? assert.fail('it answers')) as EventHistoryResponse
    const { incidents } = incidentReportOf(mergeHistories(new Map([[name, answer]]), 60_000))
    assert.deepEqual(
      incidents.toReversed().map(({ text }) => text.replaceAll('\u00a0', ' ').replace(/For [78]\.\d s/, 'For 8 s')),
      [
        'For 8 s nothing could be written to default, because the quota was reached.',
        'For 8 s nothing could be written to default, because a replica was corrupt.',
      ],
    )
    client.close()
  })
})
