import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FIVE_VOTERS } from './layout.ts'
import { checkGrowth, describeWal, type Sample } from './resources.ts'

const STEADY = { server: 0, memory: 100, heap: 60, descriptors: 60, database: 10, blobs: 5, wal: 64, walCreatedMs: 0 }
const STANDALONE = { ...FIVE_VOTERS, servers: 1, embedded: [] }

const growthIn = (samples: readonly Sample[]) => checkGrowth(samples, STANDALONE)

const run = (minutes: number, at: (minute: number) => Partial<Sample>): readonly Sample[] =>
  Array.from({ length: minutes * 6 + 1 }, (_, i) => ({ ...STEADY, atMs: i * 10_000, ...at(i / 6) }))

test('a warm-up and a sawtooth are no growth', () => {
  const samples = run(90, (minute) => ({ database: Math.min(minute, 25), memory: 100 + 10 * (minute % 7) }))
  assert.deepEqual(growthIn(samples), [])
})

test('a leak is found, even under a sawtooth', () => {
  const samples = run(90, (minute) => ({ memory: 100 + 1.5 * minute + 5 * (minute % 5), descriptors: 60 + minute }))
  assert.deepEqual(
    growthIn(samples)?.map((problem) => problem.split(' went')[0]),
    ['growth: memory of S1', 'growth: descriptors of S1'],
  )
})

test('a rising floor is found under a high sawtooth, but not in the memory of a server that restarts', () => {
  const memoryAt = (minute: number): number => 100 + minute + 40 * (minute % 5)
  assert.equal(growthIn(run(90, (minute) => ({ memory: memoryAt(minute) })))?.length, 1)
  const restarting = run(90, (minute) => ({ server: 1, memory: memoryAt(minute) }))
  assert.deepEqual(growthIn([...restarting, ...run(90, () => ({}))]), [])
  assert.match(growthIn(restarting)?.join() ?? '', /^growth: S1 has no samples[^,]*, so it was not checked$/)
})

test('a leak of a quarter of a MiB a minute is found in the live heap, though resident memory hides it', () => {
  const samples = run(90, (minute) => ({ memory: 150 + minute / 4, heap: 60 + minute / 4 }))
  assert.deepEqual(
    growthIn(samples)?.map((problem) => problem.split(' went')[0]),
    ['growth: heap of S1'],
  )
})

test('blobs may be reclaimed late, but must be reclaimed', () => {
  const mibPerMinute = 1.15
  assert.deepEqual(growthIn(run(60, (minute) => ({ blobs: mibPerMinute * (minute < 45 ? 10 : 15) }))), [])
  assert.equal(growthIn(run(46, (minute) => ({ blobs: mibPerMinute * minute })))?.length, 1)
})

test('the WAL may fill until the cleaner starts, but must then be cleaned', () => {
  const mibPerMinute = 6
  const cleaned = (minute: number): number => mibPerMinute * (minute < 54 ? minute : 44 + (minute % 10))
  assert.deepEqual(growthIn(run(90, (minute) => ({ wal: cleaned(minute) }))), [])
  assert.equal(growthIn(run(90, (minute) => ({ wal: mibPerMinute * minute })))?.length, 1)
})

test('a short run has no verdict on growth', () => {
  assert.equal(growthIn(run(40, (minute) => ({ memory: 100 * minute }))), undefined)
})

test('each server is compared with itself, and must have samples at the end', () => {
  const layout = { ...STANDALONE, servers: 2 }
  const first = run(60, () => ({}))
  const growing = run(60, (minute) => ({ server: 1, database: minute < 45 ? 1 : STEADY.database }))
  assert.deepEqual(checkGrowth([...growing, ...first], layout), ['growth: database of S2 went from 1.0 to 10.0 MiB'])
  assert.deepEqual(checkGrowth([...run(45, () => ({ server: 1 })), ...first], layout), [
    'growth: S2 has no samples at the end, so it was not checked',
  ])
})

test('the report calls a WAL bounded only if it was cleaned on the same disk', () => {
  const rising = run(60, (minute) => ({ wal: 3 * minute }))
  assert.deepEqual(describeWal(rising, FIVE_VOTERS), [
    'WAL of S1, at most 180 MiB: still grows; its median went from 105 to 165 MiB after the warm-up.',
  ])
  assert.match(describeWal(rising, STANDALONE).join(), /not cleaned yet/)
  const cleaned = run(60, (minute) => ({ wal: 20 + (minute % 5) }))
  assert.match(describeWal(cleaned, FIVE_VOTERS).join(), /bounded/)
  const moved = run(60, (minute) => ({ wal: minute % 5, walCreatedMs: Math.floor(minute / 5) }))
  assert.match(describeWal(moved, FIVE_VOTERS).join(), /disk was replaced/)
})
