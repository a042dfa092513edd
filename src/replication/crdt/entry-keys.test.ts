/** CRDT entry keys round-trip, and key ranges contain exactly the intended entries. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { compareBytes, startsWith, toHex } from '../../platform/base/index.ts'
import {
  encodeEntryKey,
  type CrdtType,
  setElementRange,
  decodeEntryKey,
  prefixesOf,
  type ValueName,
} from './entry-keys.ts'
import { SEED } from './random.testkit.ts'

const bytes = fc.array(fc.constantFrom(0, 1, 2, 97, 255), { maxLength: 3 }).map((some) => Uint8Array.from(some))
const place: fc.Arbitrary<ValueName> = fc.record({
  type: fc.constantFrom<CrdtType>('register', 'counter', 'set'),
  name: bytes,
  map: bytes,
})
const cell = fc.record({ place, element: bytes })
const keyOf = ({ place: of, element }: { readonly place: ValueName; readonly element: Uint8Array }): Uint8Array =>
  encodeEntryKey(of, of.type === 'set' ? element : undefined)

const nameOf = ({ type, name, map }: ValueName): string => [type, toHex(name), toHex(map)].join()

test('entry keys round-trip', () => {
  const property = fc.property(cell, ({ place: of, element }) => {
    const found = decodeEntryKey(keyOf({ place: of, element }))
    assert.ok(found !== undefined)
    assert.equal(nameOf(found), nameOf(of))
    assert.equal(toHex(found.element), of.type === 'set' ? toHex(element) : '')
  })
  fc.assert(property, { seed: SEED, numRuns: 2_000 })
  for (const key of [[], [1], [1, 97], [1, 97, 0], [5, 97, 0, 1], [8, 97, 0, 1], [8, 97, 0, 1, 7, 0, 1], [4, 1, 0, 1]])
    assert.equal(decodeEntryKey(Uint8Array.from(key)), undefined, key.join())
})

test('the key range of a set contains exactly its elements, from any start', () => {
  const property = fc.property(cell, cell, bytes, (one, other, after) => {
    const set = { ...one.place, type: 'set' as const }
    const isIn = (key: Uint8Array, from?: Uint8Array): boolean => {
      const { start, end } = setElementRange(set, from)
      return compareBytes(start, key) <= 0 && compareBytes(key, end) < 0
    }
    for (const { place: of, element } of [{ ...one, place: set }, other]) {
      const key = keyOf({ place: of, element })
      const isElement = nameOf(of) === nameOf(set)
      assert.equal(isIn(key), isElement)
      assert.equal(isIn(key, after), isElement && compareBytes(element, after) > 0)
    }
  })
  fc.assert(property, { seed: SEED, numRuns: 3_000 })
})

test('the prefixes for a name or name prefix match exactly the selected entries', () => {
  const wanted = fc.record({ name: bytes, map: bytes, prefix: fc.boolean() })
  const property = fc.property(wanted, cell, ({ name, map, prefix }, { place: of, element }) => {
    const key = keyOf({ place: of, element })
    // At the top level, a map is selected by its own name.
    const own = map.length === 0 && of.map.length > 0 ? of.map : of.name
    const isThere = map.length === 0 || compareBytes(of.map, map) === 0
    const isNamed = prefix ? startsWith(own, name) : compareBytes(own, name) === 0
    const found = prefixesOf({ name, map, prefix }).some((beginning) => startsWith(key, beginning))
    assert.equal(found, isThere && isNamed, `${nameOf(of)} for ${toHex(name)}, ${toHex(map)}, ${prefix}`)
  })
  fc.assert(property, { seed: SEED, numRuns: 3_000 })
})
