/** The first edition of the tokenizer, whose output is frozen. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { parseField } from './index-fields.ts'
import { parseSearch, wordElementsOf } from './words-elements.ts'
import { FOLD_WIDTH, FOLDED_CODES, FOLDS, RUN_CLASSES, RUN_STARTS } from './words-table.ts'
import { visitWords } from './words.ts'

function wordsIn(text: string): string {
  const found: string[] = []
  visitWords(text, (word) => found.push(word) > 0)
  return found.join(' ')
}

const searchOf = (text: string): string =>
  parseSearch(text, 1)
    .flat()
    .map(({ word, isPrefix }) => (isPrefix ? `${word}*` : word))
    .join(' ')

test('the table of words is frozen', () => {
  const table = JSON.stringify([RUN_STARTS, RUN_CLASSES, FOLDED_CODES, FOLD_WIDTH, FOLDS])
  assert.equal(
    createHash('sha256').update(table).digest('hex'),
    '502b50f5d313b5c7e1e1c2f9b8de09e9db08f663cec351717912c2f4ed7d9dfe',
  )
  assert.deepEqual([RUN_CLASSES.length, FOLDS.length], [RUN_STARTS.length, FOLDED_CODES.length * FOLD_WIDTH])
})

test('words have no case, accents or width', () => {
  const samples = {
    "Don't STOP-me_now, 3.14!": 'don t stop me now 3 14',
    'Café Cafe\u0301 ＣＡＦＥ ca\u00adfe': 'cafe cafe cafe cafe',
    'Straße STRAẞE Łódź Ærø İstanbul ﬁn': 'strasse strasse lodz aero istanbul fin',
    'ΟΔΌΣ οδός Ёлка': 'οδοσ οδοσ елка',
    'שָׁלוֹם مُحَمَّد हिन्दी': 'שלום محمد हिन्दी',
    'a😀b\ud800c\0d\u200be': 'a b c d e',
    'iPhone手机壳 好': 'iphone 手机 机壳 壳 好',
    ｶﾞス: wordsIn('ガス'),
    [`${'x'.repeat(40)} y`]: `${'x'.repeat(32)} y`,
    [`${'é'.repeat(40)} y`]: `${'e'.repeat(32)} y`,
  }
  for (const [text, expected] of Object.entries(samples)) assert.equal(wordsIn(text), expected)
})

test('ASCII has the same words alone as beside other text', () => {
  for (let code = 0; code < 128; code++) {
    const text = `a${String.fromCharCode(code)}B`
    assert.equal(`${wordsIn(text)} e`, wordsIn(`${text} é`))
  }
})

test('a folded character is its own fold', () => {
  for (const [at, code] of FOLDED_CODES.entries()) {
    const fold = FOLDS.slice(at * FOLD_WIDTH, (at + 1) * FOLD_WIDTH)
    assert.equal(wordsIn(String.fromCodePoint(code)), wordsIn(fold), `U+${code.toString(16)}`)
  }
})

test('the last word of a search is a prefix, and it has at most 32', () => {
  assert.equal(searchOf('"Café" AND refu* '), 'cafe and refu*')
  assert.equal(searchOf('to be to'), 'to be')
  assert.equal(searchOf('好 手机壳'), '好* 手机 机壳')
  assert.equal(searchOf('?!'), '')
  const many = Array.from({ length: 40 }, (_, at) => `w${at}`)
  assert.equal(searchOf(many.join(' ')), many.slice(0, 32).join(' '))
  assert.equal(searchOf(many.slice(0, 32).join(' ')), `${many.slice(0, 32).join(' ')}*`)
})

test('a record has all its words, unless a limit bounds them and the length of its text', () => {
  const texts = parseField('[words]a,b')?.words ?? assert.fail()
  assert.deepEqual(wordElementsOf({ a: ['É', 7, ['no']], b: 'e я' }, texts), ['\x07\0', '\x07e\0', '\x07\xd1\x8f\0'])
  const many = Array.from({ length: 3_000 }, (_, at) => `w${at}`).join(' ')
  const limit = { words: 2_000, characters: 100_000 }
  assert.equal(wordElementsOf({ a: many, b: 'more' }, texts).length, 3_002)
  assert.equal(wordElementsOf({ a: many, b: 'more' }, texts, limit).length, 1 + limit.words)
  const long = { a: ' '.repeat(limit.characters - 3), b: 'in out' }
  assert.deepEqual(wordElementsOf(long, texts), ['\x07\0', '\x07in\0', '\x07out\0'])
  assert.deepEqual(wordElementsOf(long, texts, limit), ['\x07\0', '\x07in\0'])
})

test('a field of words has one spelling', () => {
  const valid = ['[words]a', '[words]a,b.c;d,e[],[lower]f', '[words]a;b[default="x,;]\\""],c[default=1]']
  for (const field of valid) assert.equal(parseField(field)?.name, field)
  const invalid = ['', ';a', 'a;', 'a,', 'a,a', 'a[]', '[lower]a', 'a;b;c', 'a;b,b', '[words]a', 'a,b,c,d,e,f,g,h,i']
  for (const rest of invalid) assert.equal(parseField(`[words]${rest}`), undefined, rest)
})
