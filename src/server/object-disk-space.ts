/** Measures the disk space and inodes available to objects, keeping a reserve for the WAL and the database. */
import type { StepDone, Tasks } from '../platform/tasks/index.ts'
import type { DiskSpace, World } from '../platform/world/index.ts'

/**
 * Disk space that objects may not use: this many bytes, or this fraction of a small disk. A full disk would block all
 * writes, including object deletes.
 */
const RESERVED_BYTES = 2_147_483_648
const RESERVED_FRACTION = 0.05
/** Each blob is a file, so small ones can exhaust the inodes of a half-empty disk, and the WAL needs new segments. */
const RESERVED_INODES = 65_536
/** The part of the reserve that rewrites of packs may use, because they free more than they take. */
const SPARE_FRACTION = 1 / 2
const POLL_MS = 5_000

/** What objects may still use. Infinity if unknown. Without an inode, no bytes are available either. */
export type ObjectSpace = { readonly bytes: number; readonly inodes: number }

export function objectSpaceOf(space: DiskSpace | undefined): ObjectSpace {
  if (space === undefined) return { bytes: Infinity, inodes: Infinity }
  const beyondReserve = (free: number, total: number, maxReserve: number): number =>
    Math.max(0, free - Math.min(maxReserve, total * RESERVED_FRACTION))
  const { free = Infinity, total = 0 } = space.inodes ?? {}
  const inodes = Math.floor(beyondReserve(free, total, RESERVED_INODES))
  // A file system without a limit, such as ramfs, reports a size of 0.
  const bytes = space.sizeBytes === 0 ? Infinity : beyondReserve(space.freeBytes, space.sizeBytes, RESERVED_BYTES)
  return { bytes: inodes === 0 ? 0 : bytes, inodes }
}

/** The bytes of the reserve that rewrites of packs may still use. */
export function spareBytesOf(space: DiskSpace | undefined): number {
  if (space === undefined) return 0
  const spareOf = (free: number, total: number, maxReserve: number): number => {
    const reserve = Math.min(maxReserve, total * RESERVED_FRACTION)
    return Math.max(0, Math.floor(Math.min(free, reserve) - reserve * (1 - SPARE_FRACTION)))
  }
  const { inodes, freeBytes, sizeBytes } = space
  if (inodes !== undefined && spareOf(inodes.free, inodes.total, RESERVED_INODES) === 0) return 0
  return spareOf(freeBytes, sizeBytes, RESERVED_BYTES)
}

/** Returns a getter for the space available to objects. While `isUsed`, logs when it runs out or recovers. */
export function measureObjectSpace(
  { diskSpace, diagnostics }: World,
  tasks: Tasks,
  directory: string,
  isUsed: () => boolean,
): () => ObjectSpace {
  let isFull = false
  const available = (): ObjectSpace => objectSpaceOf(diskSpace?.(directory))
  const step = (ended: StepDone): void => {
    if ((available().bytes === 0) !== isFull && isUsed()) {
      isFull = !isFull
      diagnostics.log(isFull ? 'warn' : 'info', isFull ? 'no-room-for-files' : 'room-for-files')
    }
    ended()
  }
  tasks.begin({ name: 'measure-room-for-files', everyMs: POLL_MS, step }).wake()
  return available
}
