/** Reads and copies object content, whether inline or in blobs. */
import { concatBytes, EMPTY, ok, type Done, type Result } from '../../platform/base/index.ts'
import { copyBlob, type BlobReader, type Blobs, type WrittenBlob } from '../../storage/blobs/index.ts'
import { blobWriteError, s3Error, type S3Error } from './errors.ts'
import type { StoredBlob } from '../metadata/index.ts'

/** Reads a byte range of an object. `blobs` is its complete blob list. */
export function readBlobs(
  store: Pick<Blobs, 'read'>,
  blobs: readonly StoredBlob[],
  { from, to }: { readonly from: number; readonly to: number },
): BlobReader {
  const left: { readonly blob: StoredBlob; readonly from: number; readonly to: number }[] = []
  let at = 0
  for (const blob of blobs) {
    const [first, end] = [Math.max(from - at, 0), Math.min(to - at, blob.sizeBytes)]
    if (first < end) left.push({ blob, from: first, to: end })
    at += blob.sizeBytes
  }
  let reading: BlobReader | undefined
  const open = (): void => {
    const next = left.shift()
    reading = next === undefined ? undefined : store.read(next.blob, next.from, next.to)
  }
  open()
  const next: BlobReader['next'] = (done) => {
    if (reading === undefined) return done(ok(EMPTY))
    return reading.next((read) => {
      if (!read.ok || read.value.length > 0) return done(read)
      open()
      return next(done)
    })
  }
  return { next, close: () => reading?.close() }
}

export const UNREADABLE: Result<never, S3Error> = s3Error('InternalError', 'The content of the object cannot be read.')

/** Wraps inline content in a reader. */
export function readInline(bytes: Uint8Array): BlobReader {
  let left = bytes
  return {
    next(done) {
      const read = left
      left = EMPTY
      done(ok(read))
    },
    close() {},
  }
}

/** Reads content that is small enough for memory. */
export function readAll(reading: BlobReader, done: Done<Uint8Array>): void {
  const parts: Uint8Array[] = []
  const next = (): void =>
    reading.next((read) => {
      if (read.ok && read.value.length > 0) {
        parts.push(read.value)
        return next()
      }
      reading.close()
      return done(read.ok ? ok(concatBytes(parts)) : read)
    })
  next()
}

/** Copies a reader's content into one new blob. `onBytes` is called with each buffer, for hashing. */
export function copyContent(
  { blobs }: { readonly blobs: Pick<Blobs, 'begin'> },
  reading: BlobReader,
  done: (copy: Result<WrittenBlob, S3Error>) => void,
  onBytes?: (bytes: Uint8Array) => void,
): void {
  copyBlob(
    blobs.begin,
    reading,
    (copy) => {
      if (copy.ok) return done(copy)
      return done(copy.error === 'unreadable' ? UNREADABLE : blobWriteError(copy.error))
    },
    onBytes,
  )
}
