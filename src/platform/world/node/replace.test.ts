/**
 * If a file was replaced but the replacement may not survive a crash, the error must not say that nothing has changed.
 */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { text, utf8, type Result } from '../../base/index.ts'
import { openNodeWorld } from './index.ts'

test('a full disk on the directory sync after replace is reported as an unknown outcome', async (t) => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'skein-replace-'))
  const world = openNodeWorld({ directory, onFail: assert.fail })
  t.after(() => {
    world.stop()
    fs.rmSync(directory, { recursive: true })
  })
  const replace = (content: string): Promise<Result<void>> =>
    new Promise((done) => world.disk.replace('file', [utf8(content)], done))
  assert.ok((await replace('old')).ok)
  t.mock.method(fs, 'fsync', (_fd: number, done: (error: Error) => void) =>
    done(Object.assign(new Error('ENOSPC: no space left on device, fsync'), { code: 'ENOSPC' })),
  )
  const replaced = await replace('new')
  assert.equal(text(fs.readFileSync(join(directory, 'file'))), 'new')
  assert.equal(replaced.ok ? 'ok' : replaced.error.code, 'disk-failed')
})
