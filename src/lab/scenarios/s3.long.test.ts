import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { runScenario } from '../scenario-registry.ts'
import { FILES } from './s3.ts'
import { passSeeds } from './seeds.testkit.ts'

test('objects survive server faults', async () => {
  await passSeeds({
    scenario: 'files',
    count: 2,
    repeatEvery: 2,
    shows: ({ answered }, seed) => assert.ok(answered > 50, `seed ${seed}: only ${answered} answers`),
  })
})

test('replicas are counted on a server that joins after all faults have healed', async () => {
  // Regression seed: a rejected server was restarted and got replicas that the checker did not count.
  const { problems } = await runScenario(FILES, FILES.draw(811_000_000), { yieldMacrotask })
  assert.deepEqual(problems, [])
})

test('one replica suffices for uploads while there is only one server', async () => {
  // This seed removes one server and replaces another, briefly leaving none for a second replica.
  for (const given of [FILES.draw(931_010_000), { ...FILES.draw(1, { servers: 1, planet: 'lan' }), plan: [] }]) {
    const { problems } = await runScenario(FILES, given, { yieldMacrotask })
    assert.deepEqual(problems, [])
  }
})

test('copying an object onto itself does not resurrect it after a concurrent delete', async () => {
  const { problems } = await runScenario(FILES, FILES.draw(33_000_001), { yieldMacrotask })
  assert.deepEqual(problems, [])
})

test('half an hour of clock skew does not prevent checking old versions', async () => {
  const { problems } = await runScenario(FILES, FILES.draw(933_030_001), { yieldMacrotask })
  assert.deepEqual(problems, [])
})

test('objects expire under a lifecycle rule that was first rejected for clock skew', async () => {
  // Until it has heard its peers' clocks a server uses its own, and so briefly rejects signatures.
  const plan = [{ kind: 'wall-jump', atMs: 0, params: { target: 0, byMs: 1_800_000 } }] as const
  const given = FILES.draw(1_258_000_000, { durationMs: 2_500 })
  const { problems } = await runScenario(FILES, { ...given, plan }, { yieldMacrotask })
  assert.deepEqual(problems, [])
})
