/** Tests blobs whose placement group moves before they are committed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, EMPTY, latin1, memberId, ok } from '../../platform/base/index.ts'
import { createChunkStore, type BlobName, type BlobWriter, type WrittenBlob } from '../../storage/blobs/index.ts'
import { encodeBlobRecord, blobKey, placementGroupKey, type SpaceStore } from '../metadata/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { TxnRequest } from '../../protocol/etcd/index.ts'
import { readingOf, storedAs } from './fake-space.testkit.ts'
import { createBlobs, type BlobsContext } from './blobs.ts'
import { encodePlacementGroup, type PlacementGroup } from './records.ts'

const CONTENT = Uint8Array.of(1, 2, 3, 4, 5)
/** `readingOf` gives this revision to all records. */
const REVISION = 7
const WRITTEN: WrittenBlob = {
  group: 3,
  id: 'a'.repeat(32),
  sizeBytes: CONTENT.length,
  copies: [1n, 2n, 3n].map(memberId),
  groupRevision: 5,
}

const shardOn = (number: number, servers: readonly bigint[]): PlacementGroup => ({
  number,
  revision: REVISION,
  copies: servers.map((server) => ({
    id: memberId(server),
    server: memberId(server),
    state: 'stays',
    reason: 'created',
  })),
})

type Outcome = { readonly blob: WrittenBlob | undefined; readonly givenUp: readonly string[]; readonly sent: number }

/** `servers` is the placement group's current replica set. */
function secure(blob: WrittenBlob, servers: readonly bigint[], hasRecord: boolean): Outcome {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('a')
  const records = [
    storedAs(placementGroupKey(blob.group), encodePlacementGroup(shardOn(blob.group, servers))),
    ...(hasRecord ? [storedAs(blobKey(blob), encodeBlobRecord({ sizeBytes: 0 }))] : []),
  ]
  const givenUp: string[] = []
  const sent = new Map<string, Uint8Array>()
  const commit: SpaceStore['commit'] = ({ success }: TxnRequest, _patience, done) => {
    for (const one of success) {
      const deleted = one.type === 'txn' ? one.txn.success[0] : undefined
      if (deleted?.type === 'deleteRange') givenUp.push(latin1(deleted.deleteRange.key))
    }
    done(ok({ succeeded: true, responses: [] }))
  }
  const write = (address: string, _blob: BlobName): BlobWriter => ({
    waitingBytes: 0,
    write(bytes) {
      sent.set(address, concatBytes([sent.get(address) ?? EMPTY, bytes]))
      return true
    },
    finish: (done) => world.endOfTurn(done),
    drop() {},
  })
  const read = (_address: string, _blob: BlobName, from: number, to: number): unknown => {
    let left: Uint8Array = CONTENT.subarray(from, to)
    return {
      next: (done: (piece: unknown) => void) =>
        world.endOfTurn(() => {
          const piece = left
          left = EMPTY
          done(ok(piece))
        }),
      close() {},
    }
  }
  const lease = { id: 1n, release() {}, share: () => lease, isFresh: () => true }
  const chunks = createChunkStore(world, 'files')
  const blobs = createBlobs({
    world,
    self: memberId(9n),
    metadata: { commit, read: readingOf(records) },
    map: {
      get: (number: number) => shardOn(number, number === blob.group ? servers : [4n, 5n, 6n]),
      whenCreated: (done: (made: unknown) => void) => done(ok()),
    },
    leases: { take: (_untilMs: number, done: (lease: unknown) => void) => done(ok(lease)) },
    peers: { write, read },
    places: () => [1n, 2n, 3n, 4n, 5n, 6n].map((id) => ({ server: memberId(id), address: String(id), awayMs: 0 })),
    open: (done: (own: unknown) => void) => done(chunks),
    onDamage: () => assert.fail(),
  } as unknown as BlobsContext)
  const told: (WrittenBlob | undefined)[] = []
  blobs.ensureReplicated(blob, (secured) => void told.push(secured))
  simulation.run({ untilMs: simulation.nowMs + 60_000 })
  assert.equal(told.length, 1)
  for (const bytes of sent.values()) assert.deepEqual(bytes, CONTENT)
  return { blob: told[0], givenUp, sent: sent.size }
}

test('a blob is committed only if it is durable on the current replicas, and is relocated otherwise', () => {
  const old = latin1(blobKey(WRITTEN))
  // Two of the blob's servers are still replicas.
  const same = { ...WRITTEN, groupRevision: REVISION }
  assert.deepEqual(secure(WRITTEN, [1n, 2n, 4n], true), { blob: same, givenUp: [], sent: 0 })
  // Only one is still a replica, so the blob is copied.
  const copied = secure(WRITTEN, [1n, 5n, 6n], true)
  assert.ok(copied.blob !== undefined && copied.blob.id !== WRITTEN.id && copied.blob.copies.length >= 2)
  assert.deepEqual([copied.blob.sizeBytes, copied.givenUp.includes(old)], [CONTENT.length, true])
  // Give up if nothing moved (the commit failed for another reason), or if the record is gone (so chunks may be too).
  for (const outcome of [secure(same, [1n, 2n, 3n], true), secure(WRITTEN, [1n, 2n, 4n], false)])
    assert.deepEqual(outcome, { blob: undefined, givenUp: [old], sent: 0 })
})
