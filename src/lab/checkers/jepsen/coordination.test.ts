/** Tests the checkers of recorded locks, elections, leases and watches with valid and invalid histories. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkHistory, type CheckHistoryOptions, type HistoryVerdict } from './check.ts'
import { type ModelName } from './validate-responses.ts'

/** One event of a test history, written as a line of JSON. */
type Event = readonly [process: string, type: string, f: string, key: unknown, value: unknown, time?: number]

function verdictOf(
  model: ModelName,
  events: readonly Event[],
  more: Partial<CheckHistoryOptions> = {},
): HistoryVerdict {
  const text = events.map(
    ([process, type, f, key, value, time]) =>
      `${JSON.stringify({ process, type, f, ...(key !== null && { key }), value, ...(time !== undefined && { time }) })}\n`,
  )
  const checked = checkHistory(text, { format: 'skein', model, ...more })
  assert.ok(checked.ok, checked.ok ? '' : checked.error.message)
  return checked.value
}

/** The two events of an operation that no other one overlaps. */
const done = (process: string, f: string, asked: unknown, said: unknown, key: unknown = null): readonly Event[] => [
  [process, 'invoke', f, key, asked],
  [process, 'ok', f, key, said],
]

function found(verdict: HistoryVerdict): readonly [HistoryVerdict['verdict'], readonly number[], ...string[]] {
  return [verdict.verdict, verdict.lines, ...verdict.explanation]
}

test('locks with fencing tokens are checked by token order', () => {
  const a = done('a', 'acquire', null, 3)
  const b = done('b', 'acquire', null, 5)
  const write = (process: string, token: number): readonly Event[] => done(process, 'write', token, null)
  assert.equal(verdictOf('lock', [...a, ...write('a', 3), ...b, ...write('b', 5)]).verdict, 'yes')
  // Process a was paused until it had lost the lock, and then its write was still accepted.
  assert.deepEqual(found(verdictOf('lock', [...a, ...b, ...write('b', 5), ...write('a', 3)])), [
    ...(['no', [5, 6, 7, 8]] as const),
    'lock-order: what the lock guards took token 3 after 5 (lines 5, 6, 7, 8)',
  ])
  const refused: Event[] = [
    ['a', 'invoke', 'write', null, 3],
    ['a', 'fail', 'write', null, 3],
  ]
  assert.equal(verdictOf('lock', [...a, ...b, ...write('b', 5), ...refused]).verdict, 'yes')
  assert.match(verdictOf('lock', [...b, ...a]).explanation[0] ?? '', /lock-order: the lock gave token 3 after 5/)
  assert.match(
    verdictOf('lock', [...a, ...done('b', 'acquire', null, 3)]).explanation[0] ?? '',
    /a and b both had token 3/,
  )
  // A process that asks for a lock that it holds gets the same token again.
  assert.equal(verdictOf('lock', [...a, ...a, ...b]).verdict, 'yes')
  // The tokens of different locks are not compared.
  const other = done('a', 'acquire', null, 3, 'other')
  assert.deepEqual(
    [verdictOf('lock', [...b, ...other]).verdict, verdictOf('lock', [...b, ...other]).objects],
    ['yes', 2],
  )
})

test('locks without tokens are checked for mutual exclusion', () => {
  const acquire = (process: string): readonly Event[] => done(process, 'acquire', null, null)
  const release = (process: string): readonly Event[] => done(process, 'release', null, null)
  const turns = [...acquire('a'), ...release('a'), ...acquire('b'), ...release('b')]
  assert.equal(verdictOf('lock', turns).verdict, 'yes')
  assert.deepEqual(found(verdictOf('lock', [...acquire('a'), ...acquire('b'), ...release('a')])), [
    ...(['no', [1, 2, 3, 4]] as const),
    'lock-overlap: a and b both held the lock (lines 1, 2, 3, 4)',
  ])
  // A failed release leaves the lock held. An indeterminate one may have released it.
  const releaseAs = (end: string): readonly Event[] => [
    ['a', 'invoke', 'release', null, null],
    ['a', end, 'release', null, null],
  ]
  const after = (end: string): HistoryVerdict['verdict'] =>
    verdictOf('lock', [...acquire('a'), ...releaseAs(end), ...acquire('b'), ...release('a')]).verdict
  assert.deepEqual([after('fail'), after('info'), after('ok')], ['no', 'yes', 'yes'])
  // A process that never releases a lock holds it to the end. It may acquire it again.
  assert.deepEqual(found(verdictOf('lock', [...acquire('a'), ...acquire('b')])), [
    ...(['no', [1, 2, 3, 4]] as const),
    'lock-overlap: a and b both held the lock (lines 1, 2, 3, 4)',
  ])
  assert.equal(verdictOf('lock', [...acquire('a'), ...acquire('a'), ...release('a'), ...acquire('b')]).verdict, 'yes')
  const unended = ['a', 'invoke', 'release', null, null] as const
  assert.equal(verdictOf('lock', [...acquire('a'), unended, ...acquire('b')]).verdict, 'yes')
  assert.deepEqual(found(verdictOf('lock', release('a'))), ['unknown', [], 'no process ever held a lock'])
})

test('elections: a term has one leader, and terms come in order', () => {
  const won = (process: string, term: number): readonly Event[] => done(process, 'campaign', null, term)
  const told = done('c', 'observe', null, [1, 'a'])
  assert.equal(verdictOf('election', [...won('a', 1), ...told, ...won('b', 2)]).verdict, 'yes')
  assert.deepEqual(found(verdictOf('election', [...told, ...won('b', 1)])), [
    ...(['no', [1, 2, 3, 4]] as const),
    'one-leader: a and b both led in term 1 (lines 1, 2, 3, 4)',
  ])
  assert.match(
    verdictOf('election', [...won('a', 2), ...won('b', 1)]).explanation[0] ?? '',
    /term 1 was won after term 2/,
  )
  assert.equal(verdictOf('election', done('a', 'resign', null, null)).verdict, 'unknown')
})

test('leases: early expiry, late expiry and reappearance are found', () => {
  const lease = (
    ...asks: readonly (readonly [f: string, fromMs: number, toMs: number, said?: unknown, asked?: unknown])[]
  ) =>
    asks.flatMap(([f, fromMs, toMs, said = null, asked = null]): readonly Event[] => [
      ['a', 'invoke', f, 'l', asked, fromMs],
      ['a', 'ok', f, 'l', said, toMs],
    ])
  const grant = ['grant', 0, 10, null, 1_000] as const
  const look = (atMs: number, isThere: boolean) => ['look', atMs, atMs + 5, isThere] as const
  assert.equal(
    verdictOf('lease', lease(grant, look(500, true), ['renew', 900, 910], look(1_800, true), look(1_905, false)))
      .verdict,
    'yes',
  )
  assert.deepEqual(found(verdictOf('lease', lease(grant, look(900, false)))), [
    ...(['no', [1, 2, 3, 4]] as const),
    'lease-early: lease "l" of a, 1000 ms, expired 93 ms early: it was gone at 905 ms (lines 1, 2, 3, 4)',
  ])
  assert.equal(verdictOf('lease', lease(grant, ['revoke', 300, 310], look(900, false))).verdict, 'yes')
  const late = lease(grant, look(4_010, true))
  assert.equal(verdictOf('lease', late).verdict, 'yes')
  assert.match(
    verdictOf('lease', late, { lateMs: 2_000 }).explanation[0] ?? '',
    /lease-immortal: .* 3000 ms after its TTL/,
  )
  const revoked = lease(grant, ['revoke', 300, 310], look(400, true))
  assert.match(verdictOf('lease', revoked).explanation[0] ?? '', /was there after it was revoked \(lines 3, 4, 5, 6\)/)
  assert.equal(verdictOf('lease', lease(grant)).verdict, 'unknown')
  const ends = (end: string, ...events: readonly Event[]): readonly Event[] =>
    events.map(([process, type, f, key, value, time = 0]) => [process, type === 'ok' ? end : type, f, key, value, time])
  // A revocation that failed does not end the lease.
  const refused = ends('fail', ...lease(['revoke', 300, 310]))
  assert.match(
    verdictOf('lease', [...lease(grant), ...refused, ...lease(look(900, false))]).explanation[0] ?? '',
    /early/,
  )
  // An indeterminate renewal can take effect only while the lease may exist.
  const unknown = ends('info', ...lease(['renew', 300, 310]))
  const seenAt = (atMs: number): HistoryVerdict['verdict'] =>
    verdictOf('lease', [...lease(grant), ...unknown, ...lease(look(atMs, true))], { lateMs: 2_000 }).verdict
  assert.deepEqual([seenAt(6_010), seenAt(6_011)], ['yes', 'no'])
  // An indeterminate grant can take effect only until the lease is first seen.
  const granted = ends('info', ...lease(grant))
  assert.equal(verdictOf('lease', [...granted, ...lease(look(90_000, true))]).verdict, 'yes')
  assert.equal(verdictOf('lease', [...granted, ...lease(look(500, true), look(90_000, true))]).verdict, 'no')
  // A renewal or sighting proves the grant, so the lease must not expire early.
  for (const proof of [look(100, true), ['renew', 100, 105] as const])
    assert.match(
      verdictOf('lease', [...granted, ...lease(proof, look(500, false))]).explanation[0] ?? '',
      /lease-early: .* it was gone at 505 ms/,
    )
  assert.equal(verdictOf('lease', [...granted, ...lease(look(100, false), look(500, true))]).verdict, 'yes')
  // An expired lease must not reappear, even within `lateMs`.
  for (const back of [look(3_000, true), ['renew', 3_000, 3_005] as const])
    assert.deepEqual(found(verdictOf('lease', lease(grant, look(2_000, false), back))), [
      ...(['no', [1, 2, 3, 4, 5, 6]] as const),
      'lease-immortal: lease "l" was there after it was gone (lines 1, 2, 3, 4, 5, 6)',
    ])
})

test('watches: an event that is missing, repeated or different for others is found', () => {
  const write = (key: string, value: unknown, revision: number): readonly Event[] =>
    done('w', 'write', value, revision, key)
  const watch = (process: string, ...batches: readonly unknown[]): readonly Event[] => [
    ...done(process, 'watch', 1, null),
    ...batches.flatMap((batch) => done(process, 'next', null, batch)),
  ]
  const writes = [...write('x', 'a,b', 2), ...write('y', 1, 3), ...done('w', 'delete', null, 4, 'x')]
  const all = [
    [[2, 'x', 'a,b']],
    [
      [3, 'y', 1],
      [4, 'x', null],
    ],
  ]
  assert.equal(verdictOf('watch', [...writes, ...watch('a', ...all), ...watch('b', ...all)]).verdict, 'yes')
  assert.deepEqual(found(verdictOf('watch', [...writes, ...watch('a', [[2, 'x', 'a,b']], [[4, 'x', null]])])), [
    ...(['no', [3, 4]] as const),
    'watch-complete: revision 3 was acknowledged and never delivered (lines 3, 4)',
  ])
  const other = watch('b', [[2, 'x', 'c']])
  assert.match(
    verdictOf('watch', [...watch('a', ...all), ...other]).explanation[0] ?? '',
    /watch-agree: at 2 b received put "x"="c"/,
  )
  const deleted = (revision: number | null): readonly Event[] => done('w', 'delete', null, revision, 'x')
  const put = watch('a', [[5, 'x', 1]])
  assert.deepEqual(found(verdictOf('watch', [...deleted(5), ...put])), [
    ...(['no', [1, 2, 5, 6]] as const),
    'watch-complete: delete "x"= was acknowledged at 5, but watchers received put "x"=1 (lines 1, 2, 5, 6)',
  ])
  assert.equal(verdictOf('watch', [...deleted(null), ...put]).verdict, 'yes', 'there was nothing to delete')
  const again = watch('a', [[3, 'y', 1]], [[2, 'x', 'a,b']])
  assert.match(verdictOf('watch', again).explanation[0] ?? '', /watch-order: a received revision 2, expected 4/)
  assert.equal(verdictOf('watch', writes).verdict, 'unknown')
})

test('a history that does not fit its model is rejected with the reason', () => {
  const cases: readonly [ModelName, readonly Event[], RegExp][] = [
    ['lock', done('a', 'lock', null, 1), /line 1: :lock is not one of :acquire, :release, :write/],
    ['lock', done('a', 'acquire', null, 'x'), /line 2: a fencing token is a whole number, not "x"/],
    ['election', done('a', 'observe', null, 7), /line 2: an :observe answers \[TERM LEADER\]/],
    ['lease', done('a', 'grant', 1_000, null), /line 1: a lease is named by its :key/],
    ['lease', done('a', 'grant', 1_000, null, 'l'), /line 1: an event without :time/],
    ['watch', done('a', 'next', null, []), /line 1: process a asks for more, and watches nothing/],
    [
      'watch',
      [...done('a', 'watch', 1, null), ...done('a', 'next', null, [[1]])],
      /line 4: \[1\] is not \[REVISION KEY VALUE\]/,
    ],
  ]
  for (const [model, events, why] of cases) assert.throws(() => verdictOf(model, events), why)
})
