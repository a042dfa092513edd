/** etcd's messages about members and servers in protobuf. Source: etcd 3.4 `etcdserverpb/rpc.proto`. */
import { RESPONSE_HEADER } from './etcd-kv.ts'
import type {
  BackgroundTask,
  ClusterRestoreStatus,
  MigrationStatus,
  Member,
  MemberAddRequest,
  MemberAddResponse,
  MemberIdRequest,
  MemberListRequest,
  MemberListResponse,
  MemberUpdateRequest,
  MoveLeaderRequest,
  MoveLeaderResponse,
  StatusResponse,
} from './etcd-types.ts'
import type { MessageCodec } from './protobuf-message.ts'
import {
  bigUint64Field,
  boolField,
  bytesField,
  int64Field,
  message,
  optional,
  messageField,
  repeatedField,
  STRING,
  stringField,
  uint64Field,
} from './protobuf-message.ts'

const MEMBER: MessageCodec<Member> = message('Member', {
  id: bigUint64Field(1),
  name: stringField(2),
  peerUrls: repeatedField(3, STRING),
  clientUrls: repeatedField(4, STRING),
  isLearner: boolField(5),
  // Fields from 1000 on are Skein extensions, which etcd's clients skip.
  joining: optional(boolField(1000)),
  replaces: optional(bigUint64Field(1001)),
  unstarted: optional(boolField(1002)),
  leaves: optional(boolField(1003)),
  isData: optional(boolField(1004)),
  instance: optional(bytesField(1005)),
})

export const MEMBER_ADD_REQUEST: MessageCodec<MemberAddRequest> = message('MemberAddRequest', {
  peerUrls: repeatedField(1, STRING),
  isLearner: boolField(2),
  replaces: optional(bigUint64Field(1001)),
  isJoin: optional(boolField(1002)),
  name: optional(stringField(1003)),
})

export const MEMBER_ADD_RESPONSE: MessageCodec<MemberAddResponse> = message('MemberAddResponse', {
  header: messageField(1, RESPONSE_HEADER),
  member: messageField(2, MEMBER),
  members: repeatedField(3, MEMBER),
})

/** The messages MemberRemoveRequest and MemberPromoteRequest. */
export const MEMBER_ID_REQUEST: MessageCodec<MemberIdRequest> = message('MemberIdRequest', { id: bigUint64Field(1) })

export const MEMBER_UPDATE_REQUEST: MessageCodec<MemberUpdateRequest> = message('MemberUpdateRequest', {
  id: bigUint64Field(1),
  peerUrls: repeatedField(2, STRING),
})

export const MEMBER_LIST_REQUEST: MessageCodec<MemberListRequest> = message('MemberListRequest', {
  linearizable: optional(boolField(1)),
  all: optional(boolField(1000)),
  withInstances: optional(boolField(1001)),
})

/** The codec of requests without fields, such as StatusRequest. */
export const EMPTY_REQUEST: MessageCodec<object> = message('EmptyRequest', {})

export const MEMBER_LIST_RESPONSE: MessageCodec<MemberListResponse> = message('MemberListResponse', {
  header: messageField(1, RESPONSE_HEADER),
  members: repeatedField(2, MEMBER),
})

const BACKGROUND_TASK: MessageCodec<BackgroundTask> = message('BackgroundTask', {
  name: stringField(1),
  runningMs: int64Field(2),
  failingMs: int64Field(3),
  problem: stringField(4),
  code: optional(stringField(5)),
})

const FOLLOWING: MessageCodec<MigrationStatus> = message('Following', {
  phase: stringField(1),
  etcd: bigUint64Field(2),
  seen: int64Field(3),
  lastsMs: int64Field(4),
  silentMs: int64Field(5),
  alarm: bigUint64Field(6),
})

const CLUSTER_RESTORE: MessageCodec<ClusterRestoreStatus> = message('ClusterRestoreStatus', {
  snapshot: stringField(1),
  steps: int64Field(2),
  done: int64Field(3),
})

export const STATUS_RESPONSE: MessageCodec<StatusResponse> = message('StatusResponse', {
  header: messageField(1, RESPONSE_HEADER),
  version: stringField(2),
  dbSize: int64Field(3),
  leader: bigUint64Field(4),
  raftIndex: uint64Field(5),
  raftTerm: uint64Field(6),
  raftAppliedIndex: uint64Field(7),
  errors: repeatedField(8, STRING),
  dbSizeInUse: int64Field(9),
  isLearner: boolField(10),
  // Fields that etcd does not have are numbered from 1000.
  level: optional(int64Field(1000)),
  knownLevel: optional(int64Field(1001)),
  skeinVersion: optional(stringField(1002)),
  tasks: repeatedField(1003, BACKGROUND_TASK),
  following: messageField(1004, FOLLOWING),
  restore: messageField(1010, CLUSTER_RESTORE),
  isData: optional(boolField(1011)),
  signingKey: optional(stringField(1020)),
  acceptedKey: optional(stringField(1021)),
})

export const MOVE_LEADER_REQUEST: MessageCodec<MoveLeaderRequest> = message('MoveLeaderRequest', {
  targetId: bigUint64Field(1),
})

export const MOVE_LEADER_RESPONSE: MessageCodec<MoveLeaderResponse> = message('MoveLeaderResponse', {
  header: messageField(1, RESPONSE_HEADER),
})
