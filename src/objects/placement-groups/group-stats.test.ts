/** Tests blob statistics and chunk removal as blob records change. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { createChunkStore, type BlobName } from '../../storage/blobs/index.ts'
import { encodeBlobRecord, blobKey } from '../metadata/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { createDeletions } from './deletions.ts'
import { storedAs } from './fake-space.testkit.ts'
import { createGroupStats, type GroupStats } from './group-stats.ts'

const SIZES = { chunkBytes: 40, blockBytes: 10 }
const blobOf = (number: number): BlobName => ({ group: number % 2, id: String(number).repeat(32) })
const recordOf = (number: number, sizeBytes: number | undefined): KeyValue | undefined =>
  sizeBytes === undefined ? undefined : storedAs(blobKey(blobOf(number)), encodeBlobRecord({ sizeBytes }))

test('incrementally updated statistics match a fresh anti-entropy pass', () => {
  // A record has the size 0 while its blob is being written.
  const change = fc.record({ blob: fc.nat(5), sizeBytes: fc.constantFrom(undefined, 0, 0, 7, 300) })
  fc.assert(
    fc.property(fc.array(change, { maxLength: 40 }), fc.nat(40), (changes, comparedAt) => {
      const stats = createGroupStats()
      const records = new Map<number, number>()
      for (const [at, { blob, sizeBytes }] of changes.entries()) {
        const own = Array.from(records).filter(([other]) => other % 2 === 0)
        const sizes = own.map(([, size]) => size).filter((size) => size > 0)
        const expected = { blobs: sizes.length, bytes: sizes.reduce((sum, size) => sum + size, 0), late: 2, lost: 1 }
        if (at === comparedAt) stats.set(0, { ...expected, pages: [{ after: '', revision: at }] })
        assert.deepEqual(stats.get(0), at < comparedAt ? undefined : expected)
        const [before, after] = [recordOf(blob, records.get(blob)), recordOf(blob, sizeBytes)]
        stats.change(blob % 2, { id: blobOf(blob).id, revision: at + 1, before, after })
        if (sizeBytes === undefined) records.delete(blob)
        else records.set(blob, sizeBytes)
      }
      assert.equal(stats.get(1), undefined)
    }),
    { seed: SEED },
  )
})

test('each change is counted once, however scan pages and watch events interleave', () => {
  const change = fc.record({ blob: fc.nat(5), sizeBytes: fc.constantFrom(undefined, 0, 7, 300) })
  const moments = (count: number): fc.Arbitrary<number[]> =>
    fc.array(fc.nat(20), { minLength: count, maxLength: count }).map((all) => all.toSorted((a, b) => a - b))
  fc.assert(
    fc.property(fc.array(change, { minLength: 20, maxLength: 20 }), moments(3), fc.nat(20), (changes, times, heard) => {
      const [began = 0, first = 0, second = 0] = times
      const sizeAt = (blob: number, revision: number): number | undefined =>
        changes.slice(0, revision).findLast((one) => one.blob === blob)?.sizeBytes
      const count = (revisionOf: (blob: number) => number): GroupStats => {
        const sizes = [0, 1, 2, 3, 4, 5].map((blob) => sizeAt(blob, revisionOf(blob)) ?? 0).filter((size) => size > 0)
        return { blobs: sizes.length, bytes: sizes.reduce((sum, size) => sum + size, 0), late: 0, lost: 0 }
      }
      const stats = createGroupStats()
      const hear = (from: number, to: number): void => {
        for (const [at, { blob, sizeBytes }] of Array.from(changes.entries()).slice(from, to)) {
          const [before, after] = [recordOf(blob, sizeAt(blob, at)), recordOf(blob, sizeBytes)]
          stats.change(0, { id: blobOf(blob).id, revision: at + 1, before, after })
        }
      }
      const done = Math.max(began, heard)
      const pages = [
        { after: '', revision: first },
        { after: blobOf(2).id, revision: second },
      ]
      hear(0, began)
      stats.begin(0)
      hear(began, done)
      stats.set(0, { ...count((blob) => (blob <= 2 ? first : second)), pages })
      hear(done, changes.length)
      assert.deepEqual(
        stats.get(0),
        count(() => changes.length),
      )
    }),
    { seed: SEED },
  )
})

test('deleted blobs are removed whether complete or in progress, and all others stay', () => {
  for (let seed = 0; seed < 40; seed++) {
    const simulation = createSimulation({ seed })
    const { world, disk } = simulation.process('a')
    const chunks = createChunkStore(world, 'files', SIZES)
    const deletions = createDeletions(chunks)
    const numbers = [1, 2, 3, 4, 5, 6]
    const failed: string[] = []
    for (const number of numbers) {
      const writer = chunks.begin(blobOf(number), { onRoom() {}, onFailure: () => void failed.push(String(number)) })
      writer.write(new Uint8Array(90).fill(number))
      writer.finish(() => {})
    }
    simulation.run({ untilMs: simulation.nowMs + seed * 0.4 })
    const gone = numbers.filter((number) => (seed >> (number % 5)) % 2 === 1)
    for (const number of gone) deletions.record(blobOf(number), seed % 2 === 0 ? 0 : 90)
    deletions.flush(() => assert.fail('the disk works'))
    simulation.run()
    const left = new Set(disk.files().map(({ path }) => path.slice('files/00/'.length)))
    const stay = numbers.filter((number) => !gone.includes(number))
    const expected = stay.flatMap((number) => [0, 1, 2].map((chunk) => `${blobOf(number).id}-${chunk}`))
    assert.deepEqual(left, new Set(expected), `seed ${seed}`)
    assert.ok(failed.every((number) => gone.includes(Number(number))))
    for (const number of numbers) assert.equal(deletions.has(blobOf(number)), gone.includes(number))
    const inShard = gone.filter((number) => number % 2 === 0).length
    assert.deepEqual([deletions.countOf(0), deletions.countOf(1)], [inShard, gone.length - inShard])
  }
})
