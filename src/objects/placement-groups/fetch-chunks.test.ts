/** Tests the concurrency and sources of chunk fetches. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, err, failure, ok } from '../../platform/base/index.ts'
import { createChunkStore, createSemaphore, type BlobReader } from '../../storage/blobs/index.ts'
import { createSimulation } from '../../lab/index.ts'
import { fetchAll, MAX_CONCURRENT_FETCHES, missingOf } from './fetch-chunks.ts'

const ANSWER_MS = 50
const LOST = err(failure('connection-lost', 'the server has gone'))
const SIZES = { chunkBytes: 4_096, blockBytes: 1_024 }

test('chunk fetches are bounded in concurrency and complete, for many blobs and for a long one', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world, disk } = simulation.process('a')
  let underWay = 0
  let most = 0
  const readAnywhere = (_blob: unknown, from: number, to: number): BlobReader => {
    let left = new Uint8Array(to - from).fill(from / SIZES.chunkBytes)
    most = Math.max(most, ++underWay)
    return {
      next: (done) =>
        void world.clock.setTimer(ANSWER_MS, () => {
          const bytes = left
          left = EMPTY.slice()
          if (bytes.length === 0) underWay--
          done(ok(bytes))
        }),
      close() {},
    }
  }
  const chunks = createChunkStore(world, 'files', SIZES)
  const blobs = Array.from({ length: 8 }, (_, i) => ({
    blob: { group: i, id: String(i).repeat(32) },
    sizeBytes: 4_096,
  }))
  const long = { blob: { group: 9, id: '9'.repeat(32) }, sizeBytes: 8 * 4_096 }
  const missing = [...blobs, long].flatMap((one) => missingOf(one, chunks, undefined))
  let tookMs = 0
  const beganMs = simulation.nowMs
  fetchAll({ readAnywhere, fetchSlots: createSemaphore(MAX_CONCURRENT_FETCHES) }, chunks, missing, (unfetched) => {
    assert.deepEqual(unfetched, { lost: [], late: [] })
    tookMs = simulation.nowMs - beganMs
  })
  simulation.run({ untilMs: simulation.nowMs + 60_000 })
  assert.equal(disk.files().length, missing.length)
  assert.equal(most, MAX_CONCURRENT_FETCHES)
  const alone = missing.length * 2 * ANSWER_MS
  assert.ok(
    tookMs > 0 && tookMs < (alone / MAX_CONCURRENT_FETCHES) * 1.5,
    `${tookMs} ms instead of ${alone} ms one by one`,
  )
})

test('a fetch that fails midway leaves nothing behind, and can be retried', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world, disk } = simulation.process('a')
  const chunks = createChunkStore(world, 'files', SIZES)
  const blob = { group: 1, id: '1'.repeat(32) }
  const missing = missingOf({ blob, sizeBytes: 2_048 }, chunks, undefined)
  let isWell = false
  const readAnywhere = (_blob: unknown, from: number, to: number): BlobReader => {
    const responses = [ok(new Uint8Array(1_024)), isWell ? ok(new Uint8Array(to - from - 1_024)) : LOST, ok(EMPTY)]
    return { next: (done) => world.endOfTurn(() => done(responses.shift() ?? LOST)), close() {} }
  }
  const fetched = (): number => {
    let left = -1
    fetchAll({ readAnywhere, fetchSlots: createSemaphore(1) }, chunks, missing, ({ late }) => (left = late.length))
    simulation.run({ untilMs: simulation.nowMs + 1_000 })
    return left
  }
  assert.deepEqual([fetched(), disk.files().length, chunks.stateOf(blob)], [1, 0, undefined])
  isWell = true
  assert.deepEqual([fetched(), disk.files().length], [0, 1])
})
