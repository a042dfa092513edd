import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countByClass, describePairs } from './lab-summary.ts'

test('the summary has a table of overlaps, and says why a pair cannot occur', () => {
  const pairs = [
    { workload: 'bank', operator: 'undo', runs: 12 },
    { workload: 'bank', operator: 'auth', runs: 5 },
    { workload: 'files', operator: 'undo', runs: 7 },
    { workload: 'files', operator: 'auth', runs: 0, impossible: 'its keys stop working' },
  ]
  assert.deepEqual(describePairs(pairs), [
    '  overlaps    3 of 3 possible pairs of workload and operator, each in at least 5 runs',
    '               undo  auth',
    '    bank         12     5',
    '    files         7 never',
    '    never files with auth: its keys stop working',
  ])
  assert.match(describePairs([{ workload: 'bank', operator: 'undo', runs: 0 }])[0] ?? '', /0 of 1 .* operator$/)
  assert.deepEqual(describePairs([]), [])
})

test('a failed run counts once, by its gravest problem, and an unknown check as safety', () => {
  const runs = [
    ['outage-spurious'],
    ['reports', 'alive'],
    ['terminates'],
    ['alive', 'lost'],
    ['invariant log-gap'],
    ['new'],
  ]
  const failures = runs.map((checks) => ({ problems: checks.map((check) => `${check}: details`) }))
  assert.deepEqual(countByClass(failures), { safety: 3, liveness: 2, reporting: 1 })
})
