import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { runScenario } from '../scenario-registry.ts'
import { FILES } from './s3.ts'
import { passSeeds } from './seeds.testkit.ts'

test('objects survive server faults', async () => {
  await passSeeds({
    scenario: 'objects',
    count: 2,
    repeatEvery: 2,
    shows({ answered: turns, tally }, seed) {
      const answered = turns + (tally['extraWrites'] ?? 0)
      assert.ok(answered > 50, `seed ${seed}: only ${answered} answers`)
    },
  })
})

test('small objects are packed, moved and freed under faults', async () => {
  let missing = ['packs', 'durablePacks', 'freedPacks', 'movedPointers']
  // Every third seed packs. Whether a pack is freed depends on timing, so no single seed keeps reaching that.
  for (let seed = 2; seed < 30 && missing.length > 0; seed += 3) {
    const { problems, tally } = await runScenario(FILES, FILES.draw(seed), { yieldMacrotask })
    assert.deepEqual(problems, [], `seed ${seed}`)
    missing = missing.filter((name) => (tally[name] ?? 0) === 0)
  }
  assert.deepEqual(missing, [])
})

test('client.bucket keeps its guarantees under faults', async () => {
  const { problems, tally } = await runScenario(FILES, FILES.draw(9), { yieldMacrotask })
  assert.deepEqual(problems, [])
  assert.ok((tally?.['bucketClient'] ?? 0) > 0, 'no download was verified')
})

/** One server, and a seed whose number makes the bucket versioned. */
const ALONE = FILES.draw(1, { servers: 1, planet: 'lan', durationMs: 4_000 })

test('one replica suffices for uploads while there is only one server', async () => {
  const { problems, tally } = await runScenario(FILES, { ...ALONE, plan: [] }, { yieldMacrotask })
  assert.deepEqual(problems, [])
  assert.ok((tally?.['kept'] ?? 0) > 0, 'no large object was uploaded')
  assert.ok((tally?.['multipart'] ?? 0) > 0, 'no multipart upload was completed')
})

test('versions and lifecycle rules are checked although a wrong clock had the rule rejected', async () => {
  const plan = [{ kind: 'wall-jump', atMs: 0, params: { target: 0, byMs: 1_800_000 } }] as const
  const { problems } = await runScenario(FILES, { ...ALONE, plan }, { yieldMacrotask })
  assert.deepEqual(problems, [])
})
