/** A short version of `npm run chaos:kill -- --wide`, which kills the servers of a sharded space under load. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { killSharded, shardedSummaryOf } from './kills-sharded.ts'

test('SIGKILLs during shard splits and moves cause no lost, duplicated or stale write', async (t) => {
  const report = await killSharded({ kills: 6, seed: 1 }, (line) => t.diagnostic(line))
  t.diagnostic(shardedSummaryOf(report))
  assert.deepEqual(report.problems.slice(0, 20), [])
  // The run would prove nothing if clients had done little.
  const { acknowledged, events, cuts, scans } = report
  assert.ok(acknowledged > 100 && events >= acknowledged / 2 && cuts > 0 && scans > 1, shardedSummaryOf(report))
})
