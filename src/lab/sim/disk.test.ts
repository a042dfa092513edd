import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { type Result, text, utf8 } from '../../platform/base/index.ts'
import { type DiskFile, SECTOR_BYTES } from '../../platform/world/index.ts'
import { createSimulation, type SimProcess, type Simulation } from '../index.ts'
import { SimInode } from './inode.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'

type Bench = { readonly simulation: Simulation; readonly a: SimProcess }

function bench(seed: string | number): Bench {
  const simulation = createSimulation({ seed })
  return { simulation, a: simulation.process('a') }
}

function settle<T>({ simulation }: Bench, start: (done: (result: Result<T>) => void) => void): T {
  let result: Result<T> | undefined
  start((got) => {
    result = got
  })
  simulation.run({ until: () => result !== undefined })
  assert.ok(result !== undefined && result.ok)
  return result.value
}

/** Creates a file whose name and content are durable. */
function durableFile(b: Bench, content: Uint8Array): DiskFile {
  const { disk } = b.a.world
  const file = settle<DiskFile>(b, (done) => disk.open('f', { create: true }, done))
  settle<void>(b, (done) => file.write(0, [content], done))
  settle<void>(b, (done) => file.datasync(done))
  settle<void>(b, (done) => disk.syncDirectory('', done))
  return file
}

function sectors(fill: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(fill.length * SECTOR_BYTES)
  fill.forEach((value, i) => bytes.fill(value, i * SECTOR_BYTES, (i + 1) * SECTOR_BYTES))
  return bytes
}

test('synced data survives every crash', () => {
  for (let seed = 0; seed < 50; seed++) {
    const b = bench(seed)
    durableFile(b, sectors([1, 2, 3]))
    b.a.crash()
    assert.deepEqual(b.a.disk.peek('f'), sectors([1, 2, 3]))
  }
})

test('a file that is renamed over another counts as durable only if their contents are equal', () => {
  for (const fill of [1, 2]) {
    const b = bench(1)
    const { disk } = b.a.world
    durableFile(b, sectors([1]))
    const file = settle<DiskFile>(b, (done) => disk.open('new', { create: true }, done))
    settle<void>(b, (done) => file.write(0, [sectors([fill])], done))
    settle<void>(b, (done) => file.datasync(done))
    assert.equal(b.a.disk.isDurable('new'), false)
    settle<void>(b, (done) => disk.rename('new', 'f', done))
    assert.equal(b.a.disk.isDurable('f'), fill === 1)
  }
})

test('a durable file’s completed writes survive a crash, but one in flight may not', () => {
  const left = new Set<number | undefined>()
  for (let seed = 0; seed < 100; seed++) {
    const b = bench(seed)
    durableFile(b, sectors([1, 2]))
    const file = settle<DiskFile>(b, (done) => b.a.world.disk.open('f', { create: false, durable: true }, done))
    settle<void>(b, (done) => file.write(0, [sectors([3])], done))
    file.write(SECTOR_BYTES, [sectors([4])], () => assert.fail('the process is gone'))
    b.a.crash()
    const found = b.a.disk.peek('f')
    assert.equal(found?.[0], 3)
    left.add(found?.[SECTOR_BYTES])
  }
  assert.deepEqual(left, new Set([2, 4]))
})

test('unsynced sectors survive in any combination: torn, lost and reordered', () => {
  const outcomes = new Set<string>()
  for (let seed = 0; seed < 300; seed++) {
    const b = bench(seed)
    const file = durableFile(b, sectors([1, 1]))
    settle<void>(b, (done) => file.write(0, [sectors([2, 2, 2])], done))
    settle<void>(b, (done) => file.write(0, [sectors([3])], done))
    b.a.crash()
    const left = b.a.disk.peek('f')
    assert.ok(left !== undefined)
    assert.ok(left.length === 2 * SECTOR_BYTES || left.length === 3 * SECTOR_BYTES)
    const seen: number[] = []
    for (let at = 0; at < left.length; at += SECTOR_BYTES) {
      const sector = left.subarray(at, at + SECTOR_BYTES)
      assert.ok(sector.every((byte) => byte === sector[0]))
      seen.push(sector[0] ?? -1)
    }
    outcomes.add(seen.join(''))
  }
  for (const expected of ['11', '322', '12', '21', '32', '112', '120', '310', '110'])
    assert.ok(outcomes.has(expected), expected)
  for (const outcome of outcomes) assert.match(outcome, /^[123][12][02]?$/)
})

test('a process crash without power loss keeps all writes', () => {
  const b = bench('kill')
  const file = durableFile(b, sectors([1]))
  settle<void>(b, (done) => file.write(0, [sectors([2, 2])], done))
  b.a.crash({ keepWrites: true })
  assert.deepEqual(b.a.disk.peek('f'), sectors([2, 2]))
  // A later loss of power may still take these writes.
  const outcomes = new Set<number | undefined>()
  for (let seed = 0; seed < 30; seed++) {
    const c = bench(seed)
    const own = durableFile(c, sectors([1]))
    settle<void>(c, (done) => own.write(0, [sectors([2])], done))
    c.a.crash({ keepWrites: true })
    c.a.restart()
    c.a.crash()
    outcomes.add(c.a.disk.peek('f')?.[0])
  }
  assert.deepEqual(outcomes, new Set([1, 2]))
})

test('a write or sync in flight at a crash may or may not apply, and never calls back', () => {
  const outcomes = new Set<number | undefined>()
  for (let seed = 0; seed < 40; seed++) {
    const b = bench(seed)
    const file = durableFile(b, sectors([1]))
    settle<void>(b, (done) => file.write(0, [sectors([2])], done))
    file.datasync(() => assert.fail('told the dead'))
    b.a.crash()
    b.simulation.run()
    outcomes.add(b.a.disk.peek('f')?.[0])
  }
  assert.deepEqual(outcomes, new Set([1, 2]))
})

test('unsynced directory entries may vanish or reappear; replace is atomic', () => {
  const outcomes = new Set<string>()
  for (let seed = 0; seed < 60; seed++) {
    const b = bench(seed)
    const { disk } = b.a.world
    durableFile(b, utf8('old'))
    settle<void>(b, (done) => disk.replace('r', [utf8('one')], done))
    const fresh = settle<DiskFile>(b, (done) => disk.open('new', { create: true }, done))
    settle<void>(b, (done) => fresh.write(0, [utf8('x')], done))
    settle<void>(b, (done) => fresh.datasync(done))
    settle<void>(b, (done) => disk.remove('f', done))
    disk.replace('r', [utf8('two')], () => {})
    b.a.crash()
    const shown = ['f', 'new', 'r'].map((name) => {
      const content = b.a.disk.peek(name)
      return content === undefined ? '-' : text(content)
    })
    outcomes.add(shown.join(' '))
  }
  const expected = ['-', 'old'].flatMap((f) => ['-', 'x'].flatMap((n) => ['one', 'two'].map((r) => `${f} ${n} ${r}`)))
  assert.deepEqual([...outcomes].sort(), expected.sort())
})

test('directory entries are durable after syncDirectory', () => {
  for (let seed = 0; seed < 20; seed++) {
    const b = bench(seed)
    const { disk } = b.a.world
    settle<void>(b, (done) => disk.makeDirectory('d', done))
    settle<DiskFile>(b, (done) => disk.open('d/new', { create: true }, done))
    settle<void>(b, (done) => disk.syncDirectory('d', done))
    b.a.crash()
    assert.ok(b.a.disk.peek('d/new') !== undefined)
  }
})

test('a directory sync covers only changes made before it started', () => {
  const outcomes = new Set<string>()
  for (let seed = 0; seed < 60; seed++) {
    const b = bench(seed)
    const { disk } = b.a.world
    settle<DiskFile>(b, (done) => disk.open('removed', { create: true }, done))
    settle<void>(b, (done) => disk.replace('again', [utf8('old')], done))
    settle<void>(b, (done) => disk.remove('again', done))
    settle<void>(b, (done) => {
      disk.syncDirectory('', done)
      disk.remove('removed', () => {})
      disk.open('again', { create: true }, () => {})
      disk.open('made', { create: true }, () => {})
    })
    b.a.crash()
    outcomes.add(['removed', 'again', 'made'].map((name) => b.a.disk.peek(name)?.length ?? '-').join(''))
  }
  // Each name is as it was when the sync began, or as it is now. A file that was removed before the sync never returns
  // with its old content.
  assert.deepEqual([...outcomes].sort(), ['---', '--0', '-0-', '-00', '0--', '0-0', '00-', '000'])
})

test('a directory sync that completes after a replace does not undo it', () => {
  for (let seed = 0; seed < 60; seed++) {
    const b = bench(seed)
    const { disk } = b.a.world
    settle<DiskFile>(b, (done) => disk.open('f', { create: true }, done))
    let isSynced = false
    b.a.disk.profile = { ...b.a.disk.profile, syncMinMs: 50, syncMaxMs: 60 }
    disk.syncDirectory('', () => (isSynced = true))
    b.a.disk.profile = { ...b.a.disk.profile, syncMinMs: 1, syncMaxMs: 2 }
    settle<void>(b, (done) => disk.replace('f', [utf8('new')], done))
    assert.ok(!isSynced)
    b.simulation.run({ until: () => isSynced })
    b.a.crash()
    assert.deepEqual(b.a.disk.peek('f'), utf8('new'))
  }
})

test('a replacement that fails may have taken place, and a crash may still undo it', () => {
  const outcomes = new Set<string>()
  for (let seed = 0; seed < 60; seed++) {
    const b = bench(seed)
    const { disk } = b.a.world
    settle<void>(b, (done) => disk.replace('f', [utf8('old')], done))
    const end = b.a.disk.impair({ failing: { operations: ['replace'], chance: 1 } })
    let failed: Result<void> | undefined
    disk.replace('f', [utf8('new')], (result) => (failed = result))
    b.simulation.run({ until: () => failed !== undefined })
    assert.ok(failed !== undefined && !failed.ok)
    end()
    const before = b.a.disk.peek('f')
    b.a.crash()
    outcomes.add([before, b.a.disk.peek('f')].map((content) => text(content ?? utf8('gone'))).join(' '))
  }
  assert.deepEqual([...outcomes].sort(), ['new new', 'new old', 'old old'])
})

test('a crash releases locks and drops timers and callbacks', () => {
  const b = bench('gone')
  settle<{ release(): void }>(b, (done) => b.a.world.disk.lock('', done))
  const dead = b.a.world
  dead.disk.list('', () => assert.fail('told the dead'))
  dead.clock.setTimer(1, () => assert.fail('told the dead'))
  dead.endOfTurn(() => assert.fail('told the dead'))
  b.a.crash()
  dead.disk.list('', () => assert.fail('told the dead'))
  const { disk } = b.a.restart()
  settle<{ release(): void }>(b, (done) => disk.lock('', done))
  b.simulation.run()
  assert.deepEqual(b.simulation.findings, [])
})

test('after a failed fsync, later syncs do not make the data durable', () => {
  const outcomes = new Set<number | undefined>()
  for (let seed = 0; seed < 40; seed++) {
    const b = bench(seed)
    const file = durableFile(b, sectors([1]))
    settle<void>(b, (done) => file.write(0, [sectors([2])], done))
    b.a.disk.fault = (operation) => (operation === 'datasync' ? 'disk-failed' : undefined)
    let failed: Result<void> | undefined
    file.datasync((result) => {
      failed = result
    })
    b.simulation.run({ until: () => failed !== undefined })
    assert.ok(failed !== undefined && !failed.ok && failed.error.code === 'disk-failed')
    b.a.disk.fault = undefined
    settle<void>(b, (done) => file.datasync(done))
    b.a.crash()
    outcomes.add(b.a.disk.peek('f')?.[0])
  }
  assert.deepEqual(outcomes, new Set([1, 2]))
})

test('data rewritten and synced after a failed fsync is durable', () => {
  for (let seed = 0; seed < 40; seed++) {
    const b = bench(seed)
    const file = durableFile(b, sectors([1]))
    settle<void>(b, (done) => file.write(0, [sectors([2, 2])], done))
    b.a.disk.fault = (operation) => (operation === 'datasync' ? 'disk-failed' : undefined)
    let isOver = false
    file.datasync(() => {
      isOver = true
    })
    b.simulation.run({ until: () => isOver })
    b.a.disk.fault = undefined
    settle<void>(b, (done) => file.write(0, [sectors([3])], done))
    settle<void>(b, (done) => file.datasync(done))
    b.a.crash()
    assert.equal(b.a.disk.peek('f')?.[0], 3)
  }
})

/**
 * Makes one write fail, lets a later write to another sector succeed, and then cuts the power. Returns what the sectors
 * of the failed write held before and after the power was cut.
 */
function afterFailedWrite(seed: number, durable: boolean): string {
  const b = bench(seed)
  durableFile(b, sectors([1, 1, 1]))
  const file = settle<DiskFile>(b, (done) => b.a.world.disk.open('f', { create: false, durable }, done))
  const end = b.a.disk.impair({ failing: { operations: ['write'], chance: 1 } })
  let failed: Result<void> | undefined
  file.write(0, [sectors([2, 2])], (result) => (failed = result))
  b.simulation.run({ until: () => failed !== undefined })
  assert.ok(failed !== undefined && !failed.ok)
  end()
  const before = b.a.disk.peek('f')
  settle<void>(b, (done) => file.write(2 * SECTOR_BYTES, [sectors([3])], done))
  settle<void>(b, (done) => file.datasync(done))
  b.a.crash()
  const left = b.a.disk.peek('f')
  assert.equal(left?.[2 * SECTOR_BYTES], 3)
  return `${before?.[0]}${before?.[2 * SECTOR_BYTES - 1]} ${left[0]}${left[2 * SECTOR_BYTES - 1]}`
}

test('a failed write applies fully, partly or not at all, and later syncs of a durable file do not cover it', () => {
  const outcomes = (durable: boolean): string[] =>
    [...new Set(Array.from({ length: 200 }, (_, seed) => afterFailedWrite(seed, durable)))].sort()
  assert.deepEqual(outcomes(false), ['11 11', '21 21', '22 22'])
  assert.deepEqual(outcomes(true), ['11 11', '21 11', '21 21', '22 11', '22 12', '22 21', '22 22'])
})

test('a full disk rejects writes until there is space', () => {
  const b = bench('full')
  const file = durableFile(b, sectors([1]))
  b.a.disk.capacityBytes = SECTOR_BYTES + 10
  let refused: Result<void> | undefined
  file.write(SECTOR_BYTES, [sectors([2])], (result) => {
    refused = result
  })
  b.simulation.run({ until: () => refused !== undefined })
  assert.ok(refused !== undefined && !refused.ok && refused.error.code === 'disk-full')
  assert.deepEqual(b.a.disk.peek('f')?.subarray(0, SECTOR_BYTES), sectors([1]))
  settle<void>(b, (done) => file.truncate(SECTOR_BYTES, done))
  settle<void>(b, (done) => file.write(SECTOR_BYTES, [new Uint8Array(10)], done))
})

/** A three-sector write that overflows a full disk: two sectors overwrite, and one more fits. */
function leftOfRefused(seed: number, copiesOnWrite: boolean): string {
  const b = bench(`refused ${seed}`)
  const file = durableFile(b, sectors([1, 1, 1]))
  const end = b.a.disk.impair({ capacityBytes: 4 * SECTOR_BYTES, copiesOnWrite })
  let code: string | undefined
  file.write(SECTOR_BYTES, [sectors([2]), sectors([2, 2, 2])], (result) => {
    code = result.ok ? 'ok' : result.error.code
  })
  b.simulation.run({ until: () => code !== undefined })
  assert.equal(code, 'disk-full')
  end()
  const left = b.a.disk.peek('f') ?? new Uint8Array(0)
  return Array.from({ length: Math.ceil(left.length / SECTOR_BYTES) }, (_, i) => left[i * SECTOR_BYTES]).join('')
}

test('a full disk keeps the part of a write that fits, or any part with copy-on-write', () => {
  const seeds = Array.from({ length: 100 }, (_, seed) => seed)
  assert.deepEqual([...new Set(seeds.map((seed) => leftOfRefused(seed, false)))], ['1222'])
  const left = new Set(seeds.map((seed) => leftOfRefused(seed, true)))
  for (const all of ['111', '12222']) assert.ok(left.has(all), [...left].join())
})

test('a write within a file needs no space, unless the file system copies on write', () => {
  for (const copiesOnWrite of [false, true]) {
    const b = bench('within')
    const file = durableFile(b, sectors([1, 1]))
    b.a.disk.impair({ capacityBytes: b.a.disk.usedBytes, copiesOnWrite })
    let isStored: boolean | undefined
    file.write(SECTOR_BYTES, [sectors([2])], ({ ok }) => {
      isStored = ok
    })
    b.simulation.run({ until: () => isStored !== undefined })
    assert.equal(isStored, !copiesOnWrite)
  }
})

test('an inode reads like a plain array, and a crash leaves each sector one of its versions since the sync', () => {
  const size = 4 * SECTOR_BYTES
  const offset = fc.integer({ min: 0, max: size })
  const step = fc.oneof(
    fc.record({
      type: fc.constant('write' as const),
      offset,
      length: fc.integer({ min: 0, max: 6000 }),
      fill: fc.integer({ min: 1, max: 255 }),
    }),
    fc.record({ type: fc.constant('truncate' as const), size: offset }),
    fc.record({ type: fc.constant('sync' as const) }),
  )
  fc.assert(
    fc.property(
      fc.array(step, { maxLength: 12 }),
      fc.array(fc.nat(1000), { minLength: 1, maxLength: 40 }),
      (steps, chance) => {
        const inode = new SimInode()
        let model = new Uint8Array(0)
        let versions: Uint8Array[] = [model]
        for (const one of steps) {
          if (one.type === 'sync') {
            inode.sync()
            versions = [model]
            continue
          }
          if (one.type === 'write') {
            inode.write(one.offset, [new Uint8Array(one.length).fill(one.fill)])
            if (one.length > 0) {
              const next = new Uint8Array(Math.max(model.length, one.offset + one.length))
              next.set(model)
              next.fill(one.fill, one.offset, one.offset + one.length)
              model = next
            }
          } else {
            inode.truncate(one.size)
            const next = new Uint8Array(one.size)
            next.set(model.subarray(0, one.size))
            model = next
          }
          versions.push(model)
          assert.deepEqual(inode.read(0, size * 2), model)
        }
        let draws = 0
        inode.crash({ next: (below) => (chance[draws++ % chance.length] ?? 0) % below })
        const left = inode.read(0, size * 2)
        assert.ok(
          versions.some((version) => version.length === left.length),
          'a size that it had',
        )
        for (let at = 0; at < left.length; at += SECTOR_BYTES) {
          const sector = left.subarray(at, at + SECTOR_BYTES)
          const isKnown = versions.some((version) => {
            const then = new Uint8Array(SECTOR_BYTES)
            then.set(version.subarray(at, at + SECTOR_BYTES))
            return sector.every((byte, i) => byte === then[i])
          })
          assert.ok(isKnown, `sector at ${at}`)
        }
        assert.ok(inode.isSynced)
      },
    ),
    { seed: SEED, numRuns: 300 },
  )
})

test('a disk that several faults make slower is as slow as the slowest of them', () => {
  const took = (factors: readonly number[]): number => {
    const b = bench(1)
    for (const slower of factors) b.a.disk.impair({ slower })
    const began = b.simulation.nowMs
    settle<void>(b, (done) => b.a.world.disk.replace('f', [sectors([1])], done))
    return b.simulation.nowMs - began
  }
  assert.ok(took([150]) > 50 * took([]))
  assert.equal(took([100, 150, 120]), took([150]))
})
