/**
 * The file of the notary's Merkle tree leaves, 40 bytes each: the change's revision and its hash. Leaves are read in
 * blocks of 256, as needed for proofs.
 */
import { equalBytes } from '../../platform/base/index.ts'
import { BLOCK_LEAVES, HASH_BYTES } from '../proof/index.ts'
import type { DiskFile } from '../../platform/world/index.ts'
import { promisify } from './promisify.ts'

const REVISION_BYTES = 8
const LEAF_BYTES = REVISION_BYTES + HASH_BYTES

export type Leaf = { readonly revision: number; readonly hash: Uint8Array }

export interface Leaves {
  /** Writes `leaves` after the first `size` leaves of the file, and resolves once they are fsynced. */
  write(size: number, leaves: readonly Leaf[]): Promise<void>
  /** Reads the block of `BLOCK_LEAVES` leaves with this number. The file's last block may have fewer. */
  block(number: number): Promise<Leaf[]>
  close(): Promise<void>
}

export function openLeaves(file: DiskFile): Leaves {
  return {
    async write(size, leaves) {
      const bytes = new Uint8Array(leaves.length * LEAF_BYTES)
      const view = new DataView(bytes.buffer)
      leaves.forEach(({ revision, hash }, i) => {
        view.setBigUint64(i * LEAF_BYTES, BigInt(revision))
        bytes.set(hash, i * LEAF_BYTES + REVISION_BYTES)
      })
      await promisify<void>((done) => file.write(size * LEAF_BYTES, [bytes], done))
      await promisify<void>((done) => file.datasync(done))
    },
    async block(number) {
      const sizeBytes = BLOCK_LEAVES * LEAF_BYTES
      const bytes = await promisify<Uint8Array>((done) => file.read(number * sizeBytes, sizeBytes, done))
      const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
      return Array.from({ length: Math.floor(bytes.length / LEAF_BYTES) }, (_, i) => ({
        revision: Number(view.getBigUint64(i * LEAF_BYTES)),
        // Copy the hash, because the disk layer may reuse its read buffer.
        hash: bytes.slice(i * LEAF_BYTES + REVISION_BYTES, (i + 1) * LEAF_BYTES),
      }))
    },
    close: () => promisify<void>((done) => file.close(done)),
  }
}

/** Whether two lists of Merkle leaves have the same revisions and hashes, in the same order. */
export function areEqual(expected: readonly Leaf[], others: readonly Leaf[]): boolean {
  return (
    expected.length === others.length &&
    expected.every(({ revision, hash }, i) => {
      const other = others[i]
      return other !== undefined && other.revision === revision && equalBytes(other.hash, hash)
    })
  )
}
