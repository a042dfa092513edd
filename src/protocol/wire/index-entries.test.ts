/** The encoding of index entries against a comparison of the values themselves, and intervals against sets. */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import { test } from 'node:test'
import { checkCases, type Dice } from '../../platform/base/cases.testkit.ts'
import { utf8 } from '../../platform/base/index.ts'
import {
  ALL_ENTRIES,
  checkIndexDefinition,
  costOfEntries,
  estimateEntries,
  encodeField,
  encodeRecord,
  entriesAfter,
  entriesOfRecord,
  entriesThrough,
  entriesWithin,
  hasEntry,
  keyOfEntry,
  layoutOfIndex,
  leadingFields,
  markersOf,
  MAX_ENTRY_BYTES,
  parseIndexedRecord,
  prefixedWith,
  successor,
  suffixesOf,
} from './index-entries.ts'
import { compareScalars, drawScalar, type Scalar } from './index-values.testkit.ts'

const forAll = async (check: (dice: Dice) => void) => checkCases({ word: 'index-entries', count: 1_500 }, check)
const layoutOf = (...fields: string[]) => layoutOfIndex({ prefix: utf8('r/'), fields })
const drawBytes = (dice: Dice): string => dice.list(0, 3, () => dice.pick('\0', '\x01', 'a', '\xfe', '\xff')).join('')
const compareStrings = (a: string, b: string): number => Number(a > b) - Number(a < b)
const encoded = (values: readonly unknown[]): string => values.map((value) => encodeField(value)).join('')

test('entries sort by each field in turn, and then by key', async () =>
  forAll((dice) => {
    const layout = layoutOf('a', 'b')
    const shared = drawScalar(dice)
    const rows = dice.list(6, 6, () => {
      const record = { a: dice.chance(0.5) ? shared : drawScalar(dice), b: drawScalar(dice) }
      const key = `r/${drawBytes(dice)}`
      return { ...record, key, entry: entriesOfRecord(layout, key, record)[0] ?? '' }
    })
    for (const x of rows) {
      assert.equal(Buffer.from(x.entry, 'latin1').toString('latin1'), x.entry, 'it consists of bytes')
      for (const y of rows) {
        const expected = compareScalars(x.a, y.a) || compareScalars(x.b, y.b) || compareStrings(x.key, y.key)
        assert.equal(compareStrings(x.entry, y.entry), expected, JSON.stringify([x, y]))
      }
    }
  }))

test('a record has an entry for each distinct element and a marker for each missing field, which all name its key', async () =>
  forAll((dice) => {
    const fields = dice.pick(['a', 'b[]', 'c'], ['b[]', 'a', 'c'], ['a', 'c', 'b[]'])
    const [layout, ownKey, repeated] = [layoutOf(...fields), drawBytes(dice), drawScalar(dice)]
    const elements = dice.list(0, 4, () => dice.pick(repeated, drawScalar(dice)))
    const given = Object.entries({ a: drawScalar(dice), b: elements, c: drawScalar(dice) })
    const record: Partial<Record<string, Scalar | Scalar[]>> = Object.fromEntries(dice.subset(given, 0.8))
    const key = `r/${ownKey}`
    const distinct = elements.filter((one, i) => elements.findIndex((other) => compareScalars(one, other) === 0) === i)
    const tuples = ('b' in record ? distinct : []).map((one) =>
      fields.map((name) => (name === 'b[]' ? one : record[name])),
    )
    const missing = fields.flatMap((name, position) => (name.charAt(0) in record ? [] : position))
    const markers = missing.map((position) => markersOf(position).from + ownKey)
    const entries = tuples.map((tuple) => encoded(tuple) + ownKey)

    const all = entriesOfRecord(layout, key, record)
    assert.deepEqual(all, [...markers, ...entries])
    assert.deepEqual(entriesWithin(layout, key, record, ALL_ENTRIES), entries)
    assert.deepEqual(entriesOfRecord(layout, `s/${ownKey}`, record), [])
    for (const entry of all) assert.equal(keyOfEntry(layout, entry), key)
    const count = dice.between(0, 3)
    for (const tuple of tuples)
      assert.equal(leadingFields(encoded(tuple) + ownKey, count), encoded(tuple.slice(0, count)))

    const drawBound = (): string => dice.pick('', ...all).slice(0, dice.pick(99, dice.between(0, 20))) + drawBytes(dice)
    const [from = '', to = ''] = [drawBound(), drawBound()].toSorted()
    const within = all.filter((entry) => entry >= from && entry < to)
    assert.deepEqual(entriesWithin(layout, key, record, { from, to }), within)

    const cost = costOfEntries(
      [layout],
      Buffer.from(key, 'latin1'),
      utf8(dice.pick('', ' \n', '\uFEFF') + JSON.stringify(record)),
    )
    if (elements.every((one) => typeof one !== 'number' || Number.isFinite(one))) assert.equal(cost.count, all.length)
  }))

test('intervals are split at an entry without a gap or an overlap, and narrowed to a prefix', async () =>
  forAll((dice) => {
    const [from = '', to = ''] = [drawBytes(dice), drawBytes(dice)].toSorted()
    const [interval, at, start, reverse] = [{ from, to }, drawBytes(dice), `a${drawBytes(dice)}`, dice.chance(0.5)]
    const suffixes = suffixesOf(interval, start)
    for (const entry of [from, to, at, `${at}\0`, start + at, ...dice.list(8, 8, () => drawBytes(dice))]) {
      const isInside = entry >= from && entry < to
      const isLater = reverse ? entry < at : entry > at
      assert.equal(hasEntry(interval, entry), isInside)
      assert.equal(hasEntry(entriesAfter(interval, at, reverse), entry), isInside && isLater)
      if (hasEntry(interval, at))
        assert.equal(hasEntry(entriesThrough(interval, at, reverse), entry), isInside && !isLater)
      assert.equal(hasEntry(suffixes, entry), hasEntry(interval, start + entry))
      assert.equal(hasEntry(prefixedWith(start, suffixes), entry), isInside && entry.startsWith(start))
      assert.equal(hasEntry({ from: start, to: successor(start) }, entry), entry.startsWith(start))
    }
    assert.match(successor(start), /^[^\u0100]+$/)
  }))

test('a record becomes odd or oversized just beyond each frozen limit', () => {
  const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i)
  // A string has three bytes around it, a number has nine, and the key has one.
  const ofSize = (entryBytes: number, count: number) => ({ a: 'x'.repeat(entryBytes - 13), b: numbers(count) })
  const limits = [
    ['oddity', ofSize(MAX_ENTRY_BYTES, 1), ofSize(MAX_ENTRY_BYTES + 1, 1)],
    ['oddity', ofSize(20, 256), ofSize(20, 257)],
    ['oddity', ofSize(1_024, 32), ofSize(993, 33)],
    ['oddity', { a: null, b: null }, { a: [], b: null }],
    ['oddity', { b: [1] }, { b: 1 }],
    ['oddity', { b: [null] }, { b: [{}] }],
    ['isOversized', ofSize(20, 2_000), ofSize(20, 2_001)],
    ['isOversized', ofSize(1_024, 256), ofSize(52_429, 5)],
    ['isOversized', ofSize(300_000, 1), ofSize(300_000, 2)],
  ] as const
  for (const [i, [property, ...records]] of limits.entries()) {
    const exceeded = records.map((record) => Boolean(encodeRecord(layoutOf('a', 'b[]'), 'r/1', record)[property]))
    assert.deepEqual(exceeded, [false, true], `limit ${i}`)
  }
})

test('only a JSON object in UTF-8 is a record', () => {
  for (const json of ['{"a":1}', ' \t{"a":1}\n', '\uFEFF{"a":1}'])
    assert.deepEqual(parseIndexedRecord(utf8(json)), { a: 1 })
  for (const json of ['', '[{}]', 'null', '"{}"', '{"a":', '{}{}'])
    assert.equal(parseIndexedRecord(utf8(json)), undefined)
  assert.equal(parseIndexedRecord(Buffer.from('{"a":"\xff"}', 'latin1')), undefined)
})

test('a record of a text index is oversized by its filter values alone, and by its bytes alone', () => {
  const isOversized = (text: string, count: number, key = 'r/1'): boolean =>
    encodeRecord(layoutOf('[words]text;tags[]'), key, { text, tags: Array.from({ length: count }, (_, i) => i) })
      .isOversized
  const words = Array.from({ length: 700 }, (_, i) => `w${i}`).join(' ')
  assert.deepEqual([isOversized('a', 256), isOversized('a', 257)], [false, true])
  assert.deepEqual([isOversized(words, 0), isOversized(words, 0, 'r/'.padEnd(1_000, 'k'))], [false, true])
})

test('a definition has up to eight distinct paths, one array, and a prefix of 900 bytes', () => {
  const isValid = (fields: string, prefixBytes = 1): boolean =>
    checkIndexDefinition({ prefix: new Uint8Array(prefixBytes), fields: fields.split(' ').filter(Boolean) }) ===
    undefined
  for (const fields of ['a', 'a b c d e f g h', 'a[] b.c', '[words]a b']) assert.ok(isValid(fields), fields)
  for (const fields of ['', 'a b c d e f g h i', 'a a', 'a [lower]a', 'a[] b[]', '[words]a b[]', 'a..b'])
    assert.ok(!isValid(fields), fields)
  assert.deepEqual([isValid('a', 900), isValid('a', 901)], [true, false])
})

test('admission estimates a small record generously from its length, and parses a large one or an array', (t) => {
  const key = utf8('~acme/notes/0b9d6a52-6f3c-4f6e-9d0a-3c1f5e7a9b21')
  const notes = Array.from({ length: 40 }, (_, n) => `note${String.fromCharCode(97 + (n % 26), 97 + (n >> 2))}`)
  const record = { status: 'open', total: 7, notes: notes.join(' '), tags: notes }
  const parse = t.mock.method(JSON, 'parse')
  const estimate = (field: string, padding: string = ''): readonly [ratio: number, isParsed: boolean] => {
    const layout = layoutOfIndex({ prefix: utf8(''), fields: ['[each 1]notes/', field] })
    const indexes = [
      { ...layout, legacyText: field.endsWith('notes') ? { words: 6_000, characters: 200_000 } : undefined },
    ]
    const value = utf8(JSON.stringify({ ...record, padding }))
    const { sizeBytes } = costOfEntries(indexes, key, value)
    parse.mock.resetCalls()
    return [estimateEntries(indexes, key, value) / sizeBytes, parse.mock.callCount() > 0]
  }
  for (const field of ['status', 'total', '[words][v2]notes', '[words][v2]notes,status']) {
    const [ratio, isParsed] = estimate(field)
    assert.ok(ratio >= 1 && ratio < 15 && !isParsed, `${field}: ${ratio}`)
    assert.deepEqual(estimate(field, ' '.repeat(3_000)), [1, true])
  }
  for (const field of ['tags[]', '[words][v2]notes;tags[]']) assert.deepEqual(estimate(field), [1, true])
})
