import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, logIndex } from '../../../platform/base/index.ts'
import { resolutionOf } from './intents.ts'
import type { Locks } from './lock-table.ts'

test('a primary commits only the votes in its record, and presumes an abort without one', () => {
  const txn = { shard: groupId(1), index: logIndex(5) }
  const vote = { shard: groupId(2), index: logIndex(7) }
  const decision = { type: 'decision', index: txn.index, isCommitted: true, votes: [vote], sinceMs: 0 } as const
  const locks: Locks = {
    intents: new Map(),
    writersIn: () => [],
    decisions: new Map([[txn.index, decision]]),
    holds: new Map(),
    fence: undefined,
    intentBytes: 0,
    changes: 0,
    intentsOn: () => [],
  }
  const repeated = { ...vote, index: logIndex(9) }
  assert.equal(resolutionOf(locks, txn.shard, { txn, vote })?.isCommitted, true)
  assert.equal(resolutionOf(locks, txn.shard, { txn, vote: repeated })?.isCommitted, false)
  assert.equal(resolutionOf({ ...locks, decisions: new Map() }, txn.shard, { txn, vote })?.isCommitted, false)
})
