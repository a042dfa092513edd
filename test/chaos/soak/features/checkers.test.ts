/** Each feature's checker accepts a good history, and names what is wrong with a bad one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRecord } from '../../../../src/lab/scenarios/history-recorder.ts'
import type { Notary } from '../../../../src/ops/proof/index.ts'
import { refuse } from '../../../../src/platform/base/index.ts'
import { RETRY_LIMIT_MS } from '../cluster.ts'
import { checkCausal, checkConverged, type Ledger, type Observed } from './convergence-checker.ts'
import { checkReturned } from './devices.ts'
import { checkReady } from './empty-disks.ts'
import { checkExpiration } from './lifecycle.ts'
import { checkSigned } from './notary.ts'
import {
  checkBlobsRepaired,
  checkDrained,
  checkReplicated,
  checkSize,
  checkZones,
  type ListedSpace,
} from './placement-checker.ts'
import { checkAnonymous, type Exchange } from './public-objects.ts'
import { checkBooks } from './receipts.ts'
import { checkRanked, checkSearch } from './search.ts'
import { checkRuns } from './steps.ts'
import { checkUnique } from './unique.ts'
import { checkLeaseReads } from './zones.ts'

const assertFinds = (problems: readonly string[], ...checks: readonly string[]): void =>
  assert.deepEqual(
    problems.map((problem) => problem.split(':')[0]),
    checks,
  )

const replica = (id: number, zone: string, state?: string) => ({
  memberId: BigInt(id),
  name: `S${id}`,
  zone,
  ...(state && { state }),
})
const spaceWith = (...others: ListedSpace['replicas']): ListedSpace => ({
  name: 'orders',
  wanted: 3,
  leader: 1n,
  leadZone: 'a',
  replicas: [replica(1, 'a'), replica(2, 'b'), ...others],
})

test('data servers: the replicas and blobs of a lost server must be rebuilt', () => {
  assertFinds(checkReplicated([spaceWith(replica(5, 'c', 'leaving'), replica(3, 'c'))], 5n))
  assertFinds(checkReplicated([spaceWith(replica(5, 'c'))], 5n), 'under-replicated')
  assertFinds(checkReplicated([spaceWith(replica(3, 'c', 'joining'))], 5n), 'under-replicated')
  const lost = { memberId: 5n, isAway: true, parts: 0, bytes: 0, late: 0, unchecked: 0, isFull: false }
  const repaired = { files: [], servers: [lost], missing: 0 }
  assertFinds(checkBlobsRepaired(repaired, 5n))
  assertFinds(checkBlobsRepaired({ ...repaired, servers: [{ ...lost, parts: 1 }] }, 5n), 'under-replicated')
  assertFinds(checkBlobsRepaired({ ...repaired, missing: 1 }, 5n), 'under-replicated')
  const files = [{ bucket: 'photos', key: 'cat', sizeBytes: 1, lostBytes: 1 }]
  assertFinds(checkBlobsRepaired({ ...repaired, files }, 5n), 'unreadable')
})

test('autoscaling: the size follows the minimum, and only a drained server is stopped', () => {
  assertFinds(checkSize({ members: 6, wanted: 6, draining: [] }, 6))
  assertFinds(checkSize({ members: 5, wanted: 6, draining: [] }, 6), 'size')
  assertFinds(checkSize({ members: 6, wanted: 6, draining: ['S6'] }, 6), 'size')
  assertFinds(checkDrained([spaceWith(replica(3, 'c'))], 'S6'))
  assertFinds(checkDrained([spaceWith(replica(6, 'c', 'leaving'))], 'S6'), 'stopped-early')
})

test('empty disks: a ready server has its replicas and blobs', () => {
  const ready = { former: 3n, spaces: [spaceWith(replica(4, 'c'))], blobs: 8 }
  assertFinds(checkReady(ready))
  assertFinds(checkReady({ ...ready, blobs: 7 }), 'under-replicated')
  const copying = spaceWith(replica(3, 'c', 'leaving'), replica(4, 'c', 'joining'))
  assertFinds(checkReady({ ...ready, spaces: [copying] }), 'under-replicated')
})

test('zones: the leader is in its zone, and the replicas are spread', () => {
  const space = spaceWith(replica(3, 'c'))
  assertFinds(checkZones(space, 'a'))
  assertFinds(checkZones({ ...space, leader: 2n }, 'a'), 'leader-zone')
  assertFinds(checkZones({ ...space, leadZone: 'b' }, 'a'), 'leader-zone')
  assertFinds(checkZones(spaceWith(replica(4, 'b')), 'a'), 'spread')
})

test('lease reads: a deposed leader must not serve its old value', async () => {
  const record = createRecord()
  const run = async (f: string, value: number) => record.run({ process: f, key: 'k', f, value }, async () => value)
  await run('write', 1)
  await run('read', 1)
  await run('write', 2)
  assertFinds(checkLeaseReads(record))
  await run('read', 1)
  assertFinds(checkLeaseReads(record), 'lease-read')
})

test('devices and sites: every write arrives once and in order, and no deletion is undone', () => {
  const ledger: Ledger = { added: [['a'], ['b']], inDoubt: new Set(['c']), increments: { acknowledged: 2, inDoubt: 1 } }
  const earth = { by: 'earth', elements: ['a', 'b', 'c'], sum: 3 }
  const check = (mars: Partial<Observed>) => checkConverged(ledger, [earth, { ...earth, by: 'mars', ...mars }])
  assertFinds(check({ elements: ['c', 'b', 'a'] }))
  assertFinds(check({ elements: ['a', 'c'] }), 'lost')
  assertFinds(check({ elements: ['a', 'b', 'c', 'old'] }), 'resurrected')
  for (const sum of [1, 4]) assertFinds(check({ sum }), 'sum')
  assertFinds(check({ sum: 2 }), 'diverged')
  assertFinds(check({ elements: ['a', 'b'] }), 'diverged')
  for (const elements of [[], ['a', 'b']]) assertFinds(checkCausal(['a', 'b', 'c'], elements))
  assertFinds(checkCausal(['a', 'b', 'c'], ['a', 'c']), 'causal')
})

test('devices: exactly the values that a restore has lost are returned', () => {
  const refused = [{ name: 'set', value: 'late', why: 'lost' }]
  assertFinds(checkReturned('ann', refused, ['late']))
  assertFinds(checkReturned('ann', [], ['late']), 'lost')
  assertFinds(checkReturned('ann', refused, []), 'refused')
})

test('the notary: every change and no other has a proof, in one growing tree', async () => {
  const honest: Notary = {
    prove: async ({ value }) => (value === 'admin' ? 'proof' : refuse('not-found', 'no such change')),
    checkpoint: async () => 'head',
  }
  const changes = [{ key: 'ann', value: 'admin', revision: 2 }]
  const check = async (flaw: Partial<Notary>) => checkSigned({ notary: { ...honest, ...flaw } }, changes)
  assertFinds(await check({}))
  assertFinds(await check({ prove: async () => refuse('not-found', 'no such change') }), 'unsigned')
  assertFinds(await check({ prove: async () => 'proof' }), 'forged')
  await assert.rejects(check({ prove: async () => refuse('timed-out', 'it lags') }), { code: 'timed-out' })
  const checkpoint: Notary['checkpoint'] = async (earlier) =>
    earlier === undefined ? 'head' : refuse('proof-invalid', 'rewritten')
  const auditor = { notary: { ...honest, checkpoint } }
  assertFinds(await checkSigned(auditor, changes))
  assertFinds(await checkSigned(auditor, changes), 'forked')
})

test('lifecycle rules: an object expires at the first midnight after its day, and only under the rule', () => {
  const dayMs = 60_000
  const at = (ms: number) => ({ fromMs: ms, toMs: ms })
  const written = new Map(['tmp/a', 'tmp0'].map((key) => [key, at(dayMs / 2)]))
  const check = (ms: number, ...keys: string[]) => checkExpiration(written, { ...at(ms), keys: new Set(keys) }, dayMs)
  assertFinds(check(2 * dayMs, 'tmp0'))
  assertFinds(check(2 * dayMs + RETRY_LIMIT_MS, 'tmp/a', 'tmp0'))
  assertFinds(check(1.9 * dayMs, 'tmp0'), 'lifecycle-early')
  assertFinds(check(2 * dayMs + RETRY_LIMIT_MS + 1, 'tmp/a', 'tmp0'), 'lifecycle-late')
  assertFinds(check(2 * dayMs), 'lifecycle-scope')
})

test('public reads and form uploads: only what the policies allow is served and stored', () => {
  const check = (kind: Exchange['kind'], key: string, status: number, hasContent = false) =>
    checkAnonymous([{ kind, key, status, hasContent }], new Set(['stored']))
  assertFinds(check('public reads', 'stored', 200, true))
  assertFinds(check('public reads', 'stored', 200), 'content')
  assertFinds(check('public reads', 'stored', 404), 'status')
  assertFinds(check('private reads refused', 'stored', 404))
  assertFinds(check('private reads refused', 'stored', 200, true), 'status')
  assertFinds(check('form uploads', 'stored', 204))
  assertFinds(check('form uploads', 'absent', 204), 'lost')
  assertFinds(check('oversized forms refused', 'absent', 400))
  assertFinds(check('oversized forms refused', 'stored', 400), 'policy')
  assertFinds(check('oversized forms refused', 'stored', 204), 'status')
})

test('transaction functions: every effect commits once, and none overwrites another', () => {
  const check = (total: number, receipts: Record<string, number>) =>
    checkBooks({ total, receipts: new Map(Object.entries(receipts)) }, ['owed'])
  assertFinds(check(2, { owed: 1, unacknowledged: 1 }))
  assertFinds(check(2, { owed: 2 }), 'twice')
  assertFinds(check(1, { owed: 1, unacknowledged: 1 }), 'lost-update')
  assertFinds(check(0, {}), 'lost')
})

test('steps: a run that has started takes each step of its path once', () => {
  const check = (isAcknowledged: boolean, steps: Record<string, number>) => {
    const receipts = new Map(Object.entries(steps).map(([step, times]) => [`order/${step}`, times]))
    const total = Object.values(steps).reduce((sum, times) => sum + times, 0)
    return checkRuns([{ name: 'order', isDeclined: true, isAcknowledged }], { total, receipts })
  }
  assertFinds(check(true, { reserve: 1, release: 1 }))
  assertFinds(check(false, {}))
  assertFinds(check(true, {}), 'lost', 'lost')
  assertFinds(check(false, { reserve: 1 }), 'lost')
  assertFinds(check(true, { reserve: 1, release: 2 }), 'twice')
  assertFinds(check(true, { reserve: 1, release: 1, close: 1 }), 'wrong-path')
})

test('a search has exactly the open articles with its words, and ranks them before any other', () => {
  const article = (key: string, text: string, status = 'open') => ({ key, value: { scope: '', text, status, rank: 0 } })
  const [match, partial] = [article('1', 'Café refund'), article('2', 'cafes refund')]
  const all = [match, partial, article('3', 'Café refund', 'closed')]
  assertFinds(checkSearch({ entries: [match], count: 1 }, all))
  assertFinds(checkSearch({ entries: [partial], count: 1 }, all), 'search')
  assertFinds(checkSearch({ entries: [match], count: 2 }, all), 'search')
  assertFinds(checkRanked([match, partial], all))
  assertFinds(checkRanked([partial, match], all), 'ranking')
  assertFinds(checkRanked([], all), 'ranking')
})

test('no two accounts have one name, but any number have none', () => {
  assertFinds(checkUnique(['ann', 'bob', null, null]))
  assertFinds(checkUnique(['ann', 'bob', 'ann']), 'duplicate')
})
