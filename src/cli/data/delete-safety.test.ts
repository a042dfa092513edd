/** Command lines that could delete more than was meant are usage errors. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createOutput } from '../output.ts'
import { option, parseOptions } from '../options.ts'
import { bucket, BUCKET_OPTIONS } from './bucket.ts'
import { DEL_OPTIONS, rangeOf } from './kv.ts'

test('del rejects a misspelt option as a range start, and an empty --space', () => {
  const range = (...words: string[]): unknown =>
    rangeOf('del', parseOptions('del', words, { ...DEL_OPTIONS, space: option('NAME', '') }))
  assert.throws(() => range('--from_key', 'a'), /has no option --from_key/)
  assert.throws(() => range('\u0001', '—prefix'), /has no option —prefix/)
  assert.throws(() => range('a', '--prefix', '--space', ''), /--space must not be empty/)
  assert.doesNotThrow(() => range('--', '--from_key', 'a'))
})

test('bucket rm, delete and versions reject the options of undelete', () => {
  for (const form of [
    ['rm', 'photos', '--recursive'],
    ['delete', 'photos'],
    ['versions', 'photos', '1d'],
  ])
    for (const extra of [['--dry-run'], ['--since', '1h'], ['--expired']]) {
      // A missing data directory ensures that the command could not reach a server if it tried.
      const parsed = parseOptions('bucket', [...form, ...extra, '--data', 'no-such-cluster'], BUCKET_OPTIONS)
      assert.throws(() => bucket(parsed, createOutput(false)), /can only be used with skein bucket undelete/)
    }
})
