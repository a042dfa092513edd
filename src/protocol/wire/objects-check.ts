/**
 * Messages that check whether all objects are fully replicated, and that report each server's blob statistics. Field
 * numbers never change; fields may be added.
 */
import { type MessageCodec, optional } from '../etcd/index.ts'
import {
  BIG_UINT64,
  bigUint64Field,
  boolField,
  bytesField,
  message,
  repeatedField,
  stringField,
  uint64Field,
} from '../etcd/index.ts'

export type CheckObjectsRequest = {
  /** What-if: ids of members to treat as lost, including their disks. */
  readonly without: readonly bigint[]
  /** The pagination token (`next`) of the previous page, or empty for the first page. */
  readonly after: Uint8Array
  /** Lists only objects in this bucket. Empty for all buckets. */
  readonly bucket: string
}

/** An object that cannot be read completely. */
export type LostObject = {
  readonly bucket: string
  readonly key: Uint8Array
  readonly sizeBytes: number
  /**
   * Bytes of the object that no server has. 0 if it would be lost only if the members in the request's `without` were.
   */
  readonly lostBytes: number
  /** The unreadable version's id. Empty if the bucket was unversioned when the object was written. */
  readonly version: string
}

/** A server's blob statistics. These fields are user-facing, and call blobs "parts". */
export type ServerBlobStats = {
  /** The server's member id. */
  readonly memberId: bigint
  /** Whether the server is unreachable. */
  readonly isAway: boolean
  /** The number and total size of the blobs assigned to the server. */
  readonly parts: number
  /** The total size of the blobs assigned to the server. */
  readonly bytes: number
  /** Blobs of which the server has no complete replica yet. */
  readonly late: number
  /** Blobs that the server has not checked since it started. */
  readonly unchecked: number
  /** The disk accepts no more blobs: the remaining space is reserved for the database. */
  readonly isFull: boolean
}

export type CheckObjectsResponse = {
  readonly files: readonly LostObject[]
  /** Pagination token. Empty on the last page. */
  readonly next: Uint8Array
  readonly servers: readonly ServerBlobStats[]
  /**
   * Replicas of the object metadata (which includes small objects), and how many would survive the what-if loss of
   * members.
   */
  readonly nameCopies: number
  readonly nameCopiesLeft: number
  /** Missing blob and metadata replicas that no server is creating yet, although there are enough members. */
  readonly missing: number
}

export const CHECK_OBJECTS_REQUEST: MessageCodec<CheckObjectsRequest> = message('CheckFilesRequest', {
  without: repeatedField(1, BIG_UINT64),
  after: bytesField(2),
  bucket: stringField(3),
})
const LOST_OBJECT: MessageCodec<LostObject> = message('LostFile', {
  bucket: stringField(1),
  key: bytesField(2),
  sizeBytes: uint64Field(3),
  lostBytes: uint64Field(4),
  version: stringField(5),
})
const SERVER_BLOB_STATS: MessageCodec<ServerBlobStats> = message('FilesServer', {
  memberId: bigUint64Field(1),
  isAway: boolField(2),
  parts: uint64Field(3),
  bytes: uint64Field(4),
  late: uint64Field(5),
  unchecked: uint64Field(6),
  isFull: boolField(7),
})
export const CHECK_OBJECTS_RESPONSE: MessageCodec<CheckObjectsResponse> = message('CheckFilesResponse', {
  files: repeatedField(1, LOST_OBJECT),
  next: bytesField(2),
  servers: repeatedField(3, SERVER_BLOB_STATS),
  nameCopies: uint64Field(4),
  nameCopiesLeft: uint64Field(5),
  missing: uint64Field(6),
})

/** A server's blob statistics for one placement group. */
export type PlacementGroupStats = {
  readonly group: number
  readonly blobs: number
  readonly bytes: number
  readonly late: number
  readonly lost: number
}
export type BlobStatsResponse = {
  /** The placement groups that the server has reconciled with the metadata since it started. */
  readonly groups: readonly PlacementGroupStats[]
  /** Free disk bytes for blobs, plus one, so that protobuf's default 0 means unknown. */
  readonly roomAndOne: number
  /** What rewrites of packs may use beyond that. */
  readonly spareBytes?: number
}

const PLACEMENT_GROUP_STATS: MessageCodec<PlacementGroupStats> = message('ShardTally', {
  group: uint64Field(1),
  blobs: uint64Field(2),
  bytes: uint64Field(3),
  late: uint64Field(4),
  lost: uint64Field(5),
})
export const BLOB_STATS_RESPONSE: MessageCodec<BlobStatsResponse> = message('ShardTallies', {
  groups: repeatedField(1, PLACEMENT_GROUP_STATS),
  roomAndOne: uint64Field(2),
  spareBytes: optional(uint64Field(3)),
})
