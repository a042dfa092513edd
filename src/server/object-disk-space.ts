/** Measures the disk space available to objects, keeping a reserve for the WAL and the database. */
import type { StepDone, Tasks } from '../platform/tasks/index.ts'
import type { World } from '../platform/world/index.ts'

/**
 * Disk space that objects may not use: this many bytes, or this fraction of a small disk. A full disk would block all
 * writes, including object deletes.
 */
const RESERVED_BYTES = 2_147_483_648
const RESERVED_FRACTION = 0.05
const POLL_MS = 5_000

/**
 * Returns a getter for the bytes available to objects (Infinity if unknown). While `isUsed`, logs when the space runs
 * out or recovers.
 */
export function measureObjectSpace(
  { diskSpace, diagnostics }: World,
  tasks: Tasks,
  directory: string,
  isUsed: () => boolean,
): () => number {
  let isFull = false
  const availableBytes = (): number => {
    const space = diskSpace?.(directory)
    if (space === undefined) return Number.POSITIVE_INFINITY
    return Math.max(0, space.freeBytes - Math.min(RESERVED_BYTES, space.sizeBytes * RESERVED_FRACTION))
  }
  const step = (ended: StepDone): void => {
    if ((availableBytes() === 0) !== isFull && isUsed()) {
      isFull = !isFull
      diagnostics.log(isFull ? 'warn' : 'info', isFull ? 'no-room-for-files' : 'room-for-files')
    }
    ended()
  }
  tasks.begin({ name: 'measure-room-for-files', everyMs: POLL_MS, step }).wake()
  return availableBytes
}
