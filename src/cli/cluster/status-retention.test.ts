import assert from 'node:assert/strict'
import { test } from 'node:test'
import { retentionLines } from './status-retention.ts'

test('the line on history names the limit of each space that has one', () => {
  const bounds = { oldestMs: 1_000, oldestRevision: 7, newestRevision: 9 }
  const [line = ''] = retentionLines(
    [
      { space: 'default', ...bounds, limitedBy: 'disk' },
      { space: 'orders', ...bounds },
    ],
    61_000,
  )
  assert.match(line, /in default \(revision 7, limited by a disk\), .* in orders \(revision 7\)\.$/)
})
