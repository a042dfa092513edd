/** The second edition of `words` and `lower`, whose output is frozen. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { foldCase } from './case-folding.ts'
import { firstEditionOf, parseField, shownField, storedField } from './index-fields.ts'
import { tokensOf } from './tokens.ts'
import { otherFormsOf } from './word-forms.ts'
import { hasTerms, parseSearch, termOf, wordElementsOf } from './words-elements.ts'

function finds(text: unknown, typed: string, path = 'text'): boolean {
  const elements = wordElementsOf({ text }, parseField(`[words][v2]${path}`)?.words ?? assert.fail())
  return parseSearch(typed, 2).some((words) => hasTerms(elements, words.map(termOf)))
}

test('every character has the same words and the same fold in every runtime', () => {
  const hash = createHash('sha256')
  for (let start = 0; start < 0x20000; start += 64) {
    const characters = Array.from({ length: 64 }, (_, at) => String.fromCodePoint(start + at))
    for (const text of [characters.join('\u0301\u0323 '), characters.join('')])
      hash.update(JSON.stringify([foldCase(text), tokensOf(text)]))
  }
  assert.equal(hash.digest('hex'), '2296c3480e577987e9b833fb937a11f0521aaa049551da22299f7c39df55f183')
})

test('the elements of a record are frozen', () => {
  const record = { title: "O'Neil's RE-2026 c++", body: [{ n: 7 }, 'iPhone 15 🔥 030 1234 5678'] }
  const elements = wordElementsOf(record, parseField('[words][v2]title,body')?.words ?? assert.fail())
  assert.equal(
    createHash('sha256').update(elements.join()).digest('hex'),
    '91d60849963a5388e315dc28d074de1f2fb0306f5083441ab16ed80fdd19aa1f',
  )
})

test('a code, a number or a name is found however it is typed', () => {
  const alike = [
    ['RE20260123', 'RE-20260123', 're 20260123'],
    ['INV-2026-00123', 'INV202600123', 'inv 2026 00123', 'INV‑2026‑00123'],
    ['iPhone15', 'iphone 15', 'IPHONE-15'],
    ['030 1234 5678', '03012345678', '030/12345678', '(030) 1234-5678', '٠٣٠١٢٣٤٥٦٧٨', '۰۳۰ ۱۲۳۴ ۵۶۷۸'],
    ['GB29 NWBK 6016 1331 9268 19', 'GB29NWBK60161331926819'],
    ["O'Brien", 'O’Brien', 'OʼBrien', 'O´Brien', 'OBrien'],
    ['e-mail', 'email'],
    ['Node.js', 'nodejs'],
    ['AT&T', 'att'],
    ['ABC_123', 'abc123', 'ABC/123'],
    ['1,000', '1000'],
    ['16 GB', '16GB'],
    ['Acme® rocket', 'Acme™ rocket', 'Acme rocket'],
    ['مدرسة', 'مدرسه'],
    ['Disney+', 'Disney'],
    ['علي', 'علی'],
    ['한국', '한국'.normalize('NFD')],
    ['👍', '👍🏽'],
    ['❤', '❤️'],
  ]
  for (const texts of alike)
    for (const text of texts)
      for (const typed of texts) assert.ok(finds(`see ${text} now`, typed), `${typed} in ${text}`)
  for (const [text, typed] of [
    [100234, '100234'],
    ['RE20260123', '20260123'],
    ['ann.miller84@example.com', 'miller example.com'],
    ['+49 30 1234 5678', '3012345678'],
    ["O'Brien's house", 'obrien house'],
    ['C++ developer', 'c developer'],
    ['order 7', 'order# 7'],
    ['C++17', 'c++'],
    ['john+tag@example.com', 'john+'],
    ['+15551234567', '555 123 4567'],
    ['+49 30 12345678', '030 12345678'],
    ['RE00123', '123'],
    ['2×3 手机壳', '手机'],
  ] as const)
    assert.ok(finds(text, typed), `${typed} in ${text}`)
})

test('what is not there is not found', () => {
  for (const [text, typed] of [
    ['Cook', 'C++'],
    ['C# developer', 'C++'],
    ['C developer', 'c#'],
    ['Deals', '🔥'],
    ['Deals', '€'],
    ['Deals', '?!'],
    ['🇩🇪🇸🇪', '🇪🇸'],
    ['a room for 7', 'A7'],
    ['12.50', '1250'],
    ['b1a2', 'a1b2'],
    ['x\x01ab', '\x01x\x04b'],
  ] as const)
    assert.ok(!finds(text, typed), `${typed} in ${text}`)
  assert.ok(finds('Deals', ' '))
})

test('words are found through arrays and objects, at any depth', () => {
  assert.ok(finds([{ body: 'Hello' }, { body: 'A refund' }], 'refund', 'text.body'))
  assert.ok(!finds([{ author: 'refund' }], 'refund', 'text.body'))
  assert.ok(finds({ en: 'Refund' }, 'refund'))
  assert.ok(finds(JSON.parse(`${'['.repeat(20_000)}"deep"${']'.repeat(20_000)}`), 'deep'))
})

test('the last word of a long record counts', () => {
  const codes = (count: number) => Array.from({ length: count }, (_, n) => `code${n}`).join('; ')
  assert.ok(finds(`${codes(6_000)} last`, 'last'))
  assert.ok(finds(['a '.repeat(100_000), 'last'], 'last'))
})

test('a long run of marks is composed in pieces', () => {
  const marks = '\u0301'.repeat(1_000) + '\u0323'.repeat(1_000)
  assert.notEqual(foldCase(marks), marks.normalize())
  assert.equal(foldCase('e\u0301'.repeat(1_000)), 'é'.repeat(1_000))
})

test('lower ignores case and the encoding of accents, but no accent', () => {
  const equal = [
    ['Özlem', 'özlem'],
    ['ИВАН', 'иван'],
    ['José', 'JOSÉ'.normalize('NFD')],
    ['ΟΔΟΣ', 'οδος'],
    ['İpek', 'ipek'],
    ['ǅ', 'ǆ'],
    ['J\u030c', 'ǰ'],
    ['𐐀', '𐐨'],
  ]
  for (const [one = '', other = ''] of equal) assert.equal(foldCase(one), foldCase(other))
  for (const [one, other] of [
    ['José', 'Jose'],
    ['Maße', 'Masse'],
    ['ı', 'i'],
  ] as const)
    assert.notEqual(foldCase(one), foldCase(other))
})

test('applications see the second edition without a tag', () => {
  const shown = '[words]title;[lower]a[default="[lower]"],[lower][v1]b'
  const stored = '[words][v2]title;[lower][v2]a[default="[lower]"],[lower]b'
  assert.deepEqual([storedField(shown), shownField(stored)], [stored, shown])
  assert.equal(firstEditionOf(stored), '[words]title;[lower]a[default="[lower]"],[lower]b')
  for (const field of ['[lower][v1]a', '[v2]a', '[words][v3]a']) assert.equal(parseField(field), undefined)
})

test('words, gaps and signs are frozen for every short text of their characters', () => {
  const hash = createHash('sha256')
  const alphabet = ['a', '7', ' ', '+', '#', '-', '語']
  const extend = (text: string): void => {
    const tokens = tokensOf(text)
    hash.update(JSON.stringify([tokens, otherFormsOf(tokens)]))
    if (text.length < 5) for (const next of alphabet) extend(text + next)
  }
  extend('')
  assert.equal(hash.digest('hex'), '33ef46722252adab7686499aa97ca7c34eaf6c3a83f580e7710babfb0bfeb612')
})
