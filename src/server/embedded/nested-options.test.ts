import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveStartOptions } from './start-options.ts'

test('the nested options of Skein.start warn if they are unknown', () => {
  const warnings: string[] = []
  const nested = { jwt: { signMethod: 'HS256' }, access: { disableGateway: true }, autoCompaction: { retention: 5 } }
  resolveStartOptions({ dataDirectory: 'data', ...nested } as never, (_code, message) => void warnings.push(message))
  assert.deepEqual(warnings, [
    'access has no option "disableGateway"; did you mean disablesGateway?',
    'autoCompaction has no option "retention"; did you mean retentionMs?',
  ])
})
