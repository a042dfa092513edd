/** Tests that recreating the object metadata space preserves the blobs of its earlier generation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { err, failure, memberId, ok, type MemberId } from '../../platform/base/index.ts'
import { createChunkStore, PLACEMENT_GROUPS, type ChunkStore } from '../../storage/blobs/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { readingOf, storedAs } from './fake-space.testkit.ts'
import { encodePlacementGroup } from './records.ts'
import { createTasks } from '../../platform/tasks/index.ts'
import { createBlobStorage, type BlobStorageContext } from './blob-storage.ts'
import { encodeBlobRecord, blobKey, placementGroupKey } from '../metadata/index.ts'

const SELF: MemberId = memberId(1n)
const NO_LEADER = err(failure('no-leader', 'nobody leads'))
const BLOB = { group: 5, id: 'b'.repeat(32) }

test('a server deletes no blobs of another generation of the metadata space', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world, disk } = simulation.process('a')
  const run = (): void => void simulation.run({ untilMs: simulation.nowMs + 20_000 })
  const groups = Array.from({ length: PLACEMENT_GROUPS }, (_, group) =>
    storedAs(
      placementGroupKey(group),
      encodePlacementGroup({ copies: [{ id: SELF, server: SELF, state: 'stays', reason: 'created' }] }),
    ),
  )

  /** Starts a server in one generation of the space. */
  const begin = (
    generation: bigint,
    blobs: readonly KeyValue[],
  ): { readonly chunks: () => ChunkStore; readonly stop: () => void } => {
    let opened: ChunkStore | undefined
    let asked = 0
    const header = { clusterId: 0n, memberId: 0n, revision: 7, raftTerm: 1 }
    const context = {
      world,
      tasks: createTasks(world),
      self: SELF,
      store: {
        // A starting server often finds no leader at first, and must retry.
        generation: (_untilMs: number, done: (generation: unknown) => void) =>
          done(asked++ === 0 ? NO_LEADER : ok(generation)),
        read: readingOf([...groups, ...blobs]),
      },
      calls: {
        range: (_outer: unknown, _request: unknown, done: (response: unknown) => void) => done({ header, kvs: groups }),
        stream: () => ({ send() {}, cancel() {} }),
      },
      token: () => '',
      exists: () => true,
      places: () => [],
      expected: () => 1,
      leads: () => false,
      uptime: { timers: () => undefined },
      followers: [],
      scrubFile: { load() {} },
      closings: { pending: () => [] },
      openChunks: (name: string) => (opened = createChunkStore(world, `files/${name}`)),
    }
    const running = createBlobStorage(context as unknown as BlobStorageContext)
    running.look()
    run()
    return { chunks: () => opened as ChunkStore, stop: running.close }
  }
  const files = (): number => disk.files().filter(({ path }) => path.includes(BLOB.id)).length

  const first = begin(1n, [storedAs(blobKey(BLOB), encodeBlobRecord({ sizeBytes: 0 }))])
  const writer = first.chunks().begin(BLOB, { onRoom() {}, onFailure() {} })
  writer.write(Uint8Array.of(1, 2, 3))
  writer.finish(() => undefined)
  run()
  first.stop()
  assert.equal(files(), 1)
  begin(2n, []).stop()
  assert.equal(files(), 1)
  // In its own generation, the same blob is deleted once it has no record.
  begin(1n, []).stop()
  assert.equal(files(), 0)
})
