/** Tests the dots that a client tracks for read-your-writes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createOwnWrites } from './read-your-writes.ts'

const dot = (run: number, number: number): { run: bigint; number: number } => ({ run: BigInt(run), number })

test('keeps each actor’s latest dot, even if responses are reordered', () => {
  const own = createOwnWrites()
  own.record({ copies: 1, name: dot(1, 2) })
  own.record({ copies: 1, name: dot(1, 1) })
  own.record({ copies: 1, name: dot(2, 7) })
  // Older servers, and deletions that removed nothing, return no dot.
  own.record({ copies: 1 })
  assert.deepEqual(own.names(), [dot(1, 2), dot(2, 7)])
})

test('drops a dot that a replica timed out on, unless there is a later write', () => {
  const own = createOwnWrites()
  own.record({ name: dot(1, 2) })
  own.record({ name: dot(2, 7) })
  own.record({ name: dot(2, 8) })
  own.record({ name: dot(3, 1), lacking: [dot(1, 2), dot(2, 7)] })
  assert.deepEqual(own.names(), [dot(2, 8), dot(3, 1)])
})

test('keeps the 16 most recently used actors', () => {
  const own = createOwnWrites()
  for (let run = 1; run <= 16; run++) own.record({ name: dot(run, 1) })
  own.record({ name: dot(1, 2) })
  own.record({ name: dot(17, 1) })
  const runs = own.names().map(({ run }) => Number(run))
  assert.deepEqual(runs, [3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 1, 17])
})
