/**
 * A protobuf codec, and etcd's messages in protobuf and in the JSON of its gRPC gateway.
 * Start with `protobuf-message.ts`, which builds a codec from a field table, then `etcd-kv.ts` for such tables.
 *
 * Guarantees: (1) decoders validate, never throw, and return views of their input; (2) encodings match etcd's, and
 * unknown fields are skipped as in etcd; (3) processing time is linear in the message size.
 * Never: does I/O, or decides whether a request is allowed.
 * Source: etcd 3.4 and 3.5 `rpc.proto`, `kv.proto`, `v3lock.proto`, `v3election.proto`; the protobuf wire format.
 */
export * from './etcd-auth.ts'
export {
  type MessageCodec,
  boolField,
  BYTES,
  BIG_UINT64,
  UINT64,
  enumField,
  message,
  messageField,
  optional,
  repeatedField,
  STRING,
  stringField,
  uint64Field,
  bigInt64Field,
  bigUint64Field,
  bytesField,
} from './protobuf-message.ts'
export * from './etcd-kv.ts'
export { JsonStreamSplitter } from './json-stream-splitter.ts'
export { jsonString, JsonWriter, messageFromJson, parseJson } from './json-message.ts'
export * from './etcd-cluster.ts'
export * from './etcd-lease.ts'
export { DO_REQUEST, TXN_REQUEST, TXN_RESPONSE } from './etcd-txn.ts'
export { isSerializable, isReadOnlyTxn } from './etcd-read-only-txn.ts'
export {
  type EncodedResponseOp,
  type KeyValueLayout,
  encodeDeleteRangeBody,
  encodePrevKvs,
  encodeHeaderField,
  encodeKeyValue,
  encodePutBody,
  encodeTakeBody,
  encodeTxnBody,
  layoutOfKeyValue,
  withHeader,
} from './etcd-encoded.ts'
export * from './etcd-maintenance.ts'
export * from './etcd-locks.ts'
export { encodeEventField, encodeWatchHead, WATCH_REQUEST, WATCH_RESPONSE } from './etcd-watch.ts'
export * from './etcd-watch-types.ts'
export * from './etcd-lease-types.ts'
export { RangeBody } from './range-body.ts'
export { RANGE_STREAM_RESPONSE, RANGE_STREAM_PATH, rangeStreamParts } from './range-stream.ts'
export { ETCD_ERRORS } from './etcd-errors.ts'
export * from './etcd-types.ts'
export * from './grpc-health.ts'
export { createWatchDecoder } from './watch-decoder.ts'
export type {
  EnqueueRequest,
  EnqueueResponse,
  GroupSummary,
  JobPage,
  JobQuery,
  PackedRequest,
  PackedResponse,
} from './batched-queue-ops.ts'
export type { IndexedName, JobRecords, QueueSummary } from './batched-queue-ops.ts'
export {
  ENQUEUE_RESPONSE,
  isReadOnlyAction,
  BEFORE_LOW_PRIORITIES,
  priorityCounter,
  JOB_LIST,
  JOB_RECORDS,
  PACKED_ACTION,
  PACKED_RESPONSE,
} from './batched-queue-ops.ts'
export {
  usesBatches,
  usesCounts,
  usesFlowControl,
  usesJobOrder,
  usesJobPacking,
  usesParkedClaims,
} from './uses-batches.ts'
export { isLargeTxn, MAX_TOTAL_TXN_OPS, MAX_TXN_OPS } from './txn-size.ts'
