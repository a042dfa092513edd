/** Reads a blob from one replica, and fails over to another at the same offset if it is corrupt or missing. */
import { err, failure, type Done, type Failure } from '../../platform/base/index.ts'
import { isDataLoss, type BlobName, type BlobReader } from '../../storage/blobs/index.ts'

/** A replica to read from. `onFailure` is called if a read from it fails. */
export type Source = {
  readonly read: (blob: BlobName, from: number, to: number) => BlobReader
  readonly onFailure: (reason: Failure) => void
}

/**
 * Reads a byte range of a blob with failover. A failed replica is retried once another has read past the bad offset, so
 * each block need only be intact somewhere. The final error satisfies `isDataLoss` only if every replica's error does.
 */
export function readReplicas(blob: BlobName, from: number, to: number, sources: readonly Source[]): BlobReader {
  let at = from
  let current: { readonly source: Source; readonly reading: BlobReader } | undefined
  const failedAt = new Map<Source, number>()
  let reason: Failure | undefined

  const open = (): typeof current => {
    const source = sources.find((candidate) => failedAt.get(candidate) !== at)
    return source === undefined ? undefined : { source, reading: source.read(blob, at, to) }
  }
  const read = (done: Done<Uint8Array>): void => {
    current ??= open()
    if (current === undefined)
      return done(err(reason ?? failure('not-found', `no server that has the blob ${blob.id} can be reached`)))
    const { source, reading } = current
    return reading.next((result) => {
      if (result.ok) {
        at += result.value.length
        reason = undefined
        return done(result)
      }
      reading.close()
      current = undefined
      failedAt.set(source, at)
      if (reason === undefined || isDataLoss(reason)) reason = result.error
      source.onFailure(result.error)
      return read(done)
    })
  }
  return { next: read, close: () => current?.reading.close() }
}
