/** Reads a blob from one copy, and goes on at the same byte of another if that one is damaged or lost. */
import type { Done, Failure } from '../../platform/base/index.ts'
import { err, failure } from '../../platform/base/index.ts'
import type { BlobName, BlobReading } from '../../storage/blobs/index.ts'

/** Opens a copy at a byte. `onFailure` is called if it turns out to be damaged or incomplete. */
export type Source = {
  readonly read: (blob: BlobName, from: number, to: number) => BlobReading
  readonly onFailure: (why: Failure) => void
}

/** A disk says `disk-failed` of a sector that it cannot read any more. */
const GONE: ReadonlySet<string> = new Set(['not-found', 'data-corrupt', 'disk-failed'])

/** Whether a copy does not have what was asked for. After other failures it may still have it. */
export const isGone = ({ code }: Failure): boolean => GONE.has(code)

/**
 * A copy that has failed is asked again once another one has read beyond that byte. So a blob can be read as long as
 * each piece of it is whole somewhere. The failure at the end is one of `isGone` only if that is true of every copy.
 */
export function readCopies(blob: BlobName, from: number, to: number, sources: readonly Source[]): BlobReading {
  let at = from
  let current: { readonly source: Source; readonly reading: BlobReading } | undefined
  const failedAt = new Map<Source, number>()
  let why: Failure | undefined

  const open = (): typeof current => {
    const source = sources.find((one) => failedAt.get(one) !== at)
    return source === undefined ? undefined : { source, reading: source.read(blob, at, to) }
  }
  const read = (done: Done<Uint8Array>): void => {
    current ??= open()
    if (current === undefined)
      return done(err(why ?? failure('not-found', `no server that has the part ${blob.id} can be reached`)))
    const { source, reading } = current
    return reading.next((result) => {
      if (result.ok) {
        at += result.value.length
        why = undefined
        return done(result)
      }
      reading.close()
      current = undefined
      failedAt.set(source, at)
      if (why === undefined || isGone(why)) why = result.error
      source.onFailure(result.error)
      return read(done)
    })
  }
  return { next: read, close: () => current?.reading.close() }
}
