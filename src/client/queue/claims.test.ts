import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text, utf8 } from '../../platform/base/index.ts'
import { claimText, markOf, readClaim } from './claims.ts'

test('a claim marker round-trips any worker name, within the servers’ limits', () => {
  const names = ['shop-7 (pid 41)', 'a/b 100% %20 %25', 'Zoë 🦊', '% '.repeat(50), `${'x'.repeat(63)}🦊`]
  for (const name of names) {
    const mark = markOf(name, '0123456789abcdef')
    assert.match(`${mark}-${Number.MAX_SAFE_INTEGER}`, /^[^\s]{1,256}$/u)
    const read = readClaim(text(utf8(claimText(mark, 5, '{"done":"a half"}'))))
    assert.equal(read.mark, mark)
    assert.equal(read.worker?.slice(0, 63), name.slice(0, 63))
    assert.deepEqual([read.sinceMs, read.progress], [5, { done: 'a half' }])
  }
  // Clients before 0.3.0 write a marker without a name.
  assert.equal(readClaim('0123456789abcdef 5').worker, undefined)
  // Before 0.4.0, passing a function as progress left a trailing space.
  assert.equal(readClaim('0123456789abcdef 5 ').progress, undefined)
})
