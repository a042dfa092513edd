/**
 * The free space of a server's disk. The file system is sampled only twice a second, in which a burst of writes can fill
 * a small disk, so the growth of the server's own files since the sample is subtracted.
 */
import type { DiskSpace, World } from '../../../platform/world/index.ts'

/** Every write asks, and looking up a sample costs more than the rest of the answer. */
const LOOKUP_MS = 20

/** The returned function gives undefined if the disk's size is unknown or unlimited. */
export function createDiskMeter(
  { clock, diskSpace }: Pick<World, 'clock' | 'diskSpace'>,
  directory: string,
  ownBytes: () => number,
): () => DiskSpace | undefined {
  // This starts the sampling.
  let sample = diskSpace?.(directory)
  let ownBytesAtSample = 0
  let last = { atMs: Number.NEGATIVE_INFINITY, ownBytes: Number.POSITIVE_INFINITY }
  return () => {
    const now = { atMs: clock.monotonicMs(), ownBytes: ownBytes() }
    if (now.atMs - last.atMs >= LOOKUP_MS) {
      const newest = diskSpace?.(directory)
      // A new sample was taken at some time since the last lookup. The smaller size errs towards less free space.
      if (newest !== sample || ownBytesAtSample === 0) ownBytesAtSample = Math.min(last.ownBytes, now.ownBytes)
      sample = newest
      last = now
    }
    if (sample === undefined || sample.sizeBytes === 0 || !Number.isFinite(sample.sizeBytes)) return undefined
    const grownBytes = now.ownBytes - ownBytesAtSample
    return { sizeBytes: sample.sizeBytes, freeBytes: Math.max(0, sample.freeBytes - grownBytes) }
  }
}
