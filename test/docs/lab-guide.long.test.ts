/**
 * Runs the programs in docs/guides/simulation-testing.md. Each block that begins with an import is a program. A block
 * without a language has the lines that the program before it prints. The type checker reads the programs as well.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { repository } from '../architecture/sources.ts'
import { manual } from './pages.testkit.ts'

const BLOCK = /^```(\w*)\n([\s\S]*?)^```$/gm

type Program = { readonly code: string; readonly prints: string[] }

const root = repository()
const directory = mkdtempSync(join(tmpdir(), 'skein-guide-'))
after(() => rmSync(directory, { recursive: true, force: true }))

const guide = readFileSync(join(manual(), 'docs/guides/simulation-testing.md'), 'utf8')
const programs: Program[] = []
for (const [, language, text = ''] of guide.matchAll(BLOCK)) {
  if (language === 'ts') programs.push({ code: text, prints: [] })
  else if (language === '') programs.at(-1)?.prints.push(...text.trimEnd().split('\n'))
}

mkdirSync(join(directory, 'node_modules'))
symlinkSync(root, join(directory, 'node_modules', 'skein'))
symlinkSync(join(root, 'node_modules', '@types'), join(directory, 'node_modules', '@types'))
writeFileSync(join(directory, 'package.json'), '{ "type": "module" }')

function run(...args: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(process.execPath, args, { cwd: directory, timeout: 240_000 }, (error, out, err) =>
      error === null ? resolve(out + err) : reject(new Error(`${error.message}\n${out}${err}`)),
    )
  })
}

test('the guide to the lab: its programs are found', () => assert.ok(programs.length >= 4))

for (const [i, { code, prints }] of programs.entries())
  test(`the guide to the lab: program ${i + 1} runs, and prints what is said`, async () => {
    writeFileSync(join(directory, `program${i}.js`), code)
    const said = await run(`program${i}.js`)
    for (const line of prints) assert.ok(said.includes(line), `${JSON.stringify(line)} is not in\n${said}`)
  })

test('the guide to the lab: its programs are sound TypeScript', async () => {
  for (const [i, { code }] of programs.entries()) writeFileSync(join(directory, `typed${i}.ts`), code)
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
  const options = [
    '--noEmit',
    '--strict',
    '--target',
    'es2022',
    '--module',
    'nodenext',
    '--types',
    'node',
    '--skipLibCheck',
  ]
  await run(compiler, ...options, ...programs.map((_, i) => `typed${i}.ts`))
})
