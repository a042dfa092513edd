import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toHex } from '../../platform/base/index.ts'
import { fakeHmac } from './fake-hmac.ts'

const KEY = new Uint8Array(32).fill(1)

test('the fake HMAC is deterministic, and changes with every bit of key or data', () => {
  for (const size of [0, 1, 3, 4, 7, 100, 301]) {
    const parts = [Uint8Array.of(0, 0, 0, 1), Uint8Array.from({ length: size }, (_, i) => i * 7)]
    const seen = new Set([toHex(fakeHmac(KEY, parts))])
    assert.deepEqual(fakeHmac(KEY.slice(), structuredClone(parts)), fakeHmac(KEY, parts))
    let changes = 0
    for (const changed of [KEY, ...parts]) {
      for (let bit = 0; bit < 8 * changed.length; bit++) {
        changed[bit >> 3] = (changed[bit >> 3] as number) ^ (1 << (bit & 7))
        seen.add(toHex(fakeHmac(KEY, parts)))
        changed[bit >> 3] = (changed[bit >> 3] as number) ^ (1 << (bit & 7))
        changes++
      }
    }
    assert.equal(seen.size, 1 + changes)
  }
})

test('missing, added or swapped bytes change the fake HMAC', () => {
  const whole = Uint8Array.from({ length: 64 }, (_, i) => i)
  const swapped = whole.slice()
  swapped.copyWithin(0, 4, 8)
  swapped.set(whole.subarray(0, 4), 4)
  const all = [whole, whole.subarray(1), whole.subarray(0, 63), new Uint8Array([...whole, 0]), swapped]
  assert.equal(new Set(all.map((bytes) => toHex(fakeHmac(KEY, [bytes])))).size, all.length)
})
