/** Tests blob uploads with stalled or failed replicas. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import type { BlobEvents, BlobWriter } from '../../storage/blobs/index.ts'
import { createBlobUpload, type ReplicatedUpload } from './blob-upload.ts'

const BLOB = { group: 1, id: '0'.repeat(32) }
const PIECE_BYTES = 10

/** A replica whose disk stalls until the test resumes it. */
type Copy = { heard?: BlobEvents; finish?: () => void; isDropped: boolean }

type Stage = {
  readonly upload: ReplicatedUpload
  readonly copies: readonly Copy[]
  readonly pass: (ms: number) => void
  readonly heard: string[]
  /** `counting` is the final replica set, of which two must have the blob. */
  readonly open: (counting?: readonly bigint[]) => void
}

/** `onRoom` is called whenever the upload can accept more data. */
function begin(onRoom: (upload: ReplicatedUpload) => void = () => {}): Stage {
  let nowMs = 0
  const timers = new Map<object, { readonly atMs: number; readonly run: () => void }>()
  const heard: string[] = []
  const clock = {
    setTimer(delayMs: number, run: () => void) {
      const timer = { cancel: () => void timers.delete(timer) }
      timers.set(timer, { atMs: nowMs + delayMs, run })
      return timer
    },
  }
  const upload: ReplicatedUpload = createBlobUpload(
    { clock },
    {
      onRoom() {
        heard.push('room')
        onRoom(upload)
      },
      onFailure: ({ code }) => void heard.push(code),
    },
  )
  const copies: readonly Copy[] = [1, 2, 3].map(() => ({ isDropped: false }))
  const writerOf = (copy: Copy): BlobWriter => ({
    waitingBytes: 0,
    write: () => false,
    finish: (done) => void (copy.finish = done),
    drop: () => void (copy.isDropped = true),
  })
  const targets = copies.map((copy, i) => ({
    id: memberId(BigInt(i + 1)),
    begin(_blob: unknown, events: BlobEvents) {
      copy.heard = events
      return writerOf(copy)
    },
  }))
  return {
    upload,
    copies,
    heard,
    open: (counting = [1n, 2n, 3n]) =>
      upload.open(BLOB, targets, (ids) => ids.filter((id) => counting.includes(id)).length >= 2, PIECE_BYTES),
    pass(ms) {
      for (const endMs = nowMs + ms; nowMs < endMs; nowMs += 1000)
        for (const [timer, { atMs, run }] of Array.from(timers)) if (atMs <= nowMs && timers.delete(timer)) run()
    },
  }
}

test('a replica that stalls on the first bytes is dropped', () => {
  const { upload, copies, heard, open, pass } = begin()
  assert.equal(upload.write(new Uint8Array(10)), false)
  open()
  copies[0]?.heard?.onRoom()
  copies[1]?.heard?.onRoom()
  assert.deepEqual(heard, [])
  pass(10_000)
  assert.deepEqual([heard, copies.map(({ isDropped }) => isDropped)], [['room'], [false, false, true]])
})

test('a stalled replica is dropped even if the others were slow for a while', () => {
  const { upload, copies, heard, open, pass } = begin()
  open()
  upload.write(new Uint8Array(10))
  pass(12_000)
  copies[0]?.heard?.onRoom()
  copies[1]?.heard?.onRoom()
  pass(10_000)
  assert.deepEqual([heard, copies.map(({ isDropped }) => isDropped)], [['room'], [false, false, true]])
})

test('a stalled replica is dropped even if the client writes as fast as it may', () => {
  const { upload, copies, heard, open, pass } = begin((uploading) => void uploading.write(new Uint8Array(10)))
  open()
  upload.write(new Uint8Array(10))
  for (const copy of copies) copy.heard?.onRoom()
  assert.deepEqual(heard, ['room'])
  copies[0]?.heard?.onRoom()
  copies[1]?.heard?.onRoom()
  pass(10_000)
  assert.deepEqual(
    [heard, copies.map(({ isDropped }) => isDropped)],
    [
      ['room', 'room'],
      [false, false, true],
    ],
  )
})

test('an upload fails if too few replicas progress, midway or at the end', () => {
  for (const isAtEnd of [false, true]) {
    const { upload, copies, heard, open, pass } = begin()
    open()
    upload.write(new Uint8Array(10))
    if (isAtEnd) upload.finish(() => void heard.push('safe'))
    copies[0]?.heard?.onRoom()
    copies[0]?.finish?.()
    pass(50_000)
    assert.deepEqual(heard, [])
    pass(50_000)
    assert.deepEqual([heard, copies.map(({ isDropped }) => isDropped)], [['connection-lost'], [true, true, true]])
  }
})

test('a blob is durable once enough of the current replicas have it', () => {
  const { upload, copies, heard, open } = begin()
  const counting = [1n, 2n, 3n]
  open(counting)
  // The fourth server has replaced the third in the placement group.
  counting[2] = 4n
  upload.finish(() => void heard.push('safe'))
  copies[2]?.finish?.()
  copies[0]?.finish?.()
  assert.deepEqual(heard, [])
  copies[1]?.finish?.()
  assert.deepEqual(heard, ['safe'])
})

test('if the placement group has moved too far, an upload waits for all its replicas and reports them', () => {
  const { upload, copies, heard, open } = begin()
  const counting = [1n, 2n, 3n]
  open(counting)
  counting.splice(1, 2, 4n, 5n)
  upload.finish((having, isSafe) => void heard.push(`${having.join()} ${isSafe}`))
  copies[0]?.finish?.()
  copies[1]?.finish?.()
  assert.deepEqual(heard, [])
  copies[2]?.finish?.()
  assert.deepEqual(heard, ['1,2,3 false'])
})
