/** The directory of an archive leaves libuv's pool to the application, even while its calls hang. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { pbkdf2 } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { temporaryDirectory } from '../../../cli/cli.testkit.ts'
import { text, utf8 } from '../../../platform/base/index.ts'
import { withDisk } from '../backup-files/backup-file.ts'
import { openArchiveTarget } from './index.ts'

test(
  'hung calls leave the pool free, and those that wait are dropped',
  { skip: process.platform === 'win32' },
  async (t) => {
    const directory = temporaryDirectory()
    t.after(() => directory.remove())
    const to = join(directory.path, 'archive')
    await withDisk(async (world) => {
      const { target } = await openArchiveTarget(world, { to }, join(directory.path, 'data'))
      assert.deepEqual(
        [await target.put('log/0/1', utf8('a'), 'new'), await target.put('log/0/1', utf8('b'), 'new')],
        [true, false],
      )
      // Opening a FIFO blocks like a hung mount, until it has a writer.
      const pipes = Array.from({ length: 8 }, (_, at) => `pipe-${at}`)
      execFileSync('mkfifo', pipes, { cwd: to })
      const giveUp = new AbortController()
      const hung = pipes.map(async (name) => target.get(name, { signal: giveUp.signal, onProgress() {} }))
      await promisify(pbkdf2)('password', 'salt', 1, 16, 'sha256')
      giveUp.abort()
      for (const outcome of await Promise.allSettled(hung)) assert.equal(outcome.status, 'rejected')
      await Promise.all(pipes.slice(0, 2).map(async (name) => writeFile(join(to, name), '')))
      assert.equal(text((await target.get('log/0/1')) ?? utf8('')), 'a')
      assert.deepEqual(await target.list('log/'), [{ name: 'log/0/1', sizeBytes: 1 }])
      await target.delete('log/0/1')
      assert.equal(await target.get('log/0/1'), undefined)
    })
  },
)
