/**
 * etcd's key-value messages in protobuf, with one table for each. Decoded requests are views of the client's bytes.
 * Source: etcd 3.4 `etcdserverpb/rpc.proto`, `mvccpb/kv.proto`.
 */
import { EMPTY } from '../../platform/base/index.ts'
import type {
  CompactionRequest,
  CompactionResponse,
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyValue,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  ResponseHeader,
} from './etcd-types.ts'
import type { MessageCodec } from './protobuf-message.ts'
import {
  bigInt64Field,
  bigUint64Field,
  boolField,
  clampedInt64Field,
  bytesField,
  enumField,
  int64Field,
  message,
  optional,
  messageField,
  optionalUint64Field,
  repeatedField,
  uint64Field,
} from './protobuf-message.ts'

const KEY_VALUE_VIEW: MessageCodec<KeyValue> = message(
  'KeyValue',
  {
    key: bytesField(1),
    createRevision: int64Field(2),
    modRevision: int64Field(3),
    version: int64Field(4),
    value: bytesField(5),
    lease: bigInt64Field(6),
    valueSizeBytes: optionalUint64Field(1000),
  },
  { empty: () => ({ key: EMPTY, createRevision: 0, modRevision: 0, version: 0, value: EMPTY, lease: 0n }) },
)

/**
 * A copy whose key and value each fill a buffer of their own, even if they are empty. A byte stream or `postMessage`
 * takes or clones the whole buffer of a view, and with it the other results that it holds.
 */
export const ownKeyValue = (kv: KeyValue): KeyValue => ({
  ...kv,
  key: new Uint8Array(kv.key),
  value: new Uint8Array(kv.value),
})

export const KEY_VALUE: MessageCodec<KeyValue> = {
  ...KEY_VALUE_VIEW,
  read(reader, where, before) {
    const kv = KEY_VALUE_VIEW.read(reader, where, before)
    return reader.copiesPairs ? ownKeyValue(kv) : kv
  },
}

export const RESPONSE_HEADER: MessageCodec<ResponseHeader> = message(
  'ResponseHeader',
  {
    clusterId: bigUint64Field(1),
    memberId: bigUint64Field(2),
    revision: int64Field(3),
    raftTerm: uint64Field(4),
  },
  { empty: () => ({ clusterId: 0n, memberId: 0n, revision: 0, raftTerm: 0 }) },
)

const emptyRange = (): RangeRequest => ({
  key: EMPTY,
  rangeEnd: EMPTY,
  limit: 0,
  revision: 0,
  sortOrder: 0,
  sortTarget: 0,
  serializable: false,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
})
/** A RangeRequest without options and with an empty key. */
export const RANGE_DEFAULTS: RangeRequest = Object.freeze(emptyRange())

export const RANGE_REQUEST: MessageCodec<RangeRequest> = message(
  'RangeRequest',
  {
    key: bytesField(1),
    rangeEnd: bytesField(2),
    limit: clampedInt64Field(3),
    revision: clampedInt64Field(4),
    sortOrder: enumField(5),
    sortTarget: enumField(6),
    serializable: boolField(7),
    keysOnly: boolField(8),
    countOnly: boolField(9),
    minModRevision: clampedInt64Field(10),
    maxModRevision: clampedInt64Field(11),
    minCreateRevision: clampedInt64Field(12),
    maxCreateRevision: clampedInt64Field(13),
    // Skein's extensions to RangeRequest, which etcd skips as unknown fields.
    withoutCount: optional(boolField(1000)),
    withValueSizes: optional(boolField(1001)),
    waitersOnly: optional(boolField(1002)),
  },
  { empty: emptyRange },
)

export const RANGE_RESPONSE: MessageCodec<RangeResponse> = message(
  'RangeResponse',
  {
    header: messageField(1, RESPONSE_HEADER),
    kvs: repeatedField(2, KEY_VALUE),
    more: boolField(3),
    count: int64Field(4),
  },
  { empty: () => ({ kvs: [], more: false, count: 0 }) },
)

const emptyPut = (): PutRequest => ({
  key: EMPTY,
  value: EMPTY,
  lease: 0n,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
})
/** A PutRequest without options and with empty key and value. */
export const PUT_DEFAULTS: PutRequest = Object.freeze(emptyPut())

export const PUT_REQUEST: MessageCodec<PutRequest> = message(
  'PutRequest',
  {
    key: bytesField(1),
    value: bytesField(2),
    lease: bigInt64Field(3),
    prevKv: boolField(4),
    ignoreValue: boolField(5),
    ignoreLease: boolField(6),
    // Skein's extension, which etcd skips as an unknown field.
    tableGeneration: optional(int64Field(1000)),
  },
  { empty: emptyPut },
)

export const PUT_RESPONSE: MessageCodec<PutResponse> = message(
  'PutResponse',
  {
    header: messageField(1, RESPONSE_HEADER),
    prevKv: messageField(2, KEY_VALUE),
  },
  { empty: () => ({}) },
)

export const DELETE_RANGE_REQUEST: MessageCodec<DeleteRangeRequest> = message('DeleteRangeRequest', {
  key: bytesField(1),
  rangeEnd: bytesField(2),
  prevKv: boolField(3),
})

export const DELETE_RANGE_RESPONSE: MessageCodec<DeleteRangeResponse> = message('DeleteRangeResponse', {
  header: messageField(1, RESPONSE_HEADER),
  deleted: int64Field(2),
  prevKvs: repeatedField(3, KEY_VALUE),
})

export const COMPACTION_REQUEST: MessageCodec<CompactionRequest> = message('CompactionRequest', {
  revision: clampedInt64Field(1),
  physical: boolField(2),
})

export const COMPACTION_RESPONSE: MessageCodec<CompactionResponse> = message('CompactionResponse', {
  header: messageField(1, RESPONSE_HEADER),
})
