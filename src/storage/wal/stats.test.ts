/** The WAL's metrics, and the bounds on what it reads, writes and caches. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, groupId, logIndex, ok, type Result } from '../../platform/base/index.ts'
import { type DiskFile, SECTOR_BYTES, type World } from '../../platform/world/index.ts'
import type { LogEntry } from './index.ts'
import { base, counting, type Counts, entries, G1, G2, readAll, recoveredOf, Rig } from './log.testkit.ts'

function begun(options: ConstructorParameters<typeof Rig>[1] = {}): { readonly rig: Rig; readonly counts: Counts } {
  const rig = new Rig('figures', options)
  const counts: Counts = { writes: 0, datasyncs: 0, bytes: 0 }
  rig.open(counting(rig.machine.world, counts))
  rig.append([G1, G2].map((group) => ({ group, base: base(0, 0) })))
  return { rig, counts }
}

test('the WAL’s metrics match its files, also after a restart', () => {
  const { rig, counts } = begun({ segmentBytes: 16_384 })
  const sameFiles = (): void => {
    const { sizeBytes, segments, waitingBytes } = rig.log.stats()
    const sizes = rig.files().map((name) => rig.content(name).length)
    assert.deepEqual([sizeBytes, segments, waitingBytes], [sizes.reduce((sum, one) => sum + one), sizes.length, 0])
  }
  for (let index = 1; index < 20; index += 2) {
    rig.log.append([{ group: G1, entries: entries(index, index + 1, 1, 2_000) }], () => {})
    assert.equal(rig.log.stats().waitingBytes, 21 + 2 * 2_013)
    for (const to of [index - 5, index - 4]) if (to > 0) rig.log.compact(G1, base(to, 1))
    rig.rest(200)
    sameFiles()
  }
  const { syncs, batches, syncSeconds, batchBytes, batchEntries, entries: count } = rig.log.stats()
  assert.deepEqual([syncs, batches, count, batchEntries.sum], [counts.datasyncs, counts.writes, 20, 20])
  assert.deepEqual([batchBytes.count, batchEntries.count], [syncSeconds.count, syncSeconds.count])
  assert.ok(batchBytes.sum > 40_000 && batchBytes.sum < counts.bytes && syncSeconds.sum > 0 && syncSeconds.sum < 1)
  rig.close()
  rig.open()
  sameFiles()
})

test('a write slower than a second is logged, and measured in seconds', () => {
  const rig = new Rig('slow')
  let aheadMs = 0
  const { world } = rig.machine
  const clock: World['clock'] = {
    wallMs: () => world.clock.wallMs(),
    monotonicMs: () => world.clock.monotonicMs() + aheadMs,
    setTimer: (ms, run) => world.clock.setTimer(ms, run),
  }
  rig.open({ ...world, clock })
  rig.append([{ group: G1, base: base(0, 0) }])
  for (const [takesMs, told] of [
    [900, []],
    [1_100, ['slow-sync']],
  ] as const) {
    rig.machine.disk.fault = (operation) => void (operation === 'write' && (aheadMs += takesMs))
    rig.append([{ group: G1, entries: entries(1, 1, 1) }])
    assert.deepEqual(rig.logged, told)
  }
  assert.equal(Math.floor(rig.log.stats().syncSeconds.sum), 2)
})

test('a sync marker follows the last batch after a delay, not between batches, and carries pending compactions', () => {
  const { rig, counts } = begun()
  const writesIn = (step: () => void): number => {
    const before = counts.writes
    step()
    return counts.writes - before
  }
  for (let index = 1; index <= 5; index++) {
    assert.equal(
      writesIn(() => rig.append([{ group: G1, entries: entries(index, index, 1) }])),
      1,
    )
    assert.equal(
      writesIn(() => rig.rest(40)),
      0,
    )
  }
  assert.deepEqual(
    [20, 1_000].map((ms) => writesIn(() => rig.rest(ms))),
    [1, 0],
  )
  assert.equal(
    writesIn(() => rig.append([{ group: G1, entries: [] }])),
    0,
  )
  for (const index of [1, 2, 2]) rig.log.compact(G1, base(index, 1))
  assert.deepEqual(
    [40, 1_000].map((ms) => writesIn(() => rig.rest(ms))),
    [0, 2],
  )
  assert.equal(
    writesIn(() => rig.close()),
    0,
  )
  rig.open(counting(rig.machine.world, counts))
  assert.equal(
    writesIn(() => rig.rest(1_000)),
    0,
  )
})

test('a read returns as much as fits, and takes little else from the disk, however long its segment is', () => {
  const { rig, counts } = begun({ segmentBytes: 4_194_304 })
  for (let index = 1; index <= 100; index++) rig.append([{ group: G1, entries: entries(index, index, 1, 3_000) }])
  const read = (from: number, through: number, maxBytes: number): readonly [entries: number, readBytes: number] => {
    counts.readBytes = 0
    const found = rig.must<readonly LogEntry[]>((done) =>
      rig.log.read(G1, logIndex(from), logIndex(through), maxBytes, done),
    )
    return [found.length, counts.readBytes]
  }
  for (const [from, through, maxBytes, count] of [
    [50, 50, 1e9, 1],
    [50, 99, 5_999, 2],
    [50, 99, 6_000, 3],
    [99, 200, 1e9, 2],
  ] as const) {
    const [found, readBytes] = read(from, through, maxBytes)
    assert.ok(found === count && readBytes <= 131_072, `${found} entries for ${readBytes} bytes`)
  }
  assert.ok(read(1, 100, 1e9)[1] <= 100 * 4_096)
  // Nothing is kept of a large append once it was read to its end.
  rig.append([{ group: G1, entries: entries(101, 104, 1, 300_000) }])
  assert.deepEqual(
    [101, 103, 101].map((from) => read(from, 104, 300_000)[1] > 0),
    [true, false, true],
  )
  assert.equal(readAll(rig, G1, 101, 104).length, 4)
  rig.log.close(() => {})
  const late = rig.settle<Result<unknown>>((done) => rig.log.read(G1, logIndex(1), logIndex(1), 0, done))
  assert.equal(!late.ok && late.error.code, 'stopping')
})

test('unreadable entries of an idle group are logged once and keep their segment, and the WAL continues', () => {
  const { rig } = begun({ segmentBytes: 16_384 })
  rig.append([{ group: G2, entries: entries(1, 1, 1) }])
  rig.machine.disk.fault = (operation) => (operation === 'read' ? 'disk-failed' : undefined)
  for (let index = 1; index <= 60; index++) {
    rig.append([{ group: G1, entries: entries(index, index, 1, 3_000) }])
    rig.log.compact(G1, base(index, 1))
  }
  rig.machine.disk.fault = undefined
  assert.deepEqual([rig.logged, readAll(rig, G2, 1, 1)], [['log-not-cleaned'], entries(1, 1, 1)])
})

test('a compaction that replaces a queued one keeps all other queued items', () => {
  const { rig } = begun()
  const done: number[] = []
  for (let index = 1; index <= 4; index++)
    for (const group of [G1, G2]) {
      rig.log.append([{ group, entries: entries(index, index, 1) }], () => done.push(index))
      rig.log.compact(group, base(index - 1, 1))
    }
  rig.close()
  const log = rig.open()
  const ends = [G1, G2].flatMap((group) => [recoveredOf(log, group).base.index, recoveredOf(log, group).lastIndex])
  assert.deepEqual([done.join(''), ends.join('')], ['11223344', '3434'])
})

test('a file grows by a megabyte at a time, so that no append waits for a whole segment of zeros', () => {
  const { rig, counts } = begun({ segmentBytes: 8_388_608 })
  for (let index = 1; index <= 10; index++) rig.append([{ group: G1, entries: entries(index, index, 1, 100_000) }])
  assert.equal(Math.round(rig.log.stats().sizeBytes / 1_048_576), 2)
  assert.ok((counts.mostBytes ?? 0) < 1_200_000, `${counts.mostBytes} bytes at once`)
})

test('an idle group is relocated in small pieces, even after one hit a full disk', () => {
  const G3 = groupId(3)
  const rig = new Rig('forward', { segmentBytes: 1_048_576 })
  const { world } = rig.machine
  let isIdle = false
  const batches: number[] = []
  const refusing = (file: DiskFile): DiskFile => ({
    ...file,
    write(offset, parts, done) {
      const sizeBytes = parts[0]?.length ?? 0
      const isMoved = isIdle && sizeBytes > 270_000
      if (!isMoved || batches.push(sizeBytes) !== 3) return file.write(offset, parts, done)
      // One group's last piece fails, and the other group, which owns all unread extents, is removed.
      rig.log.removeGroup(G3, () => {})
      return world.endOfTurn(() => done(err(failure('disk-full', 'the disk is full'))))
    },
  })
  const open: World['disk']['open'] = (path, options, done) =>
    world.disk.open(path, options, (opened) => done(opened.ok ? ok(refusing(opened.value)) : opened))
  rig.open({ ...world, disk: { ...world.disk, open } })
  rig.append([G1, G2, G3].map((group) => ({ group, base: base(0, 0) })))
  for (let index = 1; index <= 3; index++) rig.append([{ group: G2, entries: entries(index, index, 1, 270_000) }])
  rig.append([{ group: G3, entries: entries(1, 1, 1) }])
  isIdle = true
  for (let index = 1; rig.files()[0] === '0000000000000001.log'; index++) {
    assert.ok(index < 200, 'the first segment stays')
    rig.append([{ group: G1, entries: entries(index, index, 1, 100_000) }])
    rig.log.compact(G1, base(index, 1))
  }
  assert.ok(batches.length === 4 && Math.max(...batches) < 400_000, batches.join())
  assert.deepEqual(readAll(rig, G2, 1, 3), entries(1, 3, 1, 270_000))
})

test('an append that is made when an empty one is done is written too', () => {
  const { rig } = begun({ markerDelayMs: 1e9 })
  rig.settle<void>((done) => rig.log.append([], () => rig.log.append([{ group: G1, entries: entries(1, 1, 1) }], done)))
})

test('markers and compactions use the reserve at the end of a file, so they need no space on a full disk', () => {
  const { rig } = begun({ segmentBytes: 4_194_304 })
  const { disk } = rig.machine
  disk.capacityBytes = disk.usedBytes
  // The header and two batches have a sector each, and this one ends where the reserve of the first megabyte begins.
  const sizeBytes = 1_048_576 - 65_536 - 3 * SECTOR_BYTES - 100
  rig.append([{ group: G1, entries: entries(1, 1, 1, sizeBytes) }])
  rig.log.compact(G1, base(1, 1))
  rig.rest(1_000)
  assert.deepEqual([rig.fullness, rig.log.stats().waitingBytes], [[], 0])
  rig.log.append([{ group: G1, entries: entries(2, 2, 1) }], () => {})
  rig.rest(20)
  assert.deepEqual(rig.fullness, [true])
})

test('appends that share a large batch are read together', () => {
  const { rig, counts } = begun({ segmentBytes: 4_194_304 })
  const all = entries(1, 200, 1, 2_000)
  // As behind a slow fsync, the appends queue up.
  rig.settle<void>((done) => {
    for (const one of all) rig.log.append([{ group: G1, entries: [one] }], () => one === all.at(-1) && done())
  })
  counts.readBytes = 0
  assert.deepEqual(readAll(rig, G1, 1, all.length, 1_000_000), all)
  assert.ok(counts.readBytes < 500_000, `${counts.readBytes} bytes were read`)
})
