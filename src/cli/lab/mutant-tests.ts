/**
 * Runs the test that must kill a mutant, for bugs that a campaign would find only after hundreds of seeds, if at all.
 */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'

/** `file` is relative to the repository root, and `name` is the test's title. */
export type NamedTest = { readonly file: string; readonly name: string }

/** Longer than the two minutes for which tests wait for a condition, so that they report their own failure. */
const MAX_TEST_MS = 300_000

/** A test's result: `late` if its file timed out before the test finished, `missing` if the file has no such test. */
export type Verdict = 'passed' | 'failed' | 'late' | 'missing'

export async function runNamedTest(build: URL, test: NamedTest): Promise<Verdict> {
  const pattern = `^${test.name.replaceAll(/[\\^$.*+?()[\]{}|/]/g, '\\$&')}$`
  const alone = await runFile(build, test, [`--test-name-pattern=${pattern}`])
  // A subtest runs only if its parent matches too.
  return alone === 'missing' ? runFile(build, test, []) : alone
}

function runFile(build: URL, { file, name }: NamedTest, flags: readonly string[]): Promise<Verdict> {
  const path = fileURLToPath(new URL(file.replace(/\.ts$/, '.js'), build))
  const options = { timeout: MAX_TEST_MS, maxBuffer: 2 ** 28 }
  return new Promise((resolve) => {
    execFile(process.execPath, ['--test-reporter=tap', ...flags, path], options, (error, stdout) =>
      resolve(verdictIn(stdout, name) ?? (error?.killed === true ? 'late' : 'missing')),
    )
  })
}

function verdictIn(tap: string, name: string): Verdict | undefined {
  const title = name.replaceAll('#', '\\#')
  const results = tap
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line.replace(/^(not )?ok \d+ - /, '') === title)
  if (results.some((line) => line.startsWith('not ok '))) return 'failed'
  return results.some((line) => line.startsWith('ok ')) ? 'passed' : undefined
}
