/** Tests scans across splits and compactions, without servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compareBytes, EMPTY, failure, SkeinError, text, utf8, type FailureCode } from '../../platform/base/index.ts'
import { SORT_ORDER, type KeyValue, type RangeRequest, type RangeResponse } from '../../protocol/etcd/index.ts'
import { boundsBetween } from '../../protocol/wire/index.ts'
import type { Shard, ShardMap } from './shard-map.ts'
import type { OpenShard } from './routing.ts'
import { createShardedScan, currentShards } from './sharded-scan.ts'

const KEYS = Array.from('abcdefghijklmnopqrstuvwxyz', (letter) => `${letter}/1`)
const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }

const pairOf = (key: string): KeyValue => ({
  key: utf8(key),
  value: EMPTY,
  createRevision: 2,
  modRevision: 2,
  version: 1,
  lease: 0n,
})

const partsAt = (cuts: readonly string[], from: number): readonly Shard[] =>
  boundsBetween(cuts.map((cut) => utf8(cut))).map(({ start, end }, at) => ({
    start,
    end,
    name: `users.${from + at}`,
    clusterId: BigInt(from + at),
    leader: 0n,
    holders: [],
  }))

/** A fake space whose shards change when the client invalidates its map. `refuse` can reject a page. */
function spaceOf(
  before: readonly Shard[],
  after: readonly Shard[],
  refuse: (part: Shard, key: string) => FailureCode | undefined,
): Parameters<typeof createShardedScan>[0] {
  let parts = before
  const range = (part: Shard, request: RangeRequest): Promise<RangeResponse> => {
    const { key: from, rangeEnd: end, limit, sortOrder } = request
    const code = refuse(part, text(sortOrder === SORT_ORDER.descend ? end : from))
    if (code !== undefined) return Promise.reject(new SkeinError(failure(code, 'refused')))
    const found = KEYS.map(pairOf).filter(
      ({ key }) => compareBytes(key, from) >= 0 && (end[0] === 0 || compareBytes(key, end) < 0),
    )
    if (sortOrder === SORT_ORDER.descend) found.reverse()
    return Promise.resolve({ kvs: found.slice(0, limit), more: found.length > limit, count: 0 })
  }
  const map: ShardMap = {
    all: () => Promise.resolve(parts),
    fetchLinearizable: () => Promise.resolve(parts),
    at: (key) => Promise.resolve(parts.findLast(({ start }) => compareBytes(start, key) <= 0) as Shard),
    before: (end) =>
      Promise.resolve(parts.findLast(({ start }) => end[0] === 0 || compareBytes(start, end) < 0) as Shard),
    invalidate: () => void (parts = after),
    learn: () => assert.fail('no refusal names a part'),
    rolesOf: () => assert.fail('nobody asks for servers'),
  }
  return currentShards(map, {
    open(part) {
      const keys = { range: async (request: RangeRequest) => range(part, request) }
      return { keys } as unknown as OpenShard
    },
  })
}

test('a scan resumes after its last key on a compaction or split', async () => {
  const [before, after] = [partsAt(['g/', 'p/'], 2), partsAt(['g/', 'k/', 'p/'], 5)]
  let compactions = 3
  const space = spaceOf(before, after, (part, key) => {
    // The second shard has split at k/.
    if (before.includes(part) && part.name === 'users.3' && key > 'k/') return 'part-moved'
    if (key > 'r/' && compactions > 0) {
      compactions--
      return 'compacted'
    }
    return undefined
  })
  const scan = createShardedScan(space, ALL, { pageSize: 2 }, ({ key }) => text(key))
  assert.deepEqual(await scan.all(), KEYS)
  assert.equal(compactions, 0)
  assert.deepEqual(await createShardedScan(space, ALL, { limit: 9 }, ({ key }) => text(key)).all(), KEYS.slice(0, 9))
})

test('a reverse scan resumes before its last key on a compaction or split', async () => {
  const [before, after] = [partsAt(['g/', 'p/'], 2), partsAt(['g/', 'k/', 'p/'], 5)]
  let compactions = 3
  const space = spaceOf(before, after, (part, end) => {
    if (before.includes(part) && part.name === 'users.3' && end < 'o/') return 'part-moved'
    return end > 'a/' && end < 'e/' && compactions-- > 0 ? 'compacted' : undefined
  })
  const read = (range: typeof ALL, limit = 100): Promise<readonly string[]> =>
    createShardedScan(space, range, { pageSize: 2, reverse: true, limit }, ({ key }) => text(key)).all()
  assert.deepEqual(await read(ALL), KEYS.toReversed())
  assert.ok(compactions < 0)
  assert.deepEqual(await read(ALL, 13), KEYS.toReversed().slice(0, 13))
  const [key, rangeEnd] = [Uint8Array.from(utf8('g/')), Uint8Array.from(utf8('p/'))]
  assert.deepEqual(await read({ key, rangeEnd }), KEYS.slice(6, 15).toReversed())
})

test('a scan fails if a shard keeps rejecting it', async () => {
  const parts = partsAt(['g/'], 2)
  const refusing = spaceOf(parts, parts, (_part, key) => (key > 'c/' ? 'part-moved' : undefined))
  await assert.rejects(createShardedScan(refusing, ALL, { pageSize: 1 }, ({ key }) => text(key)).all(), {
    code: 'part-moved',
  })
})
