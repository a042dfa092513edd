/** Reads backup files that may be encrypted, alone or as part of a directory of them. */
import { closeSync, createReadStream, openSync, readSync, statSync } from 'node:fs'
import { requireKey } from '../../backup/index.ts'
import { readManifest } from '../backup-files/index.ts'
import { HEADER_BYTES, keyIdIn, type FileCipher } from '../targets/index.ts'

/** A file's key, and the label that binds it to its directory. A file that is named by itself may have any label. */
export type FileKey = { readonly cipher: FileCipher | undefined; readonly label?: string }

/**
 * Returns the key of each space's file in a directory of backup files. The labels contain the manifest, which
 * authenticates it and tells the files of one backup from those of another.
 */
export function keysOfDirectory(directory: string, cipher: FileCipher | undefined): (space: string) => FileKey {
  const manifest = readManifest(directory)
  if (manifest !== undefined) requireKey(directory, manifest.encryption?.key, cipher)
  return (space) => ({ cipher, label: JSON.stringify([space, manifest?.spaces, manifest?.encryption?.backup]) })
}

/** Streams the plaintext of an encrypted file. Undefined if neither the file is encrypted nor a key is given. */
export function decrypted(path: string, { cipher, label }: FileKey): AsyncIterable<Uint8Array> | undefined {
  // In a directory whose key is known to be right, a file with another key is damage, which `decrypt` reports.
  if (cipher === undefined || label === undefined) requireKey(path, keyIdOf(path), cipher)
  return cipher?.decrypt(createReadStream(path), path, label)
}

function keyIdOf(path: string): string | undefined {
  if (statSync(path).isDirectory()) return undefined
  const file = openSync(path, 'r')
  try {
    const head = Buffer.alloc(HEADER_BYTES)
    return keyIdIn(head.subarray(0, readSync(file, head, 0, HEADER_BYTES, 0)))
  } finally {
    closeSync(file)
  }
}
