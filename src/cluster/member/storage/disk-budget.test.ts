import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  dirtyBudgetBytes,
  fitOnDisk,
  hasRoomToStage,
  historyBudgetBytes,
  historyBudgetWhileRejecting,
  wantsDefragmentation,
  type DiskUsage,
} from './disk-budget.ts'

const MIB = 2 ** 20

/** Sizes in MiB. */
const disk = ({ size = 96, free = 0, inUse = 0, reusable = 0, reserved = 0, dirty = 0 }): DiskUsage => ({
  sizeBytes: size * MIB,
  freeBytes: free * MIB,
  inUseBytes: inUse * MIB,
  reusableBytes: reusable * MIB,
  reservedBytes: reserved * MIB,
  dirtyBytes: dirty * MIB,
  arePagesPinned: false,
})

test('the budget of history is unlimited on a disk with room, and smallest on a full one', () => {
  const budgets = [400, 300, 40, 15].map((free) => historyBudgetBytes(disk({ size: 1_024, reserved: 32, free })) / MIB)
  assert.deepEqual(budgets, [Infinity, 300, 64, 16])
})

test('a database is defragmented only if its free pages crowd out the WAL, and its copy fits', () => {
  const wants = (free: number, reusable: number, inUse: number): boolean =>
    wantsDefragmentation(disk({ free, reusable, inUse }))
  assert.equal(wants(2, 90, 1), true)
  assert.equal(wants(20, 70, 1), false, 'the WAL has room')
  assert.equal(wants(2, 8, 1), false, 'little would be freed')
  assert.equal(wants(2, 50, 40), false, 'the copy does not fit')
})

test('history in half-empty pages does not keep a database from being defragmented', () => {
  const budget = (free: number, reusable: number, inUse: number): number =>
    historyBudgetWhileRejecting(disk({ free, reusable, inUse })) / MIB
  assert.equal(budget(2.5, 73, 20), 5, '9 MiB of tombstones may be all that these pages hold')
  assert.equal(budget(2.5, 90, 3), 0.75)
  assert.equal(budget(2.5, 90, 1), 2, 'the copy fits')
  assert.equal(budget(2.5, 8, 20), 10, 'a defragmentation would free little')
})

test('a write must fit beside the writes in flight, and leave room for deletes', () => {
  assert.equal(fitOnDisk(disk({ free: 35, inUse: 60 }), MIB, 0), 'well')
  assert.equal(fitOnDisk(disk({ free: 35, inUse: 60 }), MIB, 10 * MIB), 'full')
  assert.equal(fitOnDisk(disk({ free: 18, inUse: 76 }), 300, 0), 'tight')
  assert.equal(fitOnDisk(disk({ free: 18, inUse: 76 }), MIB, 0), 'full')
  assert.equal(fitOnDisk(disk({ free: 15, inUse: 80 }), 300, 0), 'full')
  assert.equal(fitOnDisk(disk({ free: 9, inUse: 76, reusable: 10 }), 300, 0), 'full', 'half of the free pages count')
})

test('objects, which leave a twentieth of the disk free, do not block the writes of a small database', () => {
  for (const size of [256, 1_024, 40_000])
    assert.notEqual(fitOnDisk(disk({ size, free: size / 20, inUse: size / 100 }), 300, 0), 'full', `${size} MiB`)
})

test('free pages admit small writes for longer than large ones, which may grow the file', () => {
  const reusable = 40
  assert.equal(fitOnDisk(disk({ free: 8, reusable }), MIB, 0), 'tight')
  assert.equal(fitOnDisk(disk({ free: 8, reusable, dirty: 4 }), MIB, 0), 'full', 'until a checkpoint')
  assert.equal(fitOnDisk(disk({ free: 3, reusable }), 400_000, 0), 'full')
  assert.equal(fitOnDisk(disk({ free: 3, reusable }), 300, 0), 'tight')
  assert.equal(fitOnDisk(disk({ free: 1, reusable, reserved: 4 }), 300, 0), 'full', 'until the reserve is released')
  assert.equal(fitOnDisk({ ...disk({ free: 5, reusable }), arePagesPinned: true }, 300, 0), 'full')
})

test('a large write leaves room for its delete and the WAL, even if it grows the file', () => {
  assert.equal(fitOnDisk(disk({ free: 6, reusable: 40 }), MIB, 0), 'tight')
  assert.equal(fitOnDisk(disk({ free: 5.9, reusable: 40 }), MIB, 0), 'full')
})

test('a drained database that cannot be defragmented takes large writes again', () => {
  const drained = disk({ size: 64, free: 3.6, inUse: 4.6, reusable: 53 })
  assert.equal(wantsDefragmentation(drained), false)
  assert.equal(fitOnDisk(drained, 100_000, 0), 'tight')
  assert.equal(fitOnDisk(disk({ size: 64, free: 3.6, inUse: 4.6, reusable: 15 }), 100_000, 0), 'full', 'few free pages')
  assert.equal(fitOnDisk(disk({ size: 1_024, free: 16, reusable: 900 }), 100_000, 0), 'full', 'half the reserve stays')
})

test('the steps of a delete count neither on free pages nor on the room of the WAL', () => {
  assert.deepEqual([disk({ free: 40 }), disk({ free: 10, reusable: 60 })].map(dirtyBudgetBytes), [4 * MIB, MIB / 4])
})

test('a large snapshot may take free pages, but not the reserve, nor the last free bytes', () => {
  const fits = (usage: DiskUsage, pending: number): boolean => hasRoomToStage(usage, pending * MIB, 20 * MIB)
  assert.equal(fits(disk({ free: 6, reserved: 4 }), 1), true)
  assert.equal(fits(disk({ free: 6, reserved: 4 }), 2), false)
  assert.equal(fits(disk({ free: 3, reusable: 30 }), 16), true)
  assert.equal(fits({ ...disk({ free: 3, reusable: 30 }), arePagesPinned: true }, 0), false)
  assert.equal(fits(disk({ free: 1, reusable: 30 }), 0), false)
})
