/** Every entry point exports exactly the names of a snapshot, because a released name can never be removed. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { repository } from '../../architecture/sources.ts'
import { exportsOf } from './declarations.ts'

const SNAPSHOT = join(repository(), 'test/data/exports.txt')

const read = (path: string): string => readFileSync(join(repository(), path), 'utf8')
const { exports } = JSON.parse(read('package.json')) as { exports: object }
const ENTRIES = [...new Set(JSON.stringify(exports).match(/(?<=dist\/src\/)[\w-]+(?=\.d\.ts)/g))]

test('the entry points list their exports by name', () => {
  assert.deepEqual(
    ENTRIES.filter((entry) => /^export (?:type )?\*/m.test(read(`src/${entry}.ts`))),
    [],
  )
})

test('skein has all of skein/client, which has every public type of the client', () => {
  const missing = (from: string, to: string): readonly string[] => {
    const names = exportsOf(to)
    return [...exportsOf(from).keys()].filter((name) => !names.has(name))
  }
  assert.deepEqual(missing('src/client/public-types.ts', 'src/client.ts'), [])
  assert.deepEqual(missing('src/client.ts', 'src/index.ts'), [])
})

test('the entry points export the names of the snapshot', () => {
  const found = ENTRIES.flatMap((entry) =>
    Array.from(exportsOf(`src/${entry}.ts`).keys(), (name) => `${entry} ${name}`),
  )
  if (process.env['SKEIN_EXPORTS_WRITE'] !== undefined) writeFileSync(SNAPSHOT, `${found.toSorted().join('\n')}\n`)
  const known = readFileSync(SNAPSHOT, 'utf8').trimEnd().split('\n')
  assert.deepEqual(
    { added: found.filter((line) => !known.includes(line)), removed: known.filter((line) => !found.includes(line)) },
    { added: [], removed: [] },
    'if the change is intended, run: SKEIN_EXPORTS_WRITE=1 npm test -- reference/exports',
  )
})
