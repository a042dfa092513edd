/** The command that repeats a failed seed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { optionsToRepeat } from './failure.ts'

test('the rerun command keeps loader options and drops the test runner’s', () => {
  const given = ['--test-timeout=0', '--inspect-port=127.0.0.1:9229', '--enable-source-maps', '--v8-pool-size=4']
  const loading = ['--import', './setup.mjs']
  assert.deepEqual(optionsToRepeat([...given, ...loading], true), ['--enable-source-maps', ...loading])
  assert.deepEqual(optionsToRepeat([...given, ...loading], false), [...given.slice(1), ...loading])
})
