/** Tests when a replica counts as complete, and how lost blobs are handled. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, err, failure, latin1, memberId, ok, type FailureCode, type Result } from '../../platform/base/index.ts'
import type { ChunkStore, BlobReader, BlobWriter } from '../../storage/blobs/index.ts'
import { createChunkStore, SIZES } from '../../storage/blobs/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { TxnRequest } from '../../protocol/etcd/index.ts'
import { observeWrites } from './observe-writes.ts'
import { createTasks } from '../../platform/tasks/index.ts'
import { createReconciler, type Reconciler, type ReconcilerContext } from './reconciler.ts'
import type { GroupReplica, PlacementGroupRecord } from './records.ts'
import { readingOf, storedAs } from './fake-space.testkit.ts'
import { encodePlacementGroup, needsAntiEntropy, requiredReplicas, afterPlanned, afterVerified } from './records.ts'
import { encodeBlobRecord, lostKey, blobKey, placementGroupKey } from '../metadata/index.ts'

const SELF = memberId(1n)
const BLOB = { group: 5, id: 'a'.repeat(32) }

const copy = (server: bigint, state: GroupReplica['state'], isChecked: boolean = false): GroupReplica => ({
  id: memberId(server + 100n),
  server: memberId(server),
  state,
  reason: 'created',
  isChecked,
})

const JOINING = [copy(1n, 'joining'), copy(2n, 'leaving'), copy(3n, 'stays')]

/** This server joins a placement group with one blob. `other` sets how peers respond to reads of it. */
function bench(copies: readonly GroupReplica[] = JOINING): {
  readonly run: (ms: number) => void
  readonly states: readonly string[]
  readonly commits: readonly TxnRequest[]
  readonly reconciler: Reconciler
  readonly chunks: ChunkStore
  /** The paths of all files on this disk. */
  readonly files: () => readonly string[]
  /** Flips a bit in a local file. */
  readonly flip: () => void
  /** Changes the placement group's replica set. */
  readonly move: (copies: readonly GroupReplica[]) => void
  other: FailureCode | Uint8Array
  /** How often peers were asked for the blob. */
  asked: number
  /** The number of metadata reads. */
  reads: number
  /** Whether the local disk has free space. */
  hasRoom: boolean
  /** Whether replica set changes can be committed. */
  isReached: boolean
} {
  const simulation = createSimulation({ seed: 1 })
  const { world, disk } = simulation.process('a')
  const record: PlacementGroupRecord = { copies }
  const kvs = [
    storedAs(placementGroupKey(BLOB.group), encodePlacementGroup(record)),
    storedAs(blobKey(BLOB), encodeBlobRecord({ sizeBytes: 3 })),
  ]
  const states: string[] = []
  const commits: TxnRequest[] = []
  const own = { run: (ms: number) => void simulation.run({ untilMs: simulation.nowMs + ms }), states, commits }
  const given = { other: EMPTY as FailureCode | Uint8Array, hasRoom: true, isReached: true }
  const result = { ...own, ...given, asked: 0, reads: 0 }
  const read = (): BlobReader => {
    let left = result.other
    result.asked++
    return {
      next: (done) =>
        world.endOfTurn(() => {
          if (typeof left === 'string') return done(err(failure(left, 'the other servers say so')))
          const bytes = left
          left = EMPTY
          return done(ok(bytes))
        }),
      close() {},
    }
  }
  let group = { ...record, number: BLOB.group, revision: 7 }
  const metadata: Pick<ReconcilerContext['metadata'], 'read' | 'commit'> = {
    // A stale metadata replica does not have the blob's record yet.
    read(ranges, untilMs, done) {
      result.reads++
      readingOf(ranges.some(({ serializable }) => serializable) ? kvs.slice(0, 1) : kvs)(ranges, untilMs, done)
    },
    commit(request, _patience, done) {
      commits.push(request)
      done(ok({ succeeded: true, responses: [] }))
    },
  }
  const context = {
    world,
    tasks: createTasks(world),
    self: SELF,
    metadata,
    readAnywhere: read,
    map: {
      get: () => group,
      all: () => [group],
      change(_shard: unknown, copies: readonly GroupReplica[], done: (answered: Result<void>) => void) {
        if (result.isReached) states.push(copies.map(({ state }) => state).join())
        done(result.isReached ? ok() : err(failure('no-leader', 'nobody answers')))
      },
    },
    chunks: createChunkStore(world, 'files', SIZES, () => (result.hasRoom ? 100 : 0)),
  } as unknown as ReconcilerContext
  const reconciler = createReconciler(context)
  reconciler.compareAll()
  const paths = (): readonly string[] => disk.files().map(({ path }) => path)
  const flip = (): void => assert.notEqual(disk.damage('flip', 'files'), undefined)
  const move = (moved: readonly GroupReplica[]): void => {
    const before = group
    group = { ...group, copies: moved }
    kvs[0] = storedAs(placementGroupKey(BLOB.group), encodePlacementGroup(group))
    reconciler.onShard(group, before)
  }
  return Object.assign(result, { reconciler, chunks: context.chunks, files: paths, flip, move })
}

/** A replica whose first anti-entropy pass has completed. */
function completeReplica(): ReturnType<typeof bench> {
  const b = bench([copy(1n, 'stays'), copy(2n, 'stays')])
  b.other = Uint8Array.of(1, 2, 3)
  b.run(1_000)
  return b
}

const numbered = (n: number) => ({ group: BLOB.group, id: n.toString(16).padStart(32, '0') })

/** Delivers the watch events of new blob records. */
function announce(reconciler: Reconciler, from: number, count: number): void {
  for (let n = from; n < from + count; n++) {
    const stored = { ...storedAs(blobKey(numbered(n)), encodeBlobRecord({ sizeBytes: 3 })), modRevision: 1_000 + n }
    reconciler.onBlob({ stored, isDeleted: false, before: undefined })
  }
}

test('a joining replica is promoted only once it has every blob that exists', () => {
  const b = bench()
  b.other = 'connection-lost'
  b.run(20_000)
  assert.deepEqual([b.states, b.commits], [[], []])
  b.other = Uint8Array.of(1, 2, 3)
  b.run(20_000)
  assert.deepEqual([b.states, b.commits], [['stays,leaving,stays'], []])
})

test('a rebalanced replica that is needed again stays complete, but an abandoned one joins again', () => {
  const statesAfter = (reason: GroupReplica['reason'], successor = copy(4n, 'joining')): string => {
    const copies = [copy(1n, 'stays'), copy(2n, 'stays', true), { ...copy(3n, 'leaving'), reason }, successor]
    const planned = [copy(1n, 'leaving'), copy(2n, 'stays', true), successor, copy(3n, 'joining')]
    const stored = afterPlanned({ copies }, planned)
    assert.ok(stored.every(({ isChecked }) => isChecked === false))
    return stored.map(({ state }) => state).join()
  }
  assert.equal(statesAfter('balance'), 'leaving,stays,joining,stays')
  assert.equal(statesAfter('apart'), 'leaving,stays,joining,stays')
  assert.equal(statesAfter('away'), 'leaving,stays,joining,joining')
  // Once its successor is complete, it receives no new blobs.
  assert.equal(statesAfter('balance', copy(4n, 'stays')), 'leaving,stays,stays,joining')
})

test('a server fetches a few missed blobs at once, and leaves a flood of them to anti-entropy', () => {
  const b = completeReplica()
  const miss = (from: number, count: number): readonly number[] => {
    Object.assign(b, { asked: 0, reads: 0 })
    announce(b.reconciler, from, count)
    b.run(40_000)
    return [b.asked, Math.sign(b.reads)]
  }
  assert.deepEqual(miss(0, 10_001), [0, 1])
  assert.deepEqual(miss(20_000, 3), [3, 0])
})

test('missed blobs count as incomplete until they are fetched, or anti-entropy has run', () => {
  const b = completeReplica()
  const late = (): number | undefined => b.reconciler.tallies.get(BLOB.group)?.late
  for (const count of [3, 10_001]) {
    assert.equal(late(), 0)
    announce(b.reconciler, count, count)
    b.run(5_000)
    assert.equal(late(), count)
    b.run(40_000)
  }
  assert.equal(late(), 0)
})

test('blobs that are missed during a flood are left to anti-entropy too', () => {
  const b = completeReplica()
  b.asked = 0
  announce(b.reconciler, 0, 10_001)
  b.run(6_000)
  announce(b.reconciler, 20_000, 3)
  b.run(6_000)
  assert.deepEqual([b.asked, b.reconciler.tallies.get(BLOB.group)?.late], [0, 10_004])
})

test('one failed fetch does not leave later blobs to anti-entropy', () => {
  const b = completeReplica()
  // The pass that the failure starts never ends.
  b.chunks.list = () => {}
  b.other = 'connection-lost'
  announce(b.reconciler, 0, 1)
  b.run(6_000)
  Object.assign(b, { other: Uint8Array.of(1, 2, 3), asked: 0 })
  announce(b.reconciler, 1, 3)
  b.run(6_000)
  assert.deepEqual([b.asked, b.reconciler.tallies.get(BLOB.group)?.late], [3, 1])
})

test('a blob counts as incomplete while its write to a stalled disk lasts', () => {
  const b = completeReplica()
  const lateAfter = (ms: number): number | undefined => (b.run(ms), b.reconciler.tallies.get(BLOB.group)?.late)
  const writer = b.chunks.begin(numbered(7), { onRoom() {}, onFailure: ({ message }) => assert.fail(message) })
  writer.write(Uint8Array.of(1, 2, 3))
  announce(b.reconciler, 7, 1)
  assert.deepEqual([lateAfter(6_000), lateAfter(5_000), lateAfter(60_000)], [0, 1, 1])
  writer.finish(() => {})
  assert.equal(lateAfter(6_000), 0)
})

test('a chunk is not deleted because a stale metadata replica lacks its record', () => {
  const b = bench()
  b.other = Uint8Array.of(1, 2, 3)
  b.run(20_000)
  b.reconciler.compareAll()
  b.run(20_000)
  assert.deepEqual(b.files(), [`files/05/${BLOB.id}-0`])
})

test('a blob that arrives after this server left its placement group is removed', () => {
  const b = bench([copy(2n, 'stays'), copy(3n, 'stays')])
  b.run(20_000)
  const chunks = observeWrites(b.chunks, b.reconciler.onWritten)
  const writer = chunks.begin(BLOB, { onRoom() {}, onFailure() {} })
  writer.write(Uint8Array.of(1, 2, 3))
  let files: readonly string[] = []
  writer.finish(() => void (files = b.files()))
  b.run(40_000)
  assert.deepEqual([files, b.files()], [[`files/05/${BLOB.id}-0`], []])
})

test('a blob whose record was deleted is removed, whether in progress or arriving late', () => {
  for (const isLate of [false, true]) {
    const b = bench([copy(1n, 'stays'), copy(2n, 'stays'), copy(3n, 'stays')])
    b.other = Uint8Array.of(1, 2, 3)
    b.run(20_000)
    const chunks = observeWrites(b.chunks, b.reconciler.onWritten)
    const deleted = { ...BLOB, id: 'b'.repeat(32) }
    const heard: string[] = []
    const begin = (): BlobWriter =>
      chunks.begin(deleted, { onRoom() {}, onFailure: ({ code }) => void heard.push(code) })
    const early = isLate ? undefined : begin()
    early?.write(Uint8Array.of(1, 2, 3))
    b.reconciler.onBlob({ stored: storedAs(blobKey(deleted), EMPTY), isDeleted: true, before: undefined })
    b.run(20_000)
    const writer = early ?? begin()
    writer.write(Uint8Array.of(4))
    writer.finish(() => void heard.push('whole'))
    b.run(20_000)
    assert.deepEqual([heard, b.files()], [[isLate ? 'whole' : 'not-found'], [`files/05/${BLOB.id}-0`]])
  }
})

test('a replica retries reporting that it is complete', () => {
  const b = bench()
  b.other = Uint8Array.of(1, 2, 3)
  b.isReached = false
  b.run(20_000)
  b.isReached = true
  b.run(40_000)
  assert.deepEqual(b.states, ['stays,leaving,stays'])
})

test('missing blobs are refetched every 30 seconds, however often anti-entropy was requested', () => {
  const b = bench()
  b.other = 'connection-lost'
  for (let i = 0; i < 20; i++) {
    b.reconciler.compareAll()
    b.run(1_000)
  }
  b.asked = 0
  b.run(60_000)
  assert.ok(b.asked >= 1 && b.asked <= 3, `${b.asked} times in a minute`)
})

test('an unfetched chunk does not count as corruption, but a flipped bit does', () => {
  const b = bench([copy(1n, 'stays'), copy(2n, 'stays'), copy(3n, 'stays')])
  // The server has just started, and a client reads the blob before it has been fetched.
  b.other = 'connection-lost'
  b.run(20_000)
  b.other = Uint8Array.of(1, 2, 3)
  b.reconciler.check(BLOB)
  b.run(5_000)
  assert.deepEqual([b.files().length, b.reconciler.damage], [1, { found: 0, repaired: 0 }])
  b.flip()
  b.reconciler.check(BLOB)
  b.run(5_000)
  assert.deepEqual(b.reconciler.damage, { found: 1, repaired: 1 })
})

test('a server with a full disk fetches nothing until it has space', () => {
  const b = bench()
  b.other = Uint8Array.of(1, 2, 3)
  b.hasRoom = false
  b.run(100_000)
  assert.deepEqual([b.asked, b.states], [0, []])
  b.hasRoom = true
  b.run(40_000)
  assert.deepEqual(b.states, ['stays,leaving,stays'])
})

test('a blob that no server has is marked lost before the replica is promoted', () => {
  // An unreadable sector counts as lost, like a missing file.
  for (const reason of ['not-found', 'data-corrupt', 'disk-failed'] as const) noteLoss(reason)
})

function noteLoss(reason: FailureCode): void {
  const b = bench()
  b.other = reason
  b.run(20_000)
  const [commit] = b.commits
  assert.deepEqual(
    commit?.success.map((one) => (one.type === 'put' ? latin1(one.put.key) : one.type)),
    [latin1(lostKey(BLOB))],
  )
  // The compares guard against a server receiving the blob, or leaving the group, after it was asked.
  assert.deepEqual(commit?.compare.map(({ key }) => latin1(key)).slice(0, 2), [
    latin1(blobKey(BLOB)),
    latin1(placementGroupKey(5)),
  ])
  assert.deepEqual(b.states, ['stays,leaving,stays'])
}

test('peers asking each other for a lost blob cause no feedback loop', () => {
  const b = bench()
  b.other = 'not-found'
  // A new loss is rechecked once.
  b.run(100_000)
  b.asked = 0
  b.reconciler.miss(BLOB)
  b.run(100_000)
  assert.equal(b.asked, 0)
})

test('a miss on a blob still being written does not trigger anti-entropy', () => {
  const b = bench([copy(1n, 'stays'), copy(2n, 'stays'), copy(3n, 'stays')])
  b.other = Uint8Array.of(1, 2, 3)
  b.run(20_000)
  const readsAfterMiss = (blob: typeof BLOB): number => {
    b.reads = 0
    b.reconciler.miss(blob)
    b.run(40_000)
    return b.reads
  }
  const late = { ...BLOB, id: 'c'.repeat(32) }
  const writer = b.chunks.begin(late, { onRoom() {}, onFailure() {} })
  assert.equal(readsAfterMiss(late), 0)
  writer.drop()
  b.run(1_000)
  assert.ok(readsAfterMiss(late) > 0)
})

test('a blob needs two disks, and a replica is removed only after two others are verified', () => {
  const copies = [copy(1n, 'stays'), copy(2n, 'stays'), copy(3n, 'stays')]
  assert.deepEqual([requiredReplicas({ copies }), requiredReplicas({ copies: copies.slice(0, 1) })], [2, 1])
  const leaving = [copy(1n, 'stays'), copy(2n, 'leaving'), copy(3n, 'stays')]
  const first = afterVerified({ copies: leaving }, SELF)
  assert.deepEqual(
    first?.map(({ state, isChecked }) => [state, isChecked]),
    [
      ['stays', true],
      ['leaving', false],
      ['stays', false],
    ],
  )
  assert.deepEqual(
    afterVerified({ copies: first ?? [] }, memberId(3n))?.map(({ server }) => server),
    [1n, 3n],
  )
})

test('a server reruns anti-entropy before it confirms completeness for a new replica set', () => {
  const it = bench([copy(1n, 'stays'), copy(2n, 'stays'), copy(3n, 'stays')])
  it.other = Uint8Array.of(1, 2, 3)
  it.run(60_000)
  const { reads } = it
  it.move([copy(1n, 'stays'), copy(2n, 'leaving'), copy(3n, 'stays'), copy(4n, 'stays')])
  assert.deepEqual([it.states, it.reads - reads], [[], 0])
  it.run(60_000)
  assert.ok(it.reads > reads)
  assert.deepEqual(it.states, ['stays,leaving,stays,stays'])
})

test('a move triggers anti-entropy only on the servers that it affects', () => {
  const before = [copy(1n, 'stays'), copy(2n, 'stays'), copy(3n, 'stays')]
  const moving = [copy(1n, 'stays'), copy(2n, 'leaving'), copy(3n, 'stays'), copy(4n, 'joining')]
  const joined = [copy(1n, 'stays'), copy(2n, 'leaving'), copy(3n, 'stays'), copy(4n, 'stays')]
  const after = [copy(1n, 'stays'), copy(3n, 'stays'), copy(4n, 'stays')]
  const concerned = (now: readonly GroupReplica[], old: readonly GroupReplica[]): readonly bigint[] =>
    [1n, 2n, 3n, 4n, 5n].filter((server) => needsAntiEntropy({ copies: now }, { copies: old }, memberId(server)))
  assert.deepEqual(
    [concerned(moving, before), concerned(joined, moving), concerned(after, joined)],
    [[4n], [1n, 3n, 4n], [2n]],
  )
})

test('releasing an unused blob id lists no directory, unless a crash may have left chunks of it', () => {
  const b = completeReplica()
  const { list } = b.chunks
  let listings = 0
  b.chunks.list = (group, done) => (listings++, list(group, done))
  const release = (n: number, { wasSeen }: { readonly wasSeen: boolean }): number => {
    const stored = storedAs(blobKey(numbered(n)), encodeBlobRecord({ sizeBytes: 0 }))
    if (wasSeen) b.reconciler.onBlob({ stored, isDeleted: false, before: undefined })
    b.reconciler.onBlob({ stored, isDeleted: true, before: stored })
    b.run(20_000)
    return listings
  }
  assert.deepEqual([release(1, { wasSeen: true }), release(2, { wasSeen: false })], [0, 1])
  const writer = b.chunks.begin(numbered(3), { onRoom() {}, onFailure: () => assert.fail() })
  writer.write(Uint8Array.of(1))
  writer.finish(() => {})
  b.run(1_000)
  release(3, { wasSeen: true })
  assert.deepEqual(b.files(), [`files/05/${BLOB.id}-0`], 'an upload that was never committed is removed')
})
