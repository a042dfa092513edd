/** Checks the store's count of compacted bytes against the records that leave the engine. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { testStore } from '../../../test/support/mvcc-requests.ts'

const SAMPLE_BYTES = 65_536
/** The records of tombstones and of the compaction itself, which are not counted. */
const UNCOUNTED_BYTES = 8_192

const KEY = fc.constantFrom('a', 'b', 'c', 'd')
const STEP = fc.oneof(
  { weight: 6, arbitrary: fc.record({ put: KEY, sizeBytes: fc.constantFrom(0, 30, 9_000, 70_000) }) },
  fc.record({ remove: KEY }),
  fc.record({ compactBack: fc.nat(5) }),
  { weight: 2, arbitrary: fc.record({ collect: fc.constantFrom(1, 8, 1_000) }) },
)

function storedBytes({ engine }: ReturnType<typeof testStore>): number {
  const cursor = engine.scan(new Uint8Array(0), Uint8Array.of(255))
  let sizeBytes = 0
  while (cursor.next()) sizeBytes += cursor.key.length + cursor.value.length
  cursor.close()
  return sizeBytes
}

test('the removed bytes lie within the store’s bounds, which close in once garbage collection has finished', () => {
  let mostBytes = 0
  const property = fc.property(fc.array(STEP, { minLength: 40, maxLength: 60 }), (steps) => {
    const subject = testStore()
    const { store, engine } = subject
    for (const step of steps) {
      if ('put' in step) subject.put(step.put, 'x'.repeat(step.sizeBytes))
      else if ('remove' in step) subject.deleteRange(step.remove)
      else if ('compactBack' in step) subject.compact(Math.max(1, store.revision - step.compactBack))
      else store.removeOldVersions(step.collect, engine.writer)
      const removedBytes = store.addedBytes - storedBytes(subject)
      const { atLeast, atMost } = store.removedBytes()
      const seen = `${removedBytes} in ${atLeast} to ${atMost}`
      assert.ok(atLeast <= removedBytes + 200 && removedBytes <= atMost + UNCOUNTED_BYTES, seen)
      if (!store.hasOldVersions()) assert.ok(removedBytes < atLeast + SAMPLE_BYTES + UNCOUNTED_BYTES, seen)
      mostBytes = Math.max(mostBytes, atLeast)
    }
  })
  fc.assert(property, { seed: 104, numRuns: 30 })
  assert.ok(mostBytes > 4 * SAMPLE_BYTES)
})
