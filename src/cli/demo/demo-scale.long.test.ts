import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { startSkein } from '../cli.testkit.ts'

test('a simulated cluster grows under load and returns to three servers without a failed write', async () => {
  const running = startSkein(['demo', 'scale'])
  await once(running.child, 'close')
  assert.equal(running.child.exitCode, 0, running.stderr())
  assert.match(running.stdout(), /servers take every request[^]*3 servers run again[^]*none failed, and none is lost/)
})
