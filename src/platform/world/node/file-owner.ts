/** Gives the files that root creates in a data directory to its owner, whose service could otherwise not start again. */
import fs from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { GITIGNORE } from '../index.ts'

export type FileOwner = { readonly uid: number; readonly gid: number }

/** Undefined unless this process is root's, and the directory, or else the store in it, is another user's. */
export function ownerToKeep(directory: string): FileOwner | undefined {
  if (process.geteuid?.() !== 0) return undefined
  for (const path of [directory, join(directory, 'identity.json')]) {
    const stats = fs.existsSync(path) ? fs.statSync(path, { throwIfNoEntry: false }) : undefined
    if (stats !== undefined && stats.uid !== 0) return { uid: stats.uid, gid: stats.gid }
  }
  return undefined
}

export function giveTo(owner: FileOwner | undefined, path: string): void {
  try {
    if (owner !== undefined) fs.lchownSync(path, owner.uid, owner.gid)
  } catch {
    // A container may lack the capability, or the file system owners. Root can still use the file.
  }
}

/** For a file directly in a data directory or in its folder of sockets. */
export const keepOwner = (path: string): void => giveTo(ownerToKeep(dirname(path)), path)

/** The owners to keep below the directories that one `Disk` has locked. */
export class DirectoryOwners {
  readonly #owners = new Map<string, FileOwner>()

  onLocked(directory: string): void {
    const owner = ownerToKeep(directory)
    if (owner !== undefined) this.#owners.set(`${resolve(directory)}/`, owner)
  }

  of(path: string): FileOwner | undefined {
    for (const [directory, owner] of this.#owners) if (resolve(path).startsWith(directory)) return owner
    // The one file that is written without the lock.
    return basename(path) === GITIGNORE ? ownerToKeep(dirname(path)) : undefined
  }

  /** A new directory may have new parents. */
  giveDirectories(path: string): void {
    const owner = this.of(path)
    if (owner === undefined) return
    giveTo(owner, path)
    this.giveDirectories(dirname(path))
  }
}
