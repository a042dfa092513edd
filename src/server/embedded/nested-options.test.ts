import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveStartOptions } from './start-options.ts'

const resolve = (options: object): unknown => resolveStartOptions({ dataDirectory: 'data', ...options })

test('Skein.start refuses unknown options, also nested ones', () => {
  assert.doesNotThrow(() => resolve({ jwt: { signMethod: 'HS256' }, strict: true }))
  for (const [options, message] of [
    [{ quota: 5 }, /^Skein.start has no option "quota"/],
    [{ access: { disableGateway: true } }, 'access has no option "disableGateway"; did you mean disablesGateway?'],
    [{ autoCompaction: { retention: 5 } }, 'autoCompaction has no option "retention"; did you mean retentionMs?'],
    [{ strict: false }, /strict can only be true/],
  ] as const)
    assert.throws(() => resolve(options), { code: 'invalid-request', message })
})
