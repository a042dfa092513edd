/**
 * `skein.v1.Chunks`: server-only calls that transfer the blobs of large objects. Field numbers never change; fields may
 * be added.
 */
import { message, stringField, uint64Field, type MessageCodec } from '../etcd/index.ts'

export const BLOB_PATHS = {
  /**
   * Streams a `BlobRange`, then the blob in pieces. The receiver acknowledges each piece with an empty message, and the
   * whole blob with one byte once it is on disk.
   */
  write: '/skein.v1.Chunks/Write',
  /** Returns the bytes of a `BlobRange`: fewer if the response would be too large, none past the blob's end. */
  read: '/skein.v1.Chunks/Read',
  /** Returns a server's placement group statistics and free disk space as `ShardTallies`. The request is empty. */
  tallies: '/skein.v1.Chunks/Tallies',
} as const

/** The byte range [from, to) of a blob. */
export type BlobRange = { readonly group: number; readonly id: string; readonly from: number; readonly to: number }

export const BLOB_RANGE: MessageCodec<BlobRange> = message('BlobRange', {
  group: uint64Field(1),
  id: stringField(2),
  from: uint64Field(3),
  to: uint64Field(4),
})
