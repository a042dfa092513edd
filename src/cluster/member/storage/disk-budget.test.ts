import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dirtyBudgetBytes, fitOnDisk, historyBudgetBytes, wantsDefragmentation } from './disk-budget.ts'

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

const smallDisk = (free: number, reusable = 0, reserved = 0, dirty = 0) => ({
  sizeBytes: 96 * MIB,
  freeBytes: free * MIB,
  reusableBytes: reusable * MIB,
  reservedBytes: reserved * MIB,
  dirtyBytes: dirty * MIB,
})

test('a write must fit beside the writes in flight, and leave room for its deletion', () => {
  assert.equal(fitOnDisk(smallDisk(30), MIB, 0), 'well')
  assert.equal(fitOnDisk(smallDisk(30), MIB, 8 * MIB), 'full')
  assert.equal(fitOnDisk(smallDisk(14), 300, 0), 'tight')
  assert.equal(fitOnDisk(smallDisk(14), MIB, 0), 'full')
})

test('free pages admit small writes for longer than large ones, which may grow the file', () => {
  assert.equal(fitOnDisk(smallDisk(8, 40), MIB, 0), 'tight')
  assert.equal(fitOnDisk(smallDisk(8, 40, 0, 2), MIB, 0), 'full', 'until a checkpoint')
  assert.equal(fitOnDisk(smallDisk(3, 40), 60_000, 0), 'full')
  assert.equal(fitOnDisk(smallDisk(3, 40), 300, 0), 'tight')
  assert.equal(fitOnDisk(smallDisk(1, 40, 4), 300, 0), 'full', 'until the reserve file is released')
})

test('the steps of a delete count neither on free pages nor on the room of the WAL', () => {
  assert.deepEqual([smallDisk(40), smallDisk(10, 60)].map(dirtyBudgetBytes), [4 * MIB, MIB / 4])
})
