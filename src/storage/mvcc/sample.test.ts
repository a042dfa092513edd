/** Compares sampled size estimates with exact counts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { putOp, testStore } from '../../../test/support/mvcc-requests.ts'
import { EMPTY, spaceId, text } from '../../platform/base/index.ts'
import { kindInterval } from './key-layout.ts'
import type { SampledKey } from './sample.ts'

const ALL = { start: EMPTY, end: EMPTY }
const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8]
const VALUE = 'v'.repeat(100)

/** Random numbers below 1 that follow from the seed. */
function fractions(seed: number): () => number {
  let state = seed
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
}

const sum = (keys: readonly SampledKey[]): number => keys.reduce((all, { bytes }) => all + bytes, 0)
const nameOf = (n: number): string => `k${String(n).padStart(5, '0')}`

/** The share of the bytes that the sample sees before a key. */
const before = (sample: readonly SampledKey[], key: string): number =>
  sum(sample.filter((one) => text(one.key) < key)) / sum(sample)

test('a small store is counted exactly, and only the keys that were asked for', () => {
  const { store, put } = testStore()
  for (let n = 0; n < 100; n++) put(nameOf(n % 50), VALUE)
  for (const seed of SEEDS) {
    const all = store.sample(ALL, fractions(seed))
    assert.deepEqual(
      all.map(({ key }) => text(key)).toSorted(),
      Array.from({ length: 50 }, (_, n) => nameOf(n)),
    )
    const [first] = all
    assert.ok((first?.bytes ?? 0) > VALUE.length && (first?.bytes ?? 0) < 2 * VALUE.length)
    const half = store.sample({ start: Buffer.from(nameOf(10)), end: Buffer.from(nameOf(35)) }, fractions(seed))
    assert.equal(half.length, 25)
  }
})

test('a key counts with everything that the engine has of it, however small its value is', () => {
  const { store, engine, put } = testStore()
  for (let n = 0; n < 50; n++) put(nameOf(n), n < 25 ? '' : VALUE)
  const { start, end } = kindInterval(spaceId(0), 'revision', 'version')
  const records = engine.scan(start, end)
  let size = 0
  while (records.next()) size += records.key.length + records.value.length
  records.close()
  assert.equal(sum(store.sample(ALL, fractions(1))), size)
})

test('a hot key does not mask the others, before or after a compaction', () => {
  const store = testStore()
  for (let n = 0; n < 1_000; n++) store.put(nameOf((n * 7) % 1_000), VALUE)
  for (let n = 0; n < 3_000; n++) store.put('z', VALUE)
  const check = (): void => {
    for (const seed of SEEDS) {
      const sample = store.store.sample(ALL, fractions(seed))
      const [middle, size] = [before(sample, nameOf(500)), sum(sample) / (1_000 * 130)]
      assert.ok(Math.abs(middle - 0.5) < 0.25, `seed ${seed}: ${middle} is before the middle`)
      assert.ok(size > 0.6 && size < 1.6, `seed ${seed}: the size is seen as ${size} of what it is`)
    }
  }
  check()
  store.compact(store.store.revision)
  while (store.store.hasOldVersions()) store.store.removeOldVersions(1_000, store.engine.writer)
  check()
})

test('keys that were written together count as much as others', () => {
  const { store, put, txn } = testStore()
  for (let n = 0; n < 1_000; n++) put(nameOf(n), VALUE)
  for (let n = 1_000; n < 2_000; n += 50)
    txn(
      [],
      Array.from({ length: 50 }, (_, at) => putOp(nameOf(n + at), VALUE)),
    )
  for (const seed of SEEDS) {
    const sample = store.sample(ALL, fractions(seed))
    const share = before(sample, nameOf(1_000))
    assert.ok(share > 0.2 && share < 0.8, `seed ${seed}: ${share} is before the middle`)
  }
})

test('sampled writes follow the given revision, oldest first, without duplicates', () => {
  const { store, engine, put, compact } = testStore()
  for (let n = 0; n < 100; n++) put(nameOf(n), VALUE)
  const drawn = (after: number, count: number, seed: number): string[] =>
    store.sampleWrites(after, count, fractions(seed)).map((key) => text(key))
  const seen = new Set<string>()
  for (const seed of SEEDS) {
    const names = drawn(51, 20, seed)
    assert.ok(names.length > 10 && names.length <= 20)
    assert.deepEqual(names, [...new Set(names)].sort())
    for (const name of names) seen.add(name)
  }
  // Revision 52 is the first one after 51, and has the key with the number 50.
  assert.deepEqual([[...seen].sort()[0], [...seen].sort().at(-1)], [nameOf(50), nameOf(99)])
  assert.deepEqual(drawn(store.revision, 5, 1), [])
  for (let n = 0; n < 100; n++) put('z', `${n}`)
  compact(store.revision)
  while (store.hasOldVersions()) store.removeOldVersions(1_000, engine.writer)
  assert.ok(drawn(101, 50, 1).length <= 1, 'what compaction has removed is left out')
})
