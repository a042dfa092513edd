/** Stores backups in a directory, which may be on a network file system. */
import { randomBytes } from 'node:crypto'
import { createReadStream } from 'node:fs'
import fs from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { Backend, Stored } from '../../backup/index.ts'
import { refuse } from '../../../platform/base/index.ts'
import { makeDirectoryDurably, syncDirectory, unwritable, type SyncFiles, type Temporary } from '../index.ts'
import { processesAt } from './local-processes.ts'

/** Matches the temporary file of a write that is in progress or was interrupted by a crash. */
const UNFINISHED = /\.[0-9a-f]{16}\.new$/
const MANIFEST_DIRECTORY = 'moments'
/** Has the manifests of a continuous backup. */
const IMAGE_DIRECTORY = 'images'

export type StorageOptions = {
  /** Reading a larger file fails with `request-too-large`, whatever size its listing claimed. */
  readonly maxFileBytes?: number
  /** The mode of new files, before the umask. Default: 600. */
  readonly fileMode?: number
  /** Registers each unfinished file for removal on a stop signal. Only a command may handle those. */
  readonly temporaryAt?: (path: string) => Temporary
}

export type DirectoryEntry = { readonly name: string; isDirectory(): boolean }

/** The part of `node:fs/promises` that a directory target uses. */
export type DirectoryFiles = SyncFiles & {
  readFile(path: string): Promise<Uint8Array>
  readdir(path: string, options: { readonly withFileTypes: true }): Promise<readonly DirectoryEntry[]>
  stat(path: string): Promise<{ readonly size: number; readonly dev: number }>
  link(from: string, to: string): Promise<void>
  rename(from: string, to: string): Promise<void>
  rm(path: string, options: { readonly force: true }): Promise<void>
}

export function openDirectory(root: string, files: DirectoryFiles = fs, options: StorageOptions = {}): Backend {
  const { maxFileBytes, fileMode = 0o600, temporaryAt } = options
  const read = (path: string): Promise<Uint8Array> =>
    maxFileBytes === undefined ? files.readFile(path) : readAtMost(path, maxFileBytes)
  const pathOf = (name: string): string => join(root, ...name.split('/'))
  return {
    processes: processesAt(root),
    device: async () => deviceOf(files, resolve(root)),
    get: (name) => read(pathOf(name)).catch((error: unknown) => unreadable(pathOf(name), error)),
    async put(name, bytes, only, limit) {
      const path = pathOf(name)
      const unfinished = `${path}.${randomBytes(8).toString('hex')}.new`
      const registered = temporaryAt?.(unfinished)
      try {
        await makeDirectoryDurably(dirname(path), files)
        await writeDurably(files, unfinished, bytes, fileMode)
        limit.check()
        if (only === 'new' && !(await claim(files, unfinished, path))) return false
        if (only !== 'new') await files.rename(unfinished, path)
        await syncDirectory(dirname(path), files)
        return true
      } catch (error) {
        return unwritable(path, error)
      } finally {
        if (registered === undefined) await files.rm(unfinished, { force: true }).catch(unlessMissing)
        else registered.remove()
      }
    },
    async list(prefix, _deadline, { after, limit = Number.POSITIVE_INFINITY } = {}) {
      const found: Stored[] = []
      for await (const name of namesBelow(files, root, prefix.replace(/\/$/, ''), after)) {
        if (found.length >= limit) break
        // Skip a file that a concurrent backup or prune has deleted since the directory was read.
        const stats = UNFINISHED.test(name) ? undefined : await files.stat(pathOf(name)).catch(unlessMissing)
        if (stats !== undefined) found.push({ name, sizeBytes: stats.size })
      }
      await syncListed(files, root, found)
      return found
    },
    async removeUnfinished(isOwn, directories = ['chunks', 'pieces', MANIFEST_DIRECTORY]) {
      for (const directory of directories)
        for await (const name of namesBelow(files, root, directory))
          if (UNFINISHED.test(name) && isOwn(name.replace(UNFINISHED, '')))
            await files.rm(pathOf(name), { force: true })
    },
    async delete(name, limit) {
      limit.check()
      await files.rm(pathOf(name), { force: true })
      // A prune deletes the snapshot's content next, so its manifest must not return after a power loss.
      if ([MANIFEST_DIRECTORY, IMAGE_DIRECTORY].includes(dirname(name)))
        await syncDirectory(pathOf(dirname(name)), files).catch(unlessMissing)
    },
  }
}

/** A directory that does not exist is on the device of its nearest ancestor. */
async function deviceOf(files: DirectoryFiles, path: string): Promise<number> {
  const stats = await files.stat(path).catch(unlessMissing)
  return stats?.dev ?? (dirname(path) === path ? 0 : deviceOf(files, dirname(path)))
}

function unlessMissing(error: unknown): undefined {
  const { code } = error as NodeJS.ErrnoException
  if (code !== 'ENOENT' && code !== 'ENOTDIR' && code !== 'ELOOP') throw error
}

/** Reports an I/O error as damage to one file, so that a check or restore continues with the others. */
function unreadable(path: string, error: unknown): undefined {
  const { code = '', message } = error as NodeJS.ErrnoException
  if (['EIO', 'EBADMSG', 'EUCLEAN', 'EISDIR'].includes(code))
    refuse('backup-damaged', `${path} cannot be read: ${message}`)
  if (code === 'EACCES') refuse('permission-denied', `${path} cannot be read: ${message}`, 'Check its owner and mode.')
  return unlessMissing(error)
}

async function readAtMost(path: string, maxBytes: number): Promise<Uint8Array> {
  const bytes = await buffer(createReadStream(path, { end: maxBytes, highWaterMark: 262_144 }))
  return bytes.length > maxBytes ? refuse('request-too-large', `${path} has more than ${maxBytes} bytes`) : bytes
}

async function writeDurably(files: DirectoryFiles, path: string, bytes: Uint8Array, mode: number): Promise<void> {
  const file = await files.open(path, 'wx', mode)
  try {
    await file.writeFile(bytes)
    await file.sync()
  } finally {
    await file.close()
  }
}

/** Gives a finished temporary file the name `path`, unless that exists. Only link(2) does this atomically. */
async function claim(files: DirectoryFiles, unfinished: string, path: string): Promise<boolean> {
  try {
    await files.link(unfinished, path)
    return true
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'EEXIST') return false
    if (code !== 'EPERM' && code !== 'ENOTSUP' && code !== 'ENOSYS' && code !== 'EMLINK') throw error
  }
  // Without hard links, reserve the name with an empty file (O_EXCL), then rename over it. Readers tolerate the empty
  // file that a crash can leave.
  try {
    await (await files.open(path, 'wx', 0o600)).close()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
    return false
  }
  try {
    await files.rename(unfinished, path)
    return true
  } catch (error) {
    await files.rm(path, { force: true })
    throw error
  }
}

/**
 * Matches the subdirectories that Skein creates: two hex digits, a number, or those of an archive. Others,
 * such as `lost+found`, may be unreadable or huge.
 */
const SUBDIRECTORY = /^(?:[0-9a-f]{2}|\d+)$/
const ARCHIVE_SUBDIRECTORY = /^(?:[0-9a-f]{1,16}-[0-9a-f]{8}|log|images|pieces|chunks)$/

/**
 * Backups and prunes rely on the listed files of a killed command, which may not have reached its directory fsync.
 * Errors are ignored, because a restore must work from a read-only or failing disk.
 */
async function syncListed(files: DirectoryFiles, root: string, listed: readonly Stored[]): Promise<void> {
  const directories = new Set(listed.map(({ name }) => dirname(name)))
  // The iteration reaches each added parent, up to `.`.
  for (const directory of directories) {
    directories.add(dirname(directory))
    await syncDirectory(join(root, directory), files).catch(() => {})
  }
}

/** Yields names in lexicographic order, and reads no directory whose names all precede `after`. */
async function* namesBelow(files: DirectoryFiles, root: string, directory: string, after = ''): AsyncGenerator<string> {
  const entries = (await files.readdir(join(root, directory), { withFileTypes: true }).catch(unlessMissing)) ?? []
  const start = directory === '' ? '' : `${directory}/`
  const names = entries
    .filter(
      (entry) =>
        !entry.isDirectory() ||
        SUBDIRECTORY.test(entry.name) ||
        (start.startsWith('servers/') && ARCHIVE_SUBDIRECTORY.test(entry.name)),
    )
    .map((entry) => `${start}${entry.name}${entry.isDirectory() ? '/' : ''}`)
  for (const name of names.toSorted()) {
    if (!name.endsWith('/')) {
      if (name > after) yield name
    } else if (name > after || after.startsWith(name)) yield* namesBelow(files, root, name.slice(0, -1), after)
  }
}
