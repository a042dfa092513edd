/** Copies a blob, e.g. to keep only a byte range of it or to store it elsewhere. */
import { err, ok, type Failure, type Result } from '../../platform/base/index.ts'
import type { BlobReader, Blobs, WrittenBlob } from './types.ts'

/** Streams `reading` into a new blob, also passing the bytes to `onBytes`. A `Failure` is the new blob's. */
export function copyBlob(
  begin: Blobs['begin'],
  reading: BlobReader,
  done: (copy: Result<WrittenBlob, 'unreadable' | Failure>) => void,
  onBytes: (bytes: Uint8Array) => void = () => {},
): void {
  const proceed = (): void =>
    reading.next((read) => {
      if (!read.ok) {
        copy.drop()
        return done(err('unreadable'))
      }
      if (read.value.length === 0) return copy.finish((written) => done(ok(written)))
      onBytes(read.value)
      return copy.write(read.value) ? proceed() : undefined
    })
  const copy = begin({
    onRoom: proceed,
    onFailure(reason) {
      reading.close()
      done(err(reason))
    },
  })
  proceed()
}
