/** Extends etcd's Defragment: on request, the server reports which compacted history its files no longer have. */
import {
  boolField,
  message,
  messageField,
  repeatedField,
  stringField,
  uint64Field,
  type MessageCodec,
} from '../etcd/index.ts'

export type ReplicaErasure = {
  /** The space or shard. */
  readonly space: string
  /** The newest compaction that the replica has applied, or 0. */
  readonly compactedRevision: number
  /** The newest compaction whose versions it had removed before the defragmentation, or 0. */
  readonly removedRevision: number
}

export type Erasure = {
  /** False on a full disk, which has no room to rewrite the WAL. */
  readonly isLogPurged: boolean
  readonly replicas: readonly ReplicaErasure[]
  /** The revision up to which the history of object metadata was to be erased, or 0 if the server has not begun that. */
  readonly objectRevision: number
}

const REPLICA_ERASURE: MessageCodec<ReplicaErasure> = message('ReplicaErasure', {
  space: stringField(1),
  compactedRevision: uint64Field(2),
  removedRevision: uint64Field(3),
})

const ERASURE: MessageCodec<Erasure> = message('Erasure', {
  isLogPurged: boolField(1),
  replicas: repeatedField(2, REPLICA_ERASURE),
  objectRevision: uint64Field(3),
})

type ErasureRequest = {
  readonly reportsErasure: boolean
  /** Compacts the object metadata first. */
  readonly erasesObjects: boolean
}

export const ERASURE_REQUEST: MessageCodec<ErasureRequest> = message('DefragmentRequest', {
  reportsErasure: boolField(1000),
  erasesObjects: boolField(1001),
})

/** etcd reports nothing. */
export const ERASURE_RESPONSE: MessageCodec<{ readonly erasure?: Erasure }> = message('DefragmentResponse', {
  erasure: messageField(1000, ERASURE),
})
