/** A query's interval has exactly the records that its conditions accept, for values of every type. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice } from '../../../platform/base/cases.testkit.ts'
import { utf8 } from '../../../platform/base/index.ts'
import { compareScalars, drawScalar, type Scalar } from '../../../protocol/wire/index-values.testkit.ts'
import { layoutOfIndex, MAX_PAGE_RECORDS } from '../../../protocol/wire/index.ts'
import { planBranches } from './branches.ts'
import { positionAmong, shapeOf } from './conditions.ts'
import { gt, gte, lt, lte, oneOf, startsWith } from './operators.ts'

type Condition = { readonly given: unknown; readonly accepts: (value: Scalar) => boolean }
type Fold = (value: Scalar) => Scalar

const BOUNDS = [
  [gt, [1]],
  [gte, [0, 1]],
  [lt, [-1]],
  [lte, [-1, 0]],
] as const

function plansOf(fields: readonly string[], conditions: unknown) {
  const definition = { prefix: utf8('r/'), fields }
  return planBranches({ definition, layout: layoutOfIndex(definition) }, conditions).plans
}

const lowerAscii: Fold = (value) => (typeof value === 'string' ? value.replaceAll('A', 'a') : value)
/** JSON has no infinite numbers, but a bound may be one. */
const storable: Fold = (value) => (typeof value === 'number' && !Number.isFinite(value) ? 0 : value)

function drawEquality(dice: Dice, pool: readonly Scalar[], fold: Fold): Condition {
  const values = dice.list(dice.pick(0, 1, 1, 1), 2, () => dice.pick(...pool))
  return {
    given: values.length === 1 ? values[0] : oneOf(...values),
    accepts: (value) => values.some((one) => compareScalars(fold(one), fold(value)) === 0),
  }
}

function drawRange(dice: Dice, pool: readonly Scalar[], fold: Fold): Condition {
  const type = dice.pick('string', 'number', 'boolean')
  const drawBound = (): Scalar => dice.pick(drawScalar(dice, type), ...pool.filter((value) => typeof value === type))
  const bounds = [...new Set(dice.list(1, 3, () => dice.pick(...BOUNDS)))].map(([operator, signs]): Condition => {
    const bound = drawBound()
    const accepts = (value: Scalar): boolean => signs.some((sign) => sign === compareScalars(fold(value), fold(bound)))
    return { given: operator(bound as string), accepts }
  })
  if (type === 'string' && dice.chance(0.5)) {
    const prefix = Array.from(String(drawBound())).slice(0, dice.between(0, 2)).join('')
    const accepts = (value: Scalar): boolean => String(fold(value)).startsWith(String(fold(prefix)))
    bounds.splice(0, dice.between(0, 3), { given: startsWith(prefix), accepts })
  }
  return {
    given: Object.assign({}, ...bounds.map(({ given }) => given)),
    accepts: (value) => typeof value === type && bounds.every(({ accepts }) => accepts(value)),
  }
}

test('a query matches a record exactly if each condition accepts its field', async () => {
  await checkCases({ word: 'indexes/conditions', count: 700, reaches: ['match', 'no match'] }, (dice, reach) => {
    const [isArray, isLower, pool] = [dice.chance(0.3), dice.chance(0.3), dice.list(5, 5, () => drawScalar(dice))]
    const fold: Fold = isLower ? lowerAscii : (value) => value
    const fields = [isArray ? 'a[]' : 'a', 'b'].map((field) => (isLower ? `[lower]${field}` : field))
    const fixed = dice.list(Number(isArray), 2, () => drawEquality(dice, pool.slice(0, 2), fold))
    const conditions = fixed.length < 2 && dice.chance(0.8) ? [...fixed, drawRange(dice, pool, fold)] : fixed
    const named = conditions.map(({ given }, i) => ['ab'[i], given])
    const plans = plansOf(fields, Object.fromEntries(dice.chance(0.5) ? named : named.toReversed()))
    const drawValue = (): Scalar => storable(dice.pick(drawScalar(dice), ...pool))
    for (let i = 0; i < 15; i++) {
      const [elements, b] = [dice.list(isArray ? 0 : 1, isArray ? 3 : 1, drawValue), drawValue()]
      const json = JSON.stringify({ a: isArray ? elements : elements[0], b: b ?? dice.pick(null, undefined) })
      const expected = elements.some((a) => conditions.every(({ accepts }, at) => accepts(at === 0 ? a : b)))
      reach(expected ? 'match' : 'no match')
      assert.equal(positionAmong(plans, { key: utf8('r/1'), value: utf8(json) }) !== undefined, expected, json)
    }
  })
})

test('conditions that no interval expresses are refused', () => {
  const refused: readonly (readonly [fields: string, conditions: object])[] = [
    ['a b', { b: 1 }],
    ['a b', { a: 1, c: 1 }],
    ['a b', { a: 1, b: 1, c: 1 }],
    ['a b', { a: gt(1), b: 1 }],
    ['a b[]', { a: 1 }],
    ['a b[]', { a: 1, b: gt(1) }],
    ['a[] b', {}],
    ...[undefined, Number.NaN, new Date(Number.NaN), [1], 1n].flatMap((value) =>
      [value, gt(value as number)].map((a) => ['a', { a }] as const),
    ),
    ...[{}, { near: 1 }, { startsWith: 1 }, { gt: 1, lt: 'z' }, { gt: null }, { gte: null }, { lt: null }].map(
      (a) => ['a', { a }] as const,
    ),
  ]
  for (const [i, [fields, conditions]] of refused.entries())
    assert.throws(() => plansOf(fields.split(' '), conditions), { code: 'invalid-request' }, `case ${i}`)
  assert.deepEqual(plansOf(['a'], { a: new Date(0) }), plansOf(['a'], { a: '1970-01-01T00:00:00.000Z' }))
})

test('a page has from one record to the maximum, or none if it counts', () => {
  for (const count of [false, true]) {
    for (const limit of [Number(!count), MAX_PAGE_RECORDS])
      assert.deepEqual(shapeOf({ limit, count }), { limit, reverse: false, withCount: count })
    for (const limit of [Number(!count) - 1, 1.5, MAX_PAGE_RECORDS + 1])
      assert.throws(() => shapeOf({ limit, count }), { code: 'invalid-request' })
  }
})
