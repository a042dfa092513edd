/** A dictionary against a sorted list. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import { Dictionary, DictionaryWriter } from './dictionary.ts'

test('a dictionary finds the rank of any key, and the key and value of any rank', async () =>
  checkCases({ word: 'segments/dictionary', count: 30 }, (dice) => {
    const drawKey = (): string => dice.list(0, 5, () => dice.pick('\0', 'a', '\xff', 'b'.repeat(130))).join('')
    const keys = [...new Set(dice.list(0, 90, drawKey))].toSorted()
    const [writer, hasValues] = [new DictionaryWriter(0), dice.chance(0.5)]
    for (const [rank, key] of keys.entries()) writer.add(key, hasValues ? rank * 99_991 : undefined)
    const bytes = new Uint8Array(3 + writer.sizeBytes())
    writer.writeTo(bytes, 3)
    const shape = { start: 3, count: keys.length, hasValues }
    const dictionary = new Dictionary((from, to) => bytes.subarray(from, to), shape, {
      lastingBytes: 0,
      passingBytes: 0,
    })
    for (const key of [...keys, ...dice.list(50, 50, drawKey), '\u0100']) {
      const rank = keys.filter((other) => other < key).length
      assert.equal(dictionary.search(key), keys[rank] === key ? rank : ~rank)
    }
    for (const [rank, key] of keys.entries()) {
      assert.equal(dictionary.keyAt(rank), key)
      if (hasValues) assert.equal(dictionary.valueAt(rank), rank * 99_991)
    }
  }))
