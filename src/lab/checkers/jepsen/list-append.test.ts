import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { HistoryVerdict } from './check.ts'
import {
  interleaved,
  isSerializable,
  checkSequential as checkAs,
  checkEvents,
  LIST,
  type Micro,
  names,
  type TestTransaction,
} from './transactions.testkit.ts'

const verdictOf = (...transactions: readonly (readonly Micro[] | TestTransaction)[]): HistoryVerdict =>
  checkAs({ model: 'append' }, ...transactions)

test('a serial history shows no anomaly', () => {
  const verdict = verdictOf(
    [['append', 'x', 1]],
    [
      ['r', 'x', [1]],
      ['append', 'x', 2],
      ['r', 'x', [1, 2]],
    ],
    [
      ['r', 'x', [1, 2]],
      ['r', 'y', null],
      ['append', 'y', 1],
    ],
  )
  assert.deepEqual([verdict.verdict, names(verdict)], ['yes', []])
})

test('if no transaction depends on another one, the verdict is unknown', () => {
  const apart = verdictOf([['append', 'x', 1]], [['append', 'y', 1]], [['r', 'z', null]])
  assert.deepEqual([apart.verdict, apart.explanation.length], ['unknown', 1])
  assert.equal(verdictOf([['append', 'x', 1]], [['r', 'x', null]]).verdict, 'yes')
})

test('each anomaly is found and named, and no other one', () => {
  // G0 (Adya 1999, dirty write): each wrote after the other.
  assert.deepEqual(
    names(
      verdictOf(
        [
          ['append', 'x', 1],
          ['append', 'y', 1],
        ],
        [
          ['append', 'x', 2],
          ['append', 'y', 2],
        ],
        [
          ['r', 'x', [1, 2]],
          ['r', 'y', [2, 1]],
        ],
      ),
    ).filter((name) => name === 'G0'),
    ['G0'],
  )
  // G1a: a failed transaction's append was read.
  assert.deepEqual(names(verdictOf({ body: [['append', 'x', 1]], end: 'fail' }, [['r', 'x', [1]]])), ['G1a'])
  // G1b: a state in the middle of a transaction was read.
  assert.deepEqual(
    names(
      verdictOf(
        [
          ['append', 'x', 1],
          ['append', 'x', 2],
        ],
        [['r', 'x', [1]]],
        [['r', 'x', [1, 2]]],
      ),
    ),
    ['G1b', 'G-single'],
  )
  // G1c: each read what the other wrote.
  assert.deepEqual(
    names(
      verdictOf(
        [
          ['append', 'x', 1],
          ['r', 'y', [1]],
        ],
        [
          ['append', 'y', 1],
          ['r', 'x', [1]],
        ],
      ),
    ),
    ['G1c'],
  )
  // Read skew: it saw the new version of x, and the old one of y.
  assert.deepEqual(
    names(
      verdictOf(
        [
          ['append', 'x', 1],
          ['append', 'y', 1],
        ],
        [
          ['r', 'x', [1]],
          ['r', 'y', null],
        ],
        [['r', 'y', [1]]],
      ),
    ),
    ['G-single'],
  )
  // Lost update: both read nothing, both appended.
  assert.deepEqual(
    names(
      verdictOf(
        [
          ['r', 'x', null],
          ['append', 'x', 1],
        ],
        [
          ['r', 'x', null],
          ['append', 'x', 2],
        ],
        [['r', 'x', [1, 2]]],
      ),
    ),
    ['lost-update'],
  )
  // Write skew: two anti-dependencies.
  assert.deepEqual(
    names(
      verdictOf(
        [
          ['r', 'x', null],
          ['append', 'y', 1],
        ],
        [
          ['r', 'y', null],
          ['append', 'x', 1],
        ],
        [
          ['r', 'x', [1]],
          ['r', 'y', [1]],
        ],
      ),
    ),
    ['G2'],
  )
  // The second step does not see the append of the first one.
  assert.ok(
    names(
      verdictOf([
        ['append', 'x', 1],
        ['r', 'x', null],
      ]),
    ).includes('internal'),
  )
  assert.ok(
    names(
      verdictOf(
        [
          ['r', 'x', null],
          ['r', 'x', [1]],
        ],
        [['append', 'x', 1]],
      ),
    ).includes('internal'),
  )
  assert.deepEqual(
    names(verdictOf([['append', 'x', 1]], [['append', 'x', 2]], [['r', 'x', [1, 2]]], [['r', 'x', [2]]])),
    ['incompatible-order'],
  )
  // A failed append was retried, so a read of it is ambiguous.
  const again = verdictOf({ body: [['append', 'x', 1]], end: 'fail' }, [['append', 'x', 1]], [['r', 'x', [1]]])
  assert.deepEqual([again.verdict, names(again)], ['unknown', []])
  assert.match(again.explanation[0] ?? '', /^1 is written to "x" twice, in lines 1 and 3/)
  assert.ok(names(verdictOf([['append', 'x', 1]], [['r', 'x', [1, 1]]])).includes('duplicate-elements'))
})

test('an indeterminate transaction counts as committed only if its append was read', () => {
  assert.deepEqual(
    verdictOf({ body: [['append', 'x', 1]], end: 'info' }, [['r', 'x', [1]]], [['r', 'x', null]]).verdict,
    'yes',
  )
  const skew = verdictOf(
    {
      body: [
        ['append', 'x', 1],
        ['append', 'y', 1],
      ],
      end: 'info',
    },
    [
      ['r', 'x', [1]],
      ['r', 'y', null],
    ],
    [['r', 'y', [1]]],
  )
  assert.deepEqual(names(skew), ['G-single'])
  assert.match(skew.explanation[0] ?? '', /G-single \(rules out consistent-view\): line \d/)
})

test('unread appends are ordered after all others, and after transactions that missed them', () => {
  const writer: readonly Micro[] = [
    ['append', 'x', 1],
    ['append', 'y', 1],
  ]
  const half: readonly Micro[] = [
    ['r', 'x', [1]],
    ['r', 'y', null],
  ]
  for (const end of ['ok', 'info'] as const)
    assert.deepEqual(names(verdictOf({ body: writer, end }, half)), ['G-single'])
  assert.equal(verdictOf({ body: writer, end: 'info' }, [['r', 'y', null]]).verdict, 'yes')
  const crossed: readonly Micro[] = [
    ['append', 'y', 2],
    ['append', 'x', 2],
  ]
  assert.deepEqual(names(verdictOf(writer, crossed, [['r', 'x', [1]]], [['r', 'y', [2]]])), ['G0', 'G-single'])
})

test('many unread appends do not hide a fractured read', () => {
  const lost: readonly TestTransaction[] = Array.from({ length: 100 }, (_, i) => ({
    body: [['append', 'x', i]],
    end: 'info',
  }))
  const writer: readonly Micro[] = [
    ['append', 'x', 999],
    ['append', 'y', 1],
  ]
  const half: readonly Micro[] = [
    ['r', 'y', [1]],
    ['r', 'x', null],
  ]
  const verdict = verdictOf(...lost, writer, half, [['r', 'x', null]])
  assert.deepEqual([names(verdict), verdict.lines.toSorted((a, b) => a - b)], [['G-single'], [201, 203]])
  // A transaction that reads a list and appends to it must not be ordered before itself.
  assert.equal(verdictOf(...lost, [...half, ['append', 'x', 999]], [['append', 'y', 1]]).verdict, 'yes')
})

test('verdicts on random histories match brute-force serializability', () => {
  const tally = { yes: 0, no: 0 }
  fc.assert(
    fc.property(interleaved(LIST), (events) => {
      const expected = isSerializable(LIST, events, false) ? 'yes' : 'no'
      const { verdict } = checkEvents({ model: 'append' }, events)
      assert.equal(verdict === 'unknown' ? 'yes' : verdict, expected)
      tally[expected]++
    }),
    { numRuns: 1_000, seed: 1 },
  )
  assert.ok(tally.yes > 200 && tally.no > 200, `one-sided: ${JSON.stringify(tally)}`)
})

test('verdicts on random histories match brute-force strict serializability', () => {
  const tally = { yes: 0, no: 0, late: 0 }
  fc.assert(
    fc.property(interleaved(LIST), (events) => {
      const expected = isSerializable(LIST, events, true) ? 'yes' : 'no'
      const { verdict, violates } = checkEvents({ model: 'append', strict: true }, events)
      assert.equal(verdict === 'unknown' ? 'yes' : verdict, expected)
      tally[violates === 'strict-serializable' ? 'late' : expected]++
    }),
    { numRuns: 1_000, seed: 1 },
  )
  assert.ok(tally.yes > 200 && tally.no > 200, `one-sided: ${JSON.stringify(tally)}`)
  const strict = (...all: readonly (readonly Micro[])[]): readonly string[] =>
    names(checkAs({ model: 'append', strict: true }, ...all))
  const [write, miss]: readonly (readonly Micro[])[] = [[['append', 'x', 1]], [['r', 'x', null]]]
  assert.ok(write !== undefined && miss !== undefined)
  assert.deepEqual([strict(write, miss), names(verdictOf(write, miss))], [['G-single-realtime'], []])
  assert.deepEqual(strict([['append', 'x', 1]], [['append', 'x', 2]], [['r', 'x', [2, 1]]]), ['G0-realtime'])
  assert.deepEqual(strict([['r', 'x', [1]]], write), ['G1c-realtime'])
})

test('a verdict of no is sound even if the last versions are unread', () => {
  const tally = { found: 0, missed: 0, right: 0 }
  fc.assert(
    fc.property(interleaved(LIST), (events) => {
      const unread = events.slice(0, -2)
      const { verdict } = checkEvents({ model: 'append' }, unread)
      if (isSerializable(LIST, unread, false)) {
        assert.notEqual(verdict, 'no')
        tally.right++
      } else tally[verdict === 'no' ? 'found' : 'missed']++
    }),
    { numRuns: 1_000, seed: 1 },
  )
  assert.ok(tally.right > 200 && tally.found > 100 && tally.missed < tally.found / 4, JSON.stringify(tally))
})
