/** Tests that an application's child process does not inherit the database's descriptor. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { temporaryDirectory } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'

test('a child process inherits no file of the store', { skip: process.platform !== 'linux' }, async (t) => {
  const directory = temporaryDirectory()
  const server = await Skein.start({ dataDirectory: directory.path, listen: '127.0.0.1:0' })
  t.after(async () => {
    await server.stop()
    await directory.remove()
  })
  const listed = spawnSync('ls', ['-l', '/proc/self/fd']).stdout.toString()
  assert.match(listed, / 2 -> /)
  assert.ok(!listed.includes(directory.path), listed)
})
