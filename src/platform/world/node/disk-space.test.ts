/** Free space is counted in units of `frsize`, whatever the preferred I/O size. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { setTimeout as passed } from 'node:timers/promises'
import { test, type TestContext } from 'node:test'
import type { InvariantViolation } from '../../base/index.ts'
import { createDiskSpace, createSpaceReader, diskSpaceOf } from './disk-space.ts'
import { openNodeWorld } from './index.ts'

const [KIB, GIB] = [1024, 2 ** 30]
const notLinux = process.platform === 'linux' ? false : 'only Linux has two sizes of blocks'

/** A 100 GiB disk with 1 GiB free, as shared into a VM. */
const PASSED_ON = {
  type: 0x65_73_55_46,
  bsize: 1024 * KIB,
  blocks: (100 * GIB) / (4 * KIB),
  bfree: GIB / (4 * KIB),
  bavail: GIB / (4 * KIB),
  files: 0,
  ffree: 0,
}

function answerWith(t: TestContext, stats: object): void {
  t.mock.method(fs, 'statfs', (...given: unknown[]) => {
    const tell = given.at(-1) as (error: null, stats: object) => void
    setImmediate(() => tell(null, stats))
  })
}

const read = (reader: ReturnType<typeof createSpaceReader>): Promise<unknown> =>
  new Promise((done) => reader('/data', done))

const nobodyKnows = (_: string, told: (bytes: undefined) => void): void => told(undefined)

test('space is counted in units of frsize', async (t) => {
  answerWith(t, { ...PASSED_ON, frsize: 4 * KIB })
  assert.deepEqual(await read(createSpaceReader()), { freeBytes: GIB, sizeBytes: 100 * GIB })
})

test('the metrics and the free space for objects agree', async (t) => {
  answerWith(t, { ...PASSED_ON, frsize: 4 * KIB })
  const spaceOf = createDiskSpace('/')
  const world = openNodeWorld({
    onFail(violation: InvariantViolation) {
      throw violation
    },
  })
  t.after(() => world.stop())
  while (spaceOf('data') === undefined || world.vitals?.('data').diskFreeBytes === undefined) await passed(5)
  assert.equal(spaceOf('data')?.freeBytes, GIB)
  assert.equal(world.vitals?.('data').diskFreeBytes, GIB)
  assert.equal(world.vitals?.('data').diskSizeBytes, 100 * GIB)
})

test('without frsize, the block size is derived once from the disk size', { skip: notLinux }, async (t) => {
  answerWith(t, PASSED_ON)
  let asked = 0
  const reader = createSpaceReader((_, told) => {
    asked++
    // A file system that shares its room with others may have grown or shrunk a little meanwhile.
    told(99.7 * GIB)
  })
  for (let turn = 0; turn < 3; turn++) assert.deepEqual(await read(reader), { freeBytes: GIB, sizeBytes: 100 * GIB })
  assert.equal(asked, 1)
})

test('with an unknown block size, free space is underestimated to protect the WAL', { skip: notLinux }, async (t) => {
  answerWith(t, PASSED_ON)
  assert.deepEqual(await read(createSpaceReader(nobodyKnows)), { freeBytes: GIB, sizeBytes: 100 * GIB })
})

test('a non-FUSE file system’s large bsize is trusted if nothing else is known', { skip: notLinux }, async (t) => {
  // ZFS says the same with both sizes.
  answerWith(t, { ...PASSED_ON, type: 0x2f_c1_2f_c1, bsize: 128 * KIB })
  assert.deepEqual(await read(createSpaceReader(nobodyKnows)), { freeBytes: 32 * GIB, sizeBytes: 3200 * GIB })
})

test('df agrees with the reported size of this disk', { skip: notLinux }, async (t) => {
  const real = fs.statfsSync('.')
  const expected = await diskSpaceOf('.')
  assert.equal(expected?.sizeBytes, real.blocks * real.bsize)
  // The same disk, if it recommended larger requests.
  answerWith(t, Object.assign(real, { bsize: 256 * real.bsize }))
  assert.equal((await diskSpaceOf('.'))?.sizeBytes, expected?.sizeBytes)
})

test('a file system without a size has no free bytes to report, but its inodes', async (t) => {
  answerWith(t, { type: 0x01_02_19_94, bsize: 4 * KIB, blocks: 0, bavail: 0, files: 100, ffree: 7 })
  const world = openNodeWorld({ onFail: assert.ifError })
  t.after(() => world.stop())
  while (world.vitals?.('data').diskInodes === undefined) await passed(5)
  const { diskFreeBytes, diskSizeBytes, diskInodes } = world.vitals('data')
  assert.deepEqual([diskFreeBytes, diskSizeBytes, diskInodes], [undefined, undefined, { free: 7, total: 100 }])
})
