/** Explains why a command cannot write a file. */
import { mkdirSync } from 'node:fs'
import { refuse } from '../../platform/base/index.ts'

/**
 * Throws disk-full, not-found, invalid-request or permission-denied, with the name of the file and the system's
 * message. `then` is added to the hint for a full disk, and says how to go on.
 */
export function unwritable(path: string, error: unknown, then = ''): never {
  const { code, message } = error as NodeJS.ErrnoException
  if (code === 'ENOSPC' || code === 'EDQUOT') {
    const hint = `Free space there, or name a file on another disk${then}.`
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
 * Creates a directory for files that are written later, so that an error comes at once. Throws the errors
 * of `unwritable`.
 */
export function makeDirectoryFor(path: string): void {
  try {
    mkdirSync(path, { recursive: true })
  } catch (error) {
    unwritable(path, error)
  }
}
