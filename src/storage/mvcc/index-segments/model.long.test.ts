/**
 * Two replicas with different segments against a plain model, under writes, merges, rollbacks, crashes, snapshots, splits, the
 * conversion of legacy entries, and reads at older revisions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { EMPTY, spaceId, text, utf8 } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import type { IndexCommand, IndexDefinition } from '../../../protocol/wire/index.ts'
import { EMPTY_WORD, encodeField, headOfPartition, INDEX_COMPARE } from '../../../protocol/wire/index.ts'
import { INDEX_COUNT_GUARD, INDEX_RESPONSE, INDEX_SEARCH_COMPARE } from '../../../protocol/wire/index.ts'
import { indexedKeys, prefixTerm, STORED_INDEX, successor, wordElement } from '../../../protocol/wire/index.ts'
import { CacheBudget, isSegmented, SharedReads, spaceInterval, type MvccOperation } from '../index.ts'
import { IndexedReplica } from '../indexes/replica.testkit.ts'
import type { SearchedInterval } from '../indexes/search-join.ts'
import { TINY_LIMITS } from './segments.testkit.ts'

type Item = { readonly team?: string; readonly words: readonly string[]; readonly order: string }
type Items = ReadonlyMap<string, Item>
type Question = { readonly interval: SearchedInterval; readonly matchesOf: (items: Items) => readonly string[] }
type Answer = { readonly keys: readonly string[]; readonly more: boolean; readonly count: number }
type Kind = 'plain' | 'text' | 'shared plain' | 'shared text'

const SPACE = spaceId(1)
const TENANTS = ['a/', 'b/', 'c/']
const KEYS = 150
const ROUNDS = 120
const LONG = 'x'.repeat(1_950)
/** It makes an array oversized. */
const PADDING = Array.from({ length: 2_001 }, (_, n) => `z${n}`)
const DEFINITIONS: Readonly<Record<Kind, IndexDefinition>> = {
  plain: { prefix: EMPTY, fields: ['team', 'words[]', 'order'] },
  text: { prefix: EMPTY, fields: ['team', '[words][v2]words', 'order'] },
  'shared plain': { prefix: EMPTY, fields: ['[each 1]', 'team', 'words[]', 'order'] },
  'shared text': { prefix: EMPTY, fields: ['[each 1]', 'team', '[words][v2]words', 'order'] },
}

const keyAt = (n: number): string => `${TENANTS[n % 3]}${n % KEYS}`
const drawWord = (dice: Dice, most: number): string => dice.list(1, most, () => dice.pick('a', 'b', 'c')).join('')
const field = (value: unknown): string => encodeField(value) as string

function answerOf(body: Uint8Array): Answer | undefined {
  const response = INDEX_RESPONSE.decode(body)
  assert.ok(response.ok)
  const { kvs, more, count, isReady } = response.value
  return isReady ? { keys: kvs.map(({ key }) => text(key)), more, count } : undefined
}

class Run {
  readonly #dice: Dice
  readonly #reach: Reach
  readonly #kind: Kind
  readonly #replicas: readonly [IndexedReplica, IndexedReplica]
  readonly #history = new Map<number, Items>([[1, new Map()]])
  /** Each returns whether it is over. */
  readonly #readers = new Map<IndexedReplica, (() => boolean)[]>()
  /** It keeps its caches across the first replica's writes, as another thread does. */
  #local: { readonly reads: SharedReads; readonly store: IndexedReplica['store'] } | undefined
  /** The keys from here on have moved to another shard. */
  #end: string | undefined

  constructor(dice: Dice, reach: Reach, kind: Kind) {
    const roomy = { ...TINY_LIMITS, pageBytes: 100, inlineBytes: 400, recentlyDead: 9, stepWork: 500 }
    this.#dice = dice
    this.#reach = reach
    this.#kind = kind
    this.#replicas = [
      new IndexedReplica(DEFINITIONS[kind], { segmentLimits: TINY_LIMITS, cacheBytes: dice.pick(3_000, 1e7) }),
      new IndexedReplica(DEFINITIONS[kind], { segmentLimits: roomy }),
    ]
  }

  play(): void {
    const dice = this.#dice
    this.#write(KEYS)
    for (const replica of this.#replicas) replica.settle('build', 'upgrade')
    for (let round = 0; round < ROUNDS; round++) {
      if (round > 3 && dice.chance(0.6)) this.#change('convert')
      if (round === 70 && dice.chance(0.5)) for (const type of ['drop', 'build'] as const) this.#change(type)
      if (this.#end === undefined && dice.chance(round < 20 ? 0.02 : 0.005)) this.#split()
      if (dice.chance(0.03)) this.#installSnapshot()
      if (dice.chance(0.03)) dice.pick(...this.#replicas).store.indexMaintenance.beginPurge()
      for (const replica of this.#replicas) this.#startReader(replica)
      this.#write(dice.pick(1, 1, 3, 25))
      this.#readLocally()
      this.#commit()
      const [first, second] = this.#replicas.map(({ store }) => store.indexes().map(STORED_INDEX.encode))
      assert.deepEqual(first, second)
      if (round % 40 === 39) for (const replica of this.#replicas) assert.equal(replica.problem(), undefined)
    }
    for (const replica of this.#replicas) {
      while (this.#readers.get(replica)?.length) this.#interleave(replica)
      replica.settleInSegments()
      assert.equal(replica.problem(), undefined)
      replica.settle('drop')
      replica.maintain()
      assert.deepEqual(replica.entries(), [])
    }
  }

  #items(revision: number = this.#replicas[0].store.revision): Items {
    return this.#history.get(revision) ?? assert.fail()
  }

  #index(): ReturnType<IndexedReplica['store']['indexes']>[number] {
    return this.#replicas[0].store.indexes()[0] ?? assert.fail()
  }

  #interleave(replica: IndexedReplica): void {
    for (let left = this.#dice.pick(0, 1, 20); left > 0; left--)
      replica.store.indexMaintenance.step(replica.engine.writer)
    this.#readers.set(replica, this.#readers.get(replica)?.filter((step) => !step()) ?? [])
  }

  /** Each replica merges, reads and crashes at its own moments. */
  #onAll<T>(apply: (replica: IndexedReplica, between: () => boolean) => T): T {
    const [first, second] = this.#replicas.map((replica) => {
      let mayCrash = true
      const result = apply(replica, () => {
        this.#interleave(replica)
        if (!mayCrash || this.#end !== undefined || !this.#dice.chance(0.03)) return false
        this.#reach(this.#replicas[0].store.indexes()[0]?.segments?.conversion ? 'crash in conversion' : 'crash')
        this.#readers.delete(replica)
        mayCrash = false
        return true
      })
      this.#interleave(replica)
      return result
    })
    assert.deepEqual(first, second)
    return first as T
  }

  #change(type: IndexCommand['type']): void {
    this.#onAll((replica, between) => replica.change(type, between))
  }

  #drawItem(): Item {
    const dice = this.#dice
    const words = [...dice.list(0, 6, () => drawWord(dice, 3)), ...(dice.chance(0.004) ? PADDING : [])]
    const order = `${dice.chance(0.03) ? LONG : ''}${dice.between(10, 30)}`
    return { ...(dice.chance(0.8) && { team: dice.pick('red', 'red', 'blue') }), words, order }
  }

  #write(count: number): void {
    const [dice, items] = [this.#dice, new Map(this.#items())]
    const first = dice.between(0, KEYS)
    const deletes = dice.chance(0.1) ? 0.9 : 0.1
    const keys = Array.from({ length: count }, (_, at) => keyAt(first + at)).filter((key) => key < (this.#end ?? 'z'))
    const operations = keys.map((key): RequestOp => {
      const old = items.get(key)
      items.delete(key)
      if (dice.chance(deletes)) return dice.chance(0.8) ? deleteOp(key) : putOp(key, 'no JSON')
      const item = old === undefined ? this.#drawItem() : dice.pick(this.#drawItem(), old, { ...old, words: ['cab'] })
      items.set(key, item)
      return putOp(key, JSON.stringify(item))
    })
    const doomed = count < KEYS && dice.chance(0.15) ? [{ type: 'none' } as const] : []
    if (this.#onAll((replica, between) => replica.write([...operations, ...doomed], between)))
      this.#history.set(this.#replicas[0].store.revision, items)
    else this.#reach('rollback')
  }

  #split(): void {
    this.#reach(isSegmented(this.#index()) ? 'split' : 'split in conversion')
    this.#end = 'c/'
    this.#readers.clear()
    this.#local = undefined
    for (const { store, engine } of this.#replicas) store.handover.give(utf8('c/'), engine.writer)
  }

  #installSnapshot(): void {
    const [from, to] = this.#dice.chance(0.5) ? this.#replicas : this.#replicas.toReversed()
    const { start, end } = spaceInterval(SPACE)
    assert.ok(from && to)
    const old: Uint8Array[] = []
    for (const cursor = to.engine.scan(start, end); cursor.next();) old.push(cursor.key)
    for (const key of old) to.engine.writer.remove(key)
    for (const cursor = from.engine.scan(start, end); cursor.next();) to.engine.writer.put(cursor.key, cursor.value)
    to.restart()
    if (this.#end !== undefined) to.store.handover.resumeEnd(utf8(this.#end))
    this.#readers.delete(to)
    this.#reach('snapshot')
  }

  #drawQuestion(): Question {
    const [dice, isText] = [this.#dice, this.#kind.endsWith('text')]
    const tenant = this.#kind.startsWith('shared') ? dice.pick('a/', 'b/') : ''
    const team = dice.pick('red', 'red', 'blue', undefined)
    const whole = dice.list(isText ? 0 : 1, 1, () => drawWord(dice, 2))
    const prefixes = isText ? dice.list(0, 2, () => drawWord(dice, 3)) : []
    const head = headOfPartition(tenant) + field(team) + (isText ? EMPTY_WORD : field(whole[0]))
    const least = dice.pick('', '', '20', `${LONG}20`)
    const terms = isText ? [...whole.map(wordElement), ...prefixes.map(prefixTerm)] : []
    const matchesOf = (items: Items): readonly string[] =>
      [...items]
        .filter(([key, item]) => key.startsWith(tenant) && key < (this.#end ?? 'z') && item.team === team)
        .filter(([, { words, order }]) => order >= least && whole.every((word) => words.includes(word)))
        .filter(([, { words }]) => prefixes.every((prefix) => words.some((word) => word.startsWith(prefix))))
        .map(([key, { order }]) => `${order} ${key}`)
        .toSorted()
        .map((line) => line.slice(line.indexOf(' ') + 1))
    return { interval: { from: head + field(least), to: successor(head), terms }, matchesOf }
  }

  /** A shard's queries name its keys. */
  #keysOf({ from }: SearchedInterval): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
    if (this.#kind.startsWith('shared')) return indexedKeys(utf8(from.slice(1, 3)))
    return this.#end === undefined ? indexedKeys(EMPTY) : { key: Uint8Array.of(0), rangeEnd: utf8(this.#end) }
  }

  #drawRead(revision: number): {
    readonly request: ReturnType<IndexedReplica['requestOf']>
    readonly expected: Answer
  } {
    const dice = this.#dice
    const { interval, matchesOf } = this.#drawQuestion()
    const [limit, reverse, withCount] = [dice.pick(0, 2, 9, 500), dice.chance(0.5), dice.chance(0.5)]
    const shape = { limit, reverse, withCount, revision, terms: interval.terms ?? [] }
    const all = matchesOf(this.#items(revision))
    const keys = (reverse ? all.toReversed() : all).slice(0, limit)
    const request = { ...this.#replicas[0].requestOf(interval, shape), ...this.#keysOf(interval) }
    return { request, expected: { keys, more: all.length > limit, count: withCount ? all.length : 0 } }
  }

  #startReader(replica: IndexedReplica): void {
    const { request, expected } = this.#drawRead(Math.max(1, replica.store.revision - this.#dice.pick(0, 0, 1, 4)))
    const [cursor, wasSegmented] = [replica.store.read(request), isSegmented(this.#index())]
    const step = (): boolean => {
      if (!cursor.step(this.#dice.pick(1, 3, 100))) return false
      const result = cursor.result()
      assert.ok(result.ok)
      const answer = answerOf(result.value.body)
      if (answer !== undefined) assert.deepEqual(answer, expected)
      if (!wasSegmented && isSegmented(this.#index())) this.#reach('read across the switch')
      return true
    }
    if (!step()) this.#readers.set(replica, [...(this.#readers.get(replica) ?? []), step])
  }

  #readLocally(): void {
    const [{ store, engine }] = this.#replicas
    if (this.#end !== undefined) return
    const published = {
      get revision() {
        return store.revision
      },
      get indexVersion() {
        return store.indexVersion()
      },
      compactedRevision: -1,
      isWhole: true,
    }
    if (this.#local?.store !== store)
      this.#local = { store, reads: new SharedReads(engine, SPACE, published, new CacheBudget(0)) }
    const { request, expected } = this.#drawRead(store.revision)
    const answer = this.#local.reads.read(request)
    if (typeof answer !== 'object') return
    assert.deepEqual(answerOf(answer.body), expected)
    this.#reach('local read')
  }

  /** A commit holds with the true count of a query, and with no other. */
  #commit(): void {
    const isWholeIndexSplit = this.#end !== undefined && !this.#kind.startsWith('shared')
    if (this.#index().phase.type !== 'ready' || isWholeIndexSplit) return
    const { interval, matchesOf } = this.#drawQuestion()
    const { revision } = this.#replicas[0].store
    const [isCount, error] = [isSegmented(this.#index()) && this.#dice.chance(0.7), this.#dice.pick(0, 0, 1)]
    const { terms = [] } = interval
    const count = matchesOf(this.#items()).length + error
    const read = { definition: DEFINITIONS[this.#kind], ...interval, terms, count, revision, isCount }
    const format = terms.length > 0 ? INDEX_SEARCH_COMPARE : isCount ? INDEX_COUNT_GUARD : INDEX_COMPARE
    const operation: MvccOperation = this.#replicas[0].comparing([format.encode(read)], this.#keysOf(interval))
    assert.equal(
      this.#onAll((replica, between) => replica.succeeds(operation, between)),
      error === 0,
    )
  }
}

for (const kind of Object.keys(DEFINITIONS) as Kind[])
  test(`replicas with different segments agree with a model: a ${kind} index`, async () => {
    const reaches = ['crash', 'rollback', 'snapshot', 'local read']
    await checkCases({ word: 'segments/model', count: 3, reaches }, (dice, reach) => new Run(dice, reach, kind).play())
  })
