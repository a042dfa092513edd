import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import { BLOB_RECORDS, groupBlobPrefix, type PrefixWatcher } from '../metadata/index.ts'
import { watchBlobs } from './blob-watches.ts'
import type { PlacementGroup } from './records.ts'

const groupOn = (number: number, server: bigint): PlacementGroup => ({
  number,
  revision: 1,
  copies: [{ id: memberId(9n), server: memberId(server), state: 'stays', reason: 'created' }],
})

test('a server of a large cluster watches only its own placement groups, and compares each after a gap', () => {
  const watchers = new Set<PrefixWatcher>()
  const compared: number[] = []
  const groups = [groupOn(0, 1n), groupOn(1, 2n), groupOn(2, 1n)]
  let servers = 3
  const watches = watchBlobs({
    self: memberId(1n),
    metadata: {
      follow(watcher) {
        watchers.add(watcher)
        return () => void watchers.delete(watcher)
      },
    },
    map: { all: () => groups },
    expected: () => servers,
    reconciler: { onBlob() {}, compareAll() {}, compare: (number) => void compared.push(number) },
  })
  const after = (...changed: PlacementGroup[]): readonly string[] => {
    watches.update(changed)
    return Array.from(watchers, ({ prefix }) => prefix)
  }
  assert.deepEqual(after(), [BLOB_RECORDS])
  servers = 40
  assert.deepEqual(after(), [0, 2].map(groupBlobPrefix))
  assert.deepEqual(after(groupOn(0, 2n), groupOn(1, 1n), groupOn(2, 1n)), [2, 1].map(groupBlobPrefix))
  for (const { onRead } of watchers) onRead([])
  assert.deepEqual(compared, [2, 1])
  servers = 3
  assert.deepEqual(after(), [BLOB_RECORDS])
  watches.close()
  assert.deepEqual(after(), [])
})
