import assert from 'node:assert/strict'
import { test } from 'node:test'
import { latin1, utf8 } from '../../platform/base/index.ts'
import { ReadCache } from './read-cache.ts'

test('reads follow writes, whatever the sizes, and with more keys than slots', () => {
  const stored = new Map<string, Uint8Array | undefined>()
  const cache = new ReadCache((key) => stored.get(latin1(key)))
  const names = Array.from({ length: 2_000 }, (_, i) => String(i).padEnd(i % 140, '/'))
  for (const value of [utf8('a'), new Uint8Array(2_000), undefined, utf8('')])
    for (const name of names) {
      assert.equal(cache.get(utf8(name)), stored.get(name))
      stored.set(name, value)
      cache.update(utf8(name), value)
      assert.equal(cache.get(utf8(name)), value)
    }
})

test('a key is read once until the cache is cleared, even if it is missing and its buffer is reused', () => {
  const reads: string[] = []
  const cache = new ReadCache((key) => void reads.push(latin1(key)))
  const buffer = utf8('a')
  for (const name of 'abab') {
    buffer.set(utf8(name))
    cache.get(buffer)
  }
  cache.clear()
  cache.get(buffer)
  assert.deepEqual(reads, ['a', 'b', 'b'])
})
