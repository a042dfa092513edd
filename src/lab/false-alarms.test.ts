/** Cases in which the lab would blame the servers for allowed behaviour, or exceed the loss budget. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, groupId, memberId, SkeinError } from '../platform/base/index.ts'
import { createLossBudget } from './faults/loss-budget.ts'
import { changeNewcomer, type MembershipRequests } from './faults/membership-requests.ts'
import { createSpaceInvariants } from './invariants/space-groups.ts'

test('the loss budget counts a replica that has not started', () => {
  const servers = [1n, 2n, 3n].map((id) => memberId(id))
  const copies = servers.map(
    (server) => ({ id: memberId(server + 10n), server, state: 'stays', reason: 'created' }) as const,
  )
  const space = { number: groupId(2), name: 'orders', wanted: 3, version: 1, copies, founders: [] }
  const spaces = createSpaceInvariants(assert.fail, () => [space])
  const budget = createLossBudget(() => spaces.configs())
  assert.deepEqual(
    servers.map((server) => budget.take(server)),
    [true, false, false],
  )
})

test('an address update with an unknown outcome may take effect', async () => {
  const requests: MembershipRequests = {
    admin: { ask: async () => new SkeinError(failure('outcome-unknown', 'the response was lost')), close() {} },
    cluster: { endpoints: [] },
    free: ['N2'],
    removedIds: new Set(),
    newUrls: new Map([[1n, 'http://N1:2379']]),
  }
  await changeNewcomer(requests, { id: 1n, name: 'N1' }, 'readdress')
  assert.deepEqual([requests.newUrls.size, requests.free], [0, []])
})
