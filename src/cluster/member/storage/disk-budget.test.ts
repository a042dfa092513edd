import assert from 'node:assert/strict'
import { test } from 'node:test'
import { historyBudgetBytes } from './disk-budget.ts'

const MIB = 2 ** 20

test('the budget of history is unlimited on a disk with room, and smallest on a full one', () => {
  const disk = { sizeBytes: 1_024 * MIB, reusableBytes: 0, dirtyBytes: 0, reservedBytes: 32 * MIB }
  const budgets = [400, 300, 40, 15].map((free) => historyBudgetBytes({ ...disk, freeBytes: free * MIB }) / MIB)
  assert.deepEqual(budgets, [Infinity, 300, 64, 16])
})
