/** The files that a restore reads from the local disk: backups, directories of them, and downloads. */
import { createWriteStream, existsSync, openSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { SavedSpaces, UseFile } from '../../restore/index.ts'
import { allSpaceFilesIn, fileOfSpace, readManifest, requireFile, spaceFilesIn, SUFFIX } from '../backup-files/index.ts'
import { unwritable, withTemporaryDirectory } from '../index.ts'
import type { FileCipher } from '../targets/index.ts'
import { decrypted, keysOfDirectory } from './encrypted-files.ts'
import { withBackup } from './etcd-source.ts'
import { claimScratchPrefix } from './scratch-directory.ts'

/** `path` is a directory of backup files, or one backup, which then serves for a space of any name. */
export function spacesInFiles(path: string, cipher: FileCipher | undefined): SavedSpaces {
  requireFile(path)
  const keyOf = keysOfDirectory(path, cipher)
  const fileOf = (name: string): string => join(path, `${name}${SUFFIX}`)
  const rescue = allSpaceFilesIn(path).length > 0 ? readManifest(path)?.rescue : undefined
  return {
    ...(rescue && { rescue: { lacks: rescue.lacksObjects ? [{ type: 'objects' }] : [] } }),
    others: (warn) => spaceFilesIn(path, warn).map(({ name }) => name),
    has: (name) => existsSync(fileOf(name)),
    placeOf: (name) => (allSpaceFilesIn(path).length > 0 ? fileOf(name) : path),
    async withFile(name, use) {
      const file = resolve(fileOfSpace(path, name))
      const plaintext = decrypted(file, file === resolve(path) ? { cipher } : keyOf(name))
      return plaintext === undefined ? withBackup(file, use) : withScratchFile(plaintext, use)
    },
  }
}

/** Writes a backup to a private temporary file, because a restore reads it several times. */
export async function withScratchFile<T>(chunks: AsyncIterable<Uint8Array>, use: UseFile<T>): Promise<T> {
  return withTemporaryDirectory(claimScratchPrefix(), async (directory) => {
    const file = join(directory, `backup${SUFFIX}`)
    await pipeline(chunks, createWriteStream(file, { fd: openSync(file, 'w', 0o600) })).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).syscall !== 'write') throw error
      unwritable(file, error, ' by setting TMPDIR')
    })
    return use(file)
  })
}
