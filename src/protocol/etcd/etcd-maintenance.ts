/** etcd's messages of the Maintenance service in protobuf. Source: etcd 3.5 `etcdserverpb/rpc.proto`. */
import { RESPONSE_HEADER } from './etcd-kv.ts'
import type { ResponseHeader } from './etcd-types.ts'
import type { MessageCodec } from './protobuf-message.ts'
import {
  bigUint64Field,
  bytesField,
  enumField,
  int64Field,
  message,
  messageField,
  repeatedField,
  stringField,
  uint64Field,
} from './protobuf-message.ts'

/** Appears in `StatusResponse.errors` while the server's disk is full. */
export const DISK_FULL_TEXT = 'skein: the disk is full'

export const ALARM_ACTION = { get: 0, activate: 1, deactivate: 2 } as const
export const ALARM_TYPE = { none: 0, nospace: 1, corrupt: 2 } as const

export type AlarmRequest = { readonly action: number; readonly memberId: bigint; readonly alarm: number }
/** An active alarm, such as NOSPACE or CORRUPT, and the member it concerns. */
export type AlarmMember = {
  /** The member that the alarm concerns. */
  readonly memberId: bigint
  /** etcd's alarm type: 1 for NOSPACE, 2 for CORRUPT. */
  readonly alarm: number
}
export type AlarmResponse = { readonly header?: ResponseHeader; readonly alarms: readonly AlarmMember[] }

export const DOWNGRADE_ACTION = { validate: 0, enable: 1, cancel: 2 } as const
/** `version` is the downgrade target. */
export type DowngradeRequest = { readonly action: number; readonly version: string }
/** `version` is the cluster version. */
export type DowngradeResponse = { readonly header?: ResponseHeader; readonly version: string }

export type DefragmentResponse = { readonly header?: ResponseHeader }
export type HashResponse = { readonly header?: ResponseHeader; readonly hash: number }
export type HashKvRequest = { readonly revision: number }
/** The hash of a server's keys at a revision. */
export type HashKvResponse = {
  /** The responding server and its revision. */
  readonly header?: ResponseHeader
  /** The hash. */
  readonly hash: number
  /** The server's compacted revision. Only hashes with the same one are comparable. */
  readonly compactRevision: number
}
export type SnapshotResponse = {
  readonly header?: ResponseHeader
  readonly remainingBytes: number
  readonly blob: Uint8Array
}

export const ALARM_REQUEST: MessageCodec<AlarmRequest> = message('AlarmRequest', {
  action: enumField(1),
  memberId: bigUint64Field(2),
  alarm: enumField(3),
})

const ALARM_MEMBER: MessageCodec<AlarmMember> = message('AlarmMember', {
  memberId: bigUint64Field(1),
  alarm: enumField(2),
})

export const ALARM_RESPONSE: MessageCodec<AlarmResponse> = message('AlarmResponse', {
  header: messageField(1, RESPONSE_HEADER),
  alarms: repeatedField(2, ALARM_MEMBER),
})

export const DOWNGRADE_REQUEST: MessageCodec<DowngradeRequest> = message('DowngradeRequest', {
  action: enumField(1),
  version: stringField(2),
})

export const DOWNGRADE_RESPONSE: MessageCodec<DowngradeResponse> = message('DowngradeResponse', {
  header: messageField(1, RESPONSE_HEADER),
  version: stringField(2),
})

export const DEFRAGMENT_RESPONSE: MessageCodec<DefragmentResponse> = message('DefragmentResponse', {
  header: messageField(1, RESPONSE_HEADER),
})

export const HASH_RESPONSE: MessageCodec<HashResponse> = message('HashResponse', {
  header: messageField(1, RESPONSE_HEADER),
  hash: uint64Field(2),
})

export const HASH_KV_REQUEST: MessageCodec<HashKvRequest> = message('HashKVRequest', {
  revision: int64Field(1),
})

export const HASH_KV_RESPONSE: MessageCodec<HashKvResponse> = message('HashKVResponse', {
  header: messageField(1, RESPONSE_HEADER),
  hash: uint64Field(2),
  compactRevision: int64Field(3),
})

export const SNAPSHOT_RESPONSE: MessageCodec<SnapshotResponse> = message('SnapshotResponse', {
  header: messageField(1, RESPONSE_HEADER),
  remainingBytes: uint64Field(2),
  blob: bytesField(3),
})
