/** Tests blob placement with full servers, and the cleanup of uploads. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, memberId, ok } from '../../platform/base/index.ts'
import type { BlobEvents, BlobName, Blobs, BlobWriter } from '../../storage/blobs/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { World } from '../../platform/world/index.ts'
import { createBlobs, type BlobsContext } from './blobs.ts'
import { memoryMetadata } from './fake-space.testkit.ts'
import type { PlacementGroup } from './records.ts'

/** Placement groups are on servers 1, 2 and 3, or on 3, 4 and 5. */
const serversOf = (group: number): readonly bigint[] => (group % 2 === 0 ? [1n, 2n, 3n] : [3n, 4n, 5n])
const shardOf = (number: number): PlacementGroup => ({
  number,
  revision: 7,
  copies: serversOf(number).map((server) => ({
    id: memberId(server),
    server: memberId(server),
    state: 'stays',
    reason: 'created',
  })),
})

/** The blob store of a server without local replicas, which writes through `peers`. */
function blobsWith(world: World, peers: object, more: object = {}): Blobs {
  const lease = { id: 1n, release() {}, share: () => lease, isFresh: () => true }
  return createBlobs({
    world,
    self: memberId(9n),
    metadata: {
      commit: (_request: unknown, _patience: unknown, done: (result: unknown) => void) =>
        done(ok({ succeeded: true, responses: [] })),
    },
    map: { get: shardOf, whenCreated: (done: (made: unknown) => void) => done(ok()) },
    leases: { take: (_untilMs: number, done: (lease: unknown) => void) => done(ok(lease)) },
    peers,
    places: () => [1n, 2n, 3n, 4n, 5n].map((id) => ({ server: memberId(id), address: String(id), awayMs: 0 })),
    open: (done: (own: undefined) => void) => done(undefined),
    ...more,
  } as unknown as BlobsContext)
}

/** Uploads 40 blobs, and returns their outcomes. */
function upload(full: readonly string[]): readonly string[] {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const write = (address: string, _blob: BlobName, { onFailure }: BlobEvents): BlobWriter => {
    const isFull = full.includes(address)
    if (isFull) world.endOfTurn(() => onFailure(failure('disk-full', 'there is no room')))
    const finish = (done: () => void): void => (isFull ? undefined : world.endOfTurn(done))
    return { waitingBytes: 0, write: () => true, finish, drop() {} }
  }
  const blobs = blobsWith(world, { write })
  const outcomes: string[] = []
  for (let i = 0; i < 40; i++) {
    const blob = blobs.begin({ onRoom() {}, onFailure: ({ code }) => void outcomes.push(code) })
    blob.write(Uint8Array.of(1, 2, 3))
    blob.finish(() => void outcomes.push('kept'))
    simulation.run({ untilMs: simulation.nowMs + 100 })
  }
  return outcomes
}

test('two full servers fail one upload, and later uploads avoid them', () => {
  const outcomes = upload(['1', '2'])
  assert.deepEqual([outcomes.length, outcomes.filter((one) => one !== 'kept')], [40, ['disk-full']])
})

test('if all servers are full, every upload fails with disk-full', () => {
  const outcomes = upload(['1', '2', '3', '4', '5'])
  assert.deepEqual([outcomes.length, outcomes.filter((one) => one !== 'disk-full')], [40, []])
})

test('a reader closed before the chunk store opens sends no requests to peers', () => {
  const { world } = createSimulation({ seed: 1 }).process('a')
  const waiting: (() => void)[] = []
  let asked = 0
  const peers = { read: () => ({ next: () => void asked++, close() {} }) }
  const blobs = blobsWith(world, peers, {
    open: (done: (own: undefined) => void) => waiting.push(() => done(undefined)),
  })
  const readings = [0, 1].map(() => blobs.read({ group: 0, id: '0'.repeat(32) }, 0, 3))
  for (const reading of readings) reading.next(() => {})
  readings[0]?.close()
  for (const open of waiting) open()
  assert.equal(asked, 1)
})

test('an upload always releases its lease, and deletes its record unless it finished', () => {
  for (const end of ['dropped at once', 'dropped', 'refused', 'finished'] as const) {
    const { around, metadata } = memoryMetadata()
    const held = new Set<object>()
    const share = (): object => {
      const lease = { id: 1n, share, isFresh: () => true, release: () => held.delete(lease) }
      held.add(lease)
      return lease
    }
    const write = (_address: string, _blob: BlobName, { onFailure }: BlobEvents): BlobWriter => {
      if (end === 'refused') around.later(() => onFailure(failure('disk-full', 'there is no room')))
      return { waitingBytes: 0, write: () => true, finish: around.later, drop() {} }
    }
    const leases = { take: (_untilMs: number, done: (lease: object) => void) => done(ok(share())) }
    const told: unknown[] = []
    const blob = blobsWith(around.world, { write }, { metadata, leases }).begin({
      onRoom() {},
      onFailure: ({ code }) => told.push(code),
    })
    blob.write(Uint8Array.of(1, 2, 3))
    if (end === 'finished') blob.finish(({ sizeBytes, groupRevision }) => told.push(sizeBytes, groupRevision))
    if (end !== 'dropped at once') around.settle()
    // Callers always drop an upload at the end, even while its commit is in flight.
    if (end !== 'refused') blob.drop()
    around.settle()
    const wanted = { finished: [3, 7], refused: ['disk-full'] }[end as string] ?? []
    assert.deepEqual([told, held.size, around.space.under('c/').length], [wanted, 0, Number(end === 'finished')], end)
  }
})
