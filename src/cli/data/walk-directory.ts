/**
 * Walks a directory that may change meanwhile. Names are bytes, because file names need not be UTF-8. Unreadable
 * subdirectories are reported and skipped.
 */
import type { Dirent } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { strictText } from '../../platform/base/index.ts'

/** A file found by the walk. `name` is relative to the root directory, with `/` as separator on every platform. */
export type DirectoryFile = { readonly path: Buffer; readonly name: Buffer }
/** A skipped file or directory: its printable name and the reason. */
export type FailedFile = { readonly name: string; readonly reason: string }

export type DirectoryListing = {
  readonly files: readonly DirectoryFile[]
  readonly failed: readonly FailedFile[]
  /** The printable names of symlinks and special files, such as sockets. */
  readonly others: readonly string[]
}

const SLASH = Buffer.from('/')

/** Lists all regular files under a directory. Rejects with the file system's error only if the root cannot be read. */
export async function filesBelow(directory: string): Promise<DirectoryListing> {
  const files: DirectoryFile[] = []
  const failed: FailedFile[] = []
  const others: string[] = []
  const collect = (path: Buffer, name: Buffer, entries: readonly Dirent<Buffer>[]): readonly DirectoryFile[] => {
    const subdirectories: DirectoryFile[] = []
    for (const entry of entries) {
      const found = {
        path: Buffer.concat([path, SLASH, entry.name]),
        name: name.length === 0 ? entry.name : Buffer.concat([name, SLASH, entry.name]),
      }
      if (entry.isFile()) files.push(found)
      else if (entry.isDirectory()) subdirectories.push(found)
      else others.push(readable(found.name))
    }
    return subdirectories
  }
  const root = Buffer.from(directory)
  const pending = [...collect(root, Buffer.alloc(0), await entriesOf(root))]
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    const { path, name } = next
    try {
      pending.push(...collect(path, name, await entriesOf(path)))
    } catch (error) {
      failed.push({ name: `${readable(name)}/`, reason: reasonOf(error) })
    }
  }
  return { files, failed, others }
}

const entriesOf = (path: Buffer): Promise<readonly Dirent<Buffer>[]> =>
  readdir(path, { withFileTypes: true, encoding: 'buffer' })

/** Escapes a name that is not UTF-8 as a shell would: `caf\xe9.jpg`. */
export function readable(name: Uint8Array): string {
  return (
    strictText(name) ??
    Array.from(name, (byte) =>
      byte < 0x80 ? String.fromCharCode(byte) : String.raw`\x${byte.toString(16).padStart(2, '0')}`,
    ).join('')
  )
}

/** Explains why a file that was just listed cannot be read. */
export function reasonOf(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException
  if (code === 'ENOENT') return 'it no longer exists'
  // Keep Node.js's error message only up to its first comma: the rest repeats the path.
  return `it cannot be read: ${message.split(',', 1)[0]}`
}
