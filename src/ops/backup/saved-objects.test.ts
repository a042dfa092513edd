/** Tests the interpretation of backed-up records, including missing and leftover ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, latin1, utf8 } from '../../platform/base/index.ts'
import type { ObjectHead } from '../../objects/metadata/index.ts'
import {
  contentKey,
  decodeObjectHead,
  encodeBlobList,
  encodeObjectHead,
  FIRST_VERSION_ID,
  headKey,
  listKey,
  markerKey,
  versionKey,
} from '../../objects/metadata/index.ts'
import { BackupStore, createSimulation, WELL } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { checkTarget } from './check.ts'
import { mergeObjects, type SavedObject } from './saved-objects.ts'
import type { BackupContext } from './context.ts'
import { writeListing, type Listing } from './listing.ts'
import { readManifest, writeManifest } from './manifest.ts'
import { openPieces } from './pieces.ts'

type Records = readonly (readonly [key: Uint8Array, value: Uint8Array])[]

const headOf = (etag: string, sizeBytes: number, version: Partial<ObjectHead> = {}): Uint8Array =>
  encodeObjectHead({ sizeBytes, etag, modifiedMs: 1, fields: [], invocation: '', ...version })

/** Saves each set of records as one listing. */
async function withListings(
  moments: readonly Records[],
  use: (context: BackupContext, listings: readonly Listing[]) => Promise<void>,
): Promise<void> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  await simulation.runAsync(async () => {
    const { world } = simulation.process('application')
    const context = { world, target: new BackupStore(simulation).target(world, WELL, () => 1) }
    const pieces = await openPieces(context)
    const listings: Listing[] = []
    for (const records of moments) {
      const writer = writeListing(context, pieces)
      const named = records.map(([key, value]) => ({ name: latin1(key), value }))
      for (const record of named.toSorted((a, b) => (a.name < b.name ? -1 : 1))) await writer.add(record)
      listings.push(await writer.finish())
    }
    await use(context, listings)
  })
}

async function filesIn(moments: readonly Records[]): Promise<readonly SavedObject[]> {
  const found: SavedObject[] = []
  await withListings(moments, async (context, listings) => {
    for await (const file of mergeObjects(context, { listings }, '')) found.push(file)
  })
  return found
}

test('an inline object keeps its content despite a leftover empty blob list', async () => {
  const location = ['photos', 'note'] as const
  const empty = [listKey(...location), encodeBlobList({ blobs: [] })] as const
  const small = [headKey(...location), headOf('small', 5)] as const
  const [file] = await filesIn([[small, [contentKey(...location), utf8('small')], empty]])
  assert.deepEqual(file?.content, { value: utf8('small') })
  const [upload] = await filesIn([[[headKey(...location), headOf('empty-1', 0)], empty]])
  assert.deepEqual(upload?.content, { value: EMPTY })
})

test('a check reports objects whose content is missing from the backup', async () => {
  const records: Records = [
    [headKey('photos', 'empty'), headOf('e', 0)],
    [headKey('photos', 'lost'), headOf('e', 5)],
  ]
  await withListings([records], async (context, listings) => {
    const files = { count: 2, bytes: 5, listings, users: {} }
    const manifest = await writeManifest(context, {
      cluster: 'c',
      owner: 'o',
      beganMs: 0,
      endedMs: 0,
      spaces: [],
      files,
    })
    const { damage } = await checkTarget(context)
    assert.deepEqual(damage, [{ moment: manifest, what: 'photos/lost', reason: 'its content is missing' }])
  })
})

/** `3` is a third version, `3x` a delete marker, and `3n` a null version. */
function versionsIn(key: string, newestFirst: readonly string[]): Records {
  return newestFirst.map((etag, at) => {
    const version = `0000000${9 - Number.parseInt(etag, 10)}`.padEnd(FIRST_VERSION_ID.length, '0')
    const isMarker = etag.endsWith('x')
    const current = isMarker ? markerKey('photos', key) : headKey('photos', key)
    const head = headOf(etag, 0, { version, isMarker, isNull: etag.endsWith('n'), replacedMs: at })
    return [at === 0 ? current : versionKey('photos', key, version), head]
  })
}

test('an object changed during a backup has one current version, and is not deleted if it was live', async () => {
  const cases = [
    { name: 'replaced', before: ['1'], after: ['2', '1'], saved: ['2', '1'] },
    { name: 'deleted', before: ['1'], after: ['3x', '2x', '1'], saved: ['1'] },
    { name: 'deleted-before', before: ['2x', '1'], after: ['3x', '2x', '1'], saved: ['3x', '2x', '1'] },
    { name: 'put-back', before: ['2x', '1'], after: ['1'], saved: ['1'] },
    { name: 'newest-removed', before: ['2', '1'], after: ['1'], saved: ['2', '1'] },
    { name: 'null-replaced', before: ['2n', '1'], after: ['3n', '1'], saved: ['3n', '1'] },
    { name: 'unchanged', before: ['3', '2x', '1'], after: ['3', '2x', '1'], saved: ['3', '2x', '1'] },
  ]
  const at = (when: 'before' | 'after'): Records => cases.flatMap((one) => versionsIn(one.name, one[when]))
  const found = await filesIn([at('after'), at('before')])
  for (const { name, saved } of cases) {
    const versions = found.filter((one) => one.name === `photos/${name}`)
    const etags = versions.map(({ head }) => {
      const decoded = decodeObjectHead(head)
      return decoded.ok && decoded.value.etag
    })
    assert.deepEqual(etags, saved, name)
    assert.deepEqual(
      versions.map(({ isOld }) => isOld),
      saved.map((_, location) => location > 0),
      name,
    )
  }
})

test('after the instant of a backup, only the creation of an object counts', async () => {
  const cases = [
    { name: 'created', before: [], after: ['2', '1'], saved: ['2', '1'] },
    { name: 'created-again', before: ['2x', '1'], after: ['3', '2x', '1'], saved: ['3', '2x', '1'] },
    { name: 'created-and-deleted', before: [], after: ['2x', '1'], saved: [] },
    { name: 'deleted', before: ['1'], after: ['2x', '1'], saved: ['1'] },
    { name: 'deleted-again', before: ['2x', '1'], after: ['4x', '3', '2x', '1'], saved: ['2x', '1'] },
    { name: 'null-replaced', before: ['2n', '1'], after: ['3n', '1'], saved: ['2n', '1'] },
    { name: 'replaced', before: ['1'], after: ['2', '1'], saved: ['1'] },
    { name: 'replaced-and-deleted', before: ['1'], after: ['3x', '2', '1'], saved: ['1'] },
  ]
  const at = (when: 'before' | 'after'): Records => cases.flatMap((one) => versionsIn(one.name, one[when]))
  await withListings([at('before'), at('after')], async (context, listings) => {
    const asOf080 = { instant: { isCommon: true }, files: { count: 0, bytes: 0, listings, users: {} } } as const
    const snapshot = await writeManifest(context, {
      cluster: 'c',
      owner: 'o',
      beganMs: 0,
      endedMs: 0,
      spaces: [],
      ...asOf080,
    })
    const { files = assert.fail() } = await readManifest(context, snapshot)
    const found: unknown[] = []
    for await (const { name, head, isOld } of mergeObjects(context, files, '')) {
      const decoded = decodeObjectHead(head)
      found.push([name, decoded.ok && decoded.value.etag, isOld])
    }
    assert.deepEqual(
      found,
      cases.flatMap(({ name, saved }) => saved.map((etag, age) => [`photos/${name}`, etag, age > 0])),
    )
  })
})
