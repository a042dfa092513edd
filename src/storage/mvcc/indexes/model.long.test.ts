/** An index that is not upgraded against a plain model, under sliced writes, rollbacks, crashes, compactions and rebuilds. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { drawsOf } from '../../../lab/sim/keyed-random.ts'
import { compareBytes, EMPTY, text, utf8 } from '../../../platform/base/index.ts'
import { variable } from '../../../platform/world/node/index.ts'
import { encodeField, INDEX_RESPONSE, successor, type EntryInterval } from '../../../protocol/wire/index.ts'
import { IndexedReplica } from './replica.testkit.ts'

type Scalar = string | number | boolean | null | undefined
type Item = { readonly tags: readonly string[]; readonly rank: Scalar }

const definition = { prefix: utf8('i/'), fields: ['tags[]', 'rank'] }
const TAGS = ['a', 'a\0', 'b']
/** In the documented order. */
const RANKS: readonly Scalar[] = [
  null,
  false,
  true,
  -1e300,
  -2,
  -0.5,
  0,
  1e-300,
  9,
  10,
  '',
  '\0',
  '\0\x01',
  'a',
  'ab',
  'é',
  '\uffff',
  '😀',
]
const KEYS = 700

function intervalOf(tag: string): EntryInterval {
  const head = encodeField(tag) as string
  return { from: head, to: successor(head) }
}

function matchesOf(items: ReadonlyMap<string, Item>, tag: string): readonly string[] {
  const rankOf = ({ rank }: Item): number => RANKS.indexOf(rank ?? null)
  return [...items]
    .filter(([, { tags }]) => tags.includes(tag))
    .toSorted(([a, x], [b, y]) => rankOf(x) - rankOf(y) || compareBytes(utf8(a), utf8(b)))
    .map(([key, item]) => key + JSON.stringify(item))
}

function run(seed: number, reached: Record<'crashes' | 'rollbacks' | 'rewound' | 'halfBuilt', number>): void {
  const draws = drawsOf(seed, 'indexes', 'model')
  let drawn = 0
  const below = (count: number): number => Math.floor(draws.fraction(drawn++) * count)
  const replica = new IndexedReplica(definition)
  const history = new Map<number, ReadonlyMap<string, Item>>([[1, new Map()]])
  /** Each returns whether it is over. */
  let readers: (() => boolean)[] = []
  const between = (): boolean => {
    readers = readers.filter((step) => !step())
    if (below(25) > 0) return false
    readers = []
    reached.crashes++
    return true
  }
  const write = (first: number, count: number, hook?: () => boolean): void => {
    const items = new Map(history.get(replica.store.revision))
    const operations = Array.from({ length: count }, (_, i) => {
      const key = `i/${(first + i) % KEYS}`
      items.delete(key)
      if (below(8) === 0) return below(2) === 0 ? deleteOp(key) : putOp(key, '{no JSON')
      items.set(key, { tags: Array.from({ length: below(4) }, () => TAGS[below(3)] as string), rank: RANKS[below(20)] })
      return putOp(key, JSON.stringify(items.get(key)))
    })
    const doomed = hook !== undefined && below(8) === 0 ? [putOp('i/!', '{"rank":{}}'), { type: 'none' } as const] : []
    if (replica.write([...operations, putOp('j', '{"tags":["a"]}'), ...doomed], hook))
      history.set(replica.store.revision, items)
    else reached.rollbacks++
  }
  const startReader = (): void => {
    const tag = TAGS[below(3)] as string
    const revision = Math.max(1, replica.store.revision - below(4))
    const shape = { limit: below(150), reverse: below(2) === 0, revision, withCount: below(2) === 0 }
    const cursor = replica.query(intervalOf(tag), shape)
    readers.push(() => {
      if (!cursor.step(1 + below(40))) return false
      const result = cursor.result()
      assert.ok(result.ok || revision < replica.store.compactedRevision)
      const response = result.ok ? INDEX_RESPONSE.decode(result.value.body) : result
      if (!response.ok || !response.value.isReady) return true
      const all = matchesOf(history.get(revision) ?? assert.fail(), tag)
      const { kvs, more, count } = response.value
      assert.deepEqual(
        kvs.map(({ key, value }) => text(key) + text(value)),
        (shape.reverse ? all.toReversed() : all).slice(0, shape.limit),
      )
      assert.deepEqual([more, count], [all.length > shape.limit, shape.withCount ? all.length : 0])
      if (revision < replica.store.revision) reached.rewound++
      return true
    })
  }
  write(0, KEYS)
  for (let round = 0; round < 150; round++) {
    assert.notEqual(replica.store.indexes()[0]?.phase.type, 'failed')
    replica.change(below(40) === 0 ? 'drop' : 'build')
    if (below(4) === 0) replica.change('step', between)
    const phase = replica.store.indexes()[0]?.phase
    assert.notEqual(phase?.type, 'failed')
    if (phase?.type === 'building' && phase.nextKey !== '') {
      reached.halfBuilt++
      write(Number(phase.nextKey.slice(2)), 1)
    }
    startReader()
    write(below(KEYS), 1 + below(12), between)
    readers = readers.filter((step) => !step())
    if (round % 30 < 29) continue
    replica.apply({ type: 'compact', request: { revision: replica.store.revision, physical: false } })
    replica.store.removeOldVersions(below(2_000) + 1, replica.engine.writer)
    assert.equal(replica.problem(), undefined)
    assert.equal(replica.store.indexes()[0]?.entryCount, replica.entries().length)
  }
}

test('queries agree with a plain model', () => {
  const reached = { crashes: 0, rollbacks: 0, rewound: 0, halfBuilt: 0 }
  const first = Number(variable('SKEIN_SEED') ?? 1)
  for (let seed = first; seed < first + Number(variable('SKEIN_SEEDS') ?? 3); seed++) {
    try {
      run(seed, reached)
    } catch (cause) {
      throw new Error(`SKEIN_SEED=${seed} SKEIN_SEEDS=1 npm test -- indexes/model`, { cause })
    }
  }
  assert.ok(Math.min(...Object.values(reached)) > 0, JSON.stringify(reached))
})

function builtOver(count: number): IndexedReplica {
  const replica = new IndexedReplica(definition)
  replica.write(Array.from({ length: count }, (_, rank) => putOp(`i/${rank}`, JSON.stringify({ tags: ['a'], rank }))))
  replica.settle('build')
  return replica
}

test('the check finds a missing entry and a wrong one', () => {
  const replica = builtOver(300)
  const entry = replica.entries().at(-1) ?? assert.fail()
  replica.engine.writer.remove(entry)
  assert.match(replica.problem() ?? '', /lacks an entry/)
  for (const key of [entry, entry.subarray(0, -1)]) replica.engine.writer.put(key, EMPTY)
  assert.match(replica.problem() ?? '', /wrong entry/)
})

test('a page costs one lookup per record, whatever the number of records and their history', (t) => {
  const replica = builtOver(2_000)
  replica.write(Array.from({ length: 1_500 }, (_, rank) => deleteOp(`i/${rank}`)))
  assert.equal(replica.entries().length, 500)
  const [gets, scans] = [t.mock.method(replica.engine, 'get'), t.mock.method(replica.engine, 'scan')]
  assert.ok(replica.query(intervalOf('a'), { limit: 50, reverse: false, revision: 0, withCount: false }).step(51))
  assert.deepEqual([gets.mock.callCount(), scans.mock.callCount()], [50, 1])
})
