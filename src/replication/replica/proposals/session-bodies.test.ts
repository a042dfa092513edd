import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, spaceId, utf8 } from '../../../platform/base/index.ts'
import { createSortedEngine } from '../../../../test/support/sorted-engine.ts'
import { RESULTS_PER_SESSION } from '../../../protocol/wire/index.ts'
import { kindOfRecord } from '../metadata-records.ts'
import { earlierResult, MAX_RESULT_BYTES, MAX_SESSIONS, cacheResult } from './sessions.ts'

const SPACE = spaceId(1)

function table(): {
  readonly engine: ReturnType<typeof createSortedEngine>
  readonly apply: (id: string, sequence: number, bodyBytes: number) => void
  readonly answer: (id: string, sequence: number) => number | string | undefined
} {
  const engine = createSortedEngine()
  let index = 0
  return {
    engine,
    apply(id, sequence, bodyBytes) {
      index++
      const applied = { body: new Uint8Array(bodyBytes), revision: index }
      const session = { id: utf8(id), sequence }
      cacheResult(engine, engine.writer, SPACE, { session, fingerprint: 0, index: logIndex(index), applied })
    },
    answer(id, sequence) {
      const earlier = earlierResult(engine, SPACE, { id: utf8(id), sequence }, 0)
      return earlier?.ok === true ? earlier.value.body.length : earlier?.error.code
    },
  }
}

test('results of every size are returned intact, and an oversized one is recorded without its body', () => {
  const { engine, apply, answer } = table()
  const sizes = [0, 1, 256, 257, MAX_RESULT_BYTES, MAX_RESULT_BYTES + 1]
  for (const [i, size] of sizes.entries()) apply('s', i + 1, size)
  assert.deepEqual(
    sizes.map((_, i) => answer('s', i + 1)),
    [0, 1, 256, 257, MAX_RESULT_BYTES, 'session-stale'],
  )
  assert.equal(answer('s', 7), undefined)
  const bodies = engine.pairs.filter(({ key }) => kindOfRecord(key) === 'sessionBody')
  assert.deepEqual(
    bodies.map(({ value }) => value.length),
    [257, MAX_RESULT_BYTES],
  )
  for (const { key } of bodies) engine.writer.remove(key)
  assert.throws(() => answer('s', 4), { invariant: 'session-body' })
})

test('large results are written once each and deleted on eviction', () => {
  const { engine, apply, answer } = table()
  for (let sequence = 1; sequence <= 3 * RESULTS_PER_SESSION; sequence++) apply('s', sequence, 10_000)
  const sizes = engine.pairs.map(({ value }) => value.length)
  assert.equal(sizes.filter((size) => size === 10_000).length, RESULTS_PER_SESSION)
  assert.ok(sizes.every((size) => size === 10_000 || size < 1_000))
  assert.equal(answer('s', 2 * RESULTS_PER_SESSION), 'session-stale')
  assert.equal(answer('s', 2 * RESULTS_PER_SESSION + 1), 10_000)
})

test('the least recently used session is evicted, and leaves only the eviction marker', () => {
  const { engine, apply, answer } = table()
  apply('first', 1, 1_000)
  for (let i = 1; i < MAX_SESSIONS; i++) apply(`s${i}`, 1, 0)
  const before = engine.pairs.length
  assert.equal(answer('first', 1), 1_000)
  apply('one more', 1, 0)
  assert.equal(answer('first', 1), undefined)
  // Three records of the evicted session go (session, LRU entry, body) and three appear (new session, its LRU entry,
  // the eviction marker).
  assert.equal(engine.pairs.length, before - 3 + 3)
  // Using a session evicts none, and makes it the last to go.
  apply('s1', 2, 0)
  assert.equal(answer('s2', 1), 0)
  apply('yet another', 1, 0)
  assert.deepEqual([answer('s1', 1), answer('s2', 1), answer('s3', 1)], [0, undefined, 0])
  assert.equal(engine.openCursors(), 0)
})
