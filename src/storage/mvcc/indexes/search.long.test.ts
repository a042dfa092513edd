/** Searches in the store: each equals a filter over the records at its revision, beside writes, rollbacks and crashes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { text, utf8 } from '../../../platform/base/index.ts'
import {
  EMPTY_WORD,
  INDEX_RESPONSE,
  INDEX_SEARCH_COMPARE,
  prefixTerm,
  successor,
  wordElement,
} from '../../../protocol/wire/index.ts'
import type { RangeCursor } from '../index.ts'
import { IndexedReplica } from './replica.testkit.ts'

/** A record with a long `order` is oversized. */
type Texts = ReadonlyMap<string, { readonly words: readonly string[]; readonly order: string }>
type Wanted = { readonly whole: readonly string[]; readonly prefixes: readonly string[] }

const definition = { prefix: utf8('d/'), fields: ['[words]text', 'order'] }
const EVERY_RECORD = { from: EMPTY_WORD, to: successor(EMPTY_WORD) }
const KEYS = 200

/** Short words are common, and each short prefix has many words. */
const drawWord = (dice: Dice, most: number): string => dice.list(1, most, () => dice.pick('a', 'b', 'c')).join('')
const termsOf = ({ whole, prefixes }: Wanted): string[] => [...whole.map(wordElement), ...prefixes.map(prefixTerm)]

function matchesOf(texts: Texts, { whole, prefixes }: Wanted): string[] {
  return [...texts]
    .filter(([, { words }]) => whole.every((word) => words.includes(word)))
    .filter(([, { words }]) => prefixes.every((prefix) => words.some((word) => word.startsWith(prefix))))
    .map(([key, { order }]) => `${order} ${key}`)
    .toSorted()
    .map((line) => line.slice(line.indexOf(' ') + 1))
}

function responseOf(cursor: RangeCursor): { readonly keys: string[]; readonly more: boolean; readonly count: number } {
  const result = cursor.result()
  const response = result.ok ? INDEX_RESPONSE.decode(result.value.body) : result
  assert.ok(response.ok)
  const { kvs, more, count } = response.value
  return { keys: kvs.map(({ key }) => text(key)), more, count }
}

function runModel(dice: Dice): void {
  const replica = new IndexedReplica(definition)
  const history = new Map<number, Texts>([[replica.store.revision, new Map()]])
  const textsAt = (revision: number): Texts => history.get(revision) ?? assert.fail()
  let readers: (() => boolean)[] = []
  const between = (): boolean => {
    readers = readers.filter((step) => !step())
    const isCrash = dice.chance(0.01)
    if (isCrash) readers = []
    return isCrash
  }
  const write = (count: number): void => {
    const texts = new Map(textsAt(replica.store.revision))
    const first = dice.between(0, KEYS)
    const operations = Array.from({ length: count }, (_, at) => {
      const key = `d/${(first + at) % KEYS}`
      if (dice.chance(0.1) && texts.delete(key)) return deleteOp(key)
      const words = dice.list(0, 8, () => drawWord(dice, 5))
      const order = `${dice.between(10, 40)}${dice.chance(0.02) ? 'x'.repeat(2_000) : ''}`
      texts.set(key, { words, order })
      return putOp(key, JSON.stringify({ text: words.join(' '), order }))
    })
    const doomed = dice.chance(0.1) ? [{ type: 'none' } as const] : []
    if (replica.write([...operations, ...doomed], between)) history.set(replica.store.revision, texts)
  }
  const startReader = (): void => {
    const wanted = {
      whole: dice.list(0, 2, () => drawWord(dice, 2)),
      prefixes: dice.list(0, 2, () => drawWord(dice, 4)),
    }
    const [limit, reverse, withCount] = [dice.pick(1, 5, 500), dice.chance(0.5), dice.chance(0.5)]
    const revision = Math.max(1, replica.store.revision - dice.pick(0, 0, 3))
    const cursor = replica.query(EVERY_RECORD, { limit, reverse, withCount, revision, terms: termsOf(wanted) })
    const all = matchesOf(textsAt(revision), wanted)
    const keys = (reverse ? all.toReversed() : all).slice(0, limit)
    readers.push(() => {
      if (!cursor.step(dice.pick(1, 4, 100))) return false
      assert.deepEqual(responseOf(cursor), { keys, more: all.length > limit, count: withCount ? all.length : 0 })
      return true
    })
  }

  for (let left = 3; left > 0; left--) write(100)
  replica.settle('create')
  for (let round = 0; round < 150; round++) {
    startReader()
    between()
    if (dice.chance(0.5)) write(dice.between(1, 4))
  }
  while (readers.length > 0) readers = readers.filter((step) => !step())
  assert.equal(replica.problem(), undefined)
}

test('a search equals a filter over the records at its revision', async () => {
  await checkCases({ word: 'indexes/search', count: 4 }, async (dice) => runModel(dice))
})

function replicaWith(count: number, textOf: (n: number) => string): IndexedReplica {
  const replica = new IndexedReplica(definition)
  replica.settle('create')
  for (let n = 0; n < count; n += 100) {
    const put = (at: number) => putOp(`d/${at}`, JSON.stringify({ text: textOf(at), order: at }))
    replica.write(Array.from({ length: Math.min(100, count - n) }, (_, at) => put(n + at)))
  }
  return replica
}

const compareOf = (replica: IndexedReplica, terms: readonly string[], count: number, isCount = false): Uint8Array =>
  INDEX_SEARCH_COMPARE.encode({ definition, ...EVERY_RECORD, count, revision: replica.store.revision, terms, isCount })

test('the searches of a commit have a limit of reads, which an unchanged count does not use', () => {
  // The two lists alternate, and never agree.
  const replica = replicaWith(4_000, (n) => (n % 2 === 0 ? 'even' : 'odd'))
  const terms = ['even', 'odd'].map(wordElement)
  const holds = (times: number, isCount = false) =>
    replica.holds(...Array.from({ length: times }, () => compareOf(replica, terms, 0, isCount)))
  assert.deepEqual([holds(100), holds(100, true)], [true, true])
  const wide = Array.from({ length: 30 }, () => prefixTerm('e'))
  const costly = compareOf(replica, [...wide, prefixTerm('o')], 0)
  assert.equal(replica.holds(costly), true)
  assert.equal(replica.holds(...Array.from({ length: 120 }, () => costly)), undefined)
})

test('a malformed search is refused, and its compare does not hold', () => {
  const replica = replicaWith(3, () => 'word')
  const malformed = [['word'], ['\x07wo\0rd'], ['\x06\0'], Array.from({ length: 41 }, () => wordElement('word'))]
  for (const terms of malformed) {
    const cursor = replica.query(EVERY_RECORD, { limit: 1, reverse: false, withCount: false, revision: 0, terms })
    assert.ok(cursor.step(10))
    assert.equal(cursor.result().ok, false)
    assert.equal(replica.holds(compareOf(replica, terms, 0)), false)
  }
})

test('the check of a text index is linear in its entries, and finds a wrong one', () => {
  const replica = replicaWith(10, () => Array.from({ length: 2_000 }, (_, at) => `w${at}`).join(' '))
  let slices = 0
  for (const work = replica.store.checkIndexes(); work.next().done !== true;) slices++
  assert.ok(slices < 200, `${slices} slices`)
  const [entry = assert.fail()] = replica.entries().slice(-1)
  replica.engine.writer.put(
    Uint8Array.from(entry, (byte) => (byte === 0x77 ? 0x78 : byte)),
    new Uint8Array(),
  )
  assert.match(replica.problem() ?? '', /has a wrong entry/)
})
