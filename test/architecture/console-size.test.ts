/** Keeps the console small, so that it is there at once also on a slow connection. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { repository } from './sources.ts'

const MAX_BYTES = 340_000

test('the whole console has at most 340 kB when it is compressed', () => {
  const folder = join(repository(), 'dist', 'console')
  const sizes = readdirSync(folder).map((name) => gzipSync(readFileSync(join(folder, name))).length)
  const whole = sizes.reduce((sum, size) => sum + size, 0)
  assert.ok(whole > 10_000 && whole <= MAX_BYTES, `${whole} bytes`)
})
