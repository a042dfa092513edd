/** Checks that the generated reference is current and complete. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { repository } from '../../architecture/sources.ts'
import { ALL_COMMANDS } from './cli.ts'
import { CONNECT_OPTIONS, START_OPTIONS, VARIABLES } from './configuration.ts'
import { PAGES } from './pages.ts'
import { SOURCES } from './source.ts'

/** Returns the distinct matches of the pattern's first group in the sources whose path matches. */
function found(pattern: RegExp, paths: RegExp = /^/): readonly string[] {
  const texts = SOURCES.filter(({ path }) => paths.test(path)).map(({ text }) => text)
  const all = texts.flatMap((text) => [...text.matchAll(pattern)].map(([, name = '']) => name))
  assert.ok(all.length > 0, `${pattern} matches nothing`)
  return [...new Set(all)]
}

const REFERENCE = Object.values(PAGES).join('')
const isUndocumented = (name: string): boolean => !REFERENCE.includes(`| \`${name}\` |`)

const OPTIONS = ALL_COMMANDS.flatMap(({ name: command, options }) =>
  Object.entries(options).map(([name, { kind, hidden, value, help }]) => ({
    kind,
    hidden,
    value,
    help,
    name,
    where: `skein ${command} --${name}`,
  })),
).filter(({ kind, hidden }) => kind === 'text' && hidden !== true)

test('the generated pages are up to date', () => {
  const stale = Object.keys(PAGES).filter((path) => readFileSync(join(repository(), path), 'utf8') !== PAGES[path])
  assert.deepEqual(stale, [], `stale: ${stale.join(', ')}. Run: npm run docs`)
})

test('no page shows what is tagged as internal', () => {
  assert.deepEqual(
    Object.keys(PAGES).filter((path) => PAGES[path]?.includes('@internal')),
    [],
  )
})

test('every metric that the code emits or reads is documented', () => {
  // The simulator and the PostgreSQL export use such names for other things.
  const paths = /^src\/(?!lab\/|ops\/migration\/)/
  const names = found(/['`]((?:skein|etcd|grpc_server|process|nodejs)_[\w${}]+?)(?:_bucket|_count|_sum)?['`]/g, paths)
  assert.deepEqual(names.filter(isUndocumented), [])
})

test('every environment variable is documented, and every documented one is used', () => {
  assert.deepEqual(found(/\b((?:SKEIN|AWS|OTEL)_[A-Z\d_]+)/g).filter(isUndocumented), [])
  const unused = Object.keys(VARIABLES).filter((name) => !SOURCES.some(({ text }) => text.includes(name)))
  assert.deepEqual(unused, [])
})

test('every option that takes a value states its default, or that it is required', () => {
  const lacking = OPTIONS.filter(({ help }) => !/\((?:default|required)\b[^()]*\)$/.test(help))
  assert.deepEqual(
    lacking.map(({ where }) => where),
    [],
  )
})

test('every numeric option states its unit', () => {
  const numeric = found(/\.number\(\s*'([a-z-]+)'/g, /^src\/cli\//)
  const units = ['MS', 'SECONDS', 'MINUTES', 'DAYS', 'BYTES', 'PERCENT', 'PORT', 'REVISION', 'SEED', 'COST']
  // `--to` is a time in `lab show`, and a name elsewhere.
  const names = ['BUCKET', 'FORMAT', 'PREFIX']
  const lacking = OPTIONS.filter(({ name, value }) => numeric.includes(name) || /^[A-Z]$/.test(value)).filter(
    ({ value, help }) => !(value === 'N' ? help.includes('number of ') : [...units, ...names].includes(value)),
  )
  assert.deepEqual(
    lacking.map(({ where }) => where),
    [],
  )
})

test('every optional setting of the library states its default, and numbers have a unit in their name', () => {
  const lacking = [...START_OPTIONS, ...CONNECT_OPTIONS].filter(
    ({ name, doc, type, isOptional }) =>
      (isOptional ? !/\bdefault/i.test(doc) : doc === '') ||
      (type === 'number' && !/(?:Ms|Bytes|Cost|Count)$/.test(name)),
  )
  assert.deepEqual(
    lacking.map(({ name }) => name),
    [],
  )
})
