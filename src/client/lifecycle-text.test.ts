/** Tests the descriptions of lifecycle rules. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeExpirations, describeRule } from './lifecycle-text.ts'

const utcDay = (ms: number): string => new Date(ms).toISOString().slice(0, 10)

test('a rule is described with its filter and all its actions', () => {
  const rule = {
    id: 'a',
    prefix: 'Copy ',
    hasSizeFilter: true,
    days: 1,
    dateMs: 0,
    noncurrentDays: 2,
    newerNoncurrentVersions: 3,
  }
  assert.equal(
    describeRule(rule, utcDay),
    'Lifecycle rule "a" (prefix "Copy ", size filter) expires objects after 1 day and old versions after 2 days, except the newest 3.',
  )
})

test('expirations are grouped by rule and day, the earliest first', () => {
  const due = { rule: 'tidy', atMs: Date.UTC(2030, 0, 1), isDue: true }
  const later = { key: 'c', rule: 'tidy', atMs: Date.UTC(2030, 0, 5), isDue: false }
  assert.deepEqual(describeExpirations([later, { ...due, key: 'a' }, { ...due, key: 'b' }], utcDay), [
    'Lifecycle rule "tidy" will expire a and 1 other object again by the next midnight UTC, unless the rule is changed.',
    'Lifecycle rule "tidy" will expire c on 2030-01-05 at 00:00 UTC.',
  ])
})
