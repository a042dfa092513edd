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
}

const REPLICA_ERASURE: MessageCodec<ReplicaErasure> = message('ReplicaErasure', {
  space: stringField(1),
  compactedRevision: uint64Field(2),
  removedRevision: uint64Field(3),
})

const ERASURE: MessageCodec<Erasure> = message('Erasure', {
  isLogPurged: boolField(1),
  replicas: repeatedField(2, REPLICA_ERASURE),
})

export const ERASURE_REQUEST: MessageCodec<{ readonly reportsErasure: boolean }> = message('DefragmentRequest', {
  reportsErasure: boolField(1000),
})

/** etcd reports nothing. */
export const ERASURE_RESPONSE: MessageCodec<{ readonly erasure?: Erasure }> = message('DefragmentResponse', {
  erasure: messageField(1000, ERASURE),
})
