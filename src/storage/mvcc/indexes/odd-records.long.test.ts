/** Upgraded indexes against a plain model: long, composite and oversized values, their counts, and guards of counts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { drawsOf } from '../../../lab/sim/keyed-random.ts'
import { compareBytes, text, utf8 } from '../../../platform/base/index.ts'
import { variable } from '../../../platform/world/node/index.ts'
import type { EntryInterval } from '../../../protocol/wire/index.ts'
import {
  ALL_ENTRIES,
  encodeField,
  INDEX_COMPARE,
  INDEX_COUNT_GUARD,
  INDEX_RESPONSE,
  successor,
} from '../../../protocol/wire/index.ts'
import type { RangeCursor } from '../index.ts'
import { IndexedReplica } from './replica.testkit.ts'

/** Positions in the lists below. */
type Item = {
  readonly team: number
  readonly tags: readonly number[]
  readonly title: number
  readonly isPadded: boolean
}
/** The titles from `low` up to, but without, `high`. */
type Selection = { readonly team: number; readonly tag: number; readonly bounds?: readonly [low: number, high: number] }

const definition = { prefix: utf8('i/'), fields: ['team', 'tags[]', 'title'] }
const long = (length: number, end = ''): string => 'x'.repeat(length) + end
const TEAMS = ['a', 'b', long(2_000, 'a'), long(2_000, 'b')]
const TAGS = ['t', 'u', long(1_950, 't'), long(1_950, 'u')]
/** In order. With a short team and tag, the entries of the middle ones are about 1,900 bytes long. */
const TITLES = [
  null,
  7,
  'a',
  ...[1_885, 1_886, 1_887, 1_888, 1_890, 1_891, 1_892, 3_000].map((length) => long(length)),
  long(3_000, '\0'),
  long(3_000, 'é'),
  long(1_889, 'y'),
  'z',
  { composite: true },
]
const PADDING = Array.from({ length: 2_001 }, (_, n) => n)
const KEYS = 40
/** A guard of this many entries cannot fall back on counting them. */
const LARGE = 10_001
const encoded = (...values: readonly unknown[]): string => values.map((value) => encodeField(value)).join('')
const keyOf = (n: number): string => (n % 10 === 0 ? `i/${long(1_890)}${n}` : `i/${n}`)

const jsonOf = ({ team, tags, title, isPadded }: Item): string =>
  JSON.stringify({
    team: TEAMS[team],
    tags: [...(isPadded ? PADDING : []), ...tags.map((tag) => TAGS[tag])],
    title: TITLES[title],
  })

function intervalOf({ team, tag, bounds }: Selection): EntryInterval {
  const head = encoded(TEAMS[team], TAGS[tag])
  if (bounds === undefined) return { from: head, to: successor(head) }
  return { from: head + encoded(TITLES[bounds[0]]), to: head + encoded(TITLES[bounds[1]]) }
}

/** Undefined stands for a value that is no JSON. */
type Items = ReadonlyMap<string, Item | undefined>

function matchesOf(items: Items, { team, tag, bounds: [low, high] = [0, Infinity] }: Selection): readonly string[] {
  return [...items]
    .flatMap(([key, item]) => (item === undefined ? [] : { key, item }))
    .filter(({ item }) => item.team === team && item.tags.includes(tag) && item.title >= low && item.title < high)
    .toSorted((a, b) => a.item.title - b.item.title || compareBytes(utf8(a.key), utf8(b.key)))
    .map(({ key }) => key)
}

function isOdd(key: string, { team, tags, title, isPadded }: Item): boolean {
  if (isPadded || title === TITLES.length - 1) return true
  return tags.some((tag) => encoded(TEAMS[team], TAGS[tag], TITLES[title]).length + key.length - 2 > 1_900)
}

function responseOf(cursor: RangeCursor) {
  const result = cursor.result()
  const response = result.ok ? INDEX_RESPONSE.decode(result.value.body) : result
  assert.ok(response.ok)
  return { ...response.value, keys: response.value.kvs.map(({ key }) => text(key)) }
}

class Run {
  readonly replica = new IndexedReplica(definition)
  readonly history = new Map<number, Items>([[1, new Map()]])
  readonly reached: Record<string, number>
  readonly below: (count: number) => number
  /** Each returns whether it is over. */
  #readers: (() => boolean)[] = []

  constructor(seed: number, reached: Record<string, number>) {
    const draws = drawsOf(seed, 'indexes', 'odd')
    let drawn = 0
    this.below = (count) => Math.floor(draws.fraction(drawn++) * count)
    this.reached = reached
  }

  itemsAt(revision: number = this.replica.store.revision): Items {
    return this.history.get(revision) ?? assert.fail()
  }

  reach(name: string): void {
    this.reached[name] = (this.reached[name] ?? 0) + 1
  }

  readonly between = (): boolean => {
    this.#readers = this.#readers.filter((step) => !step())
    if (this.below(40) > 0) return false
    this.#readers = []
    this.reach('crashes')
    return true
  }

  /** Half of the picks are short, or few records would match. */
  pick(): number {
    return this.below(3) === 0 ? this.below(4) : this.below(2)
  }

  write(count: number): void {
    const { below, replica } = this
    const items = new Map(this.itemsAt())
    const first = below(KEYS)
    const operations = Array.from({ length: count }, (_, i) => {
      const key = keyOf((first + i) % KEYS)
      const title = below(TITLES.length)
      const fresh = { team: this.pick(), tags: [this.pick(), this.pick()].slice(below(3)), isPadded: below(25) === 0 }
      const item = below(10) === 0 ? undefined : { ...(below(2) === 0 ? fresh : (items.get(key) ?? fresh)), title }
      if (item === undefined && below(2) === 0 && items.delete(key)) return deleteOp(key)
      items.set(key, item)
      return putOp(key, item === undefined ? '[1]' : jsonOf(item))
    })
    const doomed = below(10) === 0 ? [{ type: 'none' } as const] : []
    if (replica.write([...operations, ...doomed], this.between)) this.history.set(replica.store.revision, items)
    else this.reach('rollbacks')
  }

  select(): Selection {
    const bounds = [this.below(8), 4 + this.below(TITLES.length - 5)] as const
    return { team: this.pick(), tag: this.pick(), ...(this.below(2) === 0 && { bounds }) }
  }

  startReader(): void {
    const { below, replica } = this
    const selection = this.select()
    const revision = Math.max(1, replica.store.revision - below(3))
    const shape = { limit: below(8), reverse: below(2) === 0, revision, withCount: below(2) === 0 }
    const cursor = replica.query(intervalOf(selection), shape)
    this.#readers.push(() => {
      if (!cursor.step(1 + below(3))) return false
      const { isReady, keys, more, count } = responseOf(cursor)
      if (!isReady) return true
      const all = matchesOf(this.itemsAt(revision), selection)
      assert.deepEqual(keys, (shape.reverse ? all.toReversed() : all).slice(0, shape.limit))
      assert.deepEqual([more, count], [all.length > shape.limit, shape.withCount ? all.length : 0])
      if (keys.length > 1) this.reach('pages')
      return true
    })
  }

  checkCompares(): void {
    const selection = this.select()
    const revision = Math.max(1, this.replica.store.revision - this.below(3))
    const [then, now] = [matchesOf(this.itemsAt(revision), selection), matchesOf(this.itemsAt(), selection)]
    const read = { definition, ...intervalOf(selection), count: then.length, revision }
    const isSame = then.length === now.length
    assert.equal(this.replica.holds(INDEX_COUNT_GUARD.encode(read)), isSame)
    assert.equal(this.replica.holds(INDEX_COMPARE.encode({ ...read, revision: undefined })), isSame)
    const isUnchanged = this.replica.holds(INDEX_COUNT_GUARD.encode({ ...read, count: LARGE }))
    assert.ok(isUnchanged === false || (isUnchanged === true && isSame), 'a stamp has missed a change')
    assert.ok(isUnchanged || revision < this.replica.store.revision, 'a stamp is from the future')
    this.reach(isSame ? 'sameCounts' : 'changedCounts')
  }

  checkTotals(): void {
    const { totals, entryCount } = this.replica.settle('build')
    const items = [...this.itemsAt()]
    const odd = items.filter(([key, item]) => item !== undefined && isOdd(key, item))
    const unreadable = items.filter(([, item]) => item === undefined)
    assert.deepEqual([totals?.oddCount, totals?.unreadableCount], [odd.length, unreadable.length])
    assert.equal(entryCount, this.replica.entries().length)
    assert.equal(this.replica.problem(), undefined)
  }
}

function runSeed(seed: number, reached: Record<string, number>): void {
  const run = new Run(seed, reached)
  const { replica } = run
  run.write(KEYS)
  replica.settle('build', 'upgrade')
  for (let round = 0; round < 150; round++) {
    run.startReader()
    run.write(1 + run.below(4))
    run.between()
    run.checkCompares()
    if (round % 30 === 29) run.checkTotals()
    if (round % 60 < 59) continue
    replica.change('drop')
    run.write(KEYS / 2)
    run.checkTotals()
    for (let i = 0; i < 10; i++) run.checkCompares()
  }
}

test('odd records agree with a plain model', () => {
  const reached = { crashes: 0, rollbacks: 0, pages: 0, sameCounts: 0, changedCounts: 0 }
  const first = Number(variable('SKEIN_SEED') ?? 1)
  for (let seed = first; seed < first + Number(variable('SKEIN_SEEDS') ?? 3); seed++) {
    try {
      runSeed(seed, reached)
    } catch (cause) {
      throw new Error(`SKEIN_SEED=${seed} SKEIN_SEEDS=1 npm test -- odd-records`, { cause })
    }
  }
  assert.ok(Math.min(...Object.values(reached)) > 0, JSON.stringify(reached))
})

test('long values that outgrow the memory of a scan keep their order', () => {
  const replica = new IndexedReplica({ prefix: utf8('i/'), fields: ['title'] })
  replica.settle('build', 'upgrade')
  const ranks = Array.from({ length: 45 }, (_, n) => 10 + ((n * 7) % 45))
  for (const rank of ranks) replica.write([putOp(`i/${rank}`, JSON.stringify({ title: long(500_000, `${rank}`) }))])
  replica.write(['a', 'z'].map((title) => putOp(`i/${title}`, JSON.stringify({ title }))))
  for (const [reverse, expected] of [
    [false, 'i/a,i/10,i/11,i/12'],
    [true, 'i/z,i/54,i/53,i/52'],
  ] as const) {
    const cursor = replica.query(ALL_ENTRIES, { limit: 4, reverse, revision: 0, withCount: true })
    let steps = 1
    while (!cursor.step(1_000)) steps++
    const { keys, count } = responseOf(cursor)
    assert.deepEqual([keys.join(), count], [expected, 47])
    assert.ok(steps > 20, `a second pass reads the records again, each step about a megabyte: ${steps} steps`)
  }
})
