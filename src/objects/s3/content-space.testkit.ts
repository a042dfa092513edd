/** An in-memory object metadata space that also stores blob content, so that tests can read back their writes. */
import assert from 'node:assert/strict'
import { concatBytes, crc32, ok } from '../../platform/base/index.ts'
import type { Blobs, WrittenBlob } from '../../storage/blobs/index.ts'
import type { S3Response } from './response.ts'
import { digestsOf } from './digests.ts'
import { knowsVersions, MemorySpace } from './memory-space.testkit.ts'
import type { OperationContext } from './context.ts'

export function contentSpace(): {
  readonly space: MemorySpace
  readonly context: OperationContext
  readonly blob: (bytes: Uint8Array) => WrittenBlob
} {
  const space = new MemorySpace()
  let drawn = 0
  const contents = new Map<string, Uint8Array>()
  const blob = (bytes: Uint8Array): WrittenBlob => {
    const written = space.blob(bytes.length)
    contents.set(written.id, bytes)
    return written
  }
  const blobs: Blobs = {
    ...space.blobs,
    begin() {
      const pieces: Uint8Array[] = []
      return {
        waitingBytes: 0,
        write: (bytes) => pieces.push(bytes) > 0,
        finish: (done) => done(blob(concatBytes(pieces))),
        drop: () => assert.fail('the content can be read'),
      }
    },
    read(name, from, to) {
      let left = contents.get(name.id)?.subarray(from, to) ?? assert.fail('the blob does not exist')
      return {
        next(done) {
          const [some, rest] = [left.subarray(0, 2), left.subarray(2)]
          left = rest
          done(ok(some))
        },
        close() {},
      }
    },
  }
  const context: OperationContext = {
    store: space.store,
    blobs,
    clock: { wallMs: () => 1000, monotonicMs: () => 0 },
    random: { bytes: (length) => new Uint8Array(length).fill(++drawn) },
    digests: digestsOf({ checksum: crc32 }),
    ...knowsVersions(),
  }
  return { space, context, blob }
}

/** Reads a response's whole body. */
export function contentIn({ body, content }: Pick<S3Response, 'body' | 'content'>): Uint8Array {
  const pieces = [body]
  const readOn = (): void =>
    content?.next((read) => {
      assert.ok(read.ok)
      pieces.push(read.value)
      if (read.value.length > 0) readOn()
    })
  readOn()
  return concatBytes(pieces)
}
