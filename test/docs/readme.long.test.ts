/**
 * Compiles and runs the TypeScript of the README and of other pages. The snippets of a page are one program, in their
 * order. It runs against a cluster of this process, and nothing but the addresses is changed.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { transformSync } from 'esbuild'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { startCluster } from '../support/cluster.testkit.ts'
import { repository } from '../architecture/sources.ts'
import { BREAKS } from '../compatibility/releases/previous-manual.testkit.ts'
import { manual } from './pages.testkit.ts'

/** The types of Node.js are left out, because an application need not have them. */
const COMPILER = ['--strict', '--ignoreConfig', '--module', 'nodenext', '--target', 'es2022']

/** The address of the server that the embedding guide starts. */
const EMBEDDED = '127.0.0.1:7711'

const PAGES: readonly (readonly [page: string, snippets: number, prints: RegExp, language?: 'js'])[] = [
  ['README.md', 1, /^\[ '7' \]\n$/, 'js'],
  ['docs/getting-started.md', 1, /^runs: 1\n$/],
  [
    'docs/guides/key-value.md',
    9,
    /^100\nann 100\nbob 20\ntrue \d+\n\[ 'no', undefined \]\nput ann undefined\nput bob undefined\n[^]*100\n$/,
  ],
  ['docs/guides/transactions.md', 2, /^9\nrun 1 reads 9\nrun 2 reads 100\nbalance: 99\n$/],
  [
    'docs/guides/tables.md',
    7,
    /^150\nAnn undefined 1\nLeaking roof\n(status,total|undefined) 1\n2027-01 150 acme 1\n0\n$/,
  ],
  ['docs/guides/modelling.md', 3, /^booked taken\nAnn\n$/],
  ['docs/guides/schema-changes.md', 2, /^EUR 1\n$/],
  ['docs/guides/reports.md', 2, /^2027-01 15000 7500\nacme open 1,acme paid 2\n$/],
  ['docs/guides/testing.md', 2, /^shipped\n$/],
  // The previous release's guide goes on with the reference's snippets.
  ['docs/guides/indexes.md', 5, /^7 undefined 1\n7\nemail\n(0\n1\n)?$/],
  ['docs/reference/indexes.md', 4, /^0\n1\n$/],
  ['docs/guides/search.md', 3, /^7 Refund\n1 undefined 1\n1\n$/],
  ['docs/guides/locks.md', 3, /^true \d+\nfalse\n$/],
  ['docs/guides/queues.md', 1, /^\[ 'ann', 'bob', 'eve', 'joe' \]\n$/],
  ['docs/guides/steps.md', 1, /^shipped for 900\n$/],
  ['docs/guides/rate-limits.md', 3, /^allowed\n1\n$/],
  ['docs/guides/spaces.md', 1, /^\[ 'default', 'orders' \]\n$/],
  [
    'docs/guides/sharding.md',
    2,
    /^ann\/profile Ann\nzoe\/profile Zoe\ntrue\nAnn\nann\/balance -60\n[^]*zoe\/balance 60\nzoe\/profile Zoe\n$/,
  ],
  ['docs/guides/crdts.md', 3, /^1\n$/],
  ['docs/guides/embedding.md', 1, /^hello\n$/],
]

for (const [page, least, prints, language = 'ts'] of PAGES) {
  if (manual() !== repository() && !existsSync(join(manual(), page))) continue
  test(`${page}: its TypeScript runs as it stands`, async () => {
    const root = repository()
    const snippet = new RegExp(`^\`{3}${language}\\n([^]*?)^\`{3}$`, 'gm')
    const snippets = [...readFileSync(join(manual(), page), 'utf8').matchAll(snippet)].map(([, code = '']) => code)
    assert.ok(snippets.length >= least, 'the snippets were found')
    if (language === 'js') assertRunsUncompiled(snippets.join('\n'))
    const cluster = await startCluster(3)
    const directory = mkdtempSync(join(tmpdir(), 'skein-readme-'))
    try {
      // An application finds the package by its name.
      mkdirSync(join(directory, 'node_modules'))
      symlinkSync(root, join(directory, 'node_modules', 'skein'))
      const [one, two, three] = cluster.endpoints
      const [port] = await freePorts(1)
      const program = snippets
        .join('\n')
        .replace('127.0.0.1:7701', one as string)
        .replace('127.0.0.1:7702', two as string)
        .replace('127.0.0.1:7703', three as string)
        .replace(EMBEDDED, `127.0.0.1:${port}`)
      writeFileSync(join(directory, 'program.mts'), program)
      const compiled = await run(directory, join(root, 'node_modules/typescript/bin/tsc'), ...COMPILER, 'program.mts')
      const broken = manual() === root ? undefined : BREAKS.find(({ line }) => line.test(program))
      if (broken === undefined) assert.equal(compiled.status, 0, compiled.stdout)
      const { status, stdout, stderr } = await run(directory, 'program.mjs')
      // The program runs up to the break.
      if (broken !== undefined) return assert.match(stderr, broken.error)
      assert.equal(status, 0, `${stderr}\n${program}`)
      assert.match(stdout, prints)
    } finally {
      await cluster.close()
      rmSync(directory, { recursive: true, force: true })
    }
  })
}

/** Readers run JavaScript as it stands, so it must have no syntax that the oldest supported Node.js lacks. */
function assertRunsUncompiled(program: string): void {
  const { engines } = JSON.parse(readFileSync(join(repository(), 'package.json'), 'utf8'))
  const oldest = `node${engines.node.replace('>=', '')}`
  assert.equal(transformSync(program, { target: oldest }).code, transformSync(program, { target: 'esnext' }).code)
}

function run(
  cwd: string,
  ...words: readonly string[]
): Promise<{ status: number | null; stdout: string; stderr: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, words, { cwd, stdio: ['ignore', 'pipe', 'pipe'], timeout: 240_000 })
    let stdout = ''
    let stderr = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text))
    child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text))
    child.on('error', reject)
    child.on('close', (status) => resolve({ status, stdout, stderr }))
  })
}
