/** Runs single steps of the scenario `archive`, which few seeds draw together with the options that they need. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { runScenario } from '../../index.ts'
import { ARCHIVE } from './scenario.ts'

/** Even seeds hand over. */
const SEEDS = { 'lose-disk': 1, staging: 1, 'roll-back': 1, zombie: 2 }

for (const [step, seed] of Object.entries(SEEDS))
  test(`an archive keeps its promises in the step ${step}`, async () => {
    const given = ARCHIVE.draw(seed, { steps: [step] })
    const { problems, tally } = await runScenario(ARCHIVE, given, { yieldMacrotask })
    assert.deepEqual([problems, tally?.[step]], [[], 1])
  })
