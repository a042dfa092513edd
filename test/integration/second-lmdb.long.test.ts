/** Another copy of `lmdb` in the application never gets the list of environments that the server's thread shares. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'

/** A copy adopts and overwrites whatever list it finds in the global. */
const programOf = (before: string): string => `
  ${before}
  const { Skein } = await import(${JSON.stringify(new URL('../../src/index.js', import.meta.url).href)})
  const server = await Skein.start({ dataDirectory: process.argv[1], listen: '127.0.0.1:0' })
  for (let hasTurned = true; hasTurned; ) {
    hasTurned = false
    const immediate = setImmediate(() => (hasTurned = true))
    await server.client.get('k')
    clearImmediate(immediate)
  }
  console.log(typeof globalThis.__lmdb_envs__)
  await server.stop()`

test('an embedded server that reads locally publishes no list of LMDB environments', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-lmdb-'))
  t.after(() => rmSync(directory, { recursive: true, force: true }))
  for (const [name, before] of Object.entries({ alone: '', 'same-copy': 'await import("lmdb")' })) {
    const program = `(async () => { ${programOf(before)} })()`
    const { stdout } = await promisify(execFile)(process.execPath, ['-e', program, join(directory, name)])
    assert.equal(stdout.trim(), 'undefined', name)
  }
})
