/** Tests that each checker passes valid histories and reports invalid ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, utf8 } from '../../../platform/base/index.ts'
import type { WatchEvent } from '../../../client/index.ts'
import { checkOf } from '../../problems.ts'
import {
  type AcknowledgedWrite,
  checkMonotonicReads,
  createHistory,
  type Evidence,
  checkConvergence,
  checkElections,
  checkLeaseEnd,
  checkLeaseKeys,
  checkHoldings,
  checkTaken,
  checkOrder,
  checkTokens,
  checkTurns,
  checkWatches,
  type LineChange,
  problemsOf,
  type WatchSegment,
} from '../index.ts'

const checks = (found: readonly Evidence<unknown>[]): string[] => [...new Set(problemsOf(found).map(checkOf))]

const kv = (key: string, value: string, modRevision: number, createRevision: number, version: number) => ({
  key: utf8(key),
  value: utf8(value),
  modRevision,
  createRevision,
  version,
  lease: 0n,
})
const FIRST: WatchEvent = { type: 'put', kv: kv('a', '1', 5, 5, 1) }
const SECOND: WatchEvent = { type: 'put', kv: kv('a', '2', 7, 5, 2), prevKv: kv('a', '1', 5, 5, 1) }
const OTHER: WatchEvent = { type: 'put', kv: kv('b', '1', 7, 7, 1) }
const GONE: WatchEvent = {
  type: 'delete',
  kv: { ...kv('a', '', 9, 0, 0), value: EMPTY },
  prevKv: kv('a', '2', 7, 5, 2),
}
const HISTORY = [FIRST, SECOND, OTHER, GONE]
const ACKNOWLEDGED: AcknowledgedWrite[] = [
  { revision: 5, changes: new Map([['a', '1']]) },
  {
    revision: 7,
    changes: new Map([
      ['a', '2'],
      ['b', '1'],
    ]),
  },
]

const segment = (watcher: string, events: readonly WatchEvent[], from = 1, ends: readonly number[] = []) =>
  ({ watcher, from, events: [...events], batchEnds: new Set(ends) }) satisfies WatchSegment

const watched = (...segments: readonly WatchSegment[]): string[] =>
  checks(checkWatches({ segments, acknowledged: ACKNOWLEDGED, compactAsked: 0, isEverything: false }))

test('watches: a complete watcher and a late one both pass', () => {
  assert.deepEqual(watched(segment('w', HISTORY, 1, [5, 7, 9]), segment('late', HISTORY.slice(1), 6)), [])
})

test('watches: gaps, duplicates, split revisions, wrong events and lost writes are found', () => {
  const right = segment('right', HISTORY)
  assert.deepEqual(watched(right, segment('w', [FIRST, GONE])), ['watch-gap'])
  assert.deepEqual(watched(right, segment('w', [FIRST, FIRST, SECOND, OTHER, GONE])).slice(0, 1), ['watch-agree'])
  assert.deepEqual(watched(right, segment('w', [FIRST, SECOND, OTHER, FIRST, GONE])), ['watch-order'])
  assert.deepEqual(watched(right, segment('w', [FIRST, SECOND, GONE])), ['watch-agree', 'watch-complete'])
  assert.deepEqual(watched(right, segment('w', [FIRST, SECOND, OTHER], 6)), ['watch-order'])
  assert.deepEqual(watched(segment('w', [FIRST, GONE])), ['watch-complete'])
  const deletion = { revision: 7, changes: new Map([['b', undefined]]) }
  const kept = { segments: [right], acknowledged: [deletion], compactAsked: 0, isEverything: false }
  assert.deepEqual(checks(checkWatches(kept)), ['watch-complete'], 'what was deleted is told as written')
  const lie: WatchEvent = { type: 'put', kv: kv('b', 'x', 7, 7, 1) }
  assert.deepEqual(watched(segment('w', [FIRST, SECOND, lie, GONE])), ['watch-complete'])
  const before: WatchEvent = { ...SECOND, prevKv: kv('a', 'x', 5, 5, 1) }
  assert.deepEqual(watched(segment('w', [FIRST, before, OTHER, GONE])), ['watch-previous'])
  assert.deepEqual(watched(segment('w', HISTORY, 1, [6])), ['watch-batches'])
})

test('watches: a filter delivers exactly the matching events', () => {
  const right = segment('right', HISTORY)
  const puts = (...events: readonly WatchEvent[]): string[] => watched(right, { ...segment('w', events), only: 'put' })
  assert.deepEqual(puts(FIRST, SECOND, OTHER), [])
  assert.deepEqual(puts(FIRST, SECOND, OTHER, GONE), ['watch-filter'])
  assert.deepEqual(puts(FIRST, OTHER), ['watch-filter'])
  assert.deepEqual(watched(right, { ...segment('w', [GONE]), only: 'delete' }), [])
  // No unfiltered watch covers this event, so it is unchecked, but must not hide an earlier violation.
  const later: WatchEvent = { type: 'put', kv: kv('c', '1', 20, 20, 1) }
  assert.deepEqual(puts(FIRST, SECOND, OTHER, later), [])
  assert.deepEqual(puts(FIRST, later), ['watch-filter'])
})

test('watches: a bookmark that comes too early, or too late, or hides a change is found', () => {
  const at = (revision: number, after: number, events: readonly WatchEvent[] = HISTORY): string[] =>
    watched(segment('right', HISTORY), { ...segment('w', events), bookmarks: [{ revision, after }] })
  assert.deepEqual(at(8, 3), [])
  assert.deepEqual(at(9, 3), ['watch-bookmark'], 'the last change came after it')
  assert.deepEqual(at(6, 3), ['watch-bookmark'], 'it is behind what was told')
  assert.deepEqual(at(9, 3, HISTORY.slice(0, 3)), ['watch-bookmark'], 'the last change never came')
})

test('watches of all keys: an undelivered revision is a gap', () => {
  const segments = [segment('w', HISTORY, 5)]
  const checked = checkWatches({ segments, acknowledged: ACKNOWLEDGED, compactAsked: 0, isEverything: true })
  assert.deepEqual(problemsOf(checked), [
    'watch-order: w received revision 7, expected 6',
    'watch-order: w received revision 9, expected 8',
  ])
})

test('locks: fencing tokens are unique and accepted in order', () => {
  assert.deepEqual(
    checkTokens([
      { holder: 'a', token: 3 },
      { holder: 'b', token: 5 },
    ]),
    [],
  )
  assert.deepEqual(
    problemsOf(
      checkTokens([
        { holder: 'a', token: 3 },
        { holder: 'b', token: 3 },
      ]),
    ),
    ['lock-token: a and b both had token 3'],
  )
  assert.deepEqual(checkOrder('it', [3, 3, 5]), [])
  assert.deepEqual(problemsOf(checkOrder('it', [3, 5, 3, 4])), [
    'lock-order: it took token 3 after 5',
    'lock-order: it took token 4 after 5',
  ])
})

test('locks: tokens may be out of order only if the operations overlap', () => {
  const taken = (token: number, invoked: number, completed: number) => ({ token, invoked, completed })
  const say = (token: number, newest: number): string => `${token} after ${newest}`
  assert.deepEqual(checkTaken(say, [taken(5, 0, 9), taken(3, 8, 10), taken(5, 11, 12)]), [])
  const [late, early] = [taken(3, 10, 11), taken(5, 0, 9)]
  assert.deepEqual(checkTaken(say, [late, early, taken(1, 8, 20)]), [{ problem: '3 after 5', witness: [early, late] }])
})

test('locks without tokens: two holders at once are found', () => {
  const held = (holder: string, from: number, to: number) => ({ holder, from, to })
  const [a, b, c] = [held('a', 0, 9), held('b', 2, 3), held('c', 5, 6)]
  assert.deepEqual(checkHoldings([c, b, held('d', 3, 5)]), [])
  assert.deepEqual(checkHoldings([c, b, a]), [
    { problem: 'lock-overlap: a and b both held the lock', witness: [a, b] },
    { problem: 'lock-overlap: a and c both held the lock', witness: [a, c] },
  ])
})

test('locks: a write outside its holder’s turn, or with an empty wait queue, is found', () => {
  const line: LineChange[] = [
    { revision: 3, key: 'l/a', isThere: true },
    { revision: 4, key: 'l/b', isThere: true },
    { revision: 7, key: 'l/a', isThere: false },
    { revision: 9, key: 'l/b', isThere: false },
  ]
  const right = [5, 6].map((revision) => ({ revision, token: 3 }))
  assert.deepEqual(checkTurns(line, [...right, { revision: 8, token: 4 }]), [])
  assert.deepEqual(checks(checkTurns(line, [{ revision: 5, token: 4 }])), ['lock-overlap'])
  assert.deepEqual(checks(checkTurns(line, [{ revision: 8, token: 3 }])), ['lock-overlap'])
  assert.deepEqual(problemsOf(checkTurns(line, [{ revision: 10, token: 4 }])), [
    'lock-overlap: token 4 wrote at revision 10, but the lock was held by no client',
  ])
})

test('locks: the transaction that releases a lock may write for its holder, and not for the next one', () => {
  const line: LineChange[] = [
    { revision: 3, key: 'l/a', isThere: true },
    { revision: 4, key: 'l/b', isThere: true },
    { revision: 7, key: 'l/a', isThere: false },
  ]
  assert.deepEqual(checkTurns(line, [{ revision: 7, token: 3 }]), [])
  assert.deepEqual(checks(checkTurns(line, [{ revision: 7, token: 4 }])), ['lock-overlap'])
})

test('monotonic reads: a client that sees an older revision, or an older version, than it saw is found', () => {
  const history = createHistory()
  const get = (client: string, revision: number, modRevision?: number): void =>
    history.invoke(client, 'k', { type: 'get' })({
      type: 'answered',
      answer: { revision, value: 'x', ...(modRevision !== undefined && { modRevision }) },
    })
  get('a', 7, 5)
  get('b', 4, 4)
  get('a', 7, 5)
  get('a', 8, 8)
  assert.deepEqual(checkMonotonicReads(history.operations()), [])
  get('b', 3, 3)
  get('a', 9, 5)
  assert.deepEqual(problemsOf(checkMonotonicReads(history.operations())), [
    'monotonic: b saw revision 4, and then 3 with k',
    'monotonic: b read k of revision 4, and then that of 3',
    'monotonic: a read k of revision 8, and then that of 5',
  ])
})

test('leases: expiry before the holder’s deadline is found, unless revoked', () => {
  const hold = { lease: '7', holder: 'a', ttlMs: 1_000, validUntilMs: 5_000, isRevoked: false }
  // By a clock that is a tenth too fast, the last thousand milliseconds are over after 909.
  assert.deepEqual(checkLeaseEnd(hold, 4_910, 'it was gone', 1.1), [])
  assert.deepEqual(checks(checkLeaseEnd(hold, 4_900, 'it was gone', 1.1)), ['lease-early'])
  assert.deepEqual(checks(checkLeaseEnd(hold, 4_910, 'it was gone', 1)), ['lease-early'])
  assert.deepEqual(checkLeaseEnd({ ...hold, isRevoked: true }, 100, 'it was gone', 1.1), [])
})

test('leases: exactly the attached keys are deleted, atomically, and no lease lives forever', () => {
  const put = (key: string, revision: number, lease: bigint): WatchEvent => ({
    type: 'put',
    kv: { ...kv(key, 'x', revision, revision, 1), lease },
  })
  const gone = (key: string, revision: number): WatchEvent => ({ type: 'delete', kv: kv(key, '', revision, 0, 0) })
  const check = (revisions: readonly (readonly WatchEvent[])[], kept: readonly string[] = []): readonly string[] => {
    const told = new Map(revisions.map((events, i) => [i + 2, { events, atMs: i }]))
    return checks(checkLeaseKeys(told, new Set(kept)).found)
  }
  const [a, b, free] = [put('a', 2, 7n), put('b', 3, 7n), put('free', 4, 0n)]
  const both = [gone('a', 5), gone('b', 5)]
  assert.deepEqual(check([[a], [b], [free], both]), [])
  assert.deepEqual(check([[a], [b], [free], [gone('a', 5)], [gone('b', 6)]]), ['lease-keys'])
  assert.deepEqual(check([[a], [b], [free], [...both, gone('free', 5)]]), ['lease-keys'])
  assert.deepEqual(check([[a], [b], [free], both, [put('c', 6, 7n)]]), ['lease-keys'])
  assert.deepEqual(check([[a], [b], [free]]), ['lease-immortal'])
  assert.deepEqual(check([[a], [b], [free]], ['a', 'b']), [])
  assert.deepEqual(check([[a], [b], [], both]), [])
  const told = new Map([[3, { events: [b], atMs: 0 }]])
  assert.deepEqual(checks(checkLeaseKeys(told, new Set(['b'])).found), ['watch-complete'])
})

test('elections: a term has one leader, which may be reported twice', () => {
  const reigns = [
    { term: 1, leader: 'a' },
    { term: 2, leader: 'b' },
    { term: 1, leader: 'a' },
  ]
  assert.deepEqual(checkElections(reigns), [])
  assert.deepEqual(problemsOf(checkElections([...reigns, { term: 2, leader: 'a' }])), [
    'one-leader: b and a both led in term 2',
  ])
})

test('convergence: a replica with another revision, other contents or another hash is found', () => {
  const replica = { name: 'a', revision: 5, contents: 'x=1', hash: 9, compactRevision: 2 }
  const other = { ...replica, name: 'b' }
  // Hashes above different compacted revisions cannot be compared.
  assert.deepEqual(checkConvergence([replica, other, { ...other, hash: 8, compactRevision: 3 }]), [])
  for (const wrong of [{ revision: 4 }, { contents: 'x=2' }, { hash: 8 }])
    assert.deepEqual(checks(checkConvergence([replica, { ...other, ...wrong }])), ['equal'])
  // A message shows only the first difference between large states, and only the beginning of a large value.
  const long = '.'.repeat(10_000)
  const told = (ours: string, theirs: string): string =>
    problemsOf(
      checkConvergence([
        { ...replica, contents: ours },
        { ...other, contents: theirs },
      ]),
    )[0] ?? ''
  assert.match(
    told(`x=${long}\ny=1${long}`, `x=${long}\ny=2${long}`),
    /has revision 5, b 5; a has y=1\.{97}, and b y=2\.{97}$/,
  )
  assert.match(told('x=1', 'x=1\ny=2'), /; a has nothing, and b y=2$/)
  assert.match(told('x=1\ny=2', 'x=1'), /; a has y=2, and b nothing$/)
})
