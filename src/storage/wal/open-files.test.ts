/** The WAL's open file handles stay bounded, and deleted segments release their space. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, type Result } from '../../platform/base/index.ts'
import type { DiskFile, World } from '../../platform/world/index.ts'
import type { LogEntry } from './index.ts'
import { base, entries, G1, Rig } from './log.testkit.ts'

const SEGMENTS = 20

/** A read takes so long that a segment can be removed meanwhile. */
const READ_MS = 20

/** Notes which files are open. */
function watched(world: World, open: DiskFile[]): World {
  const { disk } = world
  return {
    ...world,
    disk: {
      ...disk,
      open: (path, options, done) =>
        disk.open(path, options, (opened) => {
          if (!opened.ok) return done(opened)
          const file: DiskFile = {
            ...opened.value,
            read: (offset, length, done) =>
              opened.value.read(offset, length, (read) => void world.clock.setTimer(READ_MS, () => done(read))),
            close(closed) {
              assert.ok(open.includes(file), `${path} is closed once`)
              open.splice(open.indexOf(file), 1)
              opened.value.close(closed)
            },
          }
          open.push(file)
          return done({ ok: true, value: file })
        }),
    },
  }
}

/** A log with an entry in each of many segments. */
function filled(open: DiskFile[]): Rig {
  const rig = new Rig('open files', { segmentBytes: 64 * 1024 })
  rig.open(watched(rig.machine.world, open))
  rig.append([{ group: G1, base: base(0, 0) }])
  for (let index = 1; index <= SEGMENTS; index++)
    rig.append([{ group: G1, entries: entries(index, index, 1, 64 * 1024) }])
  assert.ok(rig.files().length >= SEGMENTS)
  return rig
}

const read = (rig: Rig, index: number): Result<readonly LogEntry[]> =>
  rig.settle((done) => rig.log.read(G1, logIndex(index), logIndex(index), 1, done))

test('the eight most recently read segments stay open, besides the one being written', () => {
  const open: DiskFile[] = []
  const rig = filled(open)
  assert.equal(open.length, 1)
  for (let round = 0; round < 2; round++)
    for (let index = 1; index <= SEGMENTS; index++) {
      assert.ok(read(rig, index).ok)
      assert.ok(open.length <= 9, `${open.length} files are open`)
    }
  assert.equal(open.length, 9)
  // What was read last is not opened again.
  const [...before] = open
  assert.ok(read(rig, SEGMENTS - 1).ok)
  assert.deepEqual(open, before)
  rig.close()
  assert.deepEqual(open, [])
})

test('a removed segment is closed, also if it was being read, and its space comes back', () => {
  const open: DiskFile[] = []
  const rig = filled(open)
  for (let index = 1; index <= 4; index++) assert.ok(read(rig, index).ok)
  const late: boolean[] = []
  rig.log.compact(G1, base(SEGMENTS - 2, 1))
  // The segments are removed while they are read.
  for (let ms = 0; ms < 80; ms++)
    rig.simulation.at(rig.simulation.nowMs + ms, () =>
      rig.log.read(G1, logIndex(1 + (ms % 4)), logIndex(SEGMENTS), 1, ({ ok }) => void late.push(ok)),
    )
  rig.rest(1_000)
  assert.equal(late.length, 80)
  const names = rig.files()
  assert.ok(names.length <= 4)
  for (const { path } of open)
    assert.ok(
      names.some((name) => path.endsWith(name)),
      `${path} is removed and still open`,
    )
})

test('compacting a removed or already compacted group writes nothing', () => {
  const rig = filled([])
  rig.rest(1_000)
  const { batches } = rig.log.stats()
  rig.log.compact(G1, base(0, 0))
  rig.rest(1_000)
  assert.equal(rig.log.stats().batches, batches)
  rig.settle<void>((done) => rig.log.removeGroup(G1, () => done()))
  rig.log.compact(G1, base(5, 1))
  rig.rest(1_000)
  assert.deepEqual(rig.simulation.findings, [])
  rig.crash()
  assert.deepEqual(rig.open().recovered, [])
})

test('reads that come together open their segment once, and none stays open after the log is closed', () => {
  const rig = new Rig('together')
  const open: DiskFile[] = []
  rig.open(watched(rig.machine.world, open))
  rig.append([{ group: G1, base: base(0, 0), entries: entries(1, 3, 1) }])
  const read: boolean[] = []
  for (const index of [1, 2, 3]) rig.log.read(G1, logIndex(index), logIndex(3), 0, ({ ok }) => read.push(ok))
  rig.rest(10 * READ_MS)
  assert.deepEqual([read, open.length], [[true, true, true], 2])
  rig.close()
  assert.deepEqual(open, [])
})

test('closing during a full-disk retry finishes that write first, and writes nothing afterwards', () => {
  const rig = new Rig('closing', { markerDelayMs: 1_000 })
  const { disk } = rig.machine
  const open: DiskFile[] = []
  rig.open(watched(rig.machine.world, open))
  rig.append([{ group: G1, base: base(0, 0), entries: entries(1, 3, 1) }])
  const operations: string[] = []
  disk.fault = (operation) => (operations.push(operation), operation === 'write' ? 'disk-full' : undefined)
  rig.log.append([{ group: G1, entries: entries(4, 4, 1) }], () => assert.fail('the disk is full'))
  rig.rest(20)
  // The compaction is tried first, and then the append.
  rig.log.compact(G1, base(1, 1))
  operations.length = 0
  rig.simulation.run({ until: () => operations.includes('write') })
  rig.close()
  rig.rest(1_000)
  assert.deepEqual(
    [operations, open, rig.simulation.findings],
    [['write', 'truncate', 'write', 'truncate', 'close'], [], []],
  )
})
