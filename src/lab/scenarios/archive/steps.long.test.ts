/** Runs single steps of the scenario `archive`, which few seeds draw together with the options that they need. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { runScenario } from '../../index.ts'
import { ARCHIVE } from './scenario.ts'

/** Even seeds hand over. */
async function pass(step: string, seed: number): Promise<void> {
  const { problems, tally } = await runScenario(ARCHIVE, ARCHIVE.draw(seed, { steps: [step] }), { yieldMacrotask })
  assert.deepEqual([problems, tally?.[step]], [[], 1])
}

test('an archive keeps its promises in the step lose-disk', async () => pass('lose-disk', 1))
test('an archive keeps its promises in the step staging', async () => pass('staging', 1))
test('an archive keeps its promises in the step roll-back', async () => pass('roll-back', 1))
test('an archive keeps its promises in the step zombie', async () => pass('zombie', 2))
test('a replaced server that is cut off shows no revoked session', async () => pass('cut-off', 2))
test('a replaced server that is paused shows no revoked session', async () => pass('cut-off-and-pause', 2))

test('moments are restored even if all earlier writes are in holes', async () => {
  const given = ARCHIVE.draw(25, { steps: ['long-outage', 'without-backup'] })
  const { problems, tally } = await runScenario(ARCHIVE, given, { yieldMacrotask })
  assert.deepEqual([problems, tally?.['holes'], tally?.['moments']], [[], 1, 3])
})
