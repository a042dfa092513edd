// Keeps CI within its hour on a slow machine. After the time in SKEIN_TEST_DEADLINE (milliseconds since the epoch), a
// process of long tests names its files and exits, unless they belong to CI's core.
import { readFileSync, writeSync } from 'node:fs'
import { isMainThread } from 'node:worker_threads'

const { SKEIN_TEST_DEADLINE: deadlineMs, NODE_TEST_CONTEXT: context } = process.env
const [, file] = process.argv
if (deadlineMs !== undefined && context !== undefined && file !== undefined && isMainThread) {
  // A test that has begun may start the test runner again.
  delete process.env.SKEIN_TEST_DEADLINE
  if (Date.now() > Number(deadlineMs)) exitUnlessCore()
}

function exitUnlessCore() {
  // `groups.mjs` generates modules that import their tests.
  const paths = file.endsWith('.mjs') ? readFileSync(file, 'utf8') : file
  const tests = [...paths.matchAll(/.*\/dist\/(.+\.long\.test)\.js/g)].map(([, name]) => `${name}.ts`)
  const core = readFileSync(new URL('../.ci/core.txt', import.meta.url), 'utf8').split('\n')
  if (tests.length === 0 || tests.some((test) => core.includes(test))) return
  for (const test of tests) writeSync(1, `not run: ${test}, for lack of time\n`)
  process.exit(0)
}
