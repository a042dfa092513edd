import assert from 'node:assert/strict'
import { test } from 'node:test'
import { historyBudgetBytes, wantsDefragmentation } from './disk-budget.ts'

const MIB = 2 ** 20

test('the budget of history is unlimited on a disk with room, and smallest on a full one', () => {
  const disk = { sizeBytes: 1_024 * MIB, reusableBytes: 0, dirtyBytes: 0, reservedBytes: 32 * MIB }
  const budgets = [400, 300, 40, 15].map((free) => historyBudgetBytes({ ...disk, freeBytes: free * MIB }) / MIB)
  assert.deepEqual(budgets, [Infinity, 300, 64, 16])
})

test('a database is defragmented only if its free pages crowd out the WAL, and its copy fits', () => {
  const wants = (free: number, reusable: number, inUse: number): boolean => {
    const disk = { sizeBytes: 96 * MIB, dirtyBytes: 0, reservedBytes: 0 }
    return wantsDefragmentation({ ...disk, freeBytes: free * MIB, reusableBytes: reusable * MIB }, inUse * MIB)
  }
  assert.equal(wants(2, 90, 1), true)
  assert.equal(wants(20, 70, 1), false, 'the WAL has room')
  assert.equal(wants(2, 8, 1), false, 'little would be freed')
  assert.equal(wants(2, 50, 40), false, 'the copy does not fit')
})
