/** Limits the browser bundle size of the offline client. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import { repository } from './sources.ts'

const MAX_BYTES = 23_000

test('a device in a browser has less than 23 kB with gzip', async () => {
  const resolveDir = join(repository(), 'dist', 'web')
  const { outputFiles } = await build({
    stdin: { contents: "export { openEdge } from './edge-web.js'", resolveDir },
    bundle: true,
    write: false,
    minify: true,
    format: 'esm',
    platform: 'browser',
  })
  const size = gzipSync(outputFiles[0]?.contents ?? '').length
  assert.ok(size > 5_000 && size < MAX_BYTES, `${size} bytes`)
})
