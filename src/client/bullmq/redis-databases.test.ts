import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMergeCheck } from './redis-databases.ts'

function warningsOf(...queues: readonly (readonly [connection: unknown, prefix?: string])[]): string {
  const warnings: string[] = []
  const check = createMergeCheck((message) => warnings.push(message))
  for (const [connection, prefix] of queues) check('mails', { connection, prefix })
  return warnings.join('\n')
}

test('queues that only their Redis database keeps apart get one warning, without the password', () => {
  const others = [
    { db: 2 },
    { host: 'other' },
    { port: 6380 },
    { path: 'redis.sock' },
    { url: 'redis://ann:secret@localhost/2' },
    { sentinels: [], name: 'second' },
    { options: { db: 2, password: 'secret' } },
    { options: { socket: { port: 6380 } } },
    { options: {}, startupNodes: [{ port: 7000 }] },
  ]
  for (const other of others) {
    const warnings = warningsOf([{ host: 'localhost' }, 'app'], [other, 'app'], [other, 'app'])
    assert.match(warnings, /^the Redis databases localhost:6379\/0 and \S+ share the queue app:mails.*$/)
    assert.doesNotMatch(warnings, /secret/)
  }
  assert.match(warningsOf([{ db: 2 }], [{ db: 2 }]), /^Skein ignores Redis's db 2.*$/)
})

test('one database in several spellings, or a prefix for each, gets none', () => {
  assert.equal(warningsOf([undefined], [{ url: 'redis://127.0.0.1' }], [{ options: { port: 6379, db: 0 } }]), '')
  assert.equal(warningsOf([{ db: 1 }, 'first'], [{ db: 2 }, 'second']), '')
})
