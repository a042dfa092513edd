/** Writes a file under the limit with which it is read, so that a process never stores what it cannot open again. */
import { err, failure, type Done } from '../base/index.ts'
import type { Disk } from './disk.ts'

/** Like `Disk.replace`, but fails with `disk-full` and leaves the file as it is if the content exceeds `limitBytes`. */
export function replaceWithin(
  disk: Pick<Disk, 'replace'>,
  path: string,
  parts: readonly Uint8Array[],
  limitBytes: number,
  done: Done<void>,
): void {
  const sizeBytes = parts.reduce((sum, part) => sum + part.length, 0)
  if (sizeBytes <= limitBytes) return disk.replace(path, parts, done)
  return done(err(failure('disk-full', `${path} would have ${sizeBytes} bytes, and its limit is ${limitBytes}`)))
}
