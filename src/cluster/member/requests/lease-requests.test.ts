/** Lease queries on a server that has not applied the grant yet. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ok } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { createLeaseRequests, type LeaseSource } from './lease-requests.ts'

test('a TTL query waits for the grant to be applied, so that it has the holder’s name', () => {
  const { world } = createSimulation({ seed: 'lease-requests' }).process('a')
  let isApplied = false
  const source: LeaseSource = {
    queryLease: (_ask, _deadlineMs, done) => done(ok({ grantedTtl: 60, remainingMs: 59_000 })),
    linearizable(_deadlineMs, done) {
      isApplied = true
      done(ok())
    },
    store: {
      revision: 1,
      leases: { has: () => isApplied, holderOf: () => (isApplied ? 'shop' : undefined) } as never,
    },
  }
  const requests = createLeaseRequests(world, 1_000, source, { refusalOfLease: () => undefined })
  const question = { caller: {} as never, id: 6n, keys: false, deadlineMs: 1_000, cancelled: () => false }
  const names: unknown[] = []
  for (let i = 0; i < 2; i++) requests.timeToLive(question, (told) => names.push(told.ok && told.value?.holder))
  assert.deepEqual(names, ['shop', 'shop'])
  requests.close()
})
