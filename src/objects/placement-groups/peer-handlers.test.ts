/** Tests the peer blob RPCs: corruption reports and authorization. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createChunkStore, type BlobName } from '../../storage/blobs/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { StreamHandler, UnaryHandler } from '../../api/listener/index.ts'
import { BLOB_PATHS, BLOB_RANGE } from '../../protocol/wire/index.ts'
import { chunkServices } from './peer-handlers.ts'

const BLOB = { group: 3, id: 'b'.repeat(32) }
const SIZE_BYTES = 60_000

test('a peer’s read of a corrupt or missing blob notifies the local server', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world, disk } = simulation.process('a')
  const chunks = createChunkStore(world, 'files')
  const damaged: BlobName[] = []
  const missing: BlobName[] = []
  const { unary } = chunkServices({
    world,
    isServer: () => true,
    open: (done) => done(chunks),
    scrub: () => assert.fail('no scrub was requested'),
    localStats: () => ({ groups: [], roomAndOne: 0 }),
    onDamage: (blob) => void damaged.push(blob),
    onMissing: (blob) => void missing.push(blob),
  })
  const read = (blob: BlobName): string => {
    let response = ''
    unary.get(BLOB_PATHS.read)?.(BLOB_RANGE.encode({ ...blob, from: 0, to: SIZE_BYTES }), {
      metadata: new Map(),
      deadlineMs: Number.POSITIVE_INFINITY,
      cancelled: false,
      client: {},
      respond: () => void (response = 'whole'),
      fail: ({ metadata }) => void (response = metadata?.get('skein-code') ?? ''),
      hasRoom: () => true,
    })
    simulation.run({ until: () => response !== '' })
    return response
  }
  let isWritten = false
  const writer = chunks.begin(BLOB, { onRoom() {}, onFailure: () => assert.fail('the disk works') })
  writer.write(new Uint8Array(SIZE_BYTES).fill(7))
  writer.finish(() => void (isWritten = true))
  simulation.run({ until: () => isWritten })
  const other = { ...BLOB, group: 4 }
  assert.deepEqual([read(BLOB), read(other), damaged, missing], ['whole', 'not-found', [], [other]])
  assert.notEqual(disk.damage('flip', 'files'), undefined)
  assert.deepEqual([read(BLOB), damaged], ['data-corrupt', [BLOB]])
})

test('only cluster members may read, write and count blobs, and only with valid blob names', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world, disk } = simulation.process('a')
  const chunks = createChunkStore(world, 'files')
  const { unary, streaming } = chunkServices({
    world,
    isServer: (token) => token === 'secret',
    open: (done) => done(chunks),
    scrub: () => assert.fail('no scrub was requested'),
    localStats: () => ({ groups: [], roomAndOne: 0 }),
    onDamage: () => assert.fail(),
    onMissing() {},
  })
  /** Returns the error code, or an empty string. */
  const ask = (path: string, blob: BlobName, token: string): string => {
    let response: string | undefined
    const end = ({ metadata }: { readonly metadata?: ReadonlyMap<string, string> }): void =>
      void (response ??= metadata?.get('skein-code') ?? '')
    const call = {
      metadata: new Map([['token', token]]),
      respond: () => end({}),
      fail: end,
      finish: end,
      send: () => true,
    }
    const message = BLOB_RANGE.encode({ ...blob, from: 0, to: 3 })
    unary.get(path)?.(message, call as unknown as Parameters<UnaryHandler>[1])
    const stream = streaming.get(path)?.(call as unknown as Parameters<StreamHandler>[0])
    stream?.onMessage(message)
    stream?.onMessage(Uint8Array.of(1, 2, 3))
    stream?.onHalfClose()
    simulation.run({ until: () => response !== undefined })
    return response ?? assert.fail('no answer')
  }
  const { write, read, tallies: stats } = BLOB_PATHS
  for (const path of [write, read, stats]) assert.equal(ask(path, BLOB, 'other'), 'permission-denied', path)
  for (const blob of [
    { ...BLOB, group: 256 },
    { ...BLOB, id: `../${BLOB.id}` },
    { ...BLOB, id: '' },
  ])
    for (const path of [write, read]) assert.equal(ask(path, blob, 'secret'), 'invalid-request', path)
  assert.deepEqual(disk.files(), [])
  for (const path of [write, read, stats]) assert.equal(ask(path, BLOB, 'secret'), '', path)
})
