/** The key hash is equal for equal states, whatever their history and slicing, and differs otherwise. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { spaceId, utf8, crc32 } from '../../platform/base/index.ts'
import { execute, nameOf, testStore } from '../../../test/support/mvcc-requests.ts'
import { KNOWN_LEASE, operation, placed, type Operation } from '../../../test/support/mvcc-operations.testkit.ts'
import { createSortedEngine } from '../../../test/support/sorted-engine.ts'
import { openStore, type HashCursor, type HashKind, type KeysHash, type MvccStore } from './index.ts'

const SEED = Number(process.env['SKEIN_SEED'] ?? 1)
const RUNS = Number(process.env['SKEIN_SEEDS'] ?? 200)
const LEASES: readonly bigint[] = [KNOWN_LEASE]

const open = (store: MvccStore, kind: HashKind, revision: number): HashCursor =>
  kind === 'own' ? store.hash(revision, crc32) : store.etcdHash(revision)

function whole(store: MvccStore, revision: number, slice: number = 1_000, kind: HashKind = 'own'): KeysHash {
  const cursor = open(store, kind, revision)
  while (!cursor.step(slice));
  const result = cursor.result()
  assert.ok(result.ok, nameOf(result))
  return result.value
}

type Action =
  | { readonly type: 'ask'; readonly operation: Operation }
  | { readonly type: 'removeOldVersions'; readonly maxVersions: number }
  | { readonly type: 'begin' }
  | { readonly type: 'step'; readonly which: number; readonly records: number }

const action: fc.Arbitrary<Action> = fc.oneof(
  { weight: 10, arbitrary: operation.map((asked) => ({ type: 'ask' as const, operation: asked })) },
  {
    weight: 3,
    arbitrary: fc
      .integer({ min: 1, max: 5 })
      .map((maxVersions) => ({ type: 'removeOldVersions' as const, maxVersions })),
  },
  { weight: 2, arbitrary: fc.constant({ type: 'begin' as const }) },
  {
    weight: 8,
    arbitrary: fc.record({
      type: fc.constant('step' as const),
      which: fc.nat({ max: 4 }),
      records: fc.integer({ min: 1, max: 3 }),
    }),
  },
)

for (const kind of ['own', 'etcd'] as const)
  test(`one store that is hashed in slices while it is written to and cleared, and one at rest, agree: ${kind}`, () =>
    agree(kind))

function agree(kind: HashKind): void {
  const property = fc.property(fc.array(action, { minLength: 1, maxLength: 60, size: 'max' }), (actions) => {
    const busy = testStore(createSortedEngine(), LEASES)
    const still = testStore(createSortedEngine(), LEASES)
    /** Hashes from the quiescent reference store, by revision and compacted revision. */
    const expected = new Map<string, number>()
    const note = (): void => {
      const { hash, revision, compactedRevision } = whole(still.store, 0, 1_000, kind)
      expected.set(`${revision} ${compactedRevision}`, hash)
    }
    const finished = ({ hash, revision, compactedRevision }: KeysHash): void => {
      const before = expected.get(`${revision} ${compactedRevision}`)
      // If a compaction intervened, ask the reference store, provided that this is still its latest compaction.
      const now = before ?? whole(still.store, revision, 1_000, kind).hash
      assert.equal(hash, now, `at ${revision}, compacted at ${compactedRevision}`)
    }
    let running: HashCursor[] = []
    note()
    for (const each of actions) {
      switch (each.type) {
        case 'ask': {
          const at = { current: busy.store.revision, compacted: busy.store.compactedRevision }
          const asked = placed(each.operation, at)
          for (const { store, engine } of [busy, still])
            execute(store, (write) => store.apply(write, engine.writer), asked)
          note()
          break
        }
        case 'removeOldVersions':
          if (busy.store.hasOldVersions()) busy.store.removeOldVersions(each.maxVersions, busy.engine.writer)
          break
        case 'begin':
          running.push(open(busy.store, kind, 0))
          break
        case 'step': {
          const cursor = running[each.which % Math.max(1, running.length)]
          if (cursor === undefined || !cursor.step(each.records)) break
          running = running.filter((other) => other !== cursor)
          const result = cursor.result()
          if (result.ok) finished(result.value)
          else assert.equal(nameOf(result), 'ErrCompacted')
          break
        }
        default:
          each satisfies never
      }
    }
    for (const cursor of running) {
      while (!cursor.step(2));
      const result = cursor.result()
      if (result.ok) finished(result.value)
    }
    assert.deepEqual(whole(busy.store, 0, 1, kind), whole(still.store, 0, 1_000, kind))
  })
  fc.assert(property, { seed: SEED, numRuns: RUNS })
}

test('changing any byte of a version changes the hash', () => {
  const { engine, store, put, deleteRange } = testStore()
  put('a', '1')
  put('a', '2')
  put('b', '1')
  deleteRange('b')
  const before = whole(store, 0).hash
  const versions = engine.pairs.filter(({ key }) => key[3] === 4)
  assert.equal(versions.length, 4)
  for (const { key, value } of versions) {
    for (let at = 0; at < value.length; at++) {
      const damaged = value.slice()
      damaged[at] = (damaged[at] as number) ^ 1
      // Corrupting a version's stored revision may also exclude the version from the hash.
      engine.writer.put(key, damaged)
      const { hash } = whole(openStore(engine, spaceId(0)), store.revision)
      assert.notEqual(hash, before, `byte ${at}`)
    }
    engine.writer.put(key, value)
  }
  assert.equal(whole(store, 0).hash, before)
})

test('hashing a future or compacted revision fails', () => {
  const { store, put, compact } = testStore()
  put('a', '1')
  put('a', '2')
  put('a', '3')
  compact(3)
  const named = (revision: number): string => {
    const cursor = store.hash(revision, crc32)
    while (!cursor.step(10));
    return nameOf(cursor.result())
  }
  assert.deepEqual(
    [named(2), named(3), named(4), named(0), named(5)],
    ['ErrCompacted', 'ok', 'ok', 'ok', 'ErrFutureRev'],
  )
})

test('during a split the hash covers only the remaining keys and later revisions', () => {
  const [entire, part] = [testStore(), testStore()]
  for (const { put } of [entire, part]) for (const key of ['a', 'b']) put(key, '1')
  const { revision } = entire.store
  part.put('b', '2')
  entire.put('m', '2')
  part.put('b', '3')
  entire.put('b', '3')
  const hashOf = ({ store }: typeof part, asked: number, after: number, end: string): string => {
    const cursor = store.hash(asked, crc32, () => ({ after, end: utf8(end) }))
    while (!cursor.step(1));
    const result = cursor.result()
    return result.ok ? String(result.value.hash) : nameOf(result)
  }
  assert.notEqual(hashOf(entire, 0, -1, ''), hashOf(entire, 0, -1, 'm'))
  assert.equal(hashOf(entire, 0, -1, 'b'), hashOf(part, 0, -1, 'b'))
  assert.notEqual(hashOf(entire, 0, -1, 'm'), hashOf(entire, 0, -1, 'b'))
  assert.deepEqual(
    [hashOf(entire, revision, revision, ''), hashOf(entire, revision + 1, revision, '')].map((one) =>
      /^\d+$/.test(one),
    ),
    [false, true],
  )
})
