// Groups test files that can share a process. Each process spends up to a second of CPU time loading the same modules,
// so sharing halves the duration of a large run.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'

/** Enough processes to keep all cores busy, and few enough to reuse JIT-compiled code across files. */
const MOST_GROUPS = Math.min(6, availableParallelism() + 1)
/** Long tests differ more in their duration, so smaller groups keep the cores evenly busy. */
const MOST_LONG_GROUPS = 12
/** A few files finish sooner in parallel than in one process. */
const FEWEST_GROUPS = 3
const FILES_FOR_A_GROUP = 10

/**
 * Patterns that force a file into its own process: top-level await, global hooks, changes to globals, measurements of
 * the heap, and real servers or child processes, whose tests wait for real time.
 */
const NOTICED = [
  /^(?:const .* = )?await /m,
  /^(?:before|after)(?:Each)?\(/m,
  /\bmock\.|globalThis|memoryUsage|node:v8/,
  /process\.(?:on|once|exit|chdir)\(|process\.env\S* = |delete process\.env/,
  /["']node:(?:child_process|cluster|http2?|net|tls)["']/,
  /\b(?:startCluster|Skein\.start)\b|\bstartServer\b[^]*\bopenNodeWorld\b/,
]

/** Tests that patch Node.js or drive real processes, as long tests of the CLI and of several modules do. */
const APART = /\/src\/lab\/(?:sandbox|real)\/|\/dist\/(?:test|src\/cli|src\/platform)\/.*\.long\.test\.js$/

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
 * Returns the files to run. `simulations` are generated modules that import the groups of long tests, which never wait.
 * `others` has such modules for the short groups and each of the longest tests, then the rest. Node.js runs files in path
 * order, so the generated ones start first: `dist/groups-` sorts before `dist/src`.
 */
export function group(files, dist) {
  if (files.length <= FEWEST_GROUPS) return { simulations: [], others: files }
  const isLong = (file) => file.endsWith('.long.test.js')
  // Only a process of its own shows what a long test costs.
  const isMeasured = (file) => isLong(file) && process.env.SKEIN_TEST_TIMES !== undefined
  const shared = files.filter((file) => !isMeasured(file) && canShare(file))
  const longest = files.filter((file) => LONGEST.test(file))
  if (shared.length + longest.length === 0) return { simulations: [], others: files }
  const folder = mkdtempSync(join(dist, 'groups-'))
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
  const write = (name, urls) => {
    const path = join(folder, `${name}.mjs`)
    writeFileSync(path, urls.map((url) => `import '${url}'\n`).join(''))
    return path
  }
  const writeGroups = (name, members, most) => {
    const count = Math.min(most, members.length, Math.max(FEWEST_GROUPS, Math.ceil(members.length / FILES_FOR_A_GROUP)))
    // Adjacent files take similar time, so distribute them round-robin.
    const urlsOf = (i) => members.filter((_, at) => at % count === i).map((file) => pathToFileURL(file))
    return Array.from({ length: count }, (_, i) => write(`${name}-${i + 1}`, urlsOf(i)))
  }
  const others = [
    ...longest.map((file) => write(basename(file, '.long.test.js'), [pathToFileURL(file)])),
    ...writeGroups(
      'shared',
      shared.filter((file) => !isLong(file)),
      MOST_GROUPS,
    ),
    ...files.filter((file) => !shared.includes(file) && !longest.includes(file)),
  ]
  return { simulations: writeGroups('long', shared.filter(isLong), MOST_LONG_GROUPS), others }
}
