/** Makes the names in a directory durable, for files that tools write wherever the operator says. */
import fs from 'node:fs/promises'
import { dirname, resolve } from 'node:path'

/** The part of `node:fs/promises` that these functions use. */
export type SyncFiles = {
  mkdir(path: string, options: { readonly recursive: true }): Promise<string | undefined>
  open(path: string, flags: string, mode?: number): Promise<Pick<fs.FileHandle, 'writeFile' | 'sync' | 'close'>>
}

/** Some network and FUSE file systems, such as CIFS, cannot fsync a directory. An I/O error still counts. */
function unlessUnsupported(error: unknown): void {
  const { code } = error as NodeJS.ErrnoException
  if (code !== 'EINVAL' && code !== 'ENOTSUP' && code !== 'ENOSYS') throw error
}

export async function syncDirectory(path: string, files: SyncFiles = fs): Promise<void> {
  const directory = await files.open(path, 'r')
  try {
    await directory.sync().catch(unlessUnsupported)
  } finally {
    await directory.close()
  }
}

/** Creates a directory and its missing parents, and fsyncs the parent of each new one. */
export async function makeDirectoryDurably(path: string, files: SyncFiles = fs): Promise<void> {
  const lowest = resolve(path)
  const highest = await files.mkdir(lowest, { recursive: true })
  if (highest === undefined) return
  for (let created = lowest; created.length >= highest.length; created = dirname(created))
    await syncDirectory(dirname(created), files).catch(unlessUnreadable)
}

/** A parent may be writable without being readable, and then cannot be opened for an fsync. */
function unlessUnreadable(error: unknown): void {
  if ((error as NodeJS.ErrnoException).code !== 'EACCES') throw error
}
