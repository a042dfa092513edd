/** Tests the reserve of disk space and inodes that objects leave to the WAL and the database. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { objectSpaceOf } from './object-disk-space.ts'

const DISK = { freeBytes: 600, sizeBytes: 1_000 }

test('a half-empty disk takes no more objects once only the reserved inodes are free', () => {
  const withInodes = (free: number, total: number) => objectSpaceOf({ ...DISK, inodes: { free, total } })
  assert.deepEqual(withInodes(51, 1_000), { bytes: 550, inodes: 1 })
  assert.deepEqual(withInodes(50, 1_000), { bytes: 0, inodes: 0 })
  assert.deepEqual(withInodes(65_540, 100_000_000), { bytes: 550, inodes: 4 })
})

test('a file system without a fixed number of inodes is limited only by its bytes', () => {
  assert.deepEqual(objectSpaceOf(DISK), { bytes: 550, inodes: Infinity })
})

test('a file system without a size is limited only by its inodes', () => {
  const unlimited = { freeBytes: 0, sizeBytes: 0 }
  assert.deepEqual(objectSpaceOf(unlimited), { bytes: Infinity, inodes: Infinity })
  assert.deepEqual(objectSpaceOf({ ...unlimited, inodes: { free: 1, total: 100 } }), { bytes: 0, inodes: 0 })
})
