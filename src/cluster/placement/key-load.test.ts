import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, text, utf8 } from '../../platform/base/index.ts'
import { keyLoadOf, type KeySamples } from './key-load.ts'

/** `count` keys that cycle through the partition keys named by the letters. */
const keys = (letters: string, count = 200): readonly Uint8Array[] =>
  Array.from({ length: count }, (_, i) => utf8(`${letters[i % letters.length]}/${i}`))

function describe(samples: Partial<KeySamples>): string | undefined {
  const found = keyLoadOf({ reads: [], writes: [], readShare: 0, bounds: { start: EMPTY, end: EMPTY }, ...samples })
  if (found === undefined || found.type === 'moving') return found?.type
  return found.type === 'divisible' ? `at ${text(found.key)}` : `${text(found.key)} has ${found.share}`
}

test('reads and writes choose the split key in proportion to their load', () => {
  const both = { reads: keys('abcd'), writes: keys('wxyz') }
  assert.equal(describe({ ...both, readShare: 1 }), 'at c/')
  assert.equal(describe({ ...both, readShare: 0 }), 'at y/')
  assert.equal(describe({ ...both, readShare: 0.5 }), 'at w/')
})

test('keys that a split has moved away do not count', () => {
  const bounds = { start: EMPTY, end: utf8('c/') }
  assert.equal(describe({ reads: keys('abcd'), readShare: 1, bounds }), 'at b/')
})

test('a dominant partition key or a moving hot spot is named, and too few samples say nothing', () => {
  assert.equal(describe({ writes: keys('ammmmmmmmz') }), 'm/ has 0.8')
  assert.equal(describe({ writes: Array.from({ length: 200 }, (_, i) => utf8(`${1_000 + i}/`)) }), 'moving')
  assert.equal(describe({ writes: keys('abcd', 20) }), undefined)
  assert.equal(describe({ writes: keys('abcd'), readShare: 0.95 }), undefined)
})
