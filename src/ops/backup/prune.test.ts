/** Tests prune, check and snapshot order, with damaged or shared targets and wrong clocks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, SkeinError, utf8 } from '../../platform/base/index.ts'
import { encodeBlobList, encodeObjectHead } from '../../objects/metadata/index.ts'
import { BackupStore, createSimulation, WELL } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { checkTarget } from './check.ts'
import { chunksOf, encodeChunk } from './chunks.ts'
import type { BackupContext } from './context.ts'
import { prune } from './prune.ts'
import { takeInventory } from './inventory.ts'
import { writeListing } from './listing.ts'
import { takeLock } from './lock.ts'
import { listSnapshots, nextSequence, PACKED_FORMAT, readManifest, writeManifest } from './manifest.ts'
import type { Manifest, StaleSpace } from './manifest.ts'
import { damageFinder, expired } from './retention.ts'
import { openPieces, pieceName } from './pieces.ts'

const DAY_MS = 86_400_000
const NOW_MS = 1_000 * DAY_MS
const RETENTION = { beforeMs: NOW_MS - 14 * DAY_MS, owner: 'prune' }

const blobOf = (key: string) => ({ group: 1, id: key.repeat(32), sizeBytes: 10 }) as const
const chunkOf = (key: string): string => chunksOf(blobOf(key))[0]?.name ?? ''

type Stage = {
  readonly context: BackupContext
  readonly files: Map<string, Uint8Array>
  /** Writes a backup that is so many days old. Each character of `keys`, a hex digit, is an object with one chunk. */
  readonly add: (ageDays: number, keys: string | undefined, isLegacy?: boolean) => Promise<string>
}

const withTarget = (use: (stage: Stage) => Promise<void>) => async (): Promise<void> => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  await simulation.runAsync(async () => {
    const process = simulation.process('command')
    const world = { ...process.world, clock: { ...process.world.clock, wallMs: () => NOW_MS + simulation.nowMs } }
    const store = new BackupStore(simulation)
    const context = { world, target: store.target(world, WELL, () => 1) }
    const add: Stage['add'] = async (ageDays, keys, isLegacy = false) => {
      const [pieces, chunks] = [await openPieces(context), await takeInventory(context, 'chunks/')]
      const listing = []
      for (const prefix of ['l', 'o'])
        for (const key of keys ?? '') {
          const head = encodeObjectHead({ sizeBytes: 10, etag: key, modifiedMs: 1, fields: [], invocation: '' })
          // One piece for each record, so that a test can damage part of the listing.
          const writer = writeListing(context, pieces)
          await writer.add({
            name: `${prefix}/photos/${key}`,
            value: prefix === 'o' ? head : encodeBlobList({ blobs: [blobOf(key)] }),
          })
          listing.push(...(await writer.finish()))
          for (const chunk of chunksOf(blobOf(key)))
            await chunks.put(chunk.name, encodeChunk(context, chunk, [new Uint8Array(10)]))
        }
      const beganMs = NOW_MS - ageDays * DAY_MS
      return writeManifest(context, {
        ...(!isLegacy && { sequence: await nextSequence(context) }),
        cluster: 'c',
        owner: 'test',
        beganMs,
        endedMs: beganMs,
        spaces: [{ name: 'default', pieces: [await pieces.put(utf8(`${ageDays}`))], sizeBytes: 1, revision: 1 }],
        ...(keys !== undefined && { files: { count: 0, bytes: 0, listings: [listing], users: {} } }),
      })
    }
    await use({ context, files: store.files, add })
  })
}

test(
  'the only backup stays although it is old and damaged, also if it is named',
  withTarget(async ({ context, files, add }) => {
    const only = await add(21, 'ab')
    files.delete(chunkOf('a'))
    assert.deepEqual((await prune(context, RETENTION)).kept, [only])
    await assert.rejects(prune(context, { snapshot: only, owner: 'prune' }), {
      message: /cannot be deleted: it is the newest intact backup/,
    })
    await assert.rejects(prune(context, { snapshot: '2020-01-01T00-00-00', owner: 'prune' }), { code: 'not-found' })
    files.set(`moments/${only}.json`, utf8('{}'))
    assert.deepEqual((await prune(context, RETENTION)).unreadable, [only])
    files.delete(`moments/${only}.json`)
    await prune(context, RETENTION)
    assert.ok(files.has(chunkOf('b')))
    await assert.rejects(checkTarget(context), { code: 'not-found' })
  }),
)

test(
  'an old backup stays until a newer one has everything that it has intact',
  withTarget(async ({ context, files, add }) => {
    const names = [await add(50, 'a'), await add(40, 'a'), await add(30, 'a'), await add(20, undefined)]
    files.delete(chunkOf('a'))
    const [id = ''] = (await readManifest(context, names[2] ?? '')).spaces[0]?.pieces ?? []
    files.set(pieceName(id), utf8('xx'))
    assert.deepEqual((await prune(context, RETENTION)).forgotten, names.slice(0, 1))
    const intact = await add(19, 'a')
    assert.deepEqual((await prune(context, RETENTION)).kept, [intact])
  }),
)

test(
  'damaged manifests are all reported, and can be pruned one by one',
  withTarget(async ({ context, files, add }) => {
    const [first, second, intact] = [await add(3, 'a'), await add(2, 'b'), await add(1, 'c')]
    files.set(`moments/${first}.json`, utf8('null'))
    files.set(`moments/${second}.json`, utf8('{"format":1,"beg'))
    assert.deepEqual(
      (await checkTarget(context)).damage.map(({ moment: manifest }) => manifest),
      [first, second],
    )
    const { unreadable, removedBytes } = await prune(context, { snapshot: first, owner: 'prune' })
    assert.deepEqual([unreadable, removedBytes], [[second], 0])
    assert.deepEqual((await prune(context, { snapshot: second, owner: 'prune' })).kept, [intact])
    assert.deepEqual(
      Array.from('abc', (key) => files.has(chunkOf(key))),
      [false, false, true],
    )
  }),
)

test(
  'a check of a read-only target continues behind a damaged piece of the listing',
  withTarget(async ({ context, files, add }) => {
    const name = await add(1, 'abc')
    const listing = (await readManifest(context, name)).files?.listings[0] ?? []
    files.delete(pieceName(listing.find(({ from }) => from === 'o/photos/a')?.id ?? ''))
    for (const key of 'bc') files.delete(chunkOf(key))
    const put = async (): Promise<never> => Promise.reject(new SkeinError(failure('permission-denied', 'read-only')))
    const { damage, notRecorded } = await checkTarget({ ...context, target: { ...context.target, put } })
    assert.deepEqual(
      damage.map(({ what }) => what),
      ['the object metadata', 'photos/b', 'photos/c'],
    )
    assert.equal(notRecorded, 'read-only')
  }),
)

test(
  'only names that Skein wrote and that exist are deleted',
  withTarget(async ({ context, files, add }) => {
    const foreign = [
      'chunks/logs/1',
      'chunks/01/.DS_Store',
      `pieces/00/${'f'.repeat(64)}`,
      'damaged/car.jpg',
      'car.jpg',
      'damaged/chunks/logs/1',
      'lock/0',
      'moments/party.json',
    ]
    for (const name of foreign) files.set(name, utf8('foreign'))
    const remove = files.delete.bind(files)
    await add(30, 'a')
    remove(chunkOf('a'))
    files.delete = (name) => remove(name) || assert.fail(`${name} would get a delete marker`)
    await checkTarget(context)
    await add(1, 'b')
    for (let run = 0; run < 3; run++) await prune(context, RETENTION)
    assert.deepEqual(
      foreign.filter((name) => !files.has(name)),
      [],
    )
    assert.ok(!files.has(`damaged/${chunkOf('a')}`))
  }),
)

test(
  'backups are ordered and pruned by sequence, whatever their clocks said',
  withTarget(async ({ context, add }) => {
    const legacy = [await add(50, 'a', true), await add(60, 'a', true)].toReversed()
    const [future, old] = [await add(-365, 'a'), await add(30, 'a')]
    const kept = [await add(-366, 'a'), await add(5, 'a'), await add(400, 'a'), await add(1, 'a')]
    assert.deepEqual(await listSnapshots(context), [...legacy, future, old, ...kept])
    assert.deepEqual((await prune(context, RETENTION)).kept, kept)
  }),
)

test('a backup that completes while pruning waits for the lock keeps its content', async () => {
  await withTarget(async ({ context, add }) => {
    await add(30, 'a')
    await add(2, 'b')
    const lock = await takeLock(context, 'backup')
    let onWait = (): void => {}
    const waits = new Promise<void>((resolve) => void (onWait = resolve))
    const pruning = prune(context, { ...RETENTION, onWait })
    await waits
    // It shares a chunk with the backup that is about to be pruned, and adds one.
    const late = await add(0, 'ac')
    await lock.release()
    const { forgotten, kept } = await pruning
    assert.deepEqual([forgotten.length, kept.at(-1)], [1, late])
    assert.deepEqual((await checkTarget(context)).damage, [])
  })()
})

test(
  'the last intact backup stays if a newer one has a corrupt chunk of the right size',
  withTarget(async ({ context, files, add }) => {
    const [intact, superseded, newest] = [await add(30, 'ab'), await add(20, 'ac'), await add(1, 'ac')]
    files.get(chunkOf('c'))?.fill(1)
    const { forgotten, kept } = await prune(context, RETENTION)
    assert.deepEqual({ forgotten, kept }, { forgotten: [superseded], kept: [intact, newest] })
    await assert.rejects(prune(context, { snapshot: intact, owner: 'prune' }), {
      message: /cannot be deleted: it is the newest intact backup/,
    })
  }),
)

test(
  'damage is found by reading each file once, except the chunks of the oldest snapshot',
  withTarget(async ({ context, files, add }) => {
    const oldest = await readManifest(context, await add(30, 'ab'))
    const manifest = await readManifest(context, await add(1, 'abcde'))
    const reads: string[] = []
    const get = async (name: string) => (reads.push(name), context.target.get(name))
    const finderOf = async (base: Manifest | undefined, read = get) =>
      damageFinder(
        { ...context, target: { ...context.target, get: read } },
        await takeInventory(context, 'chunks/'),
        base,
      )
    const damageOf = async (base: Manifest | undefined) => [...(await (await finderOf(base))(manifest))]
    const piece = pieceName(manifest.spaces[0]?.pieces[0] ?? '')

    const findDamage = await finderOf(oldest)
    for (let run = 0; run < 2; run++) assert.equal((await findDamage(manifest)).size, 0)
    const content = reads.filter((name) => name === piece || name.startsWith('chunks/'))
    assert.deepEqual(content, [piece, ...Array.from('cde', chunkOf)])

    // A target that cannot be read says nothing about damage.
    const denied = new SkeinError(failure('permission-denied', 'no reading'))
    await assert.rejects((await finderOf(undefined, async () => Promise.reject(denied)))(manifest), denied)

    for (const key of 'ac') files.get(chunkOf(key))?.fill(1)
    for (const name of [chunkOf('b'), piece]) files.delete(name)
    assert.deepEqual(await damageOf(oldest), ['space default', ...Array.from('bc', chunkOf)])
    // Finding the chunks does not read this piece of the listing.
    files.delete(pieceName(manifest.files?.listings[0]?.find(({ from }) => from === 'o/photos/e')?.id ?? ''))
    assert.deepEqual(await damageOf(undefined), ['space default', 'listing', ...Array.from('abc', chunkOf)])
  }),
)

test(
  'a stale space counts as damage, and as more if it is partial or torn',
  withTarget(async ({ context, add }) => {
    const manifest = await readManifest(context, await add(1, undefined))
    const findDamage = await damageFinder(context, await takeInventory(context, 'chunks/'), manifest)
    const cases: readonly (readonly [Partial<StaleSpace>, ...string[]])[] = [
      [{}],
      [{ isTorn: true }, 'transactions in a'],
      [{ from: 'partial-restore' }, 'rest of a/'],
      [{ from: 'partial-restore', bucket: 'photos' }, 'rest of a/photos'],
    ]
    for (const [changes, ...more] of cases) {
      const staleSpaces = [{ name: 'a', from: 'replica', reason: 'no leader', ...changes } as const]
      assert.deepEqual([...(await findDamage({ ...manifest, staleSpaces }))], ['writes to a', ...more])
    }
  }),
)

test(
  'a snapshot of other data, which an older version has accepted, does not replace the last real one',
  withTarget(async ({ context, files, add }) => {
    const change = async (name: string, revision: number, identity?: string): Promise<string> => {
      const manifest = await readManifest(context, name)
      const spaces = manifest.spaces.map((space) => Object.assign({}, space, { revision }))
      files.set(`moments/${name}.json`, utf8(JSON.stringify({ ...manifest, spaces, identity })))
      return name
    }
    await change(await add(30, 'a'), 50, 'real')
    const real = await change(await add(29, 'a'), 90, 'real')
    const fallen = await change(await add(28, 'b'), 80)
    assert.deepEqual((await prune(context, RETENTION)).kept, [real, fallen])
    const twin = await change(await add(27, 'b'), 500, 'twin')
    assert.deepEqual((await prune(context, RETENTION)).kept, [real, twin])
    assert.deepEqual((await prune(context, { snapshot: real, owner: 'prune' })).kept, [twin])
  }),
)

test('a backup machine whose clock has jumped a year ahead expires only what is old by the servers’ clocks', () => {
  const YEAR_MS = 365 * DAY_MS
  const listed = (ageDays: number, clockAheadMs = 0) => ({
    name: String(ageDays),
    manifest: { beganMs: NOW_MS - ageDays * DAY_MS + clockAheadMs, clockAheadMs } as Manifest,
  })
  const snapshots = [listed(20), listed(10), listed(1, YEAR_MS), listed(0, YEAR_MS)]
  assert.deepEqual(expired(snapshots, RETENTION.beforeMs + YEAR_MS, NOW_MS + YEAR_MS), [snapshots[0]])
})

test(
  'a prune whose clock has jumped a year since the last backup counts back from that backup',
  withTarget(async ({ context, add }) => {
    const [old, ...recent] = [await add(385, 'a'), await add(375, 'a'), await add(365, 'a')]
    const { forgotten, kept, isCountedFromNewest } = await prune(context, RETENTION)
    assert.deepEqual([forgotten, kept, isCountedFromNewest], [[old], recent, true])
  }),
)

test(
  'the snapshots of a command that cannot read those with packs are ordered after them by date',
  withTarget(async ({ context, files, add }) => {
    const rewrite = async (name: string, change: object): Promise<string> => {
      files.set(`moments/${name}.json`, utf8(JSON.stringify({ ...(await readManifest(context, name)), ...change })))
      return name
    }
    const packed = { format: PACKED_FORMAT, instant: { isCommon: true } }
    const names = [
      await add(4, 'a'),
      await rewrite(await add(3, 'a'), packed),
      await rewrite(await add(2, 'a'), packed),
      await rewrite(await add(1, 'a'), { sequence: 2 }),
    ]
    assert.deepEqual(await listSnapshots(context), names)
  }),
)
