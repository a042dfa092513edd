import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { groupId, logIndex, type Result } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { type LogEntry, openLog, type WriteAheadLog } from './index.ts'
import { base, type Counts, counting, entries, G1, G2, hardState, readAll, recoveredOf, Rig } from './log.testkit.ts'

const SEGMENT_BYTES = 32 * 1024

function started(seed: string): Rig {
  const rig = new Rig(seed, { segmentBytes: SEGMENT_BYTES })
  rig.open()
  rig.append([{ group: G1, base: base(0, 0), hardState: hardState(1, 5, 0) }])
  return rig
}

/** Appends entries to G1 one at a time, and compacts all except the last `keep`. */
function load(rig: Rig, from: number, through: number, keep: number): void {
  for (let index = from; index <= through; index++) {
    rig.append([{ group: G1, entries: entries(index, index, 1, 3000) }])
    if (index % 5 === 0 && index > keep) rig.log.compact(G1, base(index - keep, 1))
  }
}

test('compaction reclaims space under load', () => {
  const rig = started('load')
  let most = 0
  for (let at = 0; at < 400; at += 10) {
    load(rig, at + 1, at + 10, 10)
    most = Math.max(most, rig.log.stats().sizeBytes)
  }
  assert.ok(most < 6 * SEGMENT_BYTES, `${most} bytes at most`)
  assert.ok(rig.log.stats().segments <= 4)
  assert.deepEqual(readAll(rig, G1, 391, 400, 5000), entries(391, 400, 1, 3000))
  rig.crash()
  const group = recoveredOf(rig.open(), G1)
  assert.deepEqual(group.hardState, hardState(1, 5, 0), 'a hard state written long ago is carried on')
  assert.deepEqual(rig.entriesOf(group), entries(group.base.index + 1, group.lastIndex, 1, 3000))
})

test('an idle group does not pin old segments: its entries are relocated', () => {
  const rig = started('idle')
  const idle: LogEntry[] = [...entries(1, 3, 1), ...entries(4, 9, 2, 700)]
  idle[5] = { ...(idle[5] as LogEntry), type: 'config' }
  rig.append([{ group: G2, base: base(0, 0), entries: idle, hardState: hardState(2, 9, 4) }])
  const later: LogEntry[] = entries(10, 12, 3)
  later[1] = { ...(later[1] as LogEntry), type: 'config' }
  // These are in another segment, which is copied later.
  load(rig, 1, 20, 10)
  rig.append([{ group: G2, entries: later }])
  let most = 0
  for (let at = 20; at < 400; at += 10) {
    load(rig, at + 1, at + 10, 10)
    most = Math.max(most, rig.log.stats().sizeBytes)
  }
  assert.ok(most < 8 * SEGMENT_BYTES, `${most} bytes at most`)
  assert.equal(rig.files()[0] === '0000000000000001.log', false, 'the first segment is gone')
  const all = [...idle, ...later]
  assert.deepEqual(readAll(rig, G2, 1, 12), all)
  rig.crash()
  const group = recoveredOf(rig.open(), G2)
  assert.deepEqual(rig.entriesOf(group), all)
  assert.deepEqual(group.hardState, hardState(2, 9, 4))
  assert.deepEqual(group.configEntries, [idle[5], later[1]])
  assert.deepEqual(group.termRuns, [
    { term: 1, firstIndex: 1 },
    { term: 2, firstIndex: 4 },
    { term: 3, firstIndex: 10 },
  ])
  // The idle group becomes active: its log is truncated, compacted and relocated again.
  rig.append([{ group: G2, entries: entries(8, 14, 4) }])
  rig.log.compact(G2, base(5, 2))
  load(rig, 401, 600, 10)
  const rest = [...all.slice(5, 7), ...entries(8, 14, 4)]
  assert.deepEqual(readAll(rig, G2, 6, 14), rest)
  rig.crash()
  const again = recoveredOf(rig.open(), G2)
  assert.deepEqual(rig.entriesOf(again), rest)
  assert.equal(again.base.index, 5)
  assert.deepEqual(again.configEntries, [idle[5]], 'the later one was cut')
})

test('a batch that is compacted in part does not pin its segment', () => {
  for (const isTruncated of [false, true]) {
    const rig = started('partly compacted')
    rig.append([{ group: G2, base: base(0, 0), entries: entries(1, 9, 1) }])
    rig.log.compact(G2, base(5, 1))
    if (isTruncated) rig.append([{ group: G2, entries: entries(6, 9, 2) }])
    load(rig, 1, 200, 10)
    assert.ok(rig.files().length < 8, `${rig.files().length} segments, truncated: ${isTruncated}`)
    rig.crash()
    assert.deepEqual(rig.entriesOf(recoveredOf(rig.open(), G2)), entries(6, 9, isTruncated ? 2 : 1))
  }
})

test('relocation writes no more than was appended', () => {
  const rig = started('amplification')
  // Half of the log belongs to an idle group that still needs its entries.
  rig.append([{ group: G2, base: base(0, 0) }])
  for (let index = 1; index <= 60; index++) rig.append([{ group: G2, entries: entries(index, index, 1, 3000) }])
  rig.close()
  const counts: Counts = { writes: 0, datasyncs: 0, bytes: 0 }
  rig.open(counting(rig.machine.world, counts))
  load(rig, 1, 400, 10)
  const after = rig.log.stats()
  // Each segment has 8 sectors, and the first two are not used for entries.
  const appended = 400 * 4096 * (8 / 6)
  assert.ok(counts.bytes < 2 * appended, `${counts.bytes} bytes written for ${appended}`)
  assert.ok(after.sizeBytes < 2.5 * 61 * 4096 + 6 * SEGMENT_BYTES, `${after.sizeBytes}`)
  assert.deepEqual(readAll(rig, G2, 1, 60, 10_000), entries(1, 60, 1, 3000))
})

test('a crash at any point of relocation or segment deletion loses nothing', () => {
  let removedSome = 0
  for (let seed = 0; seed < 30; seed++) {
    const rig = started(`moving ${seed}`)
    const idle = entries(1, 20, 1, 900)
    rig.append([{ group: G2, base: base(0, 0), entries: idle }])
    let next = 1
    for (let life = 0; life < 3; life++) {
      const acknowledged = { last: next - 1 }
      const more = (): void => {
        const index = next++
        rig.log.append([{ group: G1, entries: entries(index, index, 1, 3000) }], () => {
          acknowledged.last = index
          if (index % 5 === 0) rig.log.compact(G1, base(index - 3, 1))
          more()
        })
      }
      more()
      rig.rest(40 + seed * 3)
      rig.crash(seed % 3 === 0)
      const log = rig.open()
      assert.deepEqual(rig.entriesOf(recoveredOf(log, G2)), idle, `seed ${seed}`)
      const one = recoveredOf(log, G1)
      assert.ok(one.lastIndex >= acknowledged.last, `seed ${seed}`)
      assert.deepEqual(rig.entriesOf(one, 20_000), entries(one.base.index + 1, one.lastIndex, 1, 3000))
      next = one.lastIndex + 1
    }
    if (rig.files()[0] !== '0000000000000001.log') removedSome++
    assert.deepEqual(rig.simulation.findings, [])
  }
  assert.ok(removedSome > 15, `${removedSome}`)
})

test('an idle group that is overwritten, compacted or removed during relocation keeps its latest state', () => {
  let whileMoving = 0
  for (let seed = 0; seed < 40; seed++) {
    const rig = started(`wakes ${seed}`)
    const idle = entries(1, 20, 1, 900)
    rig.append([{ group: G2, base: base(0, 0), entries: idle }])
    let from = 1
    while (rig.log.stats().segments < 5 && from < 200) {
      load(rig, from, from + 4, 10)
      from += 5
    }
    // Batches are written one by one. Between two of them, at any time, the idle group becomes active.
    const index = { next: from }
    const more = (): void => {
      const at = index.next++
      rig.log.append([{ group: G1, entries: entries(at, at, 1, 3000) }], more)
      if (at % 5 === 0) rig.log.compact(G1, base(at - 10, 1))
    }
    more()
    rig.rest(5 + seed)
    const expected: LogEntry[] = []
    let lowest = 0
    if (seed % 3 === 0) {
      rig.log.append([{ group: G2, entries: entries(5, 8, 2) }], () => {})
      expected.push(...idle.slice(0, 4), ...entries(5, 8, 2))
    } else if (seed % 3 === 1) {
      rig.log.removeGroup(G2, () => {})
      rig.log.append([{ group: G2, base: base(0, 0), entries: entries(1, 2, 3) }], () => {})
      expected.push(...entries(1, 2, 3))
    } else {
      rig.log.compact(G2, base(12, 1))
      rig.log.append([{ group: G2, entries: entries(16, 17, 4) }], () => {})
      expected.push(...idle.slice(12, 15), ...entries(16, 17, 4))
      lowest = 12
    }
    if (rig.files()[0] === '0000000000000001.log') whileMoving++
    rig.rest(60 + seed)
    assert.deepEqual(rig.simulation.findings, [], `seed ${seed}`)
    assert.deepEqual(readAll(rig, G2, lowest + 1, lowest + expected.length), expected, `seed ${seed}`)
    rig.crash()
    assert.deepEqual(rig.entriesOf(recoveredOf(rig.open(), G2)), expected, `seed ${seed}`)
  }
  assert.ok(whileMoving > 5, `${whileMoving} woke before the first segment had gone`)
})

test('segments are removed one after another: a crash leaves no gap', () => {
  const gone = new Set<number>()
  for (let seed = 0; seed < 60; seed++) {
    const rig = started(`gap ${seed}`)
    for (let index = 1; index <= 60; index++) rig.append([{ group: G1, entries: entries(index, index, 1, 3000) }])
    const before = rig.files().length
    assert.ok(before > 6)
    rig.log.compact(G1, base(60, 1))
    rig.rest(51 + (seed % 12))
    rig.crash()
    const left = rig.files()
    gone.add(before - left.length)
    assert.deepEqual(
      left,
      left.map((_, i) => `${String(Number.parseInt(left[0] ?? '', 10) + i).padStart(16, '0')}.log`),
    )
    assert.equal(recoveredOf(rig.open(), G1).lastIndex, 60)
  }
  assert.ok(gone.size > 3, 'at many moments')
})

test('entries are read while their segments are removed', () => {
  let refused = 0
  let read = 0
  for (let seed = 0; seed < 40; seed++) {
    const rig = started(`reads ${seed}`)
    for (let index = 1; index <= 40; index++) rig.append([{ group: G1, entries: entries(index, index, 1, 3000) }])
    const results: Result<readonly LogEntry[]>[] = []
    rig.log.compact(G1, base(30, 1))
    for (let at = 0; at < 30; at++) {
      rig.simulation.at(rig.simulation.nowMs + 48 + at * 0.3 + seed * 0.01, () =>
        rig.log.read(G1, logIndex((at % 30) + 1), logIndex(40), 1e9, (result) => void results.push(result)),
      )
    }
    rig.rest(200)
    assert.equal(results.length, 30)
    for (const result of results) {
      if (!result.ok) {
        assert.equal(result.error.code, 'compacted')
        refused++
        continue
      }
      read++
      const first = result.value[0]?.index ?? 0
      assert.deepEqual(result.value, entries(first, first + result.value.length - 1, 1, 3000))
    }
    assert.ok(rig.files().length <= 4)
    assert.deepEqual(rig.simulation.findings, [])
  }
  assert.ok(refused > 20 && read > 20, `${refused} refused, ${read} read`)
})

test('a segment that cannot be removed stays, and is removed later', () => {
  const rig = started('stays')
  rig.machine.disk.fault = (operation) => (operation === 'remove' ? 'disk-failed' : undefined)
  load(rig, 1, 40, 5)
  assert.ok(rig.files().length > 4)
  assert.ok(rig.logged.includes('log-segment-not-removed'))
  rig.machine.disk.fault = undefined
  load(rig, 41, 60, 5)
  rig.rest(100)
  assert.ok(rig.files().length <= 4)
})

test('on a real disk, 64 groups under load, one of them idle, stay within bounds', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-log-'))
  const failures: string[] = []
  const open = (world: World): Promise<WriteAheadLog> =>
    new Promise((resolve, reject) => {
      const options = {
        directory: 'log',
        segmentBytes: 256 * 1024,
        markerDelayMs: 20,
        fullRetryMs: 50,
        onFull: () => {},
      }
      openLog(world, options, (result) => (result.ok ? resolve(result.value) : reject(new Error(result.error.message))))
    })
  const newWorld = (): ReturnType<typeof openNodeWorld> =>
    openNodeWorld({ directory, onFail: (violation) => void failures.push(violation.message) })
  try {
    const world = newWorld()
    const log = await open(world)
    const groups = Array.from({ length: 64 }, (_, i) => groupId(i + 1))
    const idle = groups[63] ?? G1
    await new Promise<void>((done) =>
      log.append(
        groups.map((group) => ({ group, base: base(0, 0), entries: entries(1, 5, 1, 100) })),
        done,
      ),
    )
    const before = log.stats()
    let most = 0
    for (let round = 1; round <= 150; round++) {
      const from = round * 5 + 1
      await new Promise<void>((done) => {
        let left = 63
        for (const group of groups) {
          if (group === idle) continue
          log.append([{ group, entries: entries(from, from + 4, 1, 100) }], () => {
            left--
            if (left === 0) done()
          })
          if (round % 4 === 0) log.compact(group, base(from - 1, 1))
        }
      })
      most = Math.max(most, log.stats().sizeBytes)
    }
    const after = log.stats()
    assert.ok(after.entries - before.entries === 150 * 63 * 5)
    assert.ok(after.batches - before.batches < 150 + 60, `${after.batches - before.batches} batches`)
    // The entries that were appended have more than 8 MB.
    assert.ok(most < 2.5e6, `${most} bytes at most`)
    await new Promise<void>((done) => log.close(done))
    const files = readdirSync(join(directory, 'log'))
    const sizeBytes = files.reduce((sum, file) => sum + statSync(join(directory, 'log', file)).size, 0)
    assert.ok(sizeBytes <= most, `${sizeBytes} on disk`)
    world.stop()
    const next = newWorld()
    const again = await open(next)
    assert.equal(again.recovered.length, 64)
    for (const { group, lastIndex, base: from } of again.recovered) {
      assert.equal(lastIndex, group === idle ? 5 : 755)
      const read = await new Promise<Result<readonly LogEntry[]>>((done) =>
        again.read(group, logIndex(from.index + 1), lastIndex, 1e9, done),
      )
      assert.deepEqual(read.ok && [...read.value], entries(from.index + 1, lastIndex, 1, 100))
    }
    await new Promise<void>((done) => again.close(done))
    next.stop()
    assert.deepEqual(failures, [])
  } finally {
    rmSync(directory, { recursive: true })
  }
})

test('the entries of a quiet group do not retain the batches of a busy one', () => {
  const rig = started('sparse')
  rig.append([{ group: G2, base: base(0, 0) }])
  for (let index = 1; index <= 40; index++) {
    rig.append([{ group: G1, entries: entries(index, index, 1, 3000) }])
    rig.append([{ group: G2, entries: entries(index, index, 1, 100) }])
  }
  const read = readAll(rig, G2, 1, 40)
  assert.deepEqual(read, entries(1, 40, 1, 100))
  const retainedBytes = [...new Set(read.map(({ data }) => data.buffer))].reduce((sum, one) => sum + one.byteLength, 0)
  assert.ok(retainedBytes <= 2 * 40 * 100, `${retainedBytes} bytes`)
})

test('consecutive entries that were relocated together are read together', () => {
  const rig = new Rig('together', { segmentBytes: 4 * 1024 * 1024 })
  const counts: Counts = { writes: 0, datasyncs: 0, bytes: 0 }
  rig.open()
  rig.append([G1, G2].map((group) => ({ group, base: base(0, 0) })))
  const quiet = entries(1, 50, 1, 100)
  // The busy group's batches are so large that each entry of the quiet one is an extent.
  for (let index = 1; rig.files()[0] === '0000000000000001.log'; index++) {
    rig.append([{ group: G1, entries: entries(index, index, 1, 70_000) }])
    rig.log.compact(G1, base(index, 1))
    if (index <= quiet.length) rig.append([{ group: G2, entries: quiet.slice(index - 1, index) }])
  }
  rig.close()
  rig.open(counting(rig.machine.world, counts))
  counts.readBytes = 0
  assert.deepEqual(readAll(rig, G2, 1, quiet.length, 1_000_000), quiet)
  assert.ok(counts.readBytes < 100_000, `${counts.readBytes} bytes were read, more than one batch`)
})

test('a relocated entry does not retain the others of its batch', () => {
  const rig = started('interleaved')
  rig.append([{ group: G2, base: base(0, 0) }])
  const quiet = entries(1, 100, 1, 500)
  // With one entry in each segment, a batch relocates entries that are a whole log apart.
  for (const [at, one] of quiet.entries()) {
    rig.append([{ group: G2, entries: [one] }])
    load(rig, 10 * at + 1, 10 * at + 10, 5)
  }
  const read = readAll(rig, G2, 1, quiet.length, 1_000_000)
  assert.deepEqual(read, quiet)
  const retainedBytes = [...new Set(read.map(({ data }) => data.buffer))].reduce((sum, one) => sum + one.byteLength, 0)
  assert.ok(retainedBytes <= 2 * 100 * 500, `${retainedBytes} bytes`)
})
