import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import {
  interleaved,
  isSerializable,
  checkSequential as checkAs,
  checkEvents,
  type Micro,
  names,
  REGISTER,
  type TestTransaction,
} from './transactions.testkit.ts'

/** `wx1 ry2 rz_`: writes 1 to x, reads 2 of y, and nothing of z. */
const txn = (text: string): Micro[] =>
  text.split(' ').map(([f = '', key = '', value = '']) => [f, key, value === '_' ? null : Number(value)])
const told = (text: string, end: 'ok' | 'fail' | 'info'): TestTransaction => ({ body: txn(text), end })
const anomalies = (linearizableKeys: boolean, ...all: readonly (string | TestTransaction)[]): readonly string[] =>
  names(
    checkAs(
      { model: 'rw-register', linearizableKeys },
      ...all.map((one) => (typeof one === 'string' ? txn(one) : one)),
    ),
  )

test('a serial history shows no anomaly', () => {
  for (const linearizable of [false, true]) {
    assert.deepEqual(anomalies(linearizable, 'wx1 ry_', 'rx1 wx2 rx2 wy1', 'rx2 ry1'), [])
    assert.deepEqual(anomalies(linearizable, told('wx1', 'info'), 'rx_', 'rx1', told('wx3', 'fail'), 'rx1 wx2'), [])
  }
})

test('each anomaly is found and named, and no other one', () => {
  const found = (...all: readonly (string | TestTransaction)[]): readonly string[] => anomalies(false, ...all)
  assert.deepEqual(found(told('wx1', 'fail'), 'rx1'), ['G1a'])
  assert.deepEqual(found('rx1'), ['garbage-read'])
  assert.deepEqual(found('wx1 wx2', 'rx1'), ['G1b'])
  assert.deepEqual(found('wx1 ry1', 'wy1 rx1'), ['G1c'])
  assert.deepEqual(found('rx1 wx2', 'rx2 wx1'), ['cyclic-versions', 'G1c'])
  // Lost update: both read the same version, and both wrote.
  assert.deepEqual(found('rx_ wx1', 'rx_ wx2'), ['lost-update'])
  // Read skew: it saw the new version of x, and no version of y.
  assert.deepEqual(found('wx1 wy1', 'rx1 ry_'), ['G-single'])
  assert.deepEqual(found('rx_ wy1', 'ry_ wx1'), ['G2'])
  assert.deepEqual(found('wx1 rx2', 'wx2'), ['internal'])
  assert.deepEqual(found('rx_ rx1', 'wx1'), ['internal'])
  assert.deepEqual(found('rx1 wx1'), ['internal'])
  // The transaction that found y empty and wrote 3 came before the one that wrote 1, and so before the one that wrote
  // x.
  assert.deepEqual(found('wy1 wx2', 'rx2 ry3', 'ry_ wy3'), ['G-single'])
})

test('many unread writes do not hide a fractured read', () => {
  const lost = Array.from({ length: 100 }, (_, i): TestTransaction => ({ body: [['w', 'x', 100 + i]], end: 'info' }))
  assert.deepEqual(anomalies(false, ...lost, 'wx2 wy1', 'ry1 rx_', 'rx_'), ['G-single'])
  // The same is found if a value had been read before the lost ones were written.
  assert.deepEqual(anomalies(false, 'rx_ wx1', ...lost, 'wx2 wy1', 'ry1 rx1', 'rx1'), ['G-single'])
  // A transaction that reads a key and writes it must not be ordered before itself.
  assert.deepEqual(anomalies(false, ...lost, 'ry1 rx_ wx2', 'wy1'), [])
})

test('a key with a duplicate value is skipped, and the rest is checked', () => {
  const verdict = (...all: readonly (string | TestTransaction)[]) =>
    checkAs({ model: 'rw-register' }, ...all.map((one) => (typeof one === 'string' ? txn(one) : one)))
  const retried = verdict(told('wx1', 'fail'), 'wx1', 'rx1')
  assert.deepEqual(
    [retried.verdict, ...retried.explanation],
    ['unknown', '1 is written to "x" twice, in lines 1 and 3: a read does not tell which write it saw'],
  )
  assert.deepEqual(names(verdict('wx1', 'wx1', told('wy2', 'fail'), 'rx1 ry2')), ['G1a'])
})

test('if keys are linearizable, real time orders their versions', () => {
  const both = (...all: readonly string[]): readonly (readonly string[])[] => [
    anomalies(false, ...all),
    anomalies(true, ...all),
  ]
  // An overwritten value is read again, or a written key is read as empty.
  assert.deepEqual(both('wx1', 'wx2', 'rx1'), [[], ['cyclic-versions']])
  assert.deepEqual(both('wx1', 'rx_'), [[], ['cyclic-versions']])
  // Fractured read: it saw the second write of x, but not the write of y that belongs to it.
  assert.deepEqual(both('wx1 wy1', 'wx2 wy2', 'rx2 ry1'), [[], ['cyclic-versions']])
  // G0 (dirty write): two transactions ran at once, and x kept the second one's value, but y the first one's.
  const [a, b, last] = [txn('wx1 wy1'), txn('wx2 wy2'), txn('rx2 ry1')]
  const events = [a, b].flatMap((one, process) => ({ one, process, isEnd: false }))
  const ends = events.map((event) => ({ ...event, isEnd: true }))
  const seen = [false, true].map((isEnd) => ({ one: last, process: 2, isEnd }))
  const atOnce = checkEvents({ model: 'rw-register', linearizableKeys: true }, [...events, ...ends, ...seen])
  assert.deepEqual([names(atOnce), atOnce.violates], [['G0'], 'read-uncommitted'])
})

test('no serial order explains a random history whose verdict is no', () => {
  const tally = { found: 0, missed: 0, right: 0 }
  fc.assert(
    fc.property(interleaved(REGISTER), (events) => {
      for (const linearizableKeys of [false, true]) {
        const { verdict } = checkEvents({ model: 'rw-register', linearizableKeys }, events)
        const isRight = isSerializable(REGISTER, events, linearizableKeys)
        if (isRight) assert.notEqual(verdict, 'no')
        tally[isRight ? 'right' : verdict === 'no' ? 'found' : 'missed']++
      }
    }),
    { numRuns: 600, seed: 1 },
  )
  assert.ok(tally.right > 300 && tally.found > 3 * tally.missed, JSON.stringify(tally))
})

test('strict serializability orders versions by real time, and such anomalies violate no weaker level', () => {
  const strict = (...all: readonly string[]) => checkAs({ model: 'rw-register', strict: true }, ...all.map(txn))
  const stale = strict('wx1', 'wx2', 'rx1')
  assert.deepEqual([names(stale), stale.violates], [['cyclic-versions-realtime'], 'strict-serializable'])
  assert.deepEqual(stale.lines, [1, 3, 5])
  assert.deepEqual(names(strict('wx1', 'rx_')), ['G-single-realtime'])
  assert.deepEqual(names(strict('wx1', 'wx2', 'rx2')), [])
  const tally = { found: 0, late: 0, missed: 0, right: 0 }
  fc.assert(
    fc.property(interleaved(REGISTER), (events) => {
      const { verdict, violates } = checkEvents({ model: 'rw-register', strict: true }, events)
      const isRight = isSerializable(REGISTER, events, true)
      if (isRight) assert.notEqual(verdict, 'no')
      else if (verdict === 'no' && isSerializable(REGISTER, events, false)) {
        assert.equal(violates, 'strict-serializable')
        tally.late++
      }
      tally[isRight ? 'right' : verdict === 'no' ? 'found' : 'missed']++
    }),
    { numRuns: 600, seed: 1 },
  )
  assert.ok(tally.right > 150 && tally.late > 10 && tally.found > 3 * tally.missed, JSON.stringify(tally))
})
