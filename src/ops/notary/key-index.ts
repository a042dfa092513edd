/**
 * The file `keys`, which says for each Merkle leaf which key it changed, and whether it deleted it. A leaf's hash does
 * not, so after a compaction an audit could not tell a removed or reverted key from an overwritten one.
 *
 * A record is the type (1 byte), the key's truncated SHA-256 (15), and a CRC-32 of these and the leaf's hash (4). The
 * file is not signed. A record that is damaged, or absent because a release before 0.9.0 added the leaf, is unknown.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { concatBytes, crc32, EMPTY, latin1, readU32, writeU32 } from '../../platform/base/index.ts'
import type { DiskFile } from '../../platform/world/index.ts'
import type { Leaf, ObservedLeaf } from './leaves.ts'
import { promisify } from './promisify.ts'

const PUT = 1
const DELETE = 2
const CHECKED_BYTES = 16
const RECORD_BYTES = 20

export type KeyRecord = { readonly keyId: string; readonly isDelete: boolean }

const digestOf = (key: Uint8Array): Uint8Array => sha256(key).subarray(0, CHECKED_BYTES - 1)
export const keyIdOf = (key: Uint8Array): string => latin1(digestOf(key))

const checksumOf = (record: Uint8Array, { hash }: Leaf): number =>
  crc32(concatBytes([record.subarray(0, CHECKED_BYTES), hash]))

/** Writes the records of the leaves from the index `first` on, and resolves once they are fsynced. */
export async function writeKeyRecords(file: DiskFile, first: number, leaves: readonly ObservedLeaf[]): Promise<void> {
  const bytes = new Uint8Array(leaves.length * RECORD_BYTES)
  for (const [i, leaf] of leaves.entries()) {
    const record = bytes.subarray(i * RECORD_BYTES)
    record[0] = leaf.isDelete ? DELETE : PUT
    record.set(digestOf(leaf.key), 1)
    writeU32(record, CHECKED_BYTES, checksumOf(record, leaf))
  }
  await promisify<void>((done) => file.write(first * RECORD_BYTES, [bytes], done))
  await promisify<void>((done) => file.datasync(done))
}

/** Reads the records of `leaves`, which start at the index `first`. */
export async function readKeyRecords(
  file: DiskFile | undefined,
  first: number,
  leaves: readonly Leaf[],
): Promise<readonly (KeyRecord | undefined)[]> {
  const sizeBytes = leaves.length * RECORD_BYTES
  const bytes = file ? await promisify<Uint8Array>((done) => file.read(first * RECORD_BYTES, sizeBytes, done)) : EMPTY
  return leaves.map((leaf, i) => {
    const record = bytes.subarray(i * RECORD_BYTES, (i + 1) * RECORD_BYTES)
    const isWritten = record.length === RECORD_BYTES && record[0] !== 0
    if (!isWritten || readU32(record, CHECKED_BYTES) !== checksumOf(record, leaf)) return undefined
    return { keyId: latin1(record.subarray(1, CHECKED_BYTES)), isDelete: record[0] === DELETE }
  })
}
