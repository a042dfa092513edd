/** The changes that restore an available space, against a map that keeps the last record of each value. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { compareBytes, EMPTY, latin1, text, utf8 } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { AVAILABLE_WATCH_RESPONSE, VALUE_TYPE, type AvailableChange, type Change } from '../../protocol/wire/index.ts'
import { encodeEntryKey } from '../../replication/crdt/index.ts'
import { eachChange, findLastRecords, type ReadRecords } from './merge-changes.ts'

const ACTOR = 7n
const SAVED = fc.record({
  type: fc.constantFrom('register', 'counter', 'set'),
  name: fc.constantFrom('a', 'b'),
  element: fc.constantFrom('x', 'y'),
  amount: fc.integer({ min: 1, max: 99 }),
  removed: fc.constantFrom(false, false, false, true),
})
type Saved = typeof SAVED extends fc.Arbitrary<infer Value> ? Value : never

const entryKeyOf = ({ type, name, element }: Saved): Uint8Array =>
  encodeEntryKey({ type, name: utf8(name), map: EMPTY }, type === 'set' ? utf8(element) : undefined)
const byKey = (a: Saved, b: Saved): number => compareBytes(entryKeyOf(a), entryKeyOf(b))

function savedChange({ type, name, element, amount, removed }: Saved): AvailableChange {
  return {
    type: VALUE_TYPE[type],
    name: utf8(name),
    map: EMPTY,
    element: type === 'set' ? utf8(element) : EMPTY,
    removed,
    leftMs: 0,
    values: type === 'register' ? [{ value: utf8(`${amount}`), timeMs: 1 }] : [],
    sum: type === 'counter' ? BigInt(amount) : 0n,
    endingSum: 0n,
  }
}

function readerOf(saved: readonly Saved[], valuesPerRecord: number): ReadRecords {
  return async (consume) => {
    for (let at = 0; at < saved.length; at += valuesPerRecord) {
      const changes = saved.slice(at, at + valuesPerRecord).map(savedChange)
      await consume(AVAILABLE_WATCH_RESPONSE.encode({ changes, token: EMPTY, reset: false }))
    }
  }
}

function shown({ cell, effect }: Change): readonly [entryKey: string, content: string] {
  if (effect.type === 'remove') return [latin1(cell), 'removed']
  return [latin1(cell), effect.type === 'add' ? `${effect.amount}` : text(effect.bytes)]
}

test('each value is restored once, from its last record, wherever its repeats are', async () => {
  const seen = { repeatsOfHighest: 0, repeatsOfLower: 0, removals: 0 }
  const backups = fc.array(SAVED, { maxLength: 12 })
  const property = fc.asyncProperty(backups, fc.integer({ min: 1, max: 4 }), async (saved, valuesPerRecord) => {
    const model = new Map<string, string>()
    for (const [at, value] of saved.entries()) {
      const key = latin1(entryKeyOf(value))
      const isRepeat = model.delete(key)
      if (!value.removed) model.set(key, value.type === 'set' ? '' : `${value.amount}`)
      if (!isRepeat) continue
      const isHighest = saved.slice(0, at).every((earlier) => byKey(earlier, value) <= 0)
      seen[isHighest ? 'repeatsOfHighest' : 'repeatsOfLower']++
      if (value.removed) seen.removals++
    }

    const read = readerOf(saved, valuesPerRecord)
    const changes: Change[] = []
    const options = { last: await findLastRecords(read), actor: ACTOR, marker: 'restoring' }
    const closing = await eachChange(read, options, (change) => void changes.push(change))
    assert.deepEqual(changes.slice(1).map(shown), [...model])
    for (const [at, { dot }] of [...changes, closing].entries()) assert.deepEqual(dot, { run: ACTOR, number: at + 1 })
    const marker = changes[0] ?? assert.fail()
    assert.deepEqual([shown(closing), closing.replaces], [[latin1(marker.cell), 'removed'], [marker.dot]])
  })
  await fc.assert(property, { seed: SEED, numRuns: 200 })
  assert.ok(
    Object.values(seen).every((count) => count > 0),
    JSON.stringify(seen),
  )
})

test('a backup without repeats needs no memory for its keys', async () => {
  const distinct = fc.uniqueArray(SAVED, { minLength: 2, maxLength: 6, selector: (value) => latin1(entryKeyOf(value)) })
  const property = fc.asyncProperty(distinct, async (saved) => {
    assert.equal((await findLastRecords(readerOf(saved.toSorted(byKey), 2))).size, 0)
  })
  await fc.assert(property, { seed: SEED, numRuns: 20 })
})
