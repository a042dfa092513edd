/** Projection against JSON.parse, on valid and damaged records. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { fromLatin1, latin1, utf8 } from '../../../platform/base/index.ts'
import { parseIndexedRecord } from '../../../protocol/wire/index.ts'
import { recordReaderOf } from './record-projection.ts'

const NAMES = ['a', 'b', 'ab', '', 'é', '1', '__proto__', 'toString', 'a"', '\ud800', '\ufffd'] as const
const NUMBERS = '0 -0 7 -12 1.50 1e3 2E-2 1e+400 999999999999999 90071992547409931'.split(' ')
const CHARACTERS = [...Array.from('a }:,é€😀\ufeff\x7f'), ...String.raw`\" \\ \/ \n \u0061 \uD800 \u00e9`.split(' ')]
/** In Latin-1. The longer ones lie on both sides of each bound of UTF-8. */
const DAMAGE = [
  '',
  ...'"\\{}[]:,-+.0e1ux \t\n\0\x1f\x80\xff'.split(''),
  ...'\xc1\xbf \xc2\x80 \xc2\xc0 \xe0\x9f\xbf \xe0\xa0\x80 \xed\x9f\xbf \xed\xa0\x80 \xe2\x82 \xef\xbb\xbf'.split(' '),
  ...'\xf0\x8f\xbf\xbf \xf0\x90\x80\x80 \xf4\x8f\xbf\xbf \xf4\x90\x80\x80 \xf5\x80\x80\x80'.split(' '),
]

const spaced = (dice: Dice, token: string): string => (dice.chance(0.1) ? ` ${token} ` : token)

function drawValue(dice: Dice, depth: number): string {
  const kind = dice.between(0, depth < 3 ? 5 : 3)
  if (kind === 0) return dice.pick(...NUMBERS)
  if (kind === 1) return dice.pick('true', 'false', 'null', '['.repeat(33) + ']'.repeat(33), `"${'a'.repeat(255)}"`)
  if (kind <= 3) return `"${dice.list(0, 4, () => dice.pick(...CHARACTERS)).join('')}"`
  if (kind === 4) return drawObject(dice, depth + 1)
  return `[${dice.list(0, 3, () => spaced(dice, drawValue(dice, depth + 1))).join()}]`
}

function drawObject(dice: Dice, depth: number): string {
  const drawName = (): string => (dice.chance(0.03) ? '"\\u0061"' : JSON.stringify(dice.pick(...NAMES)))
  return `{${dice.list(0, 4, () => `${spaced(dice, drawName())}:${spaced(dice, drawValue(dice, depth))}`).join()}}`
}

test('a projection has the fields that JSON.parse gives, and rejects the same bytes', async () => {
  const reaches = ['projected', 'rejected', 'damaged but valid']
  await checkCases({ word: 'record-projection', count: 20, reaches }, (dice, reach) => {
    for (let left = 1_000; left > 0; left--) {
      const intact = latin1(utf8(drawObject(dice, 0)))
      const at = dice.between(0, intact.length)
      const damaged = intact.slice(0, at) + dice.pick(...DAMAGE) + intact.slice(at + dice.between(0, 1))
      const json = dice.pick(intact, damaged, damaged, damaged, intact.slice(0, at))
      const names = dice.subset(NAMES, 0.2)
      // What follows the value would complete a truncated one.
      const stored = fromLatin1(`{${json}${intact.slice(at)}`)
      const actual = recordReaderOf(names)(stored, 1, 1 + json.length)
      const expected = parseIndexedRecord(fromLatin1(json))
      const fieldsOf = (record: object | undefined): unknown =>
        record && names.map((name) => Object.getOwnPropertyDescriptor(record, name))
      assert.deepEqual(fieldsOf(actual), fieldsOf(expected), json)
      if (actual === undefined || expected === undefined) reach('rejected')
      else if (Object.keys(actual).length < Object.keys(expected).length)
        reach(json === intact ? 'projected' : 'damaged but valid')
    }
  })
})

test('a paragraph of text does not make it parse the whole record', () => {
  const json = utf8(JSON.stringify({ body: 'word '.repeat(300), cents: 7, events: [{ kind: 'opened' }] }))
  assert.deepEqual(recordReaderOf(['cents'])(json, 0, json.length), { cents: 7 })
})
