/**
 * `skein.v1.Chunks`: server-only calls that transfer the blobs of large objects. Field numbers never change; fields may
 * be added.
 */
import {
  message,
  stringField,
  uint64Field,
  type MessageCodec,
  boolField,
  repeatedField,
  bigUint64Field,
  optional,
} from '../etcd/index.ts'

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
  /** `OBJECT_PATHS.scrub` for one server: `ScrubRequest` → `ServerScrub`. */
  scrub: '/skein.v1.Chunks/Scrub',
} as const

/** The byte range [from, to) of a blob. */
export type BlobRange = {
  readonly group: number
  readonly id: string
  readonly from: number
  readonly to: number
  /** Of a write that may use a part of the disk's reserve: the blob's size. */
  readonly rewriteBytes?: number
}

export const BLOB_RANGE: MessageCodec<BlobRange> = message('BlobRange', {
  group: uint64Field(1),
  id: stringField(2),
  from: uint64Field(3),
  to: uint64Field(4),
  rewriteBytes: optional(uint64Field(5)),
})

/** A new `id` starts a scrub, or joins the running one. A known one only asks for its progress. */
export type ScrubRequest = { readonly id: string }
export const SCRUB_REQUEST: MessageCodec<ScrubRequest> = message('ScrubRequest', { id: stringField(1) })

export type ScrubCounts = {
  /** The placement groups that are done. */
  readonly groups: number
  /** What was read and compared with its checksums. */
  readonly blobs: number
  readonly bytes: number
  /** Blobs that were damaged or missing. */
  readonly repaired: number
  readonly unrepaired: number
  readonly isComplete: boolean
}
export const NOTHING_SCRUBBED: ScrubCounts = {
  groups: 0,
  blobs: 0,
  bytes: 0,
  repaired: 0,
  unrepaired: 0,
  isComplete: false,
}

/** `error` says why the server makes no progress, or is empty. */
export type ServerScrub = ScrubCounts & { readonly memberId: bigint; readonly error: string }
export const SERVER_SCRUB: MessageCodec<ServerScrub> = message('ServerScrub', {
  memberId: bigUint64Field(1),
  groups: uint64Field(2),
  blobs: uint64Field(3),
  bytes: uint64Field(4),
  repaired: uint64Field(5),
  unrepaired: uint64Field(6),
  isComplete: boolField(7),
  error: stringField(8),
})

export const SCRUB_RESPONSE: MessageCodec<{ readonly servers: readonly ServerScrub[] }> = message('ScrubResponse', {
  servers: repeatedField(1, SERVER_SCRUB),
})
