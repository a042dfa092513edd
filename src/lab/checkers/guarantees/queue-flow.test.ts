/** Each check of a queue's flow control finds its violation, and accepts the history just beside it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkOf } from '../../problems.ts'
import { checkQueueFlow, type FlowHistory, type ObservedClaim } from './queue-flow.ts'

const claim = (job: string, token: number, heldAt: number, atMs?: number): ObservedClaim => ({
  job,
  group: job.slice(0, 1),
  token,
  heldAt,
  atMs,
})

function found(history: Partial<FlowHistory>): readonly string[] {
  const limits = { concurrency: 2, groups: { concurrency: 1, rate: { limit: 1, windowMs: 100 } } }
  return checkQueueFlow({ limits, claims: [], precedes: [], loneJobs: [], mostActive: 2, ...history }).map(checkOf)
}

test('the checker of flow control finds each kind of violation', () => {
  const claims = [claim('a1', 1, 2, 1_000), claim('a2', 3, 4, 1_100)]
  assert.deepEqual(found({ claims, precedes: [['a1', 'a2']], loneJobs: [{ job: 'x', from: 1, to: 9 }] }), [])
  assert.deepEqual(found({ mostActive: 3 }), ['queue-concurrency'])
  assert.deepEqual(found({ claims, precedes: [['a2', 'a1']] }), ['queue-order'])
  assert.deepEqual(found({ claims: [...claims, claim('a1', 5, 5)] }), ['queue-slots'])
  assert.deepEqual(found({ claims: [...claims, claim('a3', 5, 5, 1_199)] }), ['queue-rate'])
  assert.deepEqual(found({ claims, loneJobs: [{ job: 'x', from: 0, to: 3 }] }), ['queue-starved'])
})
