/**
 * `npm run test:previous-manual [-- WORD]`: runs the previous release's README, guides and help desk, unchanged, against
 * this build. It needs what `npm run test:frameworks` needs.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { repository } from '../../architecture/sources.ts'
import { extractManual } from './previous-manual.testkit.ts'

/** The first checks the code and commands that none of the others runs. These read their pages through `manual()`. */
const TESTS = [
  'compatibility/releases/previous-manual.long.test',
  'docs/readme.long.test',
  'docs/getting-started.long.test',
  'docs/embedding.long.test',
  'docs/embedding-deploys.long.test',
  'docs/frameworks.long.test',
  'docs/frameworks-embedded.long.test',
  'docs/lab-guide.long.test',
  'compatibility/better-auth/better-auth.long.test',
  'docs/real-frameworks',
]

const files = TESTS.filter((name) => name.includes(process.argv[2] ?? '')).map((name) => `dist/test/${name}.js`)
if (files.length === 0) throw new Error(`no test has ${process.argv[2]} in its path: ${TESTS.join(', ')}`)
const directory = mkdtempSync(join(tmpdir(), 'skein-manual-'))
try {
  extractManual(directory)
  const words = ['--enable-source-maps', '--test', '--test-reporter=spec', '--test-concurrency=2', ...files]
  const env = { ...process.env, SKEIN_MANUAL: directory }
  process.exitCode = spawnSync(process.execPath, words, { cwd: repository(), env, stdio: 'inherit' }).status ?? 1
} finally {
  rmSync(directory, { recursive: true, force: true })
}
