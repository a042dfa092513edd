import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../../platform/base/index.ts'
import { createQuota, type QuotaHost } from './quota.ts'

function refusalOf(sizes: { used: number; file: number; space?: number }): string | undefined {
  const { used, file, space } = sizes
  const history = { clock: { monotonicMs: () => 0 }, makeRoom: () => false, flush() {}, compactIfDue() {} }
  const quota = createQuota(1_000, {
    self: memberId(1n),
    sizeBytes: () => file,
    usedBytes: () => used,
    fileBytes: () => file,
    history: history as unknown as QuotaHost['history'],
    own: () => (space === undefined ? undefined : { measure: (_max, _cost, done) => done(space) }),
    alarms: () => [],
    raise: (_request, done) => done(),
  })
  let message: string | undefined
  quota.admit(10, (refusal) => (message = refusal?.message ?? 'admitted'))
  return message?.split(',')[0]
}

test('a refusal gives the size that exceeds the quota', () => {
  assert.equal(refusalOf({ used: 100, file: 1_200 }), 'admitted')
  assert.equal(refusalOf({ used: 995, file: 1_300 }), 'the database has 995 bytes')
  assert.equal(refusalOf({ used: 100, file: 1_300 }), 'the fragmented database has 1300 bytes')
  assert.equal(refusalOf({ used: 5_000, file: 6_000, space: 992 }), 'the space has 992 bytes')
})
