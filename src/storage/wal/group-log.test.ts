import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GroupLog, type Segment } from './group-log.ts'
import { base, entries, G1 } from './log.testkit.ts'

const segmentOf = (number: number): Segment => ({
  number,
  salt: new Uint8Array(),
  endBytes: 0,
  fileBytes: 0,
  liveBytes: 0,
})

/** Relocates six entries, one for each record, and returns the resulting extents. Each batch lists its indexes. */
function relocate(sizeBytes: number, batches: readonly (readonly number[])[]): string {
  const log = new GroupLog(G1, base(0, 0))
  const [old, fresh] = [segmentOf(1), segmentOf(2)]
  const recordOf = (type: 'entries' | 'moved', index: number) => ({
    type,
    group: G1,
    entries: entries(index, index, 1, sizeBytes),
  })
  for (let index = 1; index <= 6; index++)
    log.append(recordOf('entries', index), { segment: old, offset: index * 100_000, sizeBytes })
  const { liveBytes } = old
  for (const [at, indexes] of batches.entries())
    for (const index of indexes)
      log.fill(recordOf('moved', index), { segment: fresh, offset: at * 200_000, sizeBytes: 200_000 })
  assert.deepEqual([old.liveBytes, fresh.liveBytes], [0, liveBytes])
  const extents = log.extents.map(({ first, last }) => `${first}-${last}`).join(' ')
  log.free()
  assert.equal(fresh.liveBytes, 0)
  return extents
}

test('consecutive records of one batch become one extent, in any order', () => {
  assert.equal(relocate(10, [[1, 2, 3, 4, 5, 6]]), '1-6')
  assert.equal(relocate(10, [[6, 5, 4, 3, 2, 1]]), '1-6')
  assert.equal(relocate(10, [[1, 3, 5, 2, 4, 6]]), '1-6')
  assert.equal(
    relocate(10, [
      [1, 2, 5, 6],
      [3, 4],
    ]),
    '1-2 3-4 5-6',
  )
})

test('a joined extent stays small, so that relocation does not write ever larger batches', () => {
  assert.equal(relocate(20_000, [[1, 2, 3, 4, 5, 6]]), '1-3 4-6')
})

test('the appends of one batch share an extent up to a megabyte, and the next batch starts another', () => {
  const log = new GroupLog(G1, base(0, 0))
  const segment = segmentOf(1)
  const append = (index: number, offset: number, sizeBytes: number): boolean =>
    log.append(
      { type: 'entries', group: G1, entries: entries(index, index, 1, 300_000) },
      { segment, offset, sizeBytes },
    )
  for (let index = 1; index <= 5; index++) append(index, 0, 1_600_000)
  append(6, 1_600_000, 400_000)
  assert.equal(log.extents.map(({ first, last }) => `${first}-${last}`).join(' '), '1-3 4-5 6-6')
})
