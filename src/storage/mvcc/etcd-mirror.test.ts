/** A store that mirrors an etcd ends with the source's records, however the changes are batched and repeated. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { KEY_VALUE } from '../../protocol/etcd/index.ts'
import type { FollowedRevision } from '../../protocol/wire/index.ts'
import { spaceId, toHex, utf8 } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { LEASES, operation, placed, type Operation } from '../../../test/support/mvcc-operations.testkit.ts'
import { execute, nameOf, testStore } from '../../../test/support/mvcc-requests.ts'
import type { SortedEngine } from '../../../test/support/sorted-engine.ts'
import { openStore, type LeaseChange, type MvccOperation, type MvccStore } from './index.ts'

type News = Extract<MvccOperation, { type: 'followed' }>['request']

/** Complete revisions starting at `from`, as an etcd reports them. */
function revisionsFrom(store: MvccStore, from: number): FollowedRevision[] {
  const revisions = new Map<number, { main: number; changes: FollowedRevision['changes'][number][] }>()
  store.visitChanges(from, store.revision, ({ main, key, kv }) => {
    const pair = kv && KEY_VALUE.decode(kv)
    assert.ok(pair?.ok !== false)
    const revision = revisions.get(main) ?? { main, changes: [] }
    revision.changes.push({ key, value: pair?.value.value, lease: pair?.value.lease ?? 0n })
    revisions.set(main, revision)
    return true
  })
  return [...revisions.values()]
}

const dump = ({ pairs }: SortedEngine): string[] => pairs.map(({ key, value }) => `${toHex(key)} ${toHex(value)}`)

const leasesOf = ({ leases }: MvccStore): readonly bigint[] => LEASES.filter((id) => leases.has(id))

function follow(asked: readonly Operation[], every: number, left: number): void {
  const [etcd, follower] = [testStore(), testStore()]
  let { store } = follower
  let last: News | undefined
  const tell = (news: News): void => {
    for (let slices = 0; ; slices++) {
      const applied = store.applySlice({ type: 'followed', request: news }, { writer: follower.engine.writer, left })
      store.saveCount(follower.engine.writer)
      if (applied !== undefined) return assert.equal(nameOf(applied), 'ok')
      assert.ok(slices < 1_000)
      if (slices !== 1) continue
      // Restart in the middle of a batch of mirrored changes, then replay the batch.
      store = openStore(follower.engine, spaceId(0))
      while (store.hasLeftovers()) store.takeBackLeftovers({ writer: follower.engine.writer, left })
    }
  }
  for (const [at, drawn] of asked.entries()) {
    const { revision, compactedRevision } = etcd.store
    // The upstream etcd must not compact while it is mirrored.
    if (drawn.type !== 'compact')
      execute(
        etcd.store,
        (write) => etcd.store.apply(write, etcd.engine.writer),
        placed(drawn, { current: revision, compacted: compactedRevision }),
      )
    if (at % every > 0 && at < asked.length - 1) continue
    const [now, before] = [leasesOf(etcd.store), leasesOf(store)]
    const news: News = {
      type: 'news',
      seen: revision,
      revisions: revisionsFrom(etcd.store, store.revision + 1),
      granted: now.map((id) => ({ id, ttl: etcd.store.leases.get(id)?.ttl ?? 0 })),
      gone: before.filter((id) => !now.includes(id)),
    }
    tell(news)
    // Resend the last batch, as after a lost response or a restart of the mirroring.
    if (last !== undefined) tell({ ...last, granted: [], gone: [] })
    tell(news)
    last = news
  }
  assert.deepEqual(leasesOf(store), leasesOf(etcd.store))
  assert.deepEqual([store.revision, store.keyCount], [etcd.store.revision, etcd.store.keyCount])
  const records = (engine: SortedEngine): string[] => {
    // The two stores save their lease and key counts at different times.
    openStore(engine, spaceId(0))
    return dump(engine).filter((record) => !record.startsWith('10000007'))
  }
  assert.deepEqual(records(follower.engine), records(etcd.engine))
}

test('a mirror has the same versions, revisions and leases despite repeats and interruptions', () => {
  const drawn = fc.array(operation, { minLength: 1, maxLength: 40, size: 'max' })
  fc.assert(fc.property(drawn, fc.integer({ min: 1, max: 6 }), fc.constantFrom(1, 15, 1_000), follow), {
    seed: SEED,
    numRuns: 150,
  })
})

test('mirrored changes that conflict with the store are rejected without effect', () => {
  const told: LeaseChange[] = []
  const { store, engine, put } = testStore(undefined, [], { onLease: (change) => void told.push(change) })
  put('a', '1')
  const before = dump(engine)
  const nameFor = (main: number, ...changes: FollowedRevision['changes']): string => {
    const request: News = { type: 'news', seen: main, revisions: [{ main, changes }], granted: [], gone: [] }
    return nameOf(store.apply({ type: 'followed', request }, engine.writer))
  }
  const [written, deleted] = ['b', 'gone'].map((key) => ({ key: utf8(key), value: undefined, lease: 0n }))
  assert.ok(written !== undefined && deleted !== undefined)
  const one = { ...written, value: utf8('1') }
  const long = { ...one, key: new Uint8Array(2_000) }
  const names = [nameFor(4, one), nameFor(3), nameFor(3, one, deleted), nameFor(3, one, long)]
  assert.deepEqual(new Set(names), new Set(['invalid-request']))
  assert.deepEqual([dump(engine), store.revision], [before, 2])
  assert.equal(nameFor(3, one), 'ok')
  assert.deepEqual([store.revision, told], [3, []])
})
