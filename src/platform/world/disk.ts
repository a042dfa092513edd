/**
 * The interface to the disk. Every operation calls back in a later turn, and errors are values with the codes
 * disk-full, disk-failed, not-found, already-exists, permission-denied and data-in-use. Paths have `/` between their
 * parts. They are absolute, or relative to the directory that the world was opened with.
 *
 * Durability: written bytes are durable after a successful `datasync`, and the name of a file after `syncDirectory` of
 * its parent (`replace` includes it). A crash before that may keep all, none or any sectors of them.
 */
import type { Done } from '../base/index.ts'

/** The unit in which a disk may tear a write. */
export const SECTOR_BYTES = 4096

export interface DiskFile {
  readonly path: string
  /**
   * Writes `parts` one after another, beginning at byte `offset`. After an error the bytes from `offset` on are
   * undefined. The caller must wait for `done` before it starts another write or datasync of this file, and before it
   * changes `parts`. If the file was opened with `durable`, the bytes are durable at `done`, and any failure except
   * `disk-full` must be treated like that of a datasync.
   */
  write(offset: number, parts: readonly Uint8Array[], done: Done<void>): void
  /** Reads `length` bytes at `offset`, or fewer if the file ends before. */
  read(offset: number, length: number, done: Done<Uint8Array>): void
  /** Makes all earlier writes and the file size durable (fdatasync). Never retry a failure (architecture rule 6). */
  datasync(done: Done<void>): void
  truncate(sizeBytes: number, done: Done<void>): void
  size(done: Done<number>): void
  close(done: Done<void>): void
}

export type OpenOptions = {
  /** Creates the file if it does not exist. Its name is durable only after `syncDirectory`. */
  readonly create: boolean
  /**
   * Every write to the file is durable when it calls back, as if fdatasync had followed. Uses O_DSYNC where possible.
   */
  readonly durable?: boolean
}

export type DirectoryLock = {
  readonly release: () => void
  /** A warning, with advice, if the directory lock cannot exclude all other processes on this file system. */
  readonly weakness?: string
}

export interface Disk {
  /** Opens a file for reading and writing. */
  open(path: string, options: OpenOptions, done: Done<DiskFile>): void
  /** Reads a whole file. The failure is `request-too-large` if it has more than `limitBytes`. */
  readWhole(path: string, limitBytes: number, done: Done<Uint8Array>): void
  /**
   * Replaces a file atomically and durably: a temporary file is written and synced, renamed to `path`, and the
   * directory is synced. The file's mode is 0600.
   */
  replace(path: string, parts: readonly Uint8Array[], done: Done<void>): void
  /**
   * Renames a file within its directory, replacing any file at `to`. Durable after `syncDirectory`; a crash before that
   * may leave each of the two names in its old or its new state.
   */
  rename(from: string, to: string, done: Done<void>): void
  /** Removes a file. The failure is `not-found` if it does not exist. */
  remove(path: string, done: Done<void>): void
  /** Returns the sorted names in a directory, without lock files. */
  list(path: string, done: Done<string[]>): void
  /** Creates a directory and its parents durably, with mode 0700. It is no error if the directory exists. */
  makeDirectory(path: string, done: Done<void>): void
  syncDirectory(path: string, done: Done<void>): void
  /**
   * Takes an exclusive lock on a directory. It lasts until `release` is called or the process ends. The failure is
   * `data-in-use` if another process has the lock.
   */
  lock(path: string, done: Done<DirectoryLock>): void
}

/** `mkfs` creates this directory at the root of a new volume, which still counts as empty. */
export const LOST_AND_FOUND = 'lost+found'
