/** Every entry point exports exactly the names of a snapshot, because a released name can never be removed. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { repository } from '../../architecture/sources.ts'
import { exportsOf } from './declarations.ts'

const SNAPSHOT = join(repository(), 'test/data/exports.txt')

test('the entry points export the names of the snapshot', () => {
  const { exports } = JSON.parse(readFileSync(join(repository(), 'package.json'), 'utf8')) as { exports: object }
  const entries = new Set(JSON.stringify(exports).match(/(?<=dist\/src\/)[\w-]+(?=\.d\.ts)/g))
  const found = [...entries].flatMap((entry) =>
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
