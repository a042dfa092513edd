/** The event history decoder validates everything, because events come from files and peers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeHistoryEvent, encodeHistoryEvent, numbersIn, rangesOf, type HistoryEvent } from './history-event.ts'

const about = { by: 'S1', run: 'a.1', number: 3, atMs: 1_767_225_600_000 } as const
const EVENTS: readonly HistoryEvent[] = [
  { ...about, type: 'started' },
  { ...about, type: 'started', aliveMs: 1, wasStopped: true },
  { ...about, type: 'stopping' },
  { ...about, type: 'leads', term: 4, spaces: '1-3,7' },
  { ...about, type: 'ends', term: 4, spaces: '1', sinceMs: 5 },
  { ...about, type: 'stalled', term: 4, spaces: '1', sinceMs: 5, why: 'quota' },
  { ...about, type: 'follows', term: 4, spaces: '1', server: 'S3' },
  { ...about, type: 'away', server: 'S2', sinceMs: 5 },
  { ...about, type: 'cut', part: 'users.7', from: 'users.1', why: 'size' },
]

test('an event round-trips, and unknown fields are dropped', () => {
  for (const event of EVENTS) {
    assert.deepEqual(decodeHistoryEvent(encodeHistoryEvent(event)), event)
    assert.deepEqual(decodeHistoryEvent(JSON.stringify({ ...event, more: 1 })), event)
  }
})

test('corrupt events and unknown event types are skipped', () => {
  const leads = EVENTS.find(({ type }) => type === 'leads')
  for (const change of [{ type: 'sings' }, { term: -1 }, { term: '4' }, { spaces: '1;2' }, { spaces: 3 }, { by: 7 }])
    assert.equal(decodeHistoryEvent(JSON.stringify({ ...leads, ...change })), undefined, JSON.stringify(change))
  for (const text of ['', 'null', '[]', '{', '"leads"', '{"type":"__proto__"}', ' '.repeat(70_000)])
    assert.equal(decodeHistoryEvent(text), undefined)
})

test('space numbers are encoded as ranges, however many there are', () => {
  const cases: readonly (readonly [string, readonly number[]])[] = [
    ['1', [1]],
    ['1-3,7', [7, 2, 1, 3, 3]],
    ['1-1000', Array.from({ length: 1_000 }, (_, i) => i + 1)],
  ]
  for (const [text, numbers] of cases) {
    assert.equal(rangesOf(numbers), text)
    assert.deepEqual(
      numbersIn(text),
      [...new Set(numbers)].toSorted((one, other) => one - other),
    )
  }
  assert.ok(numbersIn('1-9999999999').length <= 100_000)
})
