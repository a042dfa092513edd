import assert from 'node:assert/strict'
import { test } from 'node:test'
import { reactionTo, type Encounter } from './other-clusters.ts'

const SPLIT: Encounter = { isEmptyFounder: false, isMissingFounder: true, hasSameKey: true, hasElected: true }

test('a cluster with writes never stops, and is unready only with all the evidence of a split', () => {
  assert.equal(reactionTo(SPLIT), 'unready')
  for (const missing of ['isMissingFounder', 'hasSameKey', 'hasElected'])
    assert.equal(reactionTo({ ...SPLIT, [missing]: false }), 'warn')
})

test('an empty founder stops for any cluster that has had a leader', () => {
  const stranger = { ...SPLIT, isEmptyFounder: true, isMissingFounder: false, hasSameKey: false }
  assert.equal(reactionTo(stranger), 'stop')
  assert.equal(reactionTo({ ...stranger, hasElected: false }), 'warn')
})
