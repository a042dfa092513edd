/** etcd's lease messages in protobuf. Source: etcd 3.4 `etcdserverpb/rpc.proto`. */
import { RESPONSE_HEADER } from './etcd-kv.ts'
import type {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  LeaseStatus,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from './etcd-lease-types.ts'
import type { MessageCodec } from './protobuf-message.ts'
import {
  bigInt64Field,
  boolField,
  BYTES,
  int64Field,
  message,
  optional,
  messageField,
  repeatedField,
  stringField,
} from './protobuf-message.ts'

/** The field number of Skein's `name` extension. etcd uses none from 16 on. */
const NAME = 16

export const LEASE_GRANT_REQUEST: MessageCodec<LeaseGrantRequest> = message('LeaseGrantRequest', {
  ttl: bigInt64Field(1),
  id: bigInt64Field(2),
  name: optional(stringField(NAME)),
})

export const LEASE_GRANT_RESPONSE: MessageCodec<LeaseGrantResponse> = message('LeaseGrantResponse', {
  header: messageField(1, RESPONSE_HEADER),
  id: bigInt64Field(2),
  ttl: int64Field(3),
  error: stringField(4),
})

export const LEASE_REVOKE_REQUEST: MessageCodec<LeaseRevokeRequest> = message('LeaseRevokeRequest', {
  id: bigInt64Field(1),
})

export const LEASE_REVOKE_RESPONSE: MessageCodec<LeaseRevokeResponse> = message('LeaseRevokeResponse', {
  header: messageField(1, RESPONSE_HEADER),
})

export const LEASE_KEEP_ALIVE_REQUEST: MessageCodec<LeaseKeepAliveRequest> = message('LeaseKeepAliveRequest', {
  id: bigInt64Field(1),
})

export const LEASE_KEEP_ALIVE_RESPONSE: MessageCodec<LeaseKeepAliveResponse> = message('LeaseKeepAliveResponse', {
  header: messageField(1, RESPONSE_HEADER),
  id: bigInt64Field(2),
  ttl: int64Field(3),
})

export const LEASE_TIME_TO_LIVE_REQUEST: MessageCodec<LeaseTimeToLiveRequest> = message('LeaseTimeToLiveRequest', {
  id: bigInt64Field(1),
  keys: boolField(2),
})

export const LEASE_TIME_TO_LIVE_RESPONSE: MessageCodec<LeaseTimeToLiveResponse> = message('LeaseTimeToLiveResponse', {
  header: messageField(1, RESPONSE_HEADER),
  id: bigInt64Field(2),
  ttl: int64Field(3),
  grantedTtl: int64Field(4),
  keys: repeatedField(5, BYTES),
  name: optional(stringField(NAME)),
})

const LEASE_STATUS: MessageCodec<LeaseStatus> = message('LeaseStatus', {
  id: bigInt64Field(1),
  name: optional(stringField(NAME)),
})

export const LEASE_LEASES_RESPONSE: MessageCodec<LeaseLeasesResponse> = message('LeaseLeasesResponse', {
  header: messageField(1, RESPONSE_HEADER),
  leases: repeatedField(2, LEASE_STATUS),
})
