/** Which writes a client refuses because of the indexes that it has declared. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { failure, SkeinError, utf8 } from '../../../platform/base/index.ts'
import { entriesOfEncoded, entriesOfRecord, layoutOfIndex } from '../../../protocol/wire/index.ts'
import { codecs } from '../../base/codec.ts'
import { asMisleading, DeclaredIndexes, type Declared } from './record-checks.ts'

type Row = Record<string, unknown>

const VALUES = {
  name: [undefined, null, 'ann', 'Ann', 'bob', 0, { first: 'ann' }],
  tags: [undefined, [], ['x', 'y'], ['y', 'x', 'x'], ['x']],
  other: [undefined, 1, 2],
}
const INDEXES = [
  ['a/', 'name'],
  ['a/', '[lower]name'],
  ['a/', 'name[default="ann"]'],
  ['a/', 'tags[]'],
  ['b/', 'name'],
].map(([prefix = '', ...fields]): Declared => {
  const definition = { prefix: utf8(prefix), fields }
  return { definition, layout: layoutOfIndex(definition) }
})

const drawRow = (dice: Dice): Row =>
  Object.fromEntries(Object.entries(VALUES).map(([name, values]) => [name, dice.pick(...values)]))

/** A stored record, and what a schema reads: it may change any field, or strip it. */
function drawRecord(dice: Dice) {
  const stored = drawRow(dice)
  const output = { ...stored, ...Object.fromEntries(dice.subset(Object.entries(drawRow(dice)))) }
  const schema = { '~standard': { version: 1, vendor: 'test', validate: () => ({ value: output }) } } as const
  const read = { ...stored, ...(JSON.parse(JSON.stringify(output)) as Row) }
  const key = dice.pick('a/1', 'b/1', 'c/1')
  const entriesOf = ({ layout }: Declared, row: Row): readonly string[] =>
    withoutMarkers(entriesOfRecord(layout, key, row))
  const isMisleadingIn = (index: Declared): boolean => entriesOf(index, stored).join() !== entriesOf(index, read).join()
  const kv = { key: utf8(key), value: utf8(JSON.stringify(stored)) }
  const isOddIn = ({ layout }: Declared): boolean =>
    key.startsWith(layout.prefix) && layout.paths[0]?.name === 'name' && stored['name'] instanceof Object
  return {
    kv,
    codec: codecs.json(schema),
    isMisleadingIn,
    isOddIn,
    readEntriesOf: (index: Declared) => entriesOf(index, read),
  }
}

const withoutMarkers = (entries: readonly string[]): readonly string[] =>
  entries.filter((entry) => entry >= '\x01').toSorted()

async function checkWrites(dice: Dice, reach: Reach): Promise<void> {
  const declared = new DeclaredIndexes(() => assert.fail('these are few'))
  /** Whether each declared index is known to fail on an odd record. */
  const known = new Map<Declared, boolean>()
  for (let step = 0; step < 30; step++) {
    const index = dice.pick(...INDEXES)
    const event = dice.pick('declared', 'total', 'not total', 'index-unavailable', 'index-unavailable', 'timed-out')
    if (event === 'declared') {
      declared.add(index)
      known.set(index, known.get(index) ?? false)
    } else if (event === 'total' || event === 'not total') {
      await declared.observe(index, Promise.resolve({ isTotal: event === 'total' }))
      known.set(index, event === 'not total')
    } else {
      await assert.rejects(declared.observe(index, Promise.reject(new SkeinError(failure(event, 'no result')))))
      if (event === 'index-unavailable') known.delete(index)
    }

    const { kv, codec, isMisleadingIn, isOddIn } = drawRecord(dice)
    const hasSchema = dice.chance(0.6)
    const [code] = [...known].flatMap(([one, mayFail]) =>
      mayFail && isOddIn(one) ? 'invalid-request' : hasSchema && isMisleadingIn(one) ? 'codec-failed' : [],
    )
    reach(code ?? 'accepted')
    const write = (): void => declared.checkWrite(hasSchema ? codec : codecs.json(), kv.key, kv.value)
    if (code === undefined) write()
    else assert.throws(write, { code })
  }
}

test('a write is refused only if a declared index would fail on it, or see it differently from the schema', async () => {
  await checkCases(
    { word: 'record-checks', count: 50, reaches: ['accepted', 'invalid-request', 'codec-failed'] },
    checkWrites,
  )
})

test('a misleading record comes with the entries that the output of its schema would have', async () => {
  await checkCases({ word: 'record-checks', count: 500, reaches: ['misleading'] }, (dice, reach) => {
    const { kv, codec, isMisleadingIn, readEntriesOf } = drawRecord(dice)
    for (const index of INDEXES) {
      const found = asMisleading(index.layout, codec, kv)
      assert.equal(found !== undefined, isMisleadingIn(index))
      if (found === undefined) continue
      reach('misleading')
      assert.deepEqual(withoutMarkers(entriesOfEncoded(found.output)), readEntriesOf(index))
    }
  })
})
