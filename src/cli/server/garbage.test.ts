/** The GC tuning's benefit depends on the machine, so `npm run bench -- performance objects` measures it instead of a test. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'

test('this V8 version accepts the GC flag without a warning', () => {
  const module = JSON.stringify(new URL('garbage.js', import.meta.url).href)
  const code = `import { collectLessOften } from ${module}; collectLessOften()`
  const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', code], { encoding: 'utf8' })
  assert.deepEqual({ status, stderr }, { status: 0, stderr: '' })
})
