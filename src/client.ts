/** The `skein/client` entry point: the client only. It loads a tenth of the code and no native storage module. */
import type { BarrierParticipant, ReplicaLag, ShardedSpace } from './client/index.ts'
import { connect } from './connect.ts'

export { FAILURES, SkeinError, type Failure, type FailureCode, type FailureKind } from './platform/base/index.ts'
export type { Address, TlsOptions } from './platform/world/index.ts'
export type * from './client/public-types.ts'
// The etcd and Skein messages that the client's signatures mention.
export type {
  AlarmMember,
  BackgroundTask,
  BucketCounts,
  ClusterRestoreStatus,
  CompactionResponse,
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  Dot,
  EnqueueRequest,
  EnqueueResponse,
  Expiration,
  GroupSummary,
  JobPage,
  JobQuery,
  HashKvResponse,
  KeyValue,
  Member,
  MemberAddRequest,
  MemberAddResponse,
  MemberListResponse,
  MemberUpdateRequest,
  MigrationStatus,
  PackedRequest,
  PackedResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseHeader,
  ResponseOp,
  RuleFlaw,
  RuleSummary,
  ScalingNote,
  ScalingPolicy,
  ScalingStatus,
  ServerBlobStats,
  SlotNames,
  StatusResponse,
  TakenJob,
  TakeRequest,
  TakeResponse,
  TxnRequest,
  TxnResponse,
} from './client/index.ts'
export { codecs, networkOf, serveDevices, sessionStore } from './client/index.ts'

/** Lets `Skein.connect` be written the same way with `skein` and `skein/client`. */
export const Skein: { readonly connect: typeof connect } = { connect }

/** @deprecated Use `ReplicaLag`. */
export type CopyDistance = ReplicaLag
/** @deprecated Use `BarrierParticipant`. */
export type Stay = BarrierParticipant
/** @deprecated Use `ShardedSpace`. */
export type WideSpace<T = string> = ShardedSpace<T>
