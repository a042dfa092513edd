/**
 * Random queries with a cache against the same without one. They interleave in small time slices with each other, with
 * writes, compactions and evictions, and read older revisions. A local reader asks them too, and some of its reads are torn.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { ok, text, withLabChecks, type Result } from '../../../platform/base/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import type { Select, SelectCondition, SelectGoal, SelectSummary } from '../../../protocol/wire/index.ts'
import { encodeComparable, SELECT_RESPONSE, successor } from '../../../protocol/wire/index.ts'
import type { EngineReader } from '../../engine/index.ts'
import { CacheBudget, SharedReads, type RangeCursor } from '../index.ts'
import type { SelectRead } from '../tables/select-cursor.ts'
import { IDLE_PERIODS } from './cache-budget.ts'
import { CachedReplica, changeOf, outcomeOf, requestOf, SPACE } from './cached-replica.testkit.ts'
import { canonicalAnswer } from './cross-check.ts'

type Shape = { readonly idCount: number; readonly oddChance: number }
type OpenQuery = { readonly request: SelectRead; readonly cursor: RangeCursor; readonly expected: string }

/** The last has several vectors. */
const SIZES = [30, 200, 100, 200, 30, 60, 200, 4_000]

const drawNumber = (dice: Dice): number =>
  dice.pick(dice.between(0, 9), dice.between(0, 9), dice.between(-9, 9) / 7, 0, Number.MIN_VALUE, -1e15)
const drawString = (dice: Dice): string =>
  dice.pick('x', 'x', 'x', 'y', 'X', '', 'é', '😀', '\uffff', 'a\0b', `s${dice.between(0, 40)}`)
const drawScalar = (dice: Dice): unknown => dice.pick(drawNumber(dice), drawString(dice), null, true, false)

const VALUES: Readonly<Record<string, (dice: Dice) => unknown>> = {
  kind: drawString,
  n: drawNumber,
  whole: (dice) => dice.between(-3, 3),
  any: drawScalar,
  'deep.n': drawNumber,
  '[lower]kind': (dice) => dice.pick('x', 'y'),
  'n[default=3]': drawNumber,
  '[tenant]': (dice) => dice.pick('a', 'b'),
}
const FIELDS = Object.keys(VALUES)
const drawEncoded = (dice: Dice, field: string): string => encodeComparable((VALUES[field] ?? drawScalar)(dice))

function drawChange(dice: Dice, key: string, { oddChance }: Shape): RequestOp {
  if (dice.chance(0.15)) return changeOf(key, undefined)
  const record = {
    kind: dice.chance(0.02) ? undefined : drawString(dice),
    n: dice.chance(0.1) ? dice.pick(undefined, null) : drawNumber(dice),
    whole: dice.between(-3, 3),
    any: dice.chance(0.1) ? undefined : drawScalar(dice),
    deep: dice.pick(undefined, { n: drawNumber(dice) }),
    tags: dice.pick(
      undefined,
      drawScalar(dice),
      dice.list(0, 3, () => dice.pick(drawScalar(dice), drawScalar(dice), {})),
    ),
  }
  if (!dice.chance(oddChance)) return changeOf(key, record)
  const odd = dice.pick({ n: 'text' }, { any: [1, 'x'] }, { any: {} }, { deep: [{ n: 1 }] }, { any: '\ud800' })
  return changeOf(key, dice.pick({ ...record, ...odd }, { ...record, ...odd }, 'no record', '{"n":1e999,"any":-0}'))
}

function write(dice: Dice, replica: CachedReplica, shape: Shape, count: number): void {
  const drawKey = (): string =>
    `~${dice.pick('a', 'a', 'b')}/~${dice.pick('t', 't', 't', 'u')}/${dice.between(0, shape.idCount)}`
  const keys = new Set(Array.from({ length: count }, drawKey))
  replica.write([...keys].map((key) => drawChange(dice, key, shape)))
}

function drawCondition(dice: Dice): SelectCondition {
  const field = dice.pick('kind', 'kind', 'tags[]', ...FIELDS)
  if (dice.chance(0.5))
    return { type: 'values', field, values: dice.list(1, dice.pick(1, 3), () => drawEncoded(dice, field)) }
  const drawBound = (): string => {
    const value = drawEncoded(dice, field)
    // An index takes only the bounds that clients make.
    const unusual = field === 'kind' || field === 'n' ? value : dice.pick('', `${value}\0`)
    return dice.pick(value, successor(value), unusual, value.slice(0, dice.between(1, 3)))
  }
  const [from = '', to = ''] = [drawBound(), dice.pick(drawBound(), '\x04', '\xff')].toSorted()
  return { type: 'range', field, from, to }
}

function drawGoal(dice: Dice, { idCount }: Shape): SelectGoal {
  const type = dice.pick('count', 'groups', 'rows')
  const some = (most: number): string[] => dice.list(0, most, () => dice.pick(...FIELDS, 'kind', '[id]'))
  if (type === 'count') return { type }
  const sum = dice.list(0, 2, () => dice.pick('n', 'whole', 'deep.n'))
  if (type === 'groups') return { type, by: some(3), sum, min: some(1), max: some(1) }
  const fields = some(3).map((field) => ({ field, isDescending: dice.chance(0.5) }))
  const values = fields.map(({ field }) => drawEncoded(dice, field))
  const after = dice.pick(undefined, { values, key: `~a/~t/${dice.between(0, idCount)}` })
  const limit = dice.pick(1, 5, 50)
  return { type, order: { fields, isKeyDescending: dice.chance(0.5) }, after, limit, sortedLimit: limit }
}

function drawSelect(dice: Dice, shape: Shape): Partial<Select> {
  const conditions = dice.list(0, 2, () => drawCondition(dice))
  return { conditions, goal: drawGoal(dice, shape), isGuarded: dice.chance(0.15) }
}

/** With all that a client acts on: the error, `explain`, the guards, and without an index the sampled records. */
function answerOf({ select }: SelectRead, outcome: Result<Uint8Array>): string {
  const response = outcome.ok ? SELECT_RESPONSE.decode(outcome.value) : outcome
  // With an index, the record that an error names depends on the writes that the scan of its entries meets.
  if (!response.ok) return response.error.code
  const { index, examined, guards } = JSON.parse(text(response.value.summary)) as SelectSummary
  if (index === undefined) return canonicalAnswer(outcome, true)
  return JSON.stringify([canonicalAnswer(outcome, false), guards, select.goal.type === 'rows' && examined])
}

/** Returns a function that reads as the application's thread does. A torn read misses records and changes, and is undone. */
function localReaderOf(dice: Dice, { engine, store }: CachedReplica): (request: SelectRead) => Uint8Array | undefined {
  let isTorn = false
  const isLost = (): boolean => isTorn && dice.chance(0.5)
  const reader: EngineReader = {
    get: (key) => (isLost() ? undefined : engine.get(key)),
    scan: (start, end, options) => engine.scan(start, isLost() ? start : end, options),
  }
  const state = { revision: 0, compactedRevision: 0, isWhole: true, indexVersion: 0 }
  const reads = new SharedReads(reader, SPACE, state, new CacheBudget(2 ** 30))
  return (request) => {
    Object.assign(state, { revision: store.revision, compactedRevision: store.compactedRevision })
    isTorn = dice.chance(0.1)
    let answer: ReturnType<SharedReads['read']>
    try {
      answer = reads.read(request)
    } catch (error) {
      if (!isTorn) throw error
    }
    if (isTorn) reads.forget()
    return isTorn || answer === 'unfinished' ? undefined : answer?.body
  }
}

function checkCase(dice: Dice, reach: Reach): void {
  const shape = { idCount: SIZES[dice.seed % SIZES.length] as number, oddChance: dice.pick(0, 0, 0.01) }
  const replica = new CachedReplica(dice.pick(2 ** 30, 2 ** 30, 30_000 + 150 * shape.idCount))
  const { budget } = replica
  for (let left = 3 * shape.idCount; left > 0; left -= 100) write(dice, replica, shape, 100)
  const repeated = dice.list(4, 4, () => drawSelect(dice, shape))
  const open: OpenQuery[] = []
  const readLocally = localReaderOf(dice, replica)
  for (let turns = shape.idCount > 1_000 ? 300 : 1_500; turns > 0; turns--) {
    const { revision: newest, compactedRevision } = replica.store
    const older = Math.max(1, compactedRevision + 1, newest - dice.between(0, 6))
    const action = dice.between(0, 199)
    if (action < 30) write(dice, replica, shape, dice.pick(1, 1, 1, 30))
    else if (action === 30 && older <= newest) replica.compact(older)
    else if (action === 31) for (let left = dice.pick(2, IDLE_PERIODS + 1); left > 0; left--) budget.endPeriod()
    else if (action < 100 && open.length < 4) {
      const select = dice.chance(0.5) ? dice.pick(...repeated) : drawSelect(dice, shape)
      const revision = dice.pick(newest, newest, Math.min(older, newest))
      const request = requestOf(select, dice.pick('~', '~a/~t/', '~a/~t/', '~b/~t/'), revision)
      const expected = answerOf(request, replica.uncached(request))
      open.push({ request, cursor: replica.store.read(request), expected })
      const local = readLocally(request)
      if (local === undefined) continue
      reach('local')
      assert.equal(answerOf(request, ok(local)), expected, JSON.stringify(request.select))
    } else if (open.length > 0) {
      const at = dice.between(0, open.length - 1)
      const { request, cursor, expected } = open[at] as OpenQuery
      const { hits } = budget.totals
      if (!withLabChecks(() => cursor.step(dice.pick(1, 10, 40, 250, 2_000)))) continue
      open.splice(at, 1)
      if (request.revision < compactedRevision) continue
      assert.equal(answerOf(request, outcomeOf(cursor)), expected, JSON.stringify(request.select))
      if (budget.totals.hits === hits) continue
      reach(request.select.goal.type)
      if (request.select.isGuarded) reach('guarded')
      if (request.revision < newest) reach('older')
    }
    assert.ok(budget.usedBytes >= 0 && budget.usedBytes <= budget.limitBytes)
  }
  if (budget.totals.refusals > 0) reach('refusal')
  for (let left = IDLE_PERIODS + 1; left > 0; left--) budget.endPeriod()
  assert.equal(budget.usedBytes, 0)
}

test('the cache changes no answer', async () => {
  const reaches = ['count', 'groups', 'rows', 'guarded', 'older', 'refusal', 'local']
  await checkCases({ word: 'columns/model', count: 8, reaches }, checkCase)
})
