/** A short version of `npm run chaos:kill`, which kills servers under load. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { killServers, summaryOf } from './kills.ts'

test('SIGKILLs of random servers under load: writes, reads, watches and locks keep their guarantees', async (t) => {
  // This seed has two servers down at once, and kills and pauses lock holders.
  const report = await killServers({ kills: 4, seed: 8 }, (line) => t.diagnostic(line))
  t.diagnostic(summaryOf(report))
  assert.deepEqual(report.problems.slice(0, 20), [])
  // The run would prove nothing if clients had done little.
  const { acknowledged, reads, events, holds, holderKills } = report
  assert.ok(acknowledged > 100 && reads > 50 && events > 2 * 100 && holds > 0 && holderKills > 0, summaryOf(report))
})
