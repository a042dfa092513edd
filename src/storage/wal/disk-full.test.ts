import assert from 'node:assert/strict'
import { test } from 'node:test'
import { base, entries, entry, G1, hardState, readAll, recoveredOf, Rig } from './log.testkit.ts'

const SEGMENT_BYTES = 64 * 1024

/** Makes a log whose disk has only `more` bytes left. */
function nearlyFull(seed: string, more: number, before = 5): Rig {
  const rig = new Rig(seed, { segmentBytes: SEGMENT_BYTES })
  rig.open()
  rig.append([{ group: G1, base: base(0, 0), hardState: hardState(1, 0, 0) }])
  for (let index = 1; index <= before; index++) rig.append([{ group: G1, entries: entries(index, index, 1, 3000) }])
  rig.machine.disk.capacityBytes = rig.log.stats().sizeBytes + more
  return rig
}

/** Appends one entry after another until the disk is full. Returns the last one that was acknowledged. */
function fill(rig: Rig, from: number): { acknowledged: number; asked: number } {
  const state = { acknowledged: from - 1, asked: from - 1 }
  const more = (): void => {
    state.asked++
    const index = state.asked
    rig.log.append([{ group: G1, entries: entries(index, index, 1, 3000) }], () => {
      state.acknowledged = index
      more()
    })
  }
  more()
  rig.simulation.run({ until: () => rig.log.stats().full, untilMs: rig.simulation.nowMs + 10_000 })
  assert.ok(rig.log.stats().full)
  return state
}

test('a full disk queues the batch and reports it, and writes resume in order once there is space', () => {
  for (const more of [0, 1, 4095, 4096, 50_000, 100_000]) {
    const rig = nearlyFull(`holds ${more}`, more)
    const state = fill(rig, 6)
    assert.deepEqual(rig.fullness, [true])
    const held = state.asked
    rig.rest(5000)
    assert.equal(state.acknowledged, held - 1, 'nothing is acknowledged while there is no space')
    assert.deepEqual(rig.fullness, [true], 'told once')
    assert.deepEqual(readAll(rig, G1, 1, held - 1, 10_000), entries(1, held - 1, 1, 3000))
    rig.machine.disk.capacityBytes = Infinity
    rig.simulation.run({ until: () => state.acknowledged >= held + 20, untilMs: rig.simulation.nowMs + 1000 })
    assert.deepEqual(rig.fullness, [true, false])
    rig.crash()
    const group = recoveredOf(rig.open(), G1)
    assert.ok(group.lastIndex >= held + 20)
    assert.deepEqual(rig.entriesOf(group, 10_000), entries(1, group.lastIndex, 1, 3000))
    assert.deepEqual(rig.simulation.findings, [])
  }
})

test('power loss on a full disk loses no acknowledged write', () => {
  for (let seed = 0; seed < 40; seed++) {
    const rig = nearlyFull(`loss ${seed}`, seed * 3001)
    const { acknowledged } = fill(rig, 6)
    rig.rest(seed * 13)
    rig.crash(seed % 4 === 0)
    const group = recoveredOf(rig.open(), G1)
    assert.ok(group.lastIndex >= acknowledged, `seed ${seed}`)
    assert.deepEqual(rig.entriesOf(group, 10_000), entries(1, group.lastIndex, 1, 3000))
  }
})

test('on a full disk, compaction frees space and the WAL resumes by itself', () => {
  for (let more = 0; more < 160_000; more += 7919) {
    const rig = nearlyFull(`frees ${more}`, more, 60)
    const state = fill(rig, 61)
    const held = state.asked
    rig.rest(300)
    rig.log.compact(G1, base(20, 1))
    rig.log.compact(G1, base(40, 1))
    rig.simulation.run({ until: () => state.acknowledged >= held + 3, untilMs: rig.simulation.nowMs + 5000 })
    assert.ok(state.acknowledged >= held + 3, `${more}: ${state.acknowledged} of ${held}`)
    assert.ok(rig.fullness.includes(false))
    rig.crash()
    const group = recoveredOf(rig.open(), G1)
    assert.equal(group.base.index, 40)
    assert.deepEqual(rig.entriesOf(group, 10_000), entries(41, group.lastIndex, 1, 3000))
    assert.deepEqual(rig.simulation.findings, [])
  }
})

test('a failed compaction at the end of a segment is not mistaken for the next batch', () => {
  for (let seed = 0; seed < 30; seed++) {
    const rig = new Rig(`refused ${seed}`, { segmentBytes: SEGMENT_BYTES, markerDelayMs: 1000 })
    const { disk } = rig.machine
    rig.open()
    rig.append([{ group: G1, base: base(0, 0), hardState: hardState(1, 0, 0) }])
    // The next batch needs a new segment, for which the disk has no space.
    rig.append([{ group: G1, entries: entries(1, 20, 1, SEGMENT_BYTES / 20) }])
    disk.capacityBytes = disk.usedBytes
    rig.log.append([{ group: G1, entries: entries(21, 21, 1) }], () => {})
    rig.rest(20)
    assert.deepEqual(rig.fullness, [true])
    // Some file systems need space even for a write within a file. It fails here, and what it has written may stay.
    // Then there is space again.
    disk.fault = (operation) => {
      if (operation !== 'write') return undefined
      disk.fault = undefined
      disk.capacityBytes = Infinity
      return 'disk-full'
    }
    rig.log.compact(G1, base(5, 1))
    rig.simulation.run({ until: () => rig.fullness.length === 2, untilMs: rig.simulation.nowMs + 1000 })
    for (let last = 21; last <= 23; last++) {
      rig.crash()
      const group = recoveredOf(rig.open(), G1)
      assert.equal(group.lastIndex, last, `seed ${seed}`)
      rig.append([{ group: G1, entries: entries(last + 1, last + 1, 1) }])
    }
  }
})

test('the server stops if a failed compaction cannot be durably truncated from its segment', () => {
  for (const failing of [
    ['truncate', 'truncate'],
    ['truncate', 'datasync'],
  ]) {
    const rig = new Rig(failing.join(), { segmentBytes: SEGMENT_BYTES, markerDelayMs: 1000 })
    const { disk } = rig.machine
    rig.open()
    rig.append([{ group: G1, base: base(0, 0), entries: entries(1, 20, 1, SEGMENT_BYTES / 20) }])
    disk.capacityBytes = disk.usedBytes
    rig.log.append([{ group: G1, entries: entries(21, 21, 1) }], () => assert.fail('nothing is acknowledged'))
    rig.rest(20)
    // The write fails and is rolled back, and the last of these operations fails too.
    const awaited = ['write', ...failing]
    disk.fault = (operation) => {
      if (operation !== awaited[0]) return undefined
      awaited.shift()
      disk.capacityBytes = Infinity
      return operation === 'write' ? 'disk-full' : awaited.length === 0 ? 'disk-failed' : undefined
    }
    rig.log.compact(G1, base(5, 1))
    rig.rest(1000)
    assert.deepEqual([awaited, rig.machine.running], [[], false])
  }
})

test('on a full disk, replacing an in-flight compaction keeps waitingBytes correct', () => {
  const rig = nearlyFull('counted', 0)
  rig.log.append([{ group: G1, entries: entries(6, 6, 1, SEGMENT_BYTES) }], () => {})
  rig.log.compact(G1, base(2, 1))
  let isReplaced = false
  rig.machine.disk.fault = (operation) => {
    if (operation === 'datasync' && !isReplaced) {
      isReplaced = true
      rig.simulation.at(rig.simulation.nowMs, () => rig.log.compact(G1, base(3, 1)))
    }
    return undefined
  }
  rig.rest(1000)
  assert.ok(isReplaced)
  rig.machine.disk.capacityBytes = Infinity
  rig.rest(1000)
  assert.equal(rig.log.stats().waitingBytes, 0)
  rig.close()
  assert.equal(recoveredOf(rig.open(), G1).base.index, 3)
})

test('a compaction asked for before its entries are durable does not overtake them on a full disk', () => {
  const rig = nearlyFull('overtake', 0)
  const { acknowledged, asked } = fill(rig, 6)
  assert.equal(asked, acknowledged + 1)
  rig.log.compact(G1, base(asked, 1))
  rig.rest(1000)
  rig.machine.disk.capacityBytes = Infinity
  rig.rest(1000)
  rig.crash()
  const group = recoveredOf(rig.open(), G1)
  assert.equal(group.base.index, asked)
  assert.ok(group.lastIndex >= asked)
})

test('on a full disk a compaction does not overtake a rewrite of what it drops', () => {
  const rig = nearlyFull('overtake a rewrite', 0)
  const { acknowledged } = fill(rig, 6)
  rig.log.append([{ group: G1, entries: entries(acknowledged, acknowledged + 3, 2) }], () => {})
  rig.log.compact(G1, base(acknowledged, 2))
  rig.rest(1000)
  rig.machine.disk.capacityBytes = Infinity
  rig.rest(1000)
  assert.deepEqual(rig.simulation.findings, [])
  rig.crash()
  assert.equal(recoveredOf(rig.open(), G1).base.index, acknowledged)
})

test('on a full disk the WAL closes at once, without acknowledging queued writes', () => {
  const rig = nearlyFull('close', 0)
  const { acknowledged } = fill(rig, 6)
  rig.close()
  rig.machine.disk.capacityBytes = Infinity
  const group = recoveredOf(rig.open(), G1)
  assert.ok(group.lastIndex >= acknowledged)
  assert.deepEqual(rig.entriesOf(group, 10_000), entries(1, group.lastIndex, 1, 3000))
})

test('a disk that is full from the start is reported, and the WAL starts once there is space', () => {
  const rig = new Rig('start')
  rig.machine.disk.capacityBytes = 0
  rig.open()
  let done = false
  rig.log.append([{ group: G1, base: base(0, 0) }], () => {
    done = true
  })
  rig.rest(1000)
  assert.deepEqual([rig.fullness, done], [[true], false])
  assert.deepEqual(rig.files(), [], 'a segment that could not be begun is gone')
  rig.machine.disk.capacityBytes = Infinity
  rig.rest(1000)
  assert.deepEqual([rig.fullness, done], [[true, false], true])
})

test('opening on a full disk only rewrites existing data', () => {
  const rig = nearlyFull('open', 0)
  rig.crash()
  rig.machine.disk.capacityBytes = 0
  const group = recoveredOf(rig.open(), G1)
  assert.equal(group.lastIndex, 5)
})

test('an empty append does not stop the retries on a full disk', () => {
  const rig = new Rig('nothing', { segmentBytes: SEGMENT_BYTES })
  rig.open()
  rig.append([{ group: G1, base: base(0, 0), hardState: hardState(1, 0, 0) }])
  // The segment is full, so the marker after this batch needs a new segment, for which the disk has no space.
  rig.append([{ group: G1, entries: entries(1, 1, 1, SEGMENT_BYTES) }])
  rig.machine.disk.capacityBytes = rig.log.stats().sizeBytes
  rig.rest(90)
  assert.deepEqual(rig.fullness, [true])
  const answered: string[] = []
  rig.log.append([], () => answered.push('nothing'))
  rig.rest(500)
  rig.machine.disk.capacityBytes = Infinity
  rig.log.append([{ group: G1, entries: entries(2, 2, 1) }], () => answered.push('an entry'))
  rig.rest(500)
  assert.deepEqual(answered, ['nothing', 'an entry'])
  assert.deepEqual(rig.fullness, [true, false])
})

test('a purge leaves only live entries in the files, and fails on a full disk', () => {
  const rig = nearlyFull('purge', Infinity, 50)
  const { disk } = rig.machine
  const has = (index: number): boolean =>
    disk.files().some(({ path }) => Buffer.from(disk.peek(path) ?? []).includes(`secret ${index}`))
  const outcomes: string[] = []
  const purge = (): void => {
    rig.log.purge((result) => outcomes.push(result.ok ? 'ok' : result.error.code))
    rig.rest(5000)
  }
  rig.append([{ group: G1, entries: [entry(51, 1, 'secret 51'), entry(52, 1, 'secret 52')] }])
  rig.log.compact(G1, base(51, 1))
  purge()
  assert.deepEqual([has(51), has(52)], [false, true])
  disk.capacityBytes = disk.usedBytes
  purge()
  assert.deepEqual(outcomes, ['ok', 'disk-full'])
  disk.capacityBytes = Infinity
  rig.crash()
  assert.deepEqual(rig.entriesOf(recoveredOf(rig.open(), G1), 10_000), [entry(52, 1, 'secret 52')])
})
