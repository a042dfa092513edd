/** Tests what the scenario `ageing` counts as a server's reads. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { runScenario } from '../../index.ts'
import { AGEING } from './scenario.ts'

// In the last round of this seed, each cycle of `schedule` met a background task or an invariant's hash of the store.
test('the reads of invariants do not count as growth', async () => {
  const { problems } = await runScenario(AGEING, AGEING.draw(203_001_026), { yieldMacrotask })
  assert.deepEqual(problems, [])
})
