/** Lab checks run in the turns of simulated processes only, and do not change what those do. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { labChecksEnabled } from '../../platform/base/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { scenarioOf } from '../index.ts'
import { createSimulation } from './simulation.ts'

test('lab checks are on during a simulated turn, and off again after it has thrown', () => {
  for (const labChecks of [undefined, false]) {
    const simulation = createSimulation({ seed: 1, ...(labChecks !== undefined && { labChecks }) })
    const seen: boolean[] = []
    simulation.process('server').world.clock.setTimer(1, () => {
      seen.push(labChecksEnabled())
      throw new Error('a bug')
    })
    simulation.run()
    assert.deepEqual([seen, labChecksEnabled()], [[labChecks ?? true], false])
  }
})

test('a run leaves the same trace with and without lab checks', async () => {
  const scenario = scenarioOf('queue') ?? assert.fail()
  const given = scenario.draw(1, { servers: 3, clients: 2, durationMs: 2_000 })
  const checked = await scenario.run(given, { yieldMacrotask })
  const unchecked = await scenario.run(given, { yieldMacrotask, labChecks: false })
  assert.deepEqual([checked.problems, checked.traceHash], [[], unchecked.traceHash])
})
