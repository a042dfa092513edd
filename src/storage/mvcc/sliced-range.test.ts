import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, equalBytes, ok, spaceId, utf8, type Result } from '../../platform/base/index.ts'
import { nameOf, rangeRequest, readRange, testStore, type TestStore } from '../../../test/support/mvcc-requests.ts'
import { SORT_ORDER, type RangeRequest } from '../../protocol/etcd/index.ts'
import type { RangeSlice, SlicedRange } from './index.ts'
import { newestKey } from './key-layout.ts'
import { MAX_RANGE_BYTES } from './limits.ts'
import { encodeStored } from './version-encoding.ts'

const MIB = 1024 * 1024
const KEYS = 120

/** A store of about 12 MB, whose values have sizes from 0 to 200 kB. */
function filled(): TestStore {
  const made = testStore()
  for (let i = 0; i < KEYS; i++) made.put(`k${i}`, new Uint8Array((i * 37_337) % 200_000).fill(i))
  return made
}

/** Reads to the end, and returns the whole response. Calls `onSlice` after each slice. */
function drain(range: SlicedRange | undefined, onSlice: (slice: RangeSlice) => void = () => {}): Result<Uint8Array> {
  assert.ok(range)
  const parts: Uint8Array[] = []
  while (!range.step(250)) {
    assert.ok(range.sizeBytes() <= 4 * MIB, 'memory is bounded')
    const slice = range.take()
    if (slice === undefined) continue
    parts.push(...slice.parts)
    onSlice(slice)
  }
  const rest = range.result()
  range.close()
  return rest.ok ? ok(concatBytes([...parts, ...(rest.value.pairs ?? []), rest.value.body])) : rest
}

function whole({ store }: TestStore, request: RangeRequest): Uint8Array {
  const response = readRange(store, request, 250)
  assert.ok(response.ok)
  return response.value.body
}

test('the slices of a range add up to its response, whatever its options', () => {
  const made = filled()
  const options: readonly Partial<RangeRequest>[] = [
    {},
    { limit: 3 },
    { limit: 90 },
    { limit: 90, withoutCount: true },
    { limit: 90, sortOrder: SORT_ORDER.ascend },
    { revision: 100 },
    { minModRevision: 20, limit: 80 },
    { keysOnly: true },
    { countOnly: true },
  ]
  for (const option of options)
    for (const needsSize of [true, false]) {
      const request = rangeRequest('k', 'l', option)
      const expected = whole(made, request)
      let slices = 0
      const actual = drain(made.store.readSliced(request, needsSize), ({ totalBytes }) => {
        slices++
        assert.equal(totalBytes, needsSize ? expected.length : undefined)
      })
      assert.ok(actual.ok && equalBytes(actual.value, expected), JSON.stringify(option))
      assert.equal(slices > 0, expected.length > 6 * MIB, JSON.stringify(option))
    }
})

test('a sliced range survives a compaction, but not the removal of its versions', () => {
  for (const removes of [false, true]) {
    const made = filled()
    const { store } = made
    const request = rangeRequest('k', 'l')
    const expected = whole(made, request)
    const before = store.revision
    const actual = drain(store.readSliced(request, false), () => {
      if (store.revision > before) return
      made.deleteRange('k', 'l')
      made.put('other', '')
      made.compact(store.revision)
      assert.equal(store.hasPinnedVersions(), true)
      if (removes) made.removeOldVersions(1_000)
    })
    assert.equal(nameOf(actual), removes ? 'ErrCompacted' : 'ok')
    assert.ok(!actual.ok || equalBytes(actual.value, expected))
    assert.equal(store.hasPinnedVersions(), false)
  }
})

test('a sliced range cannot begin at a compacted or future revision', () => {
  const { store, compact } = filled()
  compact(50)
  const at = (revision: number): string => nameOf(drain(store.readSliced(rangeRequest('k', 'l', { revision }), true)))
  assert.deepEqual([at(49), at(50), at(store.revision + 1)], ['ErrCompacted', 'ok', 'ErrFutureRev'])
})

test('a range above 2 GiB is refused before its first slice', () => {
  const { store, engine } = testStore()
  // All records share one value, so that the test needs no memory.
  const pair = { key: utf8('k'), createRevision: 1, modRevision: 1, version: 1, value: new Uint8Array(MIB), lease: 0n }
  const stored = encodeStored(pair, 0)
  for (let i = 0; i < MAX_RANGE_BYTES / MIB; i++) engine.writer.put(newestKey(spaceId(0), utf8(`k${i}`)), stored)
  const refused = drain(store.readSliced(rangeRequest('k', 'l'), true), () => assert.fail('a slice was sent'))
  assert.equal(nameOf(refused), 'request-too-large')
})
