/** Runs every tour of `npm run bench -- api` with a tiny input. The benchmark fails if two sides' answers differ. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { TOURS } from '../../bench/api/tours/index.ts'
import { run } from '../../bench/cleanup.ts'

const needsLinux = { skip: process.platform !== 'linux' && 'it reads the proc file system' }
const BENCH = fileURLToPath(new URL('../../bench/main.js', import.meta.url))

test('every tour of the API completes, and reports its steps', needsLinux, async () => {
  const output = await run(process.execPath, [BENCH, 'api', '--smoke'])
  for (const { name } of TOURS) assert.match(output, new RegExp(`^\\| ${name}: .*\\| \\d`, 'm'))
})
