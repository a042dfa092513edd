import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { ABSENT, register, type RegisterAnswer, type RegisterCall } from './model.ts'
import { linearizeRegister } from './linearizability.ts'
import { searchLinearization, type Timed } from './search.ts'
import { checkZones } from './zones.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'

type Operation = Timed<RegisterCall, RegisterAnswer>

/** Brute-force linearizability: tries every order that respects real time. */
function isExplained(operations: readonly Operation[]): boolean {
  const place = (left: readonly Operation[], state: string): boolean =>
    left.every(({ answer }) => answer === undefined) ||
    left.some((next) => {
      if (left.some((other) => other !== next && other.completed < next.invoked)) return false
      const { call, answer } = next
      const swaps = call.type === 'cas' && call.expected === state
      if (answer?.type === 'read' && answer.value !== state) return false
      if (answer?.type === 'cas' && answer.swapped !== swaps) return false
      if (answer?.type === 'delete' && answer.deleted !== undefined && answer.deleted !== (state !== ABSENT))
        return false
      const after = call.type === 'write' || swaps ? call.value : call.type === 'delete' ? ABSENT : state
      return place(
        left.filter((other) => other !== next),
        after,
      )
    })
  return place(operations, ABSENT)
}

/** If `isUnique`, every write has a value of its own. */
function histories(isUnique: boolean): fc.Arbitrary<readonly Operation[]> {
  const drawn = fc.record({
    type: fc.constantFrom('read' as const, 'read' as const, 'write' as const, 'cas' as const, 'delete' as const),
    /** The value read or expected: 0 is the empty register, and n the value n - 1. */
    seen: fc.nat(5),
    value: fc.nat(2),
    isSuccess: fc.boolean(),
    knows: fc.integer({ min: 0, max: 4 }),
    start: fc.nat(16),
    length: fc.integer({ min: 1, max: 8 }),
  })
  return fc.array(drawn, { minLength: 1, maxLength: 7 }).map((all) =>
    all.map((one, i): Operation => {
      const seen = one.seen === 0 ? ABSENT : String(one.seen - 1)
      const value = String(isUnique ? i : one.value)
      const [call, answer] = (
        {
          read: [{ type: 'read' }, { type: 'read', value: seen }],
          write: [{ type: 'write', value }, { type: 'write' }],
          cas: [
            { type: 'cas', expected: seen, value },
            { type: 'cas', swapped: one.isSuccess },
          ],
          delete: [{ type: 'delete' }, { type: 'delete', deleted: one.knows === 1 ? undefined : one.isSuccess }],
        } as const
      )[one.type]
      const invoked = one.start + i / 100
      if (one.knows === 0) return { call, answer: undefined, invoked, completed: Number.POSITIVE_INFINITY }
      return { call, answer, invoked, completed: invoked + one.length + 0.005 }
    }),
  )
}

for (const isUnique of [true, false]) {
  test(`random small histories whose writes are ${isUnique ? '' : 'not '}unique: zones and searches say what the definition says`, () => {
    const tally = { yes: 0, no: 0, zoned: 0 }
    fc.assert(
      fc.property(histories(isUnique), (operations) => {
        const expected = isExplained(operations) ? 'yes' : 'no'
        tally[expected]++
        assert.equal(searchLinearization(operations, register(ABSENT)).verdict, expected)
        const zoned = checkZones(operations, ABSENT)
        if (zoned.verdict !== 'open') {
          tally.zoned++
          assert.equal(zoned.verdict, expected)
        }
        const found = linearizeRegister(operations, ABSENT)
        assert.equal(found.verdict, expected)
        if (found.verdict !== 'no') return
        // The witness must be non-linearizable even with all other operations indeterminate.
        const others = operations.filter((one) => !found.witness.includes(one) && one.call.type !== 'read')
        const forgotten = others.map(({ call, invoked }) => ({ call, invoked, answer: undefined, completed: Infinity }))
        assert.ok(!isExplained([...found.witness, ...forgotten]))
      }),
      { seed: SEED, numRuns: 3_000 },
    )
    assert.ok(tally.yes > 300 && tally.no > 300 && tally.zoned > 300, `one-sided: ${JSON.stringify(tally)}`)
  })
}

test('a search beyond its limits returns unknown and names the limit', () => {
  // Twenty concurrent writes, then two reads of different values: not linearizable.
  const write = (i: number): Operation => ({
    call: { type: 'write', value: String(i % 9) },
    answer: { type: 'write' },
    invoked: i,
    completed: 100 + i,
  })
  const read = (value: string, at: number): Operation => ({
    call: { type: 'read' },
    answer: { type: 'read', value },
    invoked: at,
    completed: at + 1,
  })
  const history = [...Array.from({ length: 20 }, (_, i) => write(i)), read('1', 200), read('2', 202)]
  const bySteps = searchLinearization(history, register(ABSENT), { maxSteps: 1_000 })
  assert.ok(bySteps.verdict === 'unknown' && bySteps.why.includes('1000 steps'))
  const byMemory = searchLinearization(history, register(ABSENT), { maxMemoryBytes: 20_000 })
  assert.ok(byMemory.verdict === 'unknown' && byMemory.why.includes('1 MiB'))
})
