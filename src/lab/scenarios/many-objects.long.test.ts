import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { runScenario } from '../scenario-registry.ts'
import { manyFiles } from './many-objects.ts'
import { FIRST_SEED, passSeeds, setNumber } from './seeds.testkit.ts'

/** `SKEIN_FILES=100000` runs at full scale. */
const FILES = setNumber('SKEIN_FILES', 100)

test('many objects survive a simulated day', { skip: FILES !== undefined }, async () => {
  await passSeeds({
    scenario: 'many-objects',
    count: 1,
    repeatEvery: 1,
    shows({ tally: { hours = 0, moved = 0, restarts = 0, lost = 0 } }) {
      assert.ok(hours >= 24 && moved > 100 && restarts > 0 && lost > 0, 'too little has happened')
    },
  })
})

test('SKEIN_FILES objects survive a simulated day', { skip: FILES === undefined }, async () => {
  const scenario = manyFiles(FILES ?? 0)
  const { problems, tally, events } = await runScenario(scenario, scenario.draw(FIRST_SEED), { yieldMacrotask })
  console.log(JSON.stringify({ ...tally, events }))
  assert.deepEqual(problems, [])
})
