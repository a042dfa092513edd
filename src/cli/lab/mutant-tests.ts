/**
 * Runs the test that must kill a mutant, for bugs that a campaign would find only after hundreds of seeds, if at all.
 */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

/** `file` is relative to the repository root, and `name` is the test's title. */
export type NamedTest = { readonly file: string; readonly name: string }

const MAX_TEST_MS = 120_000

/** A test's result: `late` if its file timed out before the test finished, `missing` if the file has no such test. */
export type Verdict = 'passed' | 'failed' | 'late' | 'missing'

export function runNamedTest(build: URL, test: NamedTest): Verdict {
  const pattern = `^${test.name.replaceAll(/[\\^$.*+?()[\]{}|/]/g, '\\$&')}$`
  const alone = runFile(build, test, [`--test-name-pattern=${pattern}`])
  // A subtest runs only if its parent matches too.
  return alone === 'missing' ? runFile(build, test, []) : alone
}

function runFile(build: URL, { file, name }: NamedTest, flags: readonly string[]): Verdict {
  const path = fileURLToPath(new URL(file.replace(/\.ts$/, '.js'), build))
  const { stdout, error } = spawnSync(process.execPath, ['--test-reporter=tap', ...flags, path], {
    encoding: 'utf8',
    timeout: MAX_TEST_MS,
    maxBuffer: 2 ** 28,
  })
  const lines = stdout.split('\n').map((line) => line.trim())
  const ran = (verdict: string): boolean =>
    lines.some(
      (line) => line.startsWith(verdict) && line.replace(/^(not )?ok \d+ - /, '') === name.replaceAll('#', '\\#'),
    )
  if (ran('not ok ')) return 'failed'
  if (ran('ok ')) return 'passed'
  return error !== undefined && 'code' in error && error.code === 'ETIMEDOUT' ? 'late' : 'missing'
}
