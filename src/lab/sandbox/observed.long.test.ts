import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lab, type Observed } from './index.ts'

const reads = async (seen: Observed, ...values: readonly (string | number | null | undefined)[]): Promise<string> => {
  for (const value of values) await seen.read('ann', 'x', () => value)
  return seen.problem()
}

test('keys start with the `initial` option’s value, or absent', async () => {
  assert.equal(await reads(lab.observe(), undefined), '')
  assert.match(await reads(lab.observe(), 0), /ann read 0 from x: no client had written that, .* the option initial/)
  for (const initial of [0, null, '', 'old']) {
    assert.equal(await reads(lab.observe({ initial }), initial, initial), '')
    assert.match(await reads(lab.observe({ initial }), undefined), /ann read nothing from x/)
  }
  assert.match(await reads(lab.observe({ initial: 1 }), '1'), /ann read "1" from x/)
  const byKey = lab.observe({ initial: (key) => (key === 'x' ? 0 : undefined) })
  assert.equal(await byKey.read('ann', 'y', () => undefined), undefined)
  assert.equal(await reads(byKey, 0), '')
})

test('reading the initial value after a write is a violation', async () => {
  const seen = lab.observe({ initial: 0 })
  await seen.write('ann', 'x', 1, () => {})
  assert.match(await reads(seen, 0), /ann read 0 from x; before that or at the same time[^]*ann wrote 1 to x/)
  const gone = lab.observe({ initial: 0 })
  await gone.write('ann', 'x', undefined, () => {})
  assert.equal(await reads(gone, undefined), '')
})

test('object values and unknown options are rejected', async () => {
  await assert.rejects(reads(lab.observe(), { a: 1 } as never), /not a value of type object/)
  assert.throws(() => lab.observe({ inital: 0 } as object), /did you mean initial\?/)
})
