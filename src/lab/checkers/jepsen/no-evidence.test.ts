/** A history that has observed nothing does not pass. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkHistory } from '../index.ts'

test('a history without a successful read is unknown', () => {
  const models = [
    ['register', 'write', 'read'],
    ['cas-register', 'write', 'read'],
    ['kv', 'put', 'get'],
  ] as const
  for (const [model, write, read] of models) {
    const event = (type: string, f: string): string => `{:process 0 :type :${type} :f :${f} :key "k" :value "1"}\n`
    const verdicts = ['ok', 'fail', 'info'].map((end) => {
      const history = [event('invoke', write), event('ok', write), event('invoke', read), event(end, read)]
      const result = checkHistory(history, { format: 'edn', model, needsRead: true })
      return result.ok ? result.value.verdict : result.error.message
    })
    assert.deepEqual(verdicts, ['yes', 'unknown', 'unknown'], model)
  }
})
