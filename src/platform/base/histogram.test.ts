import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { exponentialBounds, Histogram, quantileBound } from './histogram.ts'
import { SEED } from './property-seed.testkit.ts'

test('a value is counted in the first bucket whose bound is not below it', () => {
  fc.assert(
    fc.property(
      fc.uniqueArray(fc.double({ min: 0.001, max: 1000, noNaN: true }), { minLength: 1, maxLength: 20 }),
      fc.array(fc.double({ min: 0, max: 2000, noNaN: true }), { maxLength: 50 }),
      (numbers, values) => {
        const bounds = numbers.sort((a, b) => a - b)
        const histogram = new Histogram(bounds)
        // Values that equal a bound are included, because a faulty search would put them into the wrong bucket.
        const all = [...values, ...bounds]
        for (const value of all) histogram.observe(value)
        for (let i = 0; i <= bounds.length; i++) {
          const above = i === 0 ? Number.NEGATIVE_INFINITY : (bounds[i - 1] as number)
          const upTo = bounds[i] ?? Number.POSITIVE_INFINITY
          assert.equal(histogram.bucket(i), all.filter((value) => value > above && value <= upTo).length)
        }
        assert.equal(histogram.count, all.length)
        const sum = all.reduce((total, value) => total + value, 0)
        assert.ok(Math.abs(histogram.sum - sum) <= 1e-9 * (1 + sum))
      },
    ),
    { seed: SEED },
  )
})

test('non-finite values are ignored, and negative ones count as zero', () => {
  const histogram = new Histogram([1, 2])
  for (const value of [Number.NaN, Number.POSITIVE_INFINITY, -5, 0]) histogram.observe(value)
  assert.deepEqual([histogram.count, histogram.sum, histogram.bucket(0), histogram.bucket(9)], [2, 0, 2, 0])
})

test('exponential bounds match etcd’s, without rounding errors', () => {
  assert.deepEqual(exponentialBounds(0.001, 2, 5), [0.001, 0.002, 0.004, 0.008, 0.016])
})

test('quantileBound returns the upper bound of the quantile’s bucket', () => {
  const histogram = new Histogram([1, 2, 4])
  assert.equal(quantileBound(histogram, 0.99), undefined)
  for (let i = 0; i < 99; i++) histogram.observe(1)
  histogram.observe(100)
  assert.equal(quantileBound(histogram, 0.5), 1)
  assert.equal(quantileBound(histogram, 0.99), 1)
  assert.equal(quantileBound(histogram, 0.995), Number.POSITIVE_INFINITY)
})
