/** A range transfer gives the child shard exactly the parent's keys, under any concurrent writes and paging. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { putOp, type TestStore, testStore } from '../../../test/support/mvcc-requests.ts'
import { EMPTY, spaceId, utf8 } from '../../platform/base/index.ts'
import { drawsOf } from '../../lab/index.ts'
import type { RangeResponse } from '../../protocol/etcd/index.ts'
import type { ChangeAt, Handover } from './index.ts'
import { kindInterval } from './keys.ts'

const NAMES = 'abcdefghijkl'
const KEYS = { start: utf8('d'), end: utf8('i') }
type Pairs = ReturnType<Handover['page']>['pairs']

type Draw = (below: number) => number

function drawing(seed: number): Draw {
  const draws = drawsOf(seed, 'handover', 'writes')
  let item = 0
  return (below) => draws.integer(item++, below)
}

/** Writes or deletes a few keys, sometimes several in one transaction. */
function write({ put, deleteRange, txn }: TestStore, draw: Draw): void {
  const name = (): string => NAMES[draw(NAMES.length)] ?? 'a'
  const kind = draw(5)
  if (kind === 0) deleteRange(name())
  else if (kind === 1) deleteRange(name(), name())
  else if (kind === 2) txn([], [putOp('d', String(draw(100))), putOp('h', 'x'.repeat(draw(50))), putOp('z', '')])
  else put(name(), String(draw(1000)))
}

const found = (store: TestStore, start: Uint8Array, end: Uint8Array): RangeResponse['kvs'] => {
  const response = store.range(start, end)
  assert.ok(typeof response !== 'string')
  return response.kvs
}
const ALL = [Uint8Array.of(0), Uint8Array.of(0)] as const

/** Counts revision index entries, except tombstones: the very last change may be one. */
function revisionsIn({ engine }: TestStore): number {
  const { start, end } = kindInterval(spaceId(0), 'revision', 'revision')
  const records = engine.scan(start, end)
  let count = 0
  while (records.next()) if (records.value[0] === 0) count++
  records.close()
  return count
}

function removeOld({ store, engine }: TestStore, draw: Draw): void {
  while (!store.removeOldVersions(1 + draw(5), engine.writer));
}

/** Transfers the range while the parent is being written to. Returns the transferred pages. */
function handOver(giver: TestStore, taker: TestStore, draw: Draw, end: Uint8Array): readonly Pairs[] {
  const { handover } = giver.store
  const taken: Pairs[] = []
  const take = (pairs: Pairs): void => {
    taken.push(pairs)
    taker.store.handover.take(pairs, taker.engine.writer)
  }
  let change: ChangeAt = { main: giver.store.revision + 1, sub: 0 }
  for (let start: Uint8Array | undefined = KEYS.start; start !== undefined;) {
    const { pairs, next } = handover.page({ start, end })
    take(pairs)
    start = next
    for (let i = draw(3); i > 0; i--) write(giver, draw)
  }
  for (let round = 0; change.main <= giver.store.revision; round++) {
    const { pairs, next } = handover.changes({ start: KEYS.start, end }, change)
    take(pairs)
    change = next
    if (round < 20) for (let i = draw(3); i > 0; i--) write(giver, draw)
  }
  return taken
}

test('the child store ends up with the range and the parent without it', () => {
  for (let seed = 0; seed < 150; seed++) {
    const draw = drawing(seed)
    const end = seed % 3 === 0 ? EMPTY : KEYS.end
    const until = end.length === 0 ? Uint8Array.of(0) : end
    const [giver, taker] = [0, 1].map(() => testStore(undefined, [], { maxPairsHanded: 1 + draw(3) }))
    assert.ok(giver !== undefined && taker !== undefined)
    for (let i = 0; i < 30; i++) write(giver, draw)
    const taken = handOver(giver, taker, draw, end)
    // Replaying old pages changes nothing.
    for (const pairs of taken.toReversed()) taker.store.handover.take(pairs, taker.engine.writer)
    const { revision } = giver.store
    taker.store.handover.open(revision, taker.engine.writer)
    const handed = found(giver, KEYS.start, until)
    const isWhole = (when: string): void => {
      assert.deepEqual(found(taker, ...ALL), handed, `seed ${seed}, ${when}`)
      assert.deepEqual([taker.store.revision, taker.store.compactedRevision], [revision, revision])
      assert.equal(taker.store.keyCount, handed.length, `seed ${seed}, ${when}`)
    }
    isWhole('at once')
    removeOld(taker, draw)
    isWhole('without old versions')
    assert.equal(revisionsIn(taker), handed.length, `seed ${seed}: nothing is left of versions that were replaced`)

    const kept = found(giver, ...ALL).filter((kv) => !handed.some(({ key }) => Buffer.compare(key, kv.key) === 0))
    giver.store.handover.discard({ start: KEYS.start, end }, revision, giver.engine.writer)
    assert.ok(giver.store.handover.hasDiscarded() && giver.store.revision === revision + 1)
    removeOld(giver, draw)
    assert.deepEqual(found(giver, ...ALL), kept, `seed ${seed}`)
    assert.equal(giver.store.keyCount, kept.length)
    assert.ok(!giver.store.hasOldVersions())
  }
})

test('a transferred page is limited in bytes, and a larger pair is sent alone', () => {
  const { store, put } = testStore()
  const sizes = [100, 100, 100, 1_000, 1, 1, 1].map((kib) => kib * 1024)
  for (const [i, size] of sizes.entries()) put(`k${i}`, 'x'.repeat(size))
  const keys = { start: utf8('k'), end: utf8('l') }
  const pages: number[] = []
  for (let start: Uint8Array | undefined = keys.start; start !== undefined;) {
    const { pairs, next } = store.handover.page({ ...keys, start })
    pages.push(pairs.length)
    start = next
  }
  const changes: number[] = []
  for (let from: ChangeAt = { main: 2, sub: 0 }; from.main <= store.revision;) {
    const { pairs, next } = store.handover.changes(keys, from)
    changes.push(pairs.length)
    from = next
  }
  assert.deepEqual(
    [pages, changes],
    [
      [2, 1, 1, 3],
      [2, 1, 1, 3],
    ],
  )
})
