// What a contributor runs before a commit: types, lint, the short tests, a few seeds, and the long tests and mutants
// nearest to what differs from a base. `npm run check -- BASE` names the base; the default is the upstream branch, or
// HEAD without one.
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

process.chdir(fileURLToPath(new URL('..', import.meta.url)))

const SCENARIOS = 'kv,dense-faults,members,queue,sharding,available,objects,backups'
const SKEIN = [process.execPath, '--single-threaded-gc', 'dist/src/cli/main.js']

function baseOf(named) {
  const { status, stdout } = spawnSync('git', ['merge-base', 'HEAD', named ?? '@{upstream}'], { encoding: 'utf8' })
  if (status === 0) return stdout.trim()
  if (named === undefined) return 'HEAD'
  console.error(`cannot compare this checkout with ${named}: Git knows no such commit`)
  return process.exit(2)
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

const base = baseOf(process.argv[2])

run('types', ['npm', 'run', '--silent', 'typecheck'])
run('lint', ['npm', 'run', '--silent', 'lint'])
run('short tests', [process.execPath, 'scripts/test.mjs'])
run('fixed seeds', [...SKEIN, 'lab', 'run', '--scenario', SCENARIOS, '--seeds', '8', '--seed', '1000'])
run('long tests and mutants of the changed files', [process.execPath, 'dist/test/ci/main.js', 'changed', base])
console.log('\nall checks passed')
