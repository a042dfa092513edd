/** Posting blocks: their format, their agreement with a sorted set, and how full they are. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { putOp } from '../../../../test/support/mvcc-requests.ts'
import { createOrderedEngine } from '../../../../test/support/ordered-engine.ts'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { fromLatin1, latin1, spaceId, utf8 } from '../../../platform/base/index.ts'
import { hasEntry, MAX_ENTRY_BYTES, POSTING_BLOCK_BYTES } from '../../../protocol/wire/index.ts'
import { indexKey } from '../key-layout.ts'
import { decodeBlock, encodeBlock, type Block } from './block-encoding.ts'
import { PostingBlocks } from './posting-blocks.ts'
import { IndexedReplica } from '../indexes/replica.testkit.ts'

const HEAD = 'i'
const EVERYTHING = { from: '', to: '\xff' }

/** An entry's list is what precedes its first colon. The neighbouring indexes have a key each. */
function openBlocks(maxValueBytes?: number) {
  const engine = createOrderedEngine()
  for (const neighbour of ['hb', 'jb']) engine.writer.put(fromLatin1(neighbour), fromLatin1('no block'))
  const listOf = (entry: string): string => entry.slice(0, entry.indexOf(':') + 1)
  const blocks = new PostingBlocks(engine, { head: HEAD, listOf }, maxValueBytes)
  return {
    blocks,
    writer: engine.writer,
    /** Each in a batch of its own. */
    setEach: (entries: readonly string[], isPresent: boolean): void => {
      for (const entry of entries) {
        blocks.set(engine.writer, entry, isPresent)
        blocks.flush()
      }
    },
    stored: (): Block[] => {
      const [cursor, found] = [engine.scan(fromLatin1(HEAD), fromLatin1('j')), [] as Block[]]
      while (cursor.next()) found.push({ first: latin1(cursor.key).slice(HEAD.length), rest: latin1(cursor.value) })
      return found
    },
  }
}

test('the format of a posting block is frozen', () => {
  const long = 'b'.repeat(300)
  const entries = ['ant:1', 'ant:12', 'ant:2', 'ape:\xff', `${long}:1`, `${long}:2`]
  const block = { first: 'ant:1', rest: `\x05\x012\x04\x012\x01\x04pe:\xff\x00\x81\x2e${long}:1\x81\x2d\x012` }
  assert.deepEqual(encodeBlock(entries), block)
  assert.deepEqual(decodeBlock(block), entries)
})

/** The engine's keys, without the index's head, and their values. */
function pairsOf(replica: IndexedReplica): (readonly [string, string])[] {
  const headBytes = indexKey(spaceId(1), 'entry', 1).length
  return replica
    .entries()
    .map((key) => [latin1(key).slice(headBytes), latin1(replica.engine.get(key) ?? assert.fail())])
}

function replicaOf(...fields: readonly string[]): IndexedReplica {
  const replica = new IndexedReplica({ prefix: utf8('d/'), fields })
  replica.settle('create')
  return replica
}

test('only a text index has blocks, and its overflow entries are in none', () => {
  const [text, plain] = [replicaOf('[words]text', 'order'), replicaOf('text', 'order')]
  for (const replica of [text, plain])
    replica.write([putOp('d/1', '{"text":"to top","order":true}'), putOp('d/2', '{"text":"to"}')])
  text.write([putOp('d/3', JSON.stringify({ text: 'to', order: 'x'.repeat(MAX_ENTRY_BYTES) }))])
  const postings = [
    '\0\x04\x07\0\x012',
    '\x02\x03\x02\x011',
    '\x01\x05to\0\x012',
    '\x04\x03\x02\x011',
    '\x03\x05p\0\x02\x011',
  ]
  assert.deepEqual(pairsOf(text), [
    ['\0\x012', postings.join('')],
    ['\xfe\0\0\0\0\0\0\0\x03\0\0\0\0', 'd/3'],
  ])
  assert.deepEqual(pairsOf(plain), [
    ['\0\x012', ''],
    ['\x04to\0\x01\x012', ''],
    ['\x04to top\0\x01\x02\x011', ''],
  ])
})

test('a rollback on one replica changes its blocks, and not its record of the index', () => {
  const puts = (first: number) =>
    Array.from({ length: 60 }, (_, n) => putOp(`d/${first + 2 * n}`, JSON.stringify({ text: `all w${n % 7}` })))
  const [crashed, other] = [replicaOf('[words]text'), replicaOf('[words]text')]
  for (const replica of [crashed, other]) replica.write(puts(0))
  assert.equal(crashed.write([...puts(1), ...puts(1_000), { type: 'none' }]), false)
  crashed.restart()
  assert.notDeepEqual(pairsOf(crashed), pairsOf(other))
  const recordOf = ({ engine }: IndexedReplica) => engine.get(indexKey(spaceId(1), 'index', 1))
  assert.deepEqual(recordOf(crashed), recordOf(other))
  assert.equal(crashed.problem(), undefined)
})

test('a damaged posting block is detected', () => {
  const damaged = {
    'a truncated suffix': '\x02\x03ab',
    'a truncated length': '\x02\x81',
    'an empty suffix': '\x02\x00',
    'a prefix beyond the previous entry': '\x04\x01a',
    'a descending entry': '\x01\x01a',
    'a duplicate': '\x02\x01t',
  }
  for (const [name, rest] of Object.entries(damaged)) {
    const { blocks, writer } = openBlocks()
    writer.put(fromLatin1(`${HEAD}ant`), fromLatin1(rest))
    assert.throws(() => blocks.read(EVERYTHING, 10, false), /posting-block-decodes/, name)
  }
})

function runModel(dice: Dice): void {
  const maxValueBytes = dice.pick(8, 40, POSTING_BLOCK_BYTES)
  const { blocks, writer, stored } = openBlocks(maxValueBytes)
  const model = new Set<string>()
  const letters = (most: number): string => dice.list(0, most, () => dice.pick('\0', 'a', 'b', '\xfd')).join('')
  const padding = (): string => (dice.chance(0.05) ? 'p'.repeat(dice.pick(125, 250, MAX_ENTRY_BYTES - 8)) : '')
  const drawEntry = (): string => `${letters(2)}:${padding()}${letters(4)}`
  for (let round = 0; round < 80; round++) {
    const addChance = round < 50 ? 0.8 : 0.1
    const known = [...model]
    const drawKnown = (): string => known[dice.between(0, known.length)] ?? drawEntry()
    for (let left = dice.pick(1, 3, 40); left > 0; left--) {
      const isPresent = dice.chance(addChance)
      const entry = dice.chance(isPresent ? 0.1 : 0.9) ? drawKnown() : drawEntry()
      blocks.set(writer, entry, isPresent)
      if (isPresent) model.add(entry)
      else model.delete(entry)
    }
    // Neither read is preceded by a flush.
    const sorted = [...model].toSorted()
    const probe = dice.chance(0.5) ? drawKnown() : drawEntry()
    if (dice.chance(0.5)) assert.equal(blocks.has(probe), model.has(probe))
    for (const reverse of [false, true]) {
      const interval = {
        from: dice.pick('', drawKnown(), drawEntry()),
        to: dice.pick('\xff', drawKnown(), drawEntry()),
      }
      const limit = dice.pick(1, 7, 1_000)
      const within = sorted.filter((entry) => hasEntry(interval, entry))
      assert.deepEqual(blocks.read(interval, limit, reverse), (reverse ? within.toReversed() : within).slice(0, limit))
    }
    assert.deepEqual(stored().flatMap(decodeBlock), sorted)
    for (const { first, rest } of stored())
      assert.ok(rest.length <= maxValueBytes && first.length + rest.length <= 2_000, `${first.length} + ${rest.length}`)
  }
}

test('posting blocks agree with a sorted set', async () => {
  await checkCases({ word: 'indexes/posting-blocks', count: 20 }, async (dice) => runModel(dice))
})

const entryAt = (list: string, n: number): string => `${list}:${`${n}`.padStart(5, '0')}/record`
const upTo = (count: number): number[] => Array.from({ length: count }, (_, n) => n)

function assertFill(stored: readonly Block[], least: number): void {
  const fill = stored.reduce((sum, { rest }) => sum + rest.length, 0) / (stored.length * POSTING_BLOCK_BYTES)
  assert.ok(fill >= least, `${stored.length} blocks are filled to ${fill}`)
}

test('appends to posting lists fill their blocks', () => {
  const { setEach, stored } = openBlocks()
  for (const n of upTo(1_500)) setEach([entryAt('a', n), entryAt('b', n), entryAt('c', n)], true)
  assertFill(stored(), 0.9)
})

test('descending inserts behind a full block share their blocks', () => {
  const { setEach, stored } = openBlocks()
  const add = (n: number): void => setEach([entryAt('a', n)], true)
  for (let n = 0; stored().length < 2; n++) add(n)
  setEach([stored()[1]?.first ?? assert.fail()], false)
  for (const n of upTo(1_000)) add(9_999 - n)
  assertFill(stored(), 0.4)
})

test('deletions in either order leave no trail of near-empty blocks', () => {
  const entries = upTo(3_000).map((n) => entryAt('a', n))
  const doomed = entries.filter((_, n) => n % 20 !== 0)
  for (const ordered of [doomed, doomed.toReversed()]) {
    const { setEach, stored } = openBlocks()
    setEach(entries, true)
    setEach(ordered, false)
    assertFill(stored(), 0.25)
    setEach(entries, false)
    assert.deepEqual(stored(), [])
  }
})
