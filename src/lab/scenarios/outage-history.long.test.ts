import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { runScenario } from '../scenario-registry.ts'
import { OUTAGE_HISTORY } from './outage-history.ts'

test('an outage of an available space is recorded even if all disks are full', async () => {
  const params = { targets: [2, 0, 1], spareBytes: 23_607, copiesOnWrite: false }
  const plan = [{ kind: 'full-disk', atMs: 1_500, untilMs: 4_500, params }] as const
  const given = { ...OUTAGE_HISTORY.draw(39_001_001, { durationMs: 4_500 }), plan }
  const { problems, tally } = await runScenario(OUTAGE_HISTORY, given, { yieldMacrotask })
  assert.deepEqual([problems, tally?.['outages']], [[], 1])
})

test('no case crashes all servers while no disk can record the event history', () => {
  const kinds = OUTAGE_HISTORY.draw(3_942_229_037).plan.map(({ kind }) => kind)
  assert.deepEqual([kinds.includes('crash'), kinds.includes('full-disk')], [true, false])
})

test('writes that followers commit past the leader’s stalled disk are no outage', async () => {
  const { problems } = await runScenario(OUTAGE_HISTORY, OUTAGE_HISTORY.draw(4_242_229_005), { yieldMacrotask })
  assert.deepEqual(problems, [])
})

test('an outage of an available space is still reported after a replica has moved to a new server', async () => {
  const { problems } = await runScenario(OUTAGE_HISTORY, OUTAGE_HISTORY.draw(4_250_229_094), { yieldMacrotask })
  assert.deepEqual(problems, [])
})

for (const [name, seed] of [
  ['a pause is no uptime if the leader crashes before it has saved its stall', 4_251_429_123],
  ['an outage is still reported after a replica has moved to a replaced server', 4_251_429_145],
] as const)
  test(name, async () => {
    const { problems } = await runScenario(OUTAGE_HISTORY, OUTAGE_HISTORY.draw(seed), { yieldMacrotask })
    assert.deepEqual(problems, [])
  })
