/** Auto-compaction in simulated time: what is compacted, when, and by whom. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import type { AutoCompaction } from './compactor.ts'
import { fakeCompactor } from './compactor.testkit.ts'

const MINUTE_MS = 60_000

type Compaction = { readonly atMin: number; readonly revision: number; readonly ageMin: number }

/** Writes one revision per second for the given minutes, and returns the compactions. */
async function run(
  options: AutoCompaction,
  minutes: number,
  how: {
    readonly leads?: (atMs: number) => boolean
    readonly fails?: (atMs: number) => boolean
    readonly compactedByLeader?: (atMs: number) => number
  } = {},
): Promise<Compaction[]> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const { world } = simulation.process('S1')
  const compacted: Compaction[] = []
  await simulation.runAsync(
    async () => {
      const store = () => ({
        revision: 1 + Math.floor(simulation.nowMs / 1_000),
        compactedRevision: Math.max(compacted.at(-1)?.revision ?? 0, how.compactedByLeader?.(simulation.nowMs) ?? 0),
      })
      const compactor = fakeCompactor(world, store, {
        rules: { retention: options, limits: undefined, isShard: false },
        leads: () => how.leads?.(simulation.nowMs) ?? true,
        compact({ revision }, done) {
          if (how.fails?.(simulation.nowMs) === true) return done(failure('no-leader', 'nobody leads'))
          const atMin = simulation.nowMs / MINUTE_MS
          compacted.push({ atMin: Math.round(atMin), revision, ageMin: atMin - (revision - 1) / 60 })
          done(undefined)
        },
      })
      await simulation.sleep(minutes * MINUTE_MS)
      compactor.close()
    },
    { untilMs: (minutes + 1) * MINUTE_MS, maxEvents: 1_000_000 },
  )
  return compacted
}

test('periodic: keeps the retention period and compacts at that interval', async () => {
  const compactions = await run({ mode: 'periodic', retentionMs: 10 * MINUTE_MS }, 35)
  assert.deepEqual(
    compactions.map(({ atMin }) => atMin),
    [10, 20, 30],
  )
  for (const { atMin, ageMin } of compactions) {
    // The compacted revision is at least as old as the retention, and at most one sample older.
    assert.ok(ageMin >= 9.99 && ageMin <= 11.1, `at ${atMin} min: ${ageMin} min`)
  }
})

test('periodic: with a retention above an hour, compacts hourly', async () => {
  const compactions = await run({ mode: 'periodic', retentionMs: 150 * MINUTE_MS }, 300)
  assert.deepEqual(
    compactions.map(({ atMin }) => atMin),
    [150, 210, 270],
  )
  for (const { atMin, ageMin } of compactions) assert.ok(ageMin >= 149.9, `at ${atMin} min`)
})

test('periodic: a follower leaves compaction to a punctual leader, and catches up once it leads', async () => {
  const retention: AutoCompaction = { mode: 'periodic', retentionMs: 10 * MINUTE_MS }
  const byLeader = await run(retention, 61)
  for (const lateMs of [1, 30_000, MINUTE_MS]) {
    const compactedByLeader = (atMs: number) =>
      byLeader.findLast(({ atMin }) => atMin * MINUTE_MS + lateMs <= atMs)?.revision ?? 0
    assert.deepEqual(await run(retention, 61, { leads: () => false, compactedByLeader }), [], `${lateMs} ms late`)
  }
  const compactions = await run(retention, 20, { leads: (atMs) => atMs > 14.5 * MINUTE_MS })
  assert.deepEqual(
    compactions.map(({ atMin }) => atMin),
    [15],
  )
})

test('periodic: a follower compacts if the leader does not, and keeps the retention period', async () => {
  const compactions = await run({ mode: 'periodic', retentionMs: 10 * MINUTE_MS }, 55, { leads: () => false })
  assert.deepEqual(
    compactions.map(({ atMin, ageMin }) => [atMin, Math.floor(ageMin + 0.001)]),
    [
      [22, 10],
      [35, 10],
      [48, 10],
    ],
  )
})

test('periodic: a failed compaction is retried at the next sample', async () => {
  const retention: AutoCompaction = { mode: 'periodic', retentionMs: 10 * MINUTE_MS }
  const compactions = await run(retention, 24, { fails: (atMs) => atMs < 12.5 * MINUTE_MS })
  assert.deepEqual(
    compactions.map(({ atMin }) => atMin),
    [13, 23],
  )
})

test('revision: keeps the given number of revisions, checking every five minutes', async () => {
  const compactions = await run({ mode: 'revision', revisions: 400 }, 21)
  assert.deepEqual(
    compactions.map(({ atMin, ageMin }) => [atMin, Math.round(ageMin * 60)]),
    [7, 12, 17].map((atMin) => [atMin, 400]),
  )
})
