/** Several available spaces need anti-entropy after a long partition, with only a few engine snapshots to share. */
import assert from 'node:assert/strict'
import { clientOf, isolate } from './available-replicas.testkit.ts'
import { clusterTest } from '../member/scenario.testkit.ts'

const NAMES = ['a', 'b', 'c', 'd', 'e'] as const
const WRITES = 30
/** Replicas that lag by more than `keepEntries` need anti-entropy. */
const tuning = { keepEntries: 8, checkpointBytes: 50_000_000, checkpointDelayMs: 200, segmentBytes: 10_000_000 }

clusterTest('all replicas of five large spaces converge after a long partition', { server: { tuning } }, async (it) => {
  await it.leader()
  for (const name of NAMES) await clientOf(it).spaces.create(name, { kind: 'available' })
  await it.until('all copies serve', () => it.count('copy-serves') === 3 * NAMES.length)
  const sides = ['S1', 'S2', 'S3'].map((server) => {
    const client = clientOf(it, [server])
    return NAMES.map((name) => client.space(name, { kind: 'available' }))
  })
  const [first = [], second = []] = sides
  for (const space of first) for (let i = 0; i < 40; i++) await space.register(`large ${i}`).put('x'.repeat(40_000))
  await it.simulation.sleep(5_000)
  const heal = isolate(it, 'S1')
  for (let i = 0; i < WRITES; i++) {
    for (const space of [...first, ...second]) await space.counter('views').add(1)
    await it.simulation.sleep(100)
  }
  heal()
  await it.simulation.sleep(30_000)
  const views = await Promise.all(sides.flat().map(async (space) => space.counter('views').get()))
  assert.deepEqual(
    views,
    views.map(() => 2 * WRITES),
  )
})
