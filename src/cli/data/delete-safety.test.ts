/** Command lines that could delete more than was meant are usage errors. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { option, parseOptions } from '../options.ts'
import { resolve } from '../resolve.ts'
import { DEL_OPTIONS, rangeOf } from './kv.ts'

test('del rejects a misspelt option as a range start, and an empty --space', () => {
  const range = (...words: string[]): unknown =>
    rangeOf('del', parseOptions('del', words, { ...DEL_OPTIONS, space: option('NAME', '') }))
  assert.throws(() => range('--from_key', 'a'), /has no option --from_key/)
  assert.throws(() => range('\u0001', '—prefix'), /has no option —prefix/)
  assert.throws(() => range('a', '--prefix', '--space', ''), /--space must not be empty/)
  assert.doesNotThrow(() => range('--', '--from_key', 'a'))
})

test('object delete, delete and versions reject the options of undelete', async () => {
  for (const [noun = '', ...form] of [
    ['object', 'delete', 'photos', '--recursive'],
    ['bucket', 'delete', 'photos'],
    ['bucket', 'versions', 'photos', '1d'],
  ])
    for (const extra of [['--dry-run'], ['--since', '1h'], ['--expired']])
      await assert.rejects(
        resolve(noun, [...form, ...extra]),
        /has no option|can only be used with skein object undelete/,
      )
})
