import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { crc32, ok, readU32, utf8, type Result } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { createSimulation } from '../../lab/index.ts'
import { ask, bench, contentOf, listed, blob, read, SIZES, write } from './chunks.testkit.ts'
import { createChunkStore } from './index.ts'

test('any byte range of a blob reads back as written, however the writes were split', () => {
  fc.assert(
    fc.property(
      fc.nat(200),
      fc.integer({ min: 1, max: 90 }),
      fc.tuple(fc.nat(200), fc.nat(200)),
      fc.integer({ min: 1, max: 12 }),
      (size, piece, ends, blocks) => {
        // A chunk has fewer blocks than are written at once, as many, or more.
        const chunkBytes = blocks * SIZES.blockBytes
        const b = bench(1, { ...SIZES, chunkBytes })
        const content = contentOf(size)
        assert.ok(write(b, blob(1), content, piece))
        const [from, to] = [Math.min(...ends, size), Math.min(Math.max(...ends), size)]
        assert.deepEqual(read(b, blob(1), from, to), { ok: true, value: content.slice(from, to) })
        assert.equal(listed(b).length, Math.ceil(size / chunkBytes))
      },
    ),
    { numRuns: 100, seed: SEED },
  )
})

test('the on-disk chunk format is unchanged', () => {
  const simulation = createSimulation({ seed: 1 })
  const server = simulation.process('a')
  const b = { simulation, server, store: createChunkStore(server.world, 'files') }
  const content = new Uint8Array(65_536 + 100).fill(3)
  assert.ok(write(b, blob(1, 63), content, 50_000))
  const path = `files/3f/${blob(1).id}-0`
  const stored = ask<Result<Uint8Array>>(b, (done) => server.world.disk.readWhole(path, 100_000, done))
  assert.ok(stored?.ok)
  assert.deepEqual([b.store.chunkBytes, stored.value.length], [8_388_608, content.length + 2 * 4])
  // The second block's checksum is seeded with the blob id and the chunk and block numbers.
  const last = stored.value.subarray(4 + 65_536)
  const sum = crc32(content.subarray(0, 100), crc32(utf8(`${blob(1).id}-0-1`)))
  assert.deepEqual([readU32(last, 0), last.subarray(4)], [sum, content.slice(0, 100)])
})

test('a late finish completes the blob, and a drop after that keeps it', () => {
  for (const size of [0, 7, 100]) {
    const b = bench()
    const writer = b.store.begin(blob(1), { onRoom() {}, onFailure: () => assert.fail('the disk works') })
    writer.write(contentOf(size))
    b.simulation.run()
    let isWhole = false
    writer.finish(() => {
      isWhole = true
      writer.drop()
    })
    b.simulation.run()
    assert.ok(isWhole, `${size} bytes`)
    assert.deepEqual(read(b, blob(1), 0, size), { ok: true, value: contentOf(size) })
  }
})

test('a completed blob survives a crash, and incomplete ones leave no partial chunk', () => {
  const counts = { whole: 0, cut: 0 }
  for (let seed = 0; seed < 60; seed++) {
    const b = bench(seed)
    const content = contentOf(130)
    assert.ok(write(b, blob(1), content))
    const writer = b.store.begin(blob(2), { onRoom() {}, onFailure: () => assert.fail('the disk works') })
    writer.write(contentOf(130, 1))
    writer.finish(() => {})
    b.simulation.run({ untilMs: b.simulation.nowMs + (seed % 20) * 0.4 })
    b.server.crash()
    b.server.restart()
    b.store = createChunkStore(b.server.world, 'files', SIZES)
    const names = listed(b)
    assert.deepEqual(read(b, blob(1), 0, 130), { ok: true, value: content })
    for (const name of names.filter((one) => one.startsWith('02'))) {
      const from = Number(name.slice(3)) * SIZES.chunkBytes
      const to = Math.min(130, from + SIZES.chunkBytes)
      assert.deepEqual(read(b, blob(2), from, to), { ok: true, value: contentOf(130, 1).slice(from, to) }, name)
      counts.whole++
    }
    if (!names.includes('02-3')) counts.cut++
    assert.equal(b.server.disk.files().filter(({ path }) => path.endsWith('.new')).length, 0)
  }
  assert.ok(counts.whole > 10 && counts.cut > 10, JSON.stringify(counts))
})

test('no byte of a corrupt block is returned, but the blocks before it are', () => {
  const reached = new Set<number>()
  for (const how of ['flip', 'misdirect'] as const) {
    for (let seed = 0; seed < 40; seed++) {
      const simulation = createSimulation({ seed })
      const server = simulation.process('a')
      const store = createChunkStore(server.world, 'files', { chunkBytes: 65_536, blockBytes: 8192 })
      const b = { simulation, server, store }
      const content = contentOf(60_000, seed)
      assert.ok(write(b, blob(1), content, 9000))
      assert.notEqual(server.disk.damage(how, 'files'), undefined)
      const reading = store.read(blob(1), 0, content.length)
      let at = 0
      const outcome = ask<string>(b, (done) => {
        const next = (): void =>
          reading.next((piece) => {
            if (!piece.ok) return done(piece.error.code)
            if (piece.value.length === 0) return done('whole')
            assert.deepEqual(piece.value, content.slice(at, at + piece.value.length))
            at += piece.value.length
            return next()
          })
        next()
      })
      assert.equal(outcome, 'data-corrupt')
      reached.add(at)
    }
  }
  assert.ok(reached.size > 1, 'the whole chunk fits one disk read, which must not fail as a whole')
})

test('a full disk fails the upload, and a dropped blob leaves no files', () => {
  const b = bench()
  assert.ok(write(b, blob(1), contentOf(50)))
  b.server.disk.capacityBytes = 200
  assert.equal(write(b, blob(2), contentOf(500)), false)
  b.simulation.run()
  b.server.disk.capacityBytes = Number.POSITIVE_INFINITY
  const writer = b.store.begin(blob(3), { onRoom() {}, onFailure: () => assert.fail('the disk works') })
  writer.write(contentOf(100))
  b.simulation.run({ untilMs: b.simulation.nowMs + 3 })
  writer.drop()
  b.simulation.run()
  assert.deepEqual(listed(b), ['01-0', '01-1'])
  assert.equal(b.server.disk.files().length, 2)
  assert.ok(ask<Result<void>>(b, (done) => b.store.remove(blob(1), 3, done))?.ok)
  assert.deepEqual(listed(b), [])
})

test('a writer signals the end of backpressure even if more bytes arrived meanwhile', () => {
  const b = bench()
  let rooms = 0
  const writer = b.store.begin(blob(1), { onRoom: () => rooms++, onFailure: () => assert.fail('the disk works') })
  let taken = 0
  while (writer.write(contentOf(10))) taken++
  const fullBytes = writer.waitingBytes
  b.simulation.run({ until: () => writer.waitingBytes < fullBytes })
  assert.deepEqual([taken > 0, rooms], [true, 0])
  writer.write(contentOf(10))
  b.simulation.run()
  assert.equal(rooms, 1)
})

test('a writer buffers a bounded amount and always signals when it can take more', () => {
  for (const pieceBytes of [10, 90, 200])
    for (const isIdle of [false, true]) {
      const b = bench()
      let rooms = 0
      const writer = b.store.begin(blob(1), { onRoom: () => rooms++, onFailure: () => assert.fail('the disk works') })
      if (isIdle) b.simulation.run()
      let taken = 0
      while (writer.write(contentOf(pieceBytes))) taken++
      assert.ok(taken < 20, `${taken} pieces`)
      assert.equal(rooms, 0)
      b.simulation.run()
      assert.equal(rooms, 1, `pieces of ${pieceBytes} bytes`)
    }
})

test('an upload fails before it uses reserved disk space', () => {
  const { simulation, server } = bench()
  let hasFreeSpace = true
  const b = {
    simulation,
    server,
    store: createChunkStore(server.world, 'files', SIZES, () => (hasFreeSpace ? 100 : 0)),
  }
  assert.ok(write(b, blob(1), contentOf(100)))
  const failures: string[] = []
  const writer = b.store.begin(blob(2), { onRoom() {}, onFailure: ({ code }) => void failures.push(code) })
  writer.write(contentOf(60))
  simulation.run()
  hasFreeSpace = false
  writer.write(contentOf(60))
  writer.finish(() => assert.fail('there is no room'))
  simulation.run()
  assert.deepEqual([failures, listed(b)], [['disk-full'], ['01-0', '01-1', '01-2']])
  assert.ok(ask<Result<void>>(b, (done) => b.store.remove(blob(1), 3, done))?.ok)
  hasFreeSpace = true
  assert.ok(write(b, blob(2), contentOf(100)))
})

test('blobs can be dropped at any moment while many are written', () => {
  for (let seed = 0; seed < 30; seed++) {
    const b = bench(seed)
    const writers = Array.from({ length: 6 }, (_, at) =>
      b.store.begin(blob(at + 1), { onRoom() {}, onFailure: () => assert.fail('the disk works') }),
    )
    for (const writer of writers) writer.write(contentOf(130))
    b.simulation.run({ untilMs: b.simulation.nowMs + seed * 0.2 })
    for (const writer of writers) writer.drop()
    b.simulation.run()
    assert.deepEqual([b.simulation.findings, b.server.disk.files()], [[], []], `seed ${seed}`)
    assert.ok(write(b, blob(9), contentOf(130)), 'the server still runs')
  }
})

test('dropping a blob during a stalled chunk write does not remove a repaired chunk', () => {
  const { simulation, server } = bench()
  const { disk } = server.world
  let release: (() => void) | undefined
  const open: typeof disk.open = (path, options, done) =>
    disk.open(path, options, (opened) => {
      if (!opened.ok || !path.endsWith('-1.new')) return done(opened)
      const file = opened.value
      return done(ok({ ...file, datasync: (onEnd) => void (release = () => file.datasync(onEnd)) }))
    })
  const store = createChunkStore({ ...server.world, disk: { ...disk, open } }, 'files', SIZES)
  const b = { simulation, server, store }
  const writer = store.begin(blob(1), { onRoom() {}, onFailure: () => assert.fail('the disk works') })
  writer.write(contentOf(60))
  writer.finish(() => assert.fail('the blob was dropped'))
  simulation.run({ until: () => release !== undefined })
  writer.drop()
  simulation.run()
  /** Repairs the first chunk. Returns false if the store rejects that for now. */
  const restore = (): boolean | undefined =>
    ask<boolean>(b, (done) => {
      const chunk = store.restore({ blob: blob(1), number: 0 }, { onRoom() {}, onFailure: () => done(false) })
      chunk.write(contentOf(40))
      chunk.finish(() => done(true))
    })
  const isRestored = restore()
  release?.()
  simulation.run()
  assert.deepEqual(listed(b), isRestored === true ? ['01-0'] : [])
  assert.ok(isRestored === true || restore())
  assert.deepEqual(listed(b), ['01-0'])
})

test('a blob removed while being written never completes', () => {
  for (const isFinishing of [false, true]) {
    const b = bench()
    const events: string[] = []
    const writer = b.store.begin(blob(1), { onRoom() {}, onFailure: ({ code }) => void events.push(code) })
    writer.write(contentOf(100))
    b.simulation.run({ until: () => b.server.disk.files().some(({ path }) => path.endsWith('-1')) })
    if (isFinishing) writer.finish(() => void events.push('whole'))
    assert.ok(ask<Result<void>>(b, (done) => b.store.remove(blob(1), 2, done))?.ok)
    writer.write(contentOf(100))
    writer.finish(() => void events.push('whole'))
    b.simulation.run()
    assert.deepEqual([events, b.server.disk.files(), b.store.stateOf(blob(1))], [['not-found'], [], undefined])
  }
})

test('new blobs are rejected while the disk is backlogged, and accepted again later', () => {
  const b = bench()
  b.store = createChunkStore(b.server.world, 'files')
  const failures: string[] = []
  const bytes = new Uint8Array(2_097_152)
  const writers = Array.from({ length: 140 }, (_, at) => {
    const writer = b.store.begin(blob(at), { onRoom() {}, onFailure: ({ code }) => void failures.push(code) })
    writer.write(bytes)
    return writer
  })
  for (const writer of writers) writer.drop()
  b.simulation.run()
  assert.deepEqual(
    failures,
    Array.from({ length: 12 }, () => 'too-many-requests'),
  )
  assert.ok(write(b, blob(200), contentOf(130)))
})

test('a disk that falls behind refuses further small blobs, but not because of slow uploads', () => {
  const b = bench()
  const outcomes = { stored: 0, refused: 0 }
  const begin = (n: number) =>
    b.store.begin(
      { group: 7, id: n.toString(16).padStart(32, '0') },
      { onRoom() {}, onFailure: () => outcomes.refused++ },
    )
  const slow = Array.from({ length: 2_000 }, (_, n) => begin(10_000 + n))
  for (let n = 0; n < 1_100; n++) {
    const writer = begin(n)
    writer.write(contentOf(5))
    writer.finish(() => outcomes.stored++)
  }
  b.simulation.run()
  assert.deepEqual(outcomes, { stored: 1_024, refused: 76 })
  for (const writer of slow) writer.drop()
  assert.ok(write(b, blob(200), contentOf(130)))
})

test('a failed chunk repair keeps the other chunks', () => {
  const b = bench()
  const name = blob(1)
  assert.ok(write(b, name, contentOf(120)))
  for (const number of [0, 1, 2]) {
    const writer = b.store.restore({ blob: name, number }, { onRoom() {}, onFailure() {} })
    writer.write(contentOf(30))
    b.simulation.run({ untilMs: b.simulation.nowMs + number })
    writer.drop()
    b.simulation.run({ untilMs: b.simulation.nowMs + 1_000 })
    assert.deepEqual([...listed(b)].sort(), ['01-0', '01-1', '01-2'])
  }
})

test('a sync makes the chunks of an unfinished writer durable', () => {
  const b = bench()
  b.store
    .begin(blob(1), { onRoom() {}, onFailure: ({ message }) => assert.fail(message) })
    .write(contentOf(SIZES.chunkBytes))
  b.simulation.run({ untilMs: 1_000 })
  const isDurable = () => b.server.disk.isDurable(`files/07/${blob(1).id}-0`)
  assert.deepEqual([listed(b), isDurable()], [['01-0'], false])
  assert.deepEqual([ask(b, (done) => b.store.sync(7, done)), isDurable()], [ok(), true])
})
