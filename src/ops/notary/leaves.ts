/**
 * The file of the notary's Merkle tree leaves, 40 bytes each: the change's revision and its hash. Leaves are read in
 * blocks of 256, as needed for proofs.
 */
import type { WatchBatch } from '../../client/index.ts'
import { BLOCK_LEAVES, HASH_BYTES, hashOfChange } from '../proof/index.ts'
import type { DiskFile } from '../../platform/world/index.ts'
import { promisify } from './promisify.ts'

const REVISION_BYTES = 8
const LEAF_BYTES = REVISION_BYTES + HASH_BYTES

export type Leaf = { readonly revision: number; readonly hash: Uint8Array }

/** The leaf of a change that a watch has reported. */
export type ObservedLeaf = Leaf & { readonly key: Uint8Array; readonly isDelete: boolean }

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

export function leafOf({ type, kv }: WatchBatch['events'][number]): ObservedLeaf {
  const { key, value, modRevision: revision } = kv
  const isDelete = type === 'delete'
  const hash = hashOfChange(isDelete ? { key, revision } : { key, value, revision })
  // Copy the key, which would keep the values of its whole response in memory.
  return { key: Uint8Array.from(key), isDelete, revision, hash }
}
