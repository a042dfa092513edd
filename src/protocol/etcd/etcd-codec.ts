/**
 * One decoder and one encoder for each of etcd's messages. Decoders return views of their input, and failures as
 * values: `protocol-error` for malformed bytes, `invalid-request` for exact numbers beyond ±2^53. Encoders take any
 * value of the type, with or without a header.
 */
import type { Decode, Encode } from './protobuf-message.ts'
import {
  EMPTY_REQUEST,
  MEMBER_ADD_REQUEST,
  MEMBER_ADD_RESPONSE,
  MEMBER_ID_REQUEST,
  MEMBER_LIST_REQUEST,
  MEMBER_LIST_RESPONSE,
  MEMBER_UPDATE_REQUEST,
  MOVE_LEADER_REQUEST,
  MOVE_LEADER_RESPONSE,
  STATUS_RESPONSE,
} from './etcd-cluster.ts'
import {
  COMPACTION_REQUEST,
  COMPACTION_RESPONSE,
  DELETE_RANGE_REQUEST,
  DELETE_RANGE_RESPONSE,
  KEY_VALUE,
  PUT_REQUEST,
  PUT_RESPONSE,
  RANGE_REQUEST,
  RANGE_RESPONSE,
} from './etcd-kv.ts'
import {
  LEASE_GRANT_REQUEST,
  LEASE_GRANT_RESPONSE,
  LEASE_KEEP_ALIVE_REQUEST,
  LEASE_KEEP_ALIVE_RESPONSE,
  LEASE_LEASES_RESPONSE,
  LEASE_REVOKE_REQUEST,
  LEASE_REVOKE_RESPONSE,
  LEASE_TIME_TO_LIVE_REQUEST,
  LEASE_TIME_TO_LIVE_RESPONSE,
} from './etcd-lease.ts'
import type {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from './etcd-lease-types.ts'
import { DO_REQUEST, TXN_REQUEST, TXN_RESPONSE } from './etcd-txn.ts'
import { WATCH_REQUEST, WATCH_RESPONSE } from './etcd-watch.ts'
import type { WatchRequest, WatchResponse } from './etcd-watch-types.ts'
import type {
  CompactionRequest,
  CompactionResponse,
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyValue,
  MemberAddRequest,
  MemberAddResponse,
  MemberIdRequest,
  MemberListRequest,
  MemberListResponse,
  MemberUpdateRequest,
  MoveLeaderRequest,
  MoveLeaderResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  StatusResponse,
  TxnRequest,
  TxnResponse,
} from './etcd-types.ts'

export const decodeKeyValue: Decode<KeyValue> = KEY_VALUE.decode
export const decodeRangeRequest: Decode<RangeRequest> = RANGE_REQUEST.decode
export const encodeRangeRequest: Encode<RangeRequest> = RANGE_REQUEST.encode
export const decodeRangeResponse: Decode<RangeResponse> = RANGE_RESPONSE.decode
export const encodeRangeResponse: Encode<RangeResponse> = RANGE_RESPONSE.encode
export const decodePutRequest: Decode<PutRequest> = PUT_REQUEST.decode
export const encodePutRequest: Encode<PutRequest> = PUT_REQUEST.encode
export const decodePutResponse: Decode<PutResponse> = PUT_RESPONSE.decode
export const encodePutResponse: Encode<PutResponse> = PUT_RESPONSE.encode
export const decodeDeleteRangeRequest: Decode<DeleteRangeRequest> = DELETE_RANGE_REQUEST.decode
export const encodeDeleteRangeRequest: Encode<DeleteRangeRequest> = DELETE_RANGE_REQUEST.encode
export const decodeDeleteRangeResponse: Decode<DeleteRangeResponse> = DELETE_RANGE_RESPONSE.decode
export const encodeDeleteRangeResponse: Encode<DeleteRangeResponse> = DELETE_RANGE_RESPONSE.encode
export const decodeTxnRequest: Decode<TxnRequest> = TXN_REQUEST.decode
export const encodeTxnRequest: Encode<TxnRequest> = TXN_REQUEST.encode
/** The request of Skein's call `Do`: a transaction that may have Skein's own operations. */
export const decodeDoRequest: Decode<TxnRequest> = DO_REQUEST.decode
export const encodeDoRequest: Encode<TxnRequest> = DO_REQUEST.encode
export const decodeTxnResponse: Decode<TxnResponse> = TXN_RESPONSE.decode
export const encodeTxnResponse: Encode<TxnResponse> = TXN_RESPONSE.encode
export const decodeCompactionRequest: Decode<CompactionRequest> = COMPACTION_REQUEST.decode
export const encodeCompactionRequest: Encode<CompactionRequest> = COMPACTION_REQUEST.encode
export const decodeCompactionResponse: Decode<CompactionResponse> = COMPACTION_RESPONSE.decode
export const encodeCompactionResponse: Encode<CompactionResponse> = COMPACTION_RESPONSE.encode
export const decodeMemberAddRequest: Decode<MemberAddRequest> = MEMBER_ADD_REQUEST.decode
export const encodeMemberAddRequest: Encode<MemberAddRequest> = MEMBER_ADD_REQUEST.encode
export const decodeMemberAddResponse: Decode<MemberAddResponse> = MEMBER_ADD_RESPONSE.decode
export const encodeMemberAddResponse: Encode<MemberAddResponse> = MEMBER_ADD_RESPONSE.encode
export const decodeMemberIdRequest: Decode<MemberIdRequest> = MEMBER_ID_REQUEST.decode
export const encodeMemberIdRequest: Encode<MemberIdRequest> = MEMBER_ID_REQUEST.encode
export const decodeMemberUpdateRequest: Decode<MemberUpdateRequest> = MEMBER_UPDATE_REQUEST.decode
export const encodeMemberUpdateRequest: Encode<MemberUpdateRequest> = MEMBER_UPDATE_REQUEST.encode
export const decodeMemberListRequest: Decode<MemberListRequest> = MEMBER_LIST_REQUEST.decode
export const encodeMemberListRequest: Encode<MemberListRequest> = MEMBER_LIST_REQUEST.encode
export const decodeMemberListResponse: Decode<MemberListResponse> = MEMBER_LIST_RESPONSE.decode
export const encodeMemberListResponse: Encode<MemberListResponse> = MEMBER_LIST_RESPONSE.encode
export const decodeStatusResponse: Decode<StatusResponse> = STATUS_RESPONSE.decode
export const encodeStatusResponse: Encode<StatusResponse> = STATUS_RESPONSE.encode
export const decodeMoveLeaderRequest: Decode<MoveLeaderRequest> = MOVE_LEADER_REQUEST.decode
export const encodeMoveLeaderRequest: Encode<MoveLeaderRequest> = MOVE_LEADER_REQUEST.encode
export const decodeMoveLeaderResponse: Decode<MoveLeaderResponse> = MOVE_LEADER_RESPONSE.decode
export const encodeMoveLeaderResponse: Encode<MoveLeaderResponse> = MOVE_LEADER_RESPONSE.encode
export const decodeWatchRequest: Decode<WatchRequest> = WATCH_REQUEST.decode
export const encodeWatchRequest: Encode<WatchRequest> = WATCH_REQUEST.encode
export const decodeWatchResponse: Decode<WatchResponse> = WATCH_RESPONSE.decode
export const encodeWatchResponse: Encode<WatchResponse> = WATCH_RESPONSE.encode
export const decodeLeaseGrantRequest: Decode<LeaseGrantRequest> = LEASE_GRANT_REQUEST.decode
export const encodeLeaseGrantRequest: Encode<LeaseGrantRequest> = LEASE_GRANT_REQUEST.encode
export const decodeLeaseGrantResponse: Decode<LeaseGrantResponse> = LEASE_GRANT_RESPONSE.decode
export const encodeLeaseGrantResponse: Encode<LeaseGrantResponse> = LEASE_GRANT_RESPONSE.encode
export const decodeLeaseRevokeRequest: Decode<LeaseRevokeRequest> = LEASE_REVOKE_REQUEST.decode
export const encodeLeaseRevokeRequest: Encode<LeaseRevokeRequest> = LEASE_REVOKE_REQUEST.encode
export const decodeLeaseRevokeResponse: Decode<LeaseRevokeResponse> = LEASE_REVOKE_RESPONSE.decode
export const encodeLeaseRevokeResponse: Encode<LeaseRevokeResponse> = LEASE_REVOKE_RESPONSE.encode
export const decodeLeaseKeepAliveRequest: Decode<LeaseKeepAliveRequest> = LEASE_KEEP_ALIVE_REQUEST.decode
export const encodeLeaseKeepAliveRequest: Encode<LeaseKeepAliveRequest> = LEASE_KEEP_ALIVE_REQUEST.encode
export const decodeLeaseKeepAliveResponse: Decode<LeaseKeepAliveResponse> = LEASE_KEEP_ALIVE_RESPONSE.decode
export const encodeLeaseKeepAliveResponse: Encode<LeaseKeepAliveResponse> = LEASE_KEEP_ALIVE_RESPONSE.encode
export const decodeLeaseTimeToLiveRequest: Decode<LeaseTimeToLiveRequest> = LEASE_TIME_TO_LIVE_REQUEST.decode
export const encodeLeaseTimeToLiveRequest: Encode<LeaseTimeToLiveRequest> = LEASE_TIME_TO_LIVE_REQUEST.encode
export const decodeLeaseTimeToLiveResponse: Decode<LeaseTimeToLiveResponse> = LEASE_TIME_TO_LIVE_RESPONSE.decode
export const encodeLeaseTimeToLiveResponse: Encode<LeaseTimeToLiveResponse> = LEASE_TIME_TO_LIVE_RESPONSE.encode
export const decodeLeaseLeasesResponse: Decode<LeaseLeasesResponse> = LEASE_LEASES_RESPONSE.decode
export const encodeLeaseLeasesResponse: Encode<LeaseLeasesResponse> = LEASE_LEASES_RESPONSE.encode
/** Codecs of requests without fields. */
export const decodeStatusRequest: Decode<object> = EMPTY_REQUEST.decode
export const encodeStatusRequest: Encode<object> = EMPTY_REQUEST.encode
export const decodeLeaseLeasesRequest: Decode<object> = EMPTY_REQUEST.decode
export const encodeLeaseLeasesRequest: Encode<object> = EMPTY_REQUEST.encode
