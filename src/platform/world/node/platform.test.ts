/** Checks which systems and versions of Node.js can run a server, and what users of others are told. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { platformProblem } from './platform.ts'

test('an unsupported platform is rejected by name, not as a directory in use', () => {
  assert.equal(platformProblem('linux', '20.19.0'), undefined)
  assert.equal(platformProblem('darwin', '24.0.0'), undefined)
  for (const old of ['18.20.8', '20.18.3'])
    assert.ok(platformProblem('linux', old)?.message.endsWith(`20.19 or later, and this is ${old}`))
  const windows = platformProblem('win32', '24.0.0')
  assert.equal(windows?.code, 'unsupported-platform')
  assert.match(windows.hint, /WSL2/)
})
