/** Tests the embedding guide's way to start a child process without the database's descriptor. */
import assert from 'node:assert/strict'
import { spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { temporaryDirectory } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'
import { manual } from './pages.testkit.ts'

test(
  'a child that is started as the guide shows inherits no file',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const directory = temporaryDirectory()
    const server = await Skein.start({ dataDirectory: directory.path, listen: '127.0.0.1:0' })
    t.after(async () => {
      await server.stop()
      await directory.remove()
    })
    const [program, args] = ['ls', ['-l', '/proc/self/fd']]
    const inherited = spawnSync(program, args).stdout.toString()
    assert.ok(inherited.includes(directory.path), 'nothing is inherited any more, so the guide can drop its warning')

    const guide = readFileSync(join(manual(), 'docs/guides/embedding.md'), 'utf8')
    const [, code = ''] = /## Child processes[^]*?```js\n([^]*?)```/.exec(guide) ?? []
    const scope = { spawn: spawnSync, program, args, uid: process.getuid?.(), gid: process.getgid?.() }
    const listed = (runInNewContext(code, scope) as SpawnSyncReturns<Buffer>).stdout.toString()
    assert.match(listed, / 2 -> /)
    assert.ok(!listed.includes(directory.path), listed)
  },
)
