/** A short version of `npm run kills`, which kills servers under load. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { killServers, summaryOf } from './kills.ts'

test('eight SIGKILLs of random servers under load: writes, reads, watches and locks keep their guarantees', async (t) => {
  const report = await killServers({ kills: 8, seed: 1 }, (line) => t.diagnostic(line))
  t.diagnostic(summaryOf(report))
  assert.deepEqual(report.problems.slice(0, 20), [])
  // The run would prove nothing if clients had done little.
  const { acknowledged, reads, events, holds } = report
  assert.ok(acknowledged > 100 && reads > 50 && events > 2 * 100 && holds > 0, summaryOf(report))
})
