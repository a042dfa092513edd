/** Makes the names in a directory durable, for files that tools write wherever the operator says. */
import { mkdir, open } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'

/** Some network and FUSE file systems, such as CIFS, cannot fsync a directory. An I/O error still counts. */
function unlessUnsupported(error: unknown): void {
  const { code } = error as NodeJS.ErrnoException
  if (code !== 'EINVAL' && code !== 'ENOTSUP' && code !== 'ENOSYS') throw error
}

export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r')
  try {
    await directory.sync().catch(unlessUnsupported)
  } finally {
    await directory.close()
  }
}

/** Creates a directory and its missing parents, and fsyncs the parent of each new one. */
export async function makeDirectoryDurably(path: string): Promise<void> {
  const lowest = resolve(path)
  const highest = await mkdir(lowest, { recursive: true })
  if (highest === undefined) return
  for (let created = lowest; created.length >= highest.length; created = dirname(created))
    await syncDirectory(dirname(created)).catch(unlessUnreadable)
}

/** A parent may be writable without being readable, and then cannot be opened for an fsync. */
function unlessUnreadable(error: unknown): void {
  if ((error as NodeJS.ErrnoException).code !== 'EACCES') throw error
}
