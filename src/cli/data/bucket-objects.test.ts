/** Tests `skein object get` and `rm` with calls that fail midway. `test/integration/bucket-files.long.test.ts` has a real server. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Client } from '../../client/index.ts'
import { refuse, utf8 } from '../../platform/base/index.ts'
import { createOutput } from '../output.ts'
import { getObject, removeObjects } from './bucket-objects.ts'

const OUTPUT = { ...createOutput(false), print: () => {}, progress: () => {} }

const WITHOUT_BULK = { deleteObjects: async () => refuse('permission-denied', 'not all of these') }

const clientWith = (bucket: object, buckets: object = WITHOUT_BULK): Client =>
  ({ bucket: () => bucket, buckets }) as unknown as Client

test('a download that fails midway overwrites nothing and leaves no temporary file', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-get-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const path = join(folder, 'cat.jpg')
  writeFileSync(path, 'before')
  async function* failing(): AsyncGenerator<Uint8Array> {
    yield utf8('me')
    refuse('precondition-failed', 'it was changed while it was read')
  }
  const changed = clientWith({ get: async () => ({ body: failing() }) })
  await assert.rejects(getObject(changed, 'photos/cat.jpg', path, OUTPUT), /was changed while it was read/)
  assert.equal(await getObject(clientWith({ get: async () => undefined }), 'photos/cat.jpg', path, OUTPUT), 2)
  assert.deepEqual(readdirSync(folder), ['cat.jpg'])
  assert.equal(readFileSync(path, 'utf8'), 'before')
})

test('a recursive delete continues after an object that fails, and names it', async () => {
  const stored = new Set(Array.from({ length: 30 }, (_, i) => `a/${10 + i}`))
  let isRefused = (key: string): boolean => key === 'a/39' || key === 'a/20'
  const client = clientWith({
    async *list() {
      yield* Array.from(stored, (key) => ({ key }))
    },
    async delete(key: string) {
      if (isRefused(key)) refuse('permission-denied', 'Access denied.')
      if (stored.delete(key) && key === 'a/30') refuse('outcome-unknown', 'the response was lost')
    },
  })
  const lines: string[] = []
  const output = { ...OUTPUT, print: (line: string) => void lines.push(line) }
  assert.equal(await removeObjects(client, 'photos/a', true, output), 1)
  assert.deepEqual([...stored], ['a/20', 'a/39'])
  assert.deepEqual(lines, [
    '28 files in photos/a deleted.',
    'Objects that could not be deleted: 2',
    '  a/20: Access denied.',
    '  a/39: Access denied.',
  ])
  await assert.rejects(removeObjects(client, 'photos/a', true, OUTPUT), { code: 'permission-denied' })
  isRefused = () => false
  assert.equal(await removeObjects(client, 'photos/a', true, OUTPUT), 0)
  assert.equal(stored.size, 0)
})

test('a recursive delete sends many objects at once, and singly those of a call that fails', async () => {
  const stored = new Set(Array.from({ length: 1_000 }, (_, i) => `a/${1_000 + i}`))
  let singles = 0
  const bucket = {
    async *list() {
      yield* Array.from(stored, (key) => ({ key }))
    },
    delete: async (key: string) => void (singles++, stored.delete(key)),
  }
  const deleteObjects = async (_name: string, keys: readonly string[]): Promise<void> => {
    if (keys.includes('a/1999')) refuse('permission-denied', 'not this object')
    for (const key of keys) stored.delete(key)
  }
  const lines: string[] = []
  const output = { ...OUTPUT, print: (line: string) => void lines.push(line) }
  assert.equal(await removeObjects(clientWith(bucket, { deleteObjects }), 'photos/a', true, output), 0)
  assert.deepEqual([lines, singles, stored.size], [['1000 files in photos/a deleted.'], 100, 0])
})
