/** Compares the map of the memory engine and of overlays with a sorted list. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { OrderedMap } from './ordered-map.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'

const key = (number: number): Uint8Array => Uint8Array.of(number >> 8, number & 255)
const LAST = Uint8Array.of(255, 255, 255)

function filled(numbers: Iterable<number>, value: string): OrderedMap<string> {
  const map = new OrderedMap<string>()
  for (const number of numbers) map.set(key(number), `${value}${number}`)
  return map
}

function listed(map: OrderedMap<string>): string[] {
  const found: string[] = []
  const cursor = map.cursor(new Uint8Array(0), LAST, false)
  while (cursor.next()) found.push(cursor.value)
  assert.equal(found.length, map.size)
  return found
}

test('replace swaps a whole key range without affecting maps that share its leaves', () => {
  const numbers = fc.uniqueArray(fc.nat({ max: 2_000 }), { maxLength: 600, size: 'max' })
  const edge = fc.nat({ max: 2_000 })
  fc.assert(
    fc.property(numbers, numbers, edge, edge, numbers, (old, drawn, one, other, later) => {
      const [from, to] = [Math.min(one, other), Math.max(one, other)]
      const isInside = (number: number): boolean => number >= from && number < to
      const fresh = drawn.filter(isInside)
      const map = filled(old, 'old')
      const before = map.snapshot()
      const replacement = filled(fresh, 'new')
      const image = map.snapshot()
      for (const each of [map, image]) each.replace(key(from), key(to), replacement)
      const expected = new Map<number, string>()
      for (const number of old) if (!isInside(number)) expected.set(number, `old${number}`)
      for (const number of fresh) expected.set(number, `new${number}`)
      const inOrder = (): string[] => [...expected].sort(([a], [b]) => a - b).map(([, value]) => value)
      assert.deepEqual(listed(map), inOrder())
      const then = inOrder()
      for (const number of later) {
        map.set(key(number), `later${number}`)
        expected.set(number, `later${number}`)
      }
      for (const number of later.slice(0, 20)) {
        map.delete(key(number))
        expected.delete(number)
      }
      assert.deepEqual(listed(map), inOrder())
      assert.deepEqual(listed(image), then)
      assert.deepEqual(listed(before), listed(filled(old, 'old')))
      assert.deepEqual(listed(replacement), listed(filled(fresh, 'new')))
    }),
    { seed: SEED, numRuns: 60 },
  )
})

test('runs of adjacent keys insert correctly, whatever changes between them', () => {
  const run = fc.record({
    from: fc.nat({ max: 500 }),
    length: fc.nat({ max: 200 }),
    step: fc.integer({ min: 1, max: 3 }),
  })
  const gone = fc.nat({ max: 1_100 })
  fc.assert(
    fc.property(fc.array(fc.tuple(run, gone), { maxLength: 12 }), (runs) => {
      const map = new OrderedMap<string>()
      const expected = new Map<number, string>()
      for (const [at, [{ from, length, step }, deleted]] of runs.entries()) {
        for (let i = 0; i < length; i++) {
          const number = from + i * step
          map.set(key(number), `${at}:${number}`)
          expected.set(number, `${at}:${number}`)
          if (i !== length >> 1) continue
          map.delete(key(deleted))
          expected.delete(deleted)
        }
      }
      const inOrder = [...expected].sort(([a], [b]) => a - b).map(([, value]) => value)
      assert.deepEqual(listed(map), inOrder)
    }),
    { seed: SEED },
  )
})

test('random reads and writes match a plain map, including in snapshots', () => {
  const drawn = fc.record({
    kind: fc.constantFrom('get', 'get', 'set', 'set', 'set', 'next', 'delete', 'copy', 'replace' as const),
    region: fc.nat({ max: 2 }),
    number: fc.nat({ max: 400 }),
    length: fc.integer({ min: 1, max: 60 }),
  })
  const named = (region: number, number: number): Uint8Array =>
    Uint8Array.of(0, 0, 0, region, number >> 8, number & 255)
  const nameOf = (name: Uint8Array): string => name.join()
  fc.assert(
    fc.property(fc.array(drawn, { maxLength: 300, size: 'max' }), (steps) => {
      let map = new OrderedMap<number>()
      let expected = new Map<string, number>()
      const copies: { map: OrderedMap<number>; expected: Map<string, number> }[] = []
      for (const [at, { kind, region, number, length }] of steps.entries()) {
        const name = named(region, number)
        if (kind === 'get') assert.equal(map.lookup(name, undefined), expected.get(nameOf(name)))
        else if (kind === 'delete') assert.equal(map.delete(name), expected.delete(nameOf(name)))
        else if (kind === 'set' || kind === 'next') {
          for (let i = 0; i < (kind === 'set' ? 1 : length); i++) {
            map.set(named(region, number + i), at)
            expected.set(nameOf(named(region, number + i)), at)
          }
        } else if (kind === 'copy') {
          copies.push({ map: map.snapshot(), expected: new Map(expected) })
          // Sometimes continue with a snapshot instead of the original map.
          const other = copies[number % copies.length]
          if (other !== undefined && length > 30) {
            const last = { map, expected }
            ;({ map, expected } = other)
            copies[number % copies.length] = last
          }
        } else {
          map.replace(name, named(region, number + length), new OrderedMap<number>())
          for (let i = 0; i < length; i++) expected.delete(nameOf(named(region, number + i)))
        }
      }
      for (const one of [{ map, expected }, ...copies]) {
        assert.equal(one.map.size, one.expected.size)
        const cursor = one.map.cursor(new Uint8Array(0), LAST, false)
        const found: [string, number][] = []
        while (cursor.next()) found.push([nameOf(cursor.key), cursor.value])
        assert.deepEqual(new Map(found), one.expected)
        for (const [name, value] of found)
          assert.equal(one.map.get(Uint8Array.from(name.split(',').map(Number))), value)
      }
    }),
    { seed: SEED, numRuns: 60 },
  )
})
