/** Tests each fault of a simulated disk by what a process sees of it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Result } from '../../platform/base/index.ts'
import { type DiskFile, SECTOR_BYTES } from '../../platform/world/index.ts'
import { createSimulation, type DiskEffect, type SimProcess, type Simulation } from '../index.ts'

type Bench = { readonly simulation: Simulation; readonly a: SimProcess }

function bench(seed = 1): Bench {
  const simulation = createSimulation({ seed })
  const a = simulation.process('a')
  ask<void>({ simulation, a }, (done) => a.world.disk.makeDirectory('d', done))
  return { simulation, a }
}

/** Returns `ok` or the operation's error code. */
function tryTo<T>({ simulation }: Bench, start: (done: (result: Result<T>) => void) => void): string {
  let result: Result<T> | undefined
  start((got) => (result = got))
  simulation.run({ until: () => result !== undefined })
  assert.ok(result !== undefined, 'it never ended')
  return result.ok ? 'ok' : result.error.code
}

function ask<T>(b: Bench, start: (done: (result: Result<T>) => void) => void): T {
  let value: { readonly is: T } | undefined
  const outcome = tryTo<T>(b, (done) =>
    start((result) => {
      if (result.ok) value = { is: result.value }
      done(result)
    }),
  )
  assert.ok(value !== undefined, outcome)
  return value.is
}

const sector = (fill: number): Uint8Array => new Uint8Array(SECTOR_BYTES).fill(fill)

/** Writes a file as a log does: one durable write after another, each of one sector. */
function written(b: Bench, fills: readonly number[], name = 'd/f'): DiskFile {
  const file = ask<DiskFile>(b, (done) => b.a.world.disk.open(name, { create: true, durable: true }, done))
  for (const [i, fill] of fills.entries()) ask<void>(b, (done) => file.write(i * SECTOR_BYTES, [sector(fill)], done))
  ask<void>(b, (done) => b.a.world.disk.syncDirectory('d', done))
  return file
}

function read(b: Bench, file: DiskFile, length: number): Uint8Array {
  return ask<Uint8Array>(b, (done) => file.read(0, length, done))
}

/** Returns the numbers of the sectors that do not hold what was written. */
function wrongSectors(bytes: Uint8Array, fills: readonly number[]): readonly number[] {
  return fills.flatMap((fill, i) =>
    bytes.subarray(i * SECTOR_BYTES, (i + 1) * SECTOR_BYTES).every((byte) => byte === fill) ? [] : [i],
  )
}

test('errors: the named operations fail at the given rate until healed', () => {
  const b = bench()
  const file = written(b, [1])
  const end = b.a.disk.impair({ failing: { operations: ['read'], chance: 0.5 } })
  const outcomes = Array.from({ length: 100 }, () => tryTo<Uint8Array>(b, (done) => file.read(0, 1, done)))
  const failed = outcomes.filter((code) => code === 'disk-failed').length
  assert.ok(failed > 30 && failed < 70, `${failed} of 100 failed`)
  assert.equal(b.a.disk.hasFailed, true)
  assert.equal(
    tryTo<void>(b, (done) => file.write(0, [sector(2)], done)),
    'ok',
  )
  end()
  for (let i = 0; i < 20; i++)
    assert.equal(
      tryTo<Uint8Array>(b, (done) => file.read(0, 1, done)),
      'ok',
    )
})

test('data of a failed fsync may be lost in a crash, even after later syncs succeed', () => {
  const left = new Set<number | undefined>()
  for (let seed = 0; seed < 40; seed++) {
    const b = bench(seed)
    const file = written(b, [1, 1])
    const end = b.a.disk.impair({ failing: { operations: ['datasync'], chance: 1 } })
    assert.equal(
      tryTo<void>(b, (done) => file.write(0, [sector(2)], done)),
      'disk-failed',
    )
    end()
    ask<void>(b, (done) => file.datasync(done))
    assert.equal(read(b, file, 1)[0], 2)
    b.a.crash()
    left.add(b.a.disk.peek('d/f')?.[0])
  }
  assert.deepEqual(left, new Set([1, 2]))
})

test('a stall blocks all operations, and overlapping stalls combine', () => {
  const b = bench()
  const file = written(b, [1, 2])
  const ended = new Set<string>()
  const ends = [b.a.disk.impair({ stalled: true }), b.a.disk.impair({ stalled: true })]
  file.write(0, [sector(3)], () => ended.add('write'))
  b.simulation.run({ untilMs: b.simulation.nowMs + 50 })
  file.read(0, 1, () => ended.add('read'))
  b.simulation.run({ untilMs: b.simulation.nowMs + 10_000 })
  ends[0]?.()
  b.simulation.run({ untilMs: b.simulation.nowMs + 10_000 })
  assert.equal(ended.size, 0)
  ends[1]?.()
  b.simulation.run()
  assert.deepEqual(ended, new Set(['read', 'write']))
})

test('a crash during a stall drops pending callbacks, and the next incarnation works', () => {
  const b = bench()
  const file = written(b, [1])
  const end = b.a.disk.impair({ stalled: true })
  file.read(0, 1, () => assert.fail('the process is gone'))
  b.simulation.run({ untilMs: b.simulation.nowMs + 50 })
  b.a.crash()
  b.a.restart()
  end()
  b.simulation.run()
  assert.equal(
    tryTo<DiskFile>(b, (done) => b.a.world.disk.open('d/f', { create: false }, done)),
    'ok',
  )
})

test('short reads return all data, but not atomically', () => {
  const torn = new Set<string>()
  for (let seed = 0; seed < 60; seed++) {
    const b = bench(seed)
    const file = written(b, [1, 1, 1, 1])
    const end = b.a.disk.impair({ shortReads: true })
    assert.deepEqual(wrongSectors(read(b, file, 4 * SECTOR_BYTES), [1, 1, 1, 1]), [])
    let got: Uint8Array | undefined
    file.read(0, 4 * SECTOR_BYTES, (result) => (got = result.ok ? result.value : undefined))
    b.simulation.run({ untilMs: b.simulation.nowMs + 0.1 })
    file.write(0, [sector(2), sector(2), sector(2), sector(2)], () => {})
    b.simulation.run()
    assert.equal(got?.length, 4 * SECTOR_BYTES)
    torn.add(`${got?.[0]}${got?.at(-1)}`)
    end()
  }
  assert.ok(torn.has('12'), `no read saw old and new: ${[...torn].join()}`)
})

test('misreads flip one bit, never in the last write, and leave the disk intact', () => {
  const b = bench()
  const fills = [1, 2, 3, 4]
  const file = written(b, fills)
  const end = b.a.disk.impair({ misreads: 1 })
  const seen = new Set<number>()
  for (let i = 0; i < 60; i++) for (const wrong of wrongSectors(read(b, file, 4 * SECTOR_BYTES), fills)) seen.add(wrong)
  assert.deepEqual(seen, new Set([0, 1, 2]))
  end()
  assert.deepEqual(wrongSectors(read(b, file, 4 * SECTOR_BYTES), fills), [])
  assert.equal(b.a.disk.isDamaged, false)
})

test('bit flips and misdirected writes hit only detectable locations', () => {
  const fills = [1, 2, 3, 4, 5]
  const hit = { flip: new Set<number>(), misdirect: new Set<number>() }
  for (const how of ['flip', 'misdirect'] as const) {
    for (let seed = 0; seed < 60; seed++) {
      const b = bench(seed)
      const file = written(b, fills)
      assert.equal(b.a.disk.damage(how, 'd'), 'd/f')
      assert.equal(b.a.disk.isDamaged, true)
      const wrong = wrongSectors(read(b, file, 5 * SECTOR_BYTES), fills)
      assert.equal(wrong.length, how === 'flip' ? 1 : 2)
      for (const one of wrong) hit[how].add(one)
      // A crash does not repair the damage. Writing over it does.
      b.a.crash()
      b.a.restart()
      assert.equal(b.a.disk.isDamaged, true)
      written(b, fills)
      assert.equal(b.a.disk.isDamaged, false)
    }
    assert.deepEqual(hit[how], new Set([0, 1, 2, 3]))
  }
})

test('an atomically replaced file can be corrupted anywhere, and an empty directory not at all', () => {
  const b = bench()
  assert.equal(b.a.disk.damage('flip', 'd'), undefined)
  ask<void>(b, (done) => b.a.world.disk.replace('d/whole', [sector(7)], done))
  assert.equal(b.a.disk.damage('misdirect', 'd'), undefined)
  assert.equal(b.a.disk.damage('flip', 'd'), 'd/whole')
  assert.deepEqual(wrongSectors(b.a.disk.peek('d/whole') ?? new Uint8Array(0), [7]), [0])
})

test('invariants can read a corrupted file as its process last wrote it', () => {
  const fills = [1, 2, 3, 4, 5]
  for (let seed = 0; seed < 20; seed++) {
    const b = bench(seed)
    const file = written(b, fills)
    for (const how of ['flip', 'misdirect', 'flip', 'flip'] as const) b.a.disk.damage(how, 'd')
    assert.notDeepEqual(wrongSectors(b.a.disk.peek('d/f') ?? new Uint8Array(0), fills), [])
    assert.deepEqual(wrongSectors(b.a.disk.peekAsWritten('d/f') ?? new Uint8Array(0), fills), [])

    ask<void>(b, (done) => file.write(0, [sector(8), sector(9)], done))
    ask<void>(b, (done) => file.truncate(3 * SECTOR_BYTES, done))
    assert.deepEqual(
      b.a.disk.peekAsWritten('d/f'),
      Uint8Array.from([8, 9, 3].flatMap((fill) => Array.from(sector(fill)))),
    )
  }
})

test('effects of one kind overlap and are removed independently', () => {
  const b = bench()
  const end = (effect: DiskEffect): (() => void) => b.a.disk.impair(effect)
  const [small, large] = [end({ capacityBytes: 10 }), end({ capacityBytes: 20 })]
  assert.equal(b.a.disk.capacityBytes, 10)
  small()
  assert.equal(b.a.disk.capacityBytes, 20)
  small()
  large()
  assert.equal(b.a.disk.capacityBytes, Number.POSITIVE_INFINITY)
})

test('with a lying fsync, synced data is lost only on a power loss', () => {
  const b = bench()
  written(b, [1, 2])
  const end = b.a.disk.lie()
  written(b, [3, 4, 5])
  b.a.crash({ keepWrites: true })
  b.a.restart()
  assert.deepEqual(wrongSectors(b.a.disk.peek('d/f') ?? new Uint8Array(0), [3, 4, 5]), [])
  b.a.crash()
  assert.deepEqual(b.a.disk.peek('d/f'), new Uint8Array([...sector(1), ...sector(2)]))
  b.a.restart()
  end()
  written(b, [6])
  b.a.crash()
  assert.equal(b.a.disk.peek('d/f')?.[0], 6)
})

test('restoring a disk image discards later changes', () => {
  const b = bench()
  written(b, [1])
  const restore = b.a.disk.image()
  written(b, [2])
  written(b, [3], 'd/later')
  b.a.crash()
  restore()
  assert.deepEqual(b.a.disk.files(), [{ path: 'd/f', size: SECTOR_BYTES }])
  assert.equal(b.a.disk.peek('d/f')?.[0], 1)
})
