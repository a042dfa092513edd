import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, ok, type Result } from '../../platform/base/index.ts'
import { createSemaphore } from './semaphore.ts'

test('concurrency never exceeds the permits, and every operation runs even if others fail', () => {
  for (const places of [1, 2, 3]) {
    const semaphore = createSemaphore(places)
    const running: ((result: Result<number>) => void)[] = []
    const begun: number[] = []
    const release: string[] = []
    for (let i = 0; i < 7; i++)
      semaphore<number>(
        (done) => {
          begun.push(i)
          running.push(done)
        },
        (result) => void release.push(result.ok ? String(result.value) : result.error.code),
      )
    for (let i = 0; i < 7; i++) {
      assert.equal(running.length, Math.min(places, 7 - i))
      // The newest one ends first, and every second one fails.
      running.pop()?.(i % 2 === 0 ? ok(i) : err(failure('disk-failed', 'no')))
    }
    assert.deepEqual(begun, [0, 1, 2, 3, 4, 5, 6])
    assert.deepEqual(release, ['0', 'disk-failed', '2', 'disk-failed', '4', 'disk-failed', '6'])
  }
})
