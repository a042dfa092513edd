/** What the tests of segments share. */
import assert from 'node:assert/strict'
import { putOp } from '../../../../test/support/mvcc-requests.ts'
import { EMPTY, latin1, utf8 } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import type { EntryInterval, IndexDefinition } from '../../../protocol/wire/index.ts'
import { EMPTY_WORD, INDEX_RESPONSE, successor, wordElement } from '../../../protocol/wire/index.ts'
import type { RangeCursor } from '../index.ts'
import type { IndexedReplica } from '../indexes/replica.testkit.ts'
import type { SegmentLimits } from './limits.ts'

/** A few records make many pages, segments and steps. */
export const TINY_LIMITS: SegmentLimits = {
  pageBytes: 7,
  inlineBytes: 60,
  recentlyDead: 2,
  mergedBytes: 20_000,
  stepWork: 40,
  stepKeys: 15,
}

export const TEXT_INDEX: IndexDefinition = { prefix: utf8('d/'), fields: ['[words][v2]text', 'rank'] }
export const EVERY_RECORD: EntryInterval = { from: EMPTY_WORD, to: successor(EMPTY_WORD) }

export const keyOf = (n: number): string => `d/${String(n).padStart(3, '0')}`
export const numbersUpTo = (count: number): number[] => Array.from({ length: count }, (_, n) => n)
/** Ranks are scattered, so that segments interleave. */
export const putText = (n: number, text: string): RequestOp =>
  putOp(keyOf(n), JSON.stringify({ text, rank: (n * 7) % 31 }))

export function searching(replica: IndexedReplica, word: string, revision: number = 0): RangeCursor {
  return replica.query(EVERY_RECORD, {
    limit: 999,
    reverse: false,
    withCount: false,
    revision,
    terms: [wordElement(word)],
  })
}

/** Finishes a search, and returns the numbers of its records in ascending order. */
export function numbersOf(cursor: RangeCursor, between?: () => void): number[] {
  while (!cursor.step(2)) between?.()
  const result = cursor.result()
  const response = result.ok ? INDEX_RESPONSE.decode(result.value.body) : result
  assert.ok(response.ok && response.value.isReady)
  return response.value.kvs.map(({ key }) => Number(latin1(key).slice(2))).toSorted((a, b) => a - b)
}

export const found = (replica: IndexedReplica, word: string): number[] => numbersOf(searching(replica, word))

/** Whether any key or value of the index's entries has these characters. */
export const isStored = (replica: IndexedReplica, part: string): boolean =>
  replica.entries().some((key) => (latin1(key) + latin1(replica.engine.get(key) ?? EMPTY)).includes(part))
