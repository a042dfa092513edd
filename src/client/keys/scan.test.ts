import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compareBytes, failure, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { createScan, type RangeCall } from './scan.ts'

const MOST_BYTES = 64 * 1024 * 1024

/** A fake store with values of these sizes, which records the requested limits. */
function storeOf(sizes: readonly number[]): { range: RangeCall; limits: number[]; largest: () => number } {
  const kvs = sizes.map((size, i): KeyValue => {
    const rest = { createRevision: 1, modRevision: 1, version: 1, lease: 0n }
    // Only the length of the value matters.
    return { ...rest, key: utf8(String(i).padStart(6, '0')), value: { length: size } as Uint8Array }
  })
  const limits: number[] = []
  let largest = 0
  const range: RangeCall = ({ key, limit = 0, withoutCount }) => {
    assert.equal(withoutCount, true, 'else a page costs a look at all keys behind it')
    limits.push(limit)
    const all = kvs.filter((kv) => compareBytes(kv.key, key) >= 0)
    const page = all.slice(0, limit)
    const bytes = page.reduce((sum, kv) => sum + kv.value.length, 0)
    if (bytes > MOST_BYTES) return Promise.reject(new SkeinError(failure('request-too-large', `${bytes} bytes`)))
    largest = Math.max(largest, bytes)
    return Promise.resolve({ kvs: page, more: all.length > page.length, count: all.length })
  }
  return { range, limits, largest: () => largest }
}

const KEYS = { key: utf8('0'), rangeEnd: utf8('9') }

test('scan: shrinks its pages when values grow, and skips no key', async () => {
  const store = storeOf(Array.from({ length: 3_000 }, (_, i) => (i < 1_500 ? 10 : 1_000_000)))
  const keys: string[] = []
  for await (const page of createScan(store.range, KEYS, {}, (kv) => text(kv.key)).pages()) keys.push(...page)
  assert.deepEqual(
    keys,
    Array.from({ length: 3_000 }, (_, i) => String(i).padStart(6, '0')),
  )
  assert.deepEqual(store.limits.slice(0, 3), [100, 400, 1_600])
  assert.equal(store.limits.at(-1), 1)
})

test('scan: fails on a value that exceeds the response limit', async () => {
  const store = storeOf([1, MOST_BYTES + 1, 1])
  const read = createScan(store.range, KEYS, { pageSize: 1 }, (kv) => kv.value.length).all()
  await assert.rejects(read, { code: 'request-too-large' })
})

test('scan: pageSize 0 reads one entry per page, not an unlimited page', async () => {
  const store = storeOf([1, 1])
  await createScan(store.range, KEYS, { pageSize: 0 }, (kv) => kv.value.length).all()
  assert.deepEqual(store.limits, [1, 1])
})
