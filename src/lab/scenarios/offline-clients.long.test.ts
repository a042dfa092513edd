import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { FaultPlan } from '../index.ts'
import { runScenario } from '../scenario-registry.ts'
import { DEVICES } from './offline-clients.ts'
import { passSeeds } from './seeds.testkit.ts'

/** Minimum average writes by offline clients per run. */
const WRITES = 150

test('offline clients under server faults: no write is lost or duplicated, and all converge', async () => {
  const { seeds, tally } = await passSeeds({
    scenario: 'offline-clients',
    count: 4,
    repeatEvery: 4,
    shows: ({ tally: { written = 0 } }, seed) => assert.ok(written > 0, `seed ${seed}: no device has written`),
  })
  assert.ok((tally['written'] ?? 0) >= WRITES * seeds, `${tally['written']} writes in ${seeds} runs`)
  assert.ok((tally['proxyFaults'] ?? 0) >= seeds, 'the proxy has hardly failed')
})

test('offline clients resend writes that were only on a lost disk', async () => {
  const plan: FaultPlan = [
    {
      kind: 'ring',
      atMs: 2_611,
      untilMs: 5_959,
      when: { moment: 'joint', afterMs: 3.592 },
      params: { order: [1, 2, 0], mode: 'hold' },
    },
    {
      kind: 'flipped-bits',
      atMs: 7_302,
      untilMs: 10_134,
      when: { moment: 'campaign', afterMs: 1.626 },
      params: { target: 1, part: 'log', count: 4, restarts: true },
    },
  ]
  // Whether a write is on one disk alone depends on timing, so no single seed keeps reaching that case.
  for (let seed = 2020; seed < 2060; seed++) {
    const given = { seed, workload: DEVICES.draw(2020).workload, plan }
    const { problems, tally } = await runScenario(DEVICES, given, { yieldMacrotask })
    assert.deepEqual([problems, tally?.['lost']], [[], 0], `seed ${seed}`)
    if ((tally?.['resent'] ?? 0) > 0) return
  }
  assert.fail('no write was on the lost disk alone')
})
