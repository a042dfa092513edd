import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asJson } from './result.ts'

test('a result that JSON would empty or change is refused', () => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  const values = [Number.NaN, -Infinity, 1n, Symbol('s'), () => 1, new Set(), new Uint8Array(1), new Error('e'), /r/]
  for (const value of [...values, Promise.resolve(), new Date(Number.NaN), cycle])
    for (const result of [value, [value]]) assert.throws(() => asJson('a', result), /the step a is not JSON/)
})

test('any other result is what a replay reads', () => {
  for (const result of [undefined, null, false, 0, '', '\ud800', { a: [{ b: null }] }])
    assert.deepEqual(asJson('a', result), result)
  assert.deepEqual(asJson('a', { url: new URL('https://example.org'), absent: undefined }), {
    url: 'https://example.org/',
  })
})
