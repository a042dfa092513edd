import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSlab } from './slab.ts'

test('arrays of a slab have the size asked for, are zeros, and never overlap', () => {
  const make = createSlab()
  const sizes = Array.from({ length: 500 }, (_, i) => (i * 37) % 5_000)
  const made = sizes.map((size, i) => {
    const bytes = make(size)
    assert.equal(bytes.length, size)
    assert.ok(bytes.every((byte) => byte === 0))
    return bytes.fill(1 + (i % 255))
  })
  for (const [i, bytes] of made.entries()) assert.ok(bytes.every((byte) => byte === 1 + (i % 255)))
})
