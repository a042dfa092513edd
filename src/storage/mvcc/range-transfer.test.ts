/** A range transfer gives the child shard exactly the parent's keys, under any concurrent writes and paging. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { putOp, type TestStore, testStore } from '../../../test/support/mvcc-requests.ts'
import { EMPTY, spaceId, utf8 } from '../../platform/base/index.ts'
import { drawsOf } from '../../lab/index.ts'
import type { RangeResponse } from '../../protocol/etcd/index.ts'
import type { ChangePosition, RangeTransfer } from './index.ts'
import { kindInterval } from './key-layout.ts'

const NAMES = 'abcdefghijkl'
const KEYS = { start: utf8('d'), end: utf8('i') }
type Pairs = ReturnType<RangeTransfer['page']>['pairs']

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
function handOver(parent: TestStore, child: TestStore, draw: Draw, end: Uint8Array): readonly Pairs[] {
  const { handover } = parent.store
  const taken: Pairs[] = []
  const take = (pairs: Pairs): void => {
    taken.push(pairs)
    child.store.handover.take(pairs, child.engine.writer)
  }
  let change: ChangePosition = { main: parent.store.revision + 1, sub: 0 }
  for (let start: Uint8Array | undefined = KEYS.start; start !== undefined;) {
    const { pairs, next } = handover.page({ start, end })
    take(pairs)
    start = next
    for (let i = draw(3); i > 0; i--) write(parent, draw)
  }
  for (let round = 0; change.main <= parent.store.revision; round++) {
    const { pairs, next } = handover.changes({ start: KEYS.start, end }, change)
    take(pairs)
    change = next
    if (round < 20) for (let i = draw(3); i > 0; i--) write(parent, draw)
  }
  return taken
}

test('the child store ends up with the range and the parent without it', () => {
  for (let seed = 0; seed < 150; seed++) {
    const draw = drawing(seed)
    const end = seed % 3 === 0 ? EMPTY : KEYS.end
    const until = end.length === 0 ? Uint8Array.of(0) : end
    const [parent, child] = [0, 1].map(() => testStore(undefined, [], { maxPairsPerTransfer: 1 + draw(3) }))
    assert.ok(parent !== undefined && child !== undefined)
    for (let i = 0; i < 30; i++) write(parent, draw)
    const taken = handOver(parent, child, draw, end)
    // Replaying old pages changes nothing.
    for (const pairs of taken.toReversed()) child.store.handover.take(pairs, child.engine.writer)
    const { revision } = parent.store
    child.store.handover.open(revision, child.engine.writer)
    const handed = found(parent, KEYS.start, until)
    const isWhole = (when: string): void => {
      assert.deepEqual(found(child, ...ALL), handed, `seed ${seed}, ${when}`)
      assert.deepEqual([child.store.revision, child.store.compactedRevision], [revision, revision])
      assert.equal(child.store.keyCount, handed.length, `seed ${seed}, ${when}`)
    }
    isWhole('at once')
    removeOld(child, draw)
    isWhole('without old versions')
    assert.equal(revisionsIn(child), handed.length, `seed ${seed}: nothing is left of versions that were replaced`)

    const kept = found(parent, ...ALL).filter((kv) => !handed.some(({ key }) => Buffer.compare(key, kv.key) === 0))
    parent.store.handover.discard({ start: KEYS.start, end }, revision, parent.engine.writer)
    assert.ok(parent.store.handover.hasDiscarded() && parent.store.revision === revision + 1)
    removeOld(parent, draw)
    assert.deepEqual(found(parent, ...ALL), kept, `seed ${seed}`)
    assert.equal(parent.store.keyCount, kept.length)
    assert.ok(!parent.store.hasOldVersions())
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
  for (let from: ChangePosition = { main: 2, sub: 0 }; from.main <= store.revision;) {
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
