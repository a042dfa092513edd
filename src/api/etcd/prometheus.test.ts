import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { Histogram, type Metric } from '../../platform/base/index.ts'
import { exposition } from './prometheus.ts'
import { parseExposition } from '../../../test/support/exposition.ts'

const gauge = (name: string, value: number, labels?: Metric['labels']): Metric => ({
  name,
  help: `About ${name}.`,
  type: 'gauge',
  value,
  ...(labels && { labels }),
})

describe('exposition', () => {
  test('metrics round-trip through the text format', () => {
    const label = 'a "b" \\ c\nd\te ü'
    const families = parseExposition(
      exposition([gauge('one', 1), gauge('two', 2.5, { x: label, y: '' }), gauge('two', -1, { x: 'z', y: '1' })]),
    )
    assert.deepEqual(families, [
      { name: 'one', type: 'gauge', help: 'About one.', samples: [{ name: 'one', labels: {}, value: 1 }] },
      {
        name: 'two',
        type: 'gauge',
        help: 'About two.',
        samples: [
          { name: 'two', labels: { x: label, y: '' }, value: 2.5 },
          { name: 'two', labels: { x: 'z', y: '1' }, value: -1 },
        ],
      },
    ])
  })

  test('histograms are cumulative, and end at +Inf', () => {
    const histogram = new Histogram([0.5, 1])
    for (const value of [0.1, 0.5, 0.7, 3]) histogram.observe(value)
    const empty = new Histogram([1])
    const text = exposition([
      { name: 'h', help: 'H.', type: 'histogram', histogram, labels: { of: 'a' } },
      { name: 'h', help: 'H.', type: 'histogram', histogram: empty, labels: { of: 'b' } },
    ])
    assert.deepEqual(text.split('\n').slice(2, 8), [
      'h_bucket{of="a",le="0.5"} 2',
      'h_bucket{of="a",le="1"} 3',
      'h_bucket{of="a",le="+Inf"} 4',
      'h_sum{of="a"} 4.3',
      'h_count{of="a"} 4',
      'h_bucket{of="b",le="1"} 0',
    ])
    assert.equal(parseExposition(text).length, 1)
  })

  test('the test’s parser rejects what a scraper would', () => {
    const head = '# HELP h H.\n# TYPE h histogram\n'
    for (const lines of [
      'h_bucket{le="1"} 2\nh_bucket{le="+Inf"} 1\nh_sum 1\nh_count 1\n',
      'h_bucket{le="2"} 1\nh_bucket{le="1"} 1\nh_bucket{le="+Inf"} 1\nh_sum 1\nh_count 1\n',
      'h_bucket{le="1"} 1\nh_sum 1\nh_count 1\n',
      'h_bucket{le="+Inf"} 1\nh_sum 1\nh_count 2\n',
      'h_bucket{le="+Inf"} 1\nh_count 1\n',
      'h 1\n',
    ])
      assert.throws(() => parseExposition(head + lines), Error, lines)
    assert.throws(() => parseExposition('# HELP c C.\n# TYPE c counter\nc -1\n'))
    assert.throws(() => parseExposition('# HELP g G.\n# TYPE g gauge\ng{a="1"} 1\ng{b="1"} 1\n'))
  })

  test('help texts and special values', () => {
    const text = exposition([
      { name: 'odd', help: 'back\\slash\nnew line', type: 'counter', value: Number.POSITIVE_INFINITY },
    ])
    const [family] = parseExposition(text)
    assert.equal(family?.help, 'back\\slash\nnew line')
    assert.equal(family?.samples[0]?.value, Number.POSITIVE_INFINITY)
  })
})
