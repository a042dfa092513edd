/** Prepares an engine's directory at startup. */
import type { Done } from '../../platform/base/index.ts'
import type { Disk } from '../../platform/world/index.ts'

/**
 * Creates the directory if it is missing, and fsyncs it. The last process may have exited between a rename and its
 * fsync, and this one deletes older files and WAL entries because of what it finds.
 */
export function prepareDirectory(disk: Disk, directory: string, done: Done<void>): void {
  disk.makeDirectory(directory, (made) => (made.ok ? disk.syncDirectory(directory, done) : done(made)))
}
