/** Tests blob transfers between two servers: flow control, and cleanup after either side aborts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  concatBytes,
  EMPTY,
  err,
  failure,
  type FailureCode,
  memberId,
  ok,
  type Result,
} from '../../platform/base/index.ts'
import type { BlobEvents, BlobWriter, ChunkStore } from '../../storage/blobs/index.ts'
import type { GrpcStatus } from '../../protocol/http/index.ts'
import type { Call, StreamCall, StreamHandlers } from '../../api/listener/index.ts'
import { BLOB_STATS_RESPONSE } from '../../protocol/wire/index.ts'
import { createBlobUpload } from './blob-upload.ts'
import { memoryMetadata } from './fake-space.testkit.ts'
import { createPeers, type PeersContext } from './peer-client.ts'
import { chunkServices } from './peer-handlers.ts'

const BLOB = { group: 1, id: '0'.repeat(32) }
const TALLIES = { groups: [], roomAndOne: 5 }
const pieceOf = (number: number): Uint8Array => new Uint8Array(262_144).fill(number)

/** A disk that accepts data only when the test allows it. */
function slowDisk() {
  const disk = {
    taken: [] as Uint8Array[],
    ends: [] as string[],
    heard: undefined as BlobEvents | undefined,
    finish: (): void => {},
  }
  const begin = (_blob: unknown, heard: BlobEvents): BlobWriter => {
    disk.heard = heard
    return {
      waitingBytes: 100,
      write: (bytes) => disk.taken.push(bytes) < 0,
      finish: (done) => void ((disk.finish = done), disk.ends.push('finished')),
      drop: () => void disk.ends.push('dropped'),
    }
  }
  return Object.assign(disk, { begin })
}

/** Two connected servers. Each message, and opening the peer's chunk store, takes one turn. */
function begin(read: (from: number) => Result<Uint8Array> = () => assert.fail(), isOpen = true) {
  const { around } = memoryMetadata()
  const { world, later } = around
  const disk = slowDisk()
  const open = { lines: 0, readings: 0, calls: 0 }
  const chunks: Partial<ChunkStore> = {
    begin: disk.begin,
    read: (_blob, from) => (open.readings++, { next: (done) => done(read(from)), close: () => void open.readings-- }),
  }
  const { unary, streaming } = chunkServices({
    world,
    isServer: (token) => token === 'secret',
    open: (done) => later(() => later(() => done(isOpen ? (chunks as ChunkStore) : undefined))),
    scrub: () => assert.fail('no scrub was requested'),
    localStats: () => TALLIES,
    onDamage() {},
    onMissing() {},
  })
  type Asked = {
    path: string
    metadata: Call['metadata'] | (() => Call['metadata'])
    message: Uint8Array
    deadlineMs: number
  }
  const connection = {
    stream(
      { path, metadata }: Asked,
      opened: (stream: object) => void,
      to: { onMessage: StreamHandlers['onMessage']; onEnd: (done: object) => void },
    ) {
      const call = {
        metadata,
        send: (message: Uint8Array) => later(() => to.onMessage(message)),
        finish: (status: GrpcStatus) => later(() => to.onEnd({ status })),
      }
      const other = streaming.get(path)?.(call as unknown as StreamCall) ?? assert.fail()
      later(() =>
        opened({
          send: (bytes: Uint8Array) => later(() => other.onMessage(bytes)),
          halfClose: () => later(() => other.onHalfClose()),
        }),
      )
      return () => later(() => other.onCancel())
    },
    call({ path, metadata, message, deadlineMs }: Asked, done: (response: object) => void) {
      assert.ok(deadlineMs > around.nowMs && deadlineMs <= around.nowMs + 15_000)
      open.calls++
      const call = {
        metadata: typeof metadata === 'function' ? metadata() : metadata,
        respond: (parts: Uint8Array[]) => done({ message: concatBytes(parts), status: { code: 0, message: '' } }),
        fail: (status: GrpcStatus) => done({ status }),
      }
      later(() => unary.get(path)?.(message, call as unknown as Call))
      return () => open.calls--
    },
  }
  const borrow = () => (open.lines++, { connection, release: () => void open.lines-- })
  const peers = createPeers({ world, token: () => 'secret', borrow } as unknown as PeersContext)
  const heard: string[] = []
  const events: BlobEvents = { onRoom: () => heard.push('room'), onFailure: ({ code }) => heard.push(code) }
  return { around, disk, open, peers, heard, events }
}

test('a sender is at most 512 KiB ahead of the peer’s disk, and the blob arrives intact', () => {
  for (const endsEarly of [false, true]) {
    const { around, disk, open, peers, heard, events } = begin()
    const writer = peers.write('other', BLOB, events)
    assert.deepEqual(
      [1, 2].map((number) => writer.write(pieceOf(number))),
      [true, false],
    )
    if (!endsEarly) {
      around.settle()
      assert.deepEqual([heard, writer.waitingBytes], [[], 524_288])
      disk.heard?.onRoom()
      around.settle()
      assert.deepEqual([heard.splice(0), writer.waitingBytes], [['room'], 0])
    }
    writer.write(pieceOf(3))
    writer.finish(() => heard.push('kept'))
    around.settle()
    disk.heard?.onRoom()
    around.settle()
    assert.deepEqual([heard, disk.ends], [[], ['finished']])
    disk.finish()
    around.settle()
    writer.drop()
    assert.deepEqual([heard, disk.taken.map((piece) => piece[0]), open.lines], [['kept'], [1, 2, 3], 0])
  }
})

test('a transfer aborted by one side fails on the other with its reason, and releases its connection', () => {
  for (const [end, told, ends] of [
    ['drop', [], ['dropped']],
    ['drop early', [], []],
    ['closed', ['connection-lost'], []],
    ['disk-full', ['disk-full'], []],
    ['disk-failed', ['disk-failed'], []],
    ['internal', ['connection-lost'], []],
  ] as const) {
    const { around, disk, open, peers, heard, events } = begin(undefined, end !== 'closed')
    const writer = peers.write('other', BLOB, events)
    writer.write(pieceOf(1))
    if (end === 'drop early') around.later(() => writer.drop())
    around.settle()
    if (end === 'drop') writer.drop()
    else if (end !== 'drop early' && end !== 'closed') disk.heard?.onFailure(failure(end, 'no'))
    around.settle()
    assert.deepEqual([writer.write(pieceOf(2)), writer.waitingBytes], [true, 0])
    assert.deepEqual([heard, disk.ends, open.lines], [told, ends, 0], end)
  }
})

test('a read resumes at its offset, reports errors, and releases its connection even when closed', () => {
  const readAll = (code?: FailureCode, isOpen = true): readonly unknown[] => {
    const read = (from: number) =>
      code === undefined
        ? ok(Uint8Array.of(from, from + 1))
        : code === 'internal'
          ? ok(EMPTY)
          : err(failure(code, 'no'))
    const { around, open, peers } = begin(read, isOpen)
    const told: unknown[] = []
    const reading = peers.read('other', BLOB, 3, 7)
    for (let i = 0; i < (code === undefined && isOpen ? 3 : 1); i++) {
      reading.next((piece) => told.push(piece.ok ? piece.value.join() : piece.error.code))
      around.settle()
    }
    const closed = peers.read('other', BLOB, 0, 1)
    const { calls } = open
    closed.next(() => assert.fail())
    closed.close()
    around.settle()
    assert.deepEqual(open, { lines: 0, readings: 0, calls })
    return told
  }
  assert.deepEqual(readAll(), ['3,4', '5,6', ''])
  for (const code of ['not-found', 'data-corrupt', 'disk-failed'] as const) assert.deepEqual(readAll(code), [code])
  assert.deepEqual([readAll('internal'), readAll(undefined, false)], [['connection-lost'], ['connection-lost']])
  const { around, open, peers } = begin()
  const told: unknown[] = []
  peers.tallies('other', 1_000, (stats) => told.push(stats && BLOB_STATS_RESPONSE.encode(stats)))
  around.settle()
  assert.deepEqual([told, open.lines], [[BLOB_STATS_RESPONSE.encode(TALLIES)], 0])
})

test('however an upload ends, it leaks no buffer, timer or writer, and reports at most once', () => {
  for (const end of ['drop', 'drop early', 'fail', 'too few', 'copies fail', 'finish'] as const) {
    const { around, heard, events } = begin()
    const disks = [slowDisk(), slowDisk(), slowDisk()]
    const targets = disks.map((disk, i) => ({ id: memberId(BigInt(i + 1)), begin: disk.begin }))
    const upload = createBlobUpload(around.world, events)
    upload.write(new Uint8Array(15))
    assert.equal(upload.waitingBytes, 15)
    if (end === 'drop early') upload.drop()
    upload.open(BLOB, targets.slice(end === 'too few' ? 2 : 0), (having) => having.length >= 2, 10)
    const isOpen = end !== 'drop early' && end !== 'too few'
    assert.equal(upload.waitingBytes, isOpen ? 105 : 0)
    if (end === 'copies fail') for (const disk of disks.slice(1)) disk.heard?.onFailure(failure('disk-full', 'no'))
    if (end === 'fail') upload.fail(failure('disk-full', 'no'))
    if (end === 'finish') upload.finish((copies, isSafe) => heard.push(`${copies.join()} ${isSafe}`))
    for (const disk of disks) disk.finish()
    if (end === 'drop') upload.drop()
    assert.equal(around.timers, 0, end)
    upload.fail(failure('internal', 'late'))
    upload.drop()
    const told = { fail: 'disk-full', 'copies fail': 'disk-full', 'too few': 'no-leader', finish: '1,2 true' }[
      end as string
    ]
    const ends = !isOpen
      ? ',,'
      : end === 'finish'
        ? 'finished,finished,finished'
        : end === 'copies fail'
          ? 'dropped,,'
          : 'dropped,dropped,dropped'
    assert.deepEqual(
      [heard.join(), disks.map((disk) => disk.ends).join(), upload.write(EMPTY)],
      [told ?? '', ends, true],
      end,
    )
    assert.equal(upload.waitingBytes, isOpen ? 100 : 0)
  }
})
