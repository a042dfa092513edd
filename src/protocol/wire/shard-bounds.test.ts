/** Shard bounds and partition keys, including edge cases. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, groupId, memberId, text, utf8 } from '../../platform/base/index.ts'
import type { SpaceReplica, SpaceRecord } from './index.ts'
import {
  boundsBetween,
  covers,
  decodeShardBounds,
  decodeSpaceChange,
  decodeSpaceRecord,
  encodeShardBounds,
  encodeSpaceChange,
  encodeSpaceRecord,
  partitionKeyOf,
  isValidSplitKey,
  shardNameOf,
  rejectCrossPartition,
  shardedSpaceNameOf,
  intersectBounds,
} from './index.ts'

const ZERO = Uint8Array.of(0)

test('a partition key ends at the first slash, ignoring a leading slash', () => {
  const folders = ['ann/profile', 'ann/orders/7', 'ann', '/', '/x', '/x/y', '//', ''].map((key) =>
    text(partitionKeyOf(utf8(key))),
  )
  assert.deepEqual(folders, ['ann/', 'ann/', 'ann', '/', '/x', '/x/', '//', ''])
  const cuts = ['ann/', 'ann', 'ann/profile', '/', '/x/', '/x/y', '']
  assert.deepEqual(
    cuts.filter((cut) => isValidSplitKey(utf8(cut))),
    ['ann/', 'ann', '/', '/x/'],
  )
})

test('a request is in one partition only if its whole range is', () => {
  const isApart = (...keys: readonly (readonly [string, string])[]): boolean =>
    rejectCrossPartition(
      keys.map(([key, end]) => ({ key: utf8(key), rangeEnd: end === 'endless' ? ZERO : utf8(end) })),
    ) !== undefined
  assert.equal(isApart(['a/1', ''], ['a/2', ''], ['a/', 'a0']), false)
  assert.equal(isApart(['a/1', ''], ['a', '']), true)
  assert.equal(isApart(['a/', 'a1']), true)
  assert.equal(isApart(['a/', 'endless']), true)
  assert.equal(isApart(['a', 'a\0']), false)
  assert.equal(isApart(['a', 'a/']), true)
  assert.equal(isApart(), false)
})

test('every key belongs to exactly one shard', () => {
  const parts = boundsBetween([utf8('g/'), utf8('p')])
  for (const key of ['', '\0', 'a', 'g', 'g/', 'g/1', 'o', 'p', 'p/', 'zz'])
    assert.equal(parts.filter((part) => covers(part, utf8(key), EMPTY)).length, 1, key)
  const clipped = parts.map((part) => intersectBounds(part, { key: utf8('b'), rangeEnd: utf8('h') }))
  assert.deepEqual(
    clipped.map((one) => one && [text(one.key), text(one.rangeEnd)]),
    [['b', 'g/'], ['g/', 'h'], undefined],
  )
  assert.deepEqual(
    parts.map((part) => intersectBounds(part, { key: utf8('h'), rangeEnd: ZERO })?.rangeEnd),
    [undefined, utf8('p'), ZERO],
  )
})

test('shard records round-trip, and shard names are not valid space names', () => {
  const copy: SpaceReplica = { id: memberId(5n), server: memberId(1n), state: 'stays', reason: 'created' }
  const part = { first: groupId(7), start: utf8('g/'), end: EMPTY }
  const record: SpaceRecord = {
    number: groupId(8),
    name: shardNameOf('users', groupId(8)),
    part,
    wanted: 3,
    version: 2,
    copies: [copy],
    founders: [copy.id],
  }
  for (const one of [record, { ...record, leadZone: 'eu' }]) {
    const read = decodeSpaceRecord(encodeSpaceRecord(one))
    assert.deepEqual(read, { ok: true, value: one })
  }
  const parts = boundsBetween([utf8('g/')]).map(({ start, end }) => ({ start, end, wanted: 1, copies: [copy] }))
  const change = { type: 'createWide', name: 'users', parts } as const
  assert.deepEqual(decodeSpaceChange(encodeSpaceChange(change)), { ok: true, value: change })
  assert.deepEqual(decodeShardBounds(encodeShardBounds({ start: EMPTY, end: utf8('g/') })), {
    ok: true,
    value: { start: EMPTY, end: utf8('g/') },
  })
  assert.equal(decodeShardBounds(encodeShardBounds({ start: utf8('g'), end: utf8('g') })).ok, false)
  assert.deepEqual(['users.8', 'users.0', 'users', '.files', 'a.b.8'].map(shardedSpaceNameOf), [
    'users',
    undefined,
    undefined,
    undefined,
    undefined,
  ])
})
