/** Finds chunk files that were cut short, as by a file system repair or an interrupted copy, without reading them. */
import { ok, type Done } from '../../platform/base/index.ts'
import { isDataLoss, type ChunkName, type ChunkStore } from '../../storage/blobs/index.ts'
import type { GroupBlobs } from './group-scan.ts'

/** Calls back with the listed chunks whose size differs from their blob's record, or cannot be read. */
export function findWrongSizes(
  chunks: ChunkStore,
  listed: readonly ChunkName[],
  blobs: GroupBlobs['blobs'],
  done: Done<ReadonlySet<ChunkName>>,
): void {
  const { chunkBytes } = chunks
  const contentBytesOf = ({ blob, number }: ChunkName): number =>
    Math.min(chunkBytes, (blobs.get(blob.id)?.sizeBytes ?? 0) - number * chunkBytes)
  // An upload has no size yet, and a blob that is marked lost is read whole anyway.
  const remaining = listed.filter((chunk) => contentBytesOf(chunk) > 0 && blobs.get(chunk.blob.id)?.lost === undefined)
  const wrong = new Set<ChunkName>()
  const next = (): void => {
    const chunk = remaining.pop()
    if (chunk === undefined) return done(ok(wrong))
    return chunks.hasSize(chunk, contentBytesOf(chunk), (fits) => {
      if (!fits.ok && !isDataLoss(fits.error)) return done(fits)
      // The blob may have been deleted since it was listed.
      const isWrong = fits.ok ? !fits.value : fits.error.code !== 'not-found'
      if (isWrong) wrong.add(chunk)
      return next()
    })
  }
  next()
}
