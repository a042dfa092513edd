// Groups test files that can share a process. Each process spends up to a second of CPU time loading the same modules,
// so sharing halves the duration of a large run.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'

/** Enough processes to keep all cores busy, and few enough to reuse JIT-compiled code across files. */
const MOST_GROUPS = 6
/** A few files finish sooner in parallel than in one process. */
const FEWEST_GROUPS = 3
const FILES_FOR_A_GROUP = 10

/**
 * Patterns that force a file into its own process: top-level await, global hooks, changes to globals, and real servers
 * or child processes, whose tests wait for real time.
 */
const NOTICED = [
  /^(?:const .* = )?await /m,
  /^(?:before|after)(?:Each)?\(/m,
  /\bmock\.|globalThis/,
  /process\.(?:on|once|exit|chdir)\(|process\.env\S* = |delete process\.env/,
  /["']node:(?:child_process|cluster|http2?|net|tls)["']/,
  /\b(?:startCluster|Skein\.start)\b|\bstartServer\b[^]*\bopenNodeWorld\b/,
]

/** Tests that patch Node.js or drive real processes, and long tests, which have a longer timeout. */
const APART = /\/src\/lab\/(?:sandbox|real)\/|\.long\.test\.js$/

function canShare(path) {
  if (APART.test(path)) return false
  const text = readFileSync(path, 'utf8')
  const helpers = [...text.matchAll(/from ["'](\.[^"']+\.testkit\.js)["']/g)].map(([, from]) =>
    join(dirname(path), from),
  )
  return !NOTICED.some((pattern) => pattern.test(text)) && helpers.every(canShare)
}

/** These tests take minutes. Starting them last would leave most cores idle at the end of the run. */
const LONGEST = /\/(?:upgrade|deploy-scaling|package|bad-cases|patroni|kills)\.long\.test\.js$/

/**
 * Returns the files to run: generated modules that import the groups and each of the longest tests, then the rest.
 * Node.js runs files in path order, so the generated ones start first: `dist/groups-` sorts before `dist/src`.
 */
export function group(files, dist) {
  if (files.length <= FEWEST_GROUPS) return files
  const shared = files.filter(canShare)
  const longest = files.filter((file) => LONGEST.test(file))
  if (shared.length + longest.length === 0) return files
  const folder = mkdtempSync(join(dist, 'groups-'))
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
  const write = (name, urls) => {
    const path = join(folder, `${name}.mjs`)
    writeFileSync(path, urls.map((url) => `import '${url}'\n`).join(''))
    return path
  }
  const count = Math.min(MOST_GROUPS, Math.max(FEWEST_GROUPS, Math.ceil(shared.length / FILES_FOR_A_GROUP)))
  // Adjacent files take similar time, so distribute them round-robin.
  const hands = Array.from({ length: count }, (_, i) =>
    shared.filter((_file, at) => at % count === i).map(pathToFileURL),
  )
  return [
    ...longest.map((file) => write(basename(file, '.long.test.js'), [pathToFileURL(file)])),
    ...hands.filter((urls) => urls.length > 0).map((urls, i) => write(`shared-${i + 1}`, urls)),
    ...files.filter((file) => !shared.includes(file) && !longest.includes(file)),
  ]
}
