import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deploymentOf } from './reservation.ts'
import { settingsOf } from './settings.ts'

test('the option backup has defaults, and refuses what it would have to guess', () => {
  const to = 's3://bucket/prefix'
  assert.deepEqual(settingsOf({ to }), {
    handOver: false,
    intervalMs: 1_000,
    keepMs: 7 * 86_400_000,
    minImageBytes: 64 * 1024 * 1024,
  })
  for (const [backup, message] of [
    [to, /must be an object/],
    [{}, /backup.to must be/],
    [{ to: ' ' }, /backup.to must be/],
    [{ to: 'https://host/bucket' }, /another URL/],
    [{ to, key: undefined }, /backup.key is undefined/],
    [{ to, handover: true }, /handOver/],
    [{ to, handOver: 'false' }, /true or false/],
    [{ to, handOver: true, singleWriter: true }, /excludes/],
    [{ to, intervalMs: 99 }, /from 100/],
    [{ to, intervalMs: Number.NaN }, /from 100/],
    [{ to, keepMs: '7d' }, /at least 1000/],
    [{ to, credentials: { accessKeyId: 'id' } }, /must be a function/],
  ] as const)
    assert.throws(() => settingsOf(backup as never), { code: 'invalid-request', message })
})

test('an undefined handOver is refused where there is no volume', () => {
  const to = 's3://bucket/prefix'
  const nameOf = (backup: object, isOnlyDisk: boolean) =>
    deploymentOf(settingsOf({ to, ...backup }), { location: to, isOnlyDisk })
  assert.throws(() => nameOf({ handOver: undefined }, true), { code: 'invalid-request', message: /is undefined/ })
  assert.equal(nameOf({ handOver: undefined }, false), undefined)
  for (const backup of [{}, { handOver: false }]) assert.equal(nameOf(backup, true), undefined)
})
