/** Seeds on which a checker blamed the servers for allowed behaviour, or the faults exceeded the loss budget. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../platform/world/node/index.ts'
import { runScenario, scenarioOf } from './index.ts'

for (const [title, name, seed] of [
  ['the loss budget counts a replica that has not started', 'spaces', 4_026_429_027],
  ['an address update with an unknown outcome may take effect', 'rate-limit', 4_015_429_029],
  ['a deposed leader may rebalance on stale counts', 'decommissioning', 4_030_429_024],
  ['a brief recovery may divide a reported outage', 'outage-history', 4_042_429_034],
] as const)
  test(title, async () => {
    const scenario = scenarioOf(name) ?? assert.fail(`there is no scenario ${name}`)
    const { problems } = await runScenario(scenario, scenario.draw(seed), { yieldMacrotask })
    assert.deepEqual(problems, [])
  })
