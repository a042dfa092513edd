// What a contributor runs before a commit: types, lint, the short tests, a few seeds, and the long tests and mutants of
// the folders that differ from a base. `npm run check -- BASE` names the base; the default is the upstream branch, or
// HEAD without one. Every seed is fixed, so the result depends on the working tree alone.
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'

process.chdir(fileURLToPath(new URL('..', import.meta.url)))

const SCENARIOS = 'kv,dense-faults,members,queue,sharding,available,objects,backups'
const SKEIN = [process.execPath, '--single-threaded-gc', 'dist/src/cli/main.js']

/** The lines that a Git command prints, or undefined if it fails. */
function git(...words) {
  const { status, stdout } = spawnSync('git', ['-c', 'core.quotePath=false', ...words], { encoding: 'utf8' })
  return status === 0 ? stdout.split('\n').filter((line) => line !== '') : undefined
}

function changedFolders(named) {
  const [base] = git('merge-base', 'HEAD', named ?? '@{upstream}') ?? (named === undefined ? ['HEAD'] : [])
  const changed = base === undefined ? undefined : git('diff', '--name-only', base)
  if (changed === undefined) {
    console.error(`cannot compare this checkout with ${named ?? 'HEAD'}: Git knows no such commit`)
    process.exit(2)
  }
  const files = [...changed, ...git('ls-files', '--others', '--exclude-standard')]
  return [...new Set(files.filter((file) => /^(?:src|test)\//.test(file)).map(dirname))].filter(existsSync)
}

function run(title, [program, ...words]) {
  console.log(`\n${title}`)
  const { status } = spawnSync(program, words, {
    stdio: 'inherit',
    shell: program === 'npm' && process.platform === 'win32',
  })
  if (status === 0) return
  console.error(`\nfailed: ${title}`)
  process.exit(1)
}

const folders = changedFolders(process.argv[2])
const longTests = folders.flatMap((folder) =>
  readdirSync(folder)
    .filter((name) => name.endsWith('.long.test.ts'))
    .map((name) => `${folder}/${name.replace(/ts$/, 'js')}`),
)
const sources = folders.filter((folder) => folder.startsWith('src/'))

run('types', ['npm', 'run', '--silent', 'typecheck'])
run('lint', ['npm', 'run', '--silent', 'lint'])
run('short tests', [process.execPath, 'scripts/test.mjs'])
run('fixed seeds', [...SKEIN, 'lab', 'run', '--scenario', SCENARIOS, '--seeds', '8', '--seed', '1000'])
if (longTests.length > 0) run('long tests of the changed folders', [process.execPath, 'scripts/test.mjs', ...longTests])
if (sources.length > 0)
  run('mutants of the changed folders', [...SKEIN, 'lab', 'mutants', '--in', sources.join(), '--skip-baseline'])
console.log('\nall checks passed')
