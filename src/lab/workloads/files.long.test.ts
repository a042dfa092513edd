import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../world/node/index.ts'
import { runScenario } from '../scenarios.ts'
import { FILES } from './files.ts'
import { passSeeds } from './seeds.testkit.ts'

test('files are kept while servers fail', async () => {
  await passSeeds({
    scenario: 'files',
    count: 2,
    repeatEvery: 2,
    shows: ({ answered }, seed) => assert.ok(answered > 50, `seed ${seed}: only ${answered} answers`),
  })
})

test('copies count on a server that joins only after all faults have ended', async () => {
  // This seed failed once: a server that the cluster had refused was started again, and got copies that nobody counted.
  const { problems } = await runScenario(FILES, FILES.draw(811_000_000), { yieldMacrotask })
  assert.deepEqual(problems, [])
})

test('one copy is enough for what is uploaded while there is only one server', async () => {
  // In this seed people remove one server and replace another, so for a while nobody is left for a second copy.
  for (const given of [FILES.draw(931_010_000), { ...FILES.draw(1, { servers: 1, planet: 'lan' }), plan: [] }]) {
    const { problems } = await runScenario(FILES, given, { yieldMacrotask })
    assert.deepEqual(problems, [])
  }
})

test('a copy onto itself does not bring back an object that is deleted beside it', async () => {
  const { problems } = await runScenario(FILES, FILES.draw(33_000_001), { yieldMacrotask })
  assert.deepEqual(problems, [])
})

test('clocks that are half an hour apart keep nobody from judging old versions', async () => {
  const { problems } = await runScenario(FILES, FILES.draw(933_030_001), { yieldMacrotask })
  assert.deepEqual(problems, [])
})

test('files end by a rule that a server with a wrong clock has refused at first', async () => {
  // A server goes by its own clock until it has heard those of the others, so it refuses signatures in its first moments.
  const plan = [{ kind: 'wall-jump', atMs: 0, params: { target: 0, byMs: 1_800_000 } }] as const
  const given = FILES.draw(1_258_000_000, { durationMs: 2_500 })
  const { problems } = await runScenario(FILES, { ...given, plan }, { yieldMacrotask })
  assert.deepEqual(problems, [])
})
