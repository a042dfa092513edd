/** Kills servers of a wide space under load, for a short time. `npm run kills -- --wide` goes on for longer. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { killWide, wideSummaryOf } from './kills-wide.ts'

test('SIGKILLs while parts of a wide space are cut and moved: no write is lost, repeated or shown too late', async (t) => {
  const report = await killWide({ kills: 6, seed: 1 }, (line) => t.diagnostic(line))
  t.diagnostic(wideSummaryOf(report))
  assert.deepEqual(report.problems.slice(0, 20), [])
  // The run would prove nothing if clients had done little.
  const { acknowledged, events, cuts, scans } = report
  assert.ok(acknowledged > 100 && events >= acknowledged / 2 && cuts > 0 && scans > 1, wideSummaryOf(report))
})
