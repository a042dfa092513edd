/** Converts file system write errors into `SkeinError`s with a hint for the user. */
import { mkdirSync } from 'node:fs'
import { refuse } from '../../platform/base/index.ts'

/**
 * Rethrows a file write error as `disk-full`, `not-found`, `invalid-request` or `permission-denied`, naming the path.
 * `then` is appended to the hint for a full disk, to say how to continue.
 */
export function unwritable(path: string, error: unknown, consequence = ''): never {
  const { code, message } = error as NodeJS.ErrnoException
  if (code === 'ENOSPC' || code === 'EDQUOT') {
    const hint = `Free space there, or name a file on another disk${consequence}.`
    refuse('disk-full', `${path} cannot be written: the disk is full`, hint)
  }
  if (code === 'EEXIST' || code === 'ENOTDIR')
    refuse(
      'invalid-request',
      `${path} cannot be written, because there is a file in the place of a directory`,
      'Name another directory.',
    )
  if (code === 'ENOENT') refuse('not-found', `${path} cannot be written: there is no such directory`)
  return refuse('permission-denied', `${path} cannot be written: ${message}`)
}

/**
 * Creates an output directory up front, so that an unwritable path fails before any work is done. Throws as
 * `unwritable` does.
 */
export function makeDirectoryFor(path: string): void {
  try {
    mkdirSync(path, { recursive: true })
  } catch (error) {
    unwritable(path, error)
  }
}
