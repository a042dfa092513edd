/** The queue section of `/history` is built in small steps. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HOME_GROUP } from '../groups/home-group.ts'
import type { MemberState } from '../member.ts'
import { queuesOf } from './queues.ts'

test('no step counts the workers of more than one queue, and none begins once the server closes', () => {
  const names = ['mails', 'pictures', 'reports', 'sums']
  let counted = 0
  const home = {
    status: () => ({ role: 'leader' }),
    spaces: () => [],
    stats: () => ({
      queues: () => ({
        nowMs: 5_000,
        metrics: names.map((name) => ({ name, waitsSinceMs: name === 'mails' ? 2_000 : undefined, ticks: [] })),
        deadJobs: () => new Map(),
        workersOf: () => ++counted,
      }),
    }),
  }
  const member = {
    isClosed: false,
    groups: new Map([[HOME_GROUP, home]]),
    metadata: () => home,
    jobCounts: { hours: () => [], minutes: () => [], unknown: () => ({ from: 1, done: [null], failed: [null] }) },
  }
  const told: unknown[] = []
  for (const queue of queuesOf(member as unknown as MemberState)) {
    told.push([queue?.queue, queue?.workers, queue?.waitsMs])
    assert.equal(counted, told.length)
    member.isClosed = told.length === 3
  }
  assert.deepEqual(told, [
    ['mails', 1, 3_000],
    ['pictures', 2, undefined],
    ['reports', 3, undefined],
  ])
})
