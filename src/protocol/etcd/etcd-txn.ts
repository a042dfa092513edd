/**
 * Transactions in protobuf: their conditions, operations and responses. Skein's call `Do` takes the same message with
 * further operations.
 * Source: etcd 3.4 `etcdserverpb/rpc.proto`.
 */
import { EMPTY, invariant, text } from '../../platform/base/index.ts'
import { ENQUEUE_REQUEST, ENQUEUE_RESPONSE, PACKED_REQUEST, PACKED_RESPONSE } from './batched-queue-ops.ts'
import {
  DELETE_RANGE_REQUEST,
  DELETE_RANGE_RESPONSE,
  KEY_VALUE,
  PUT_REQUEST,
  PUT_RESPONSE,
  RANGE_REQUEST,
  RANGE_RESPONSE,
  RESPONSE_HEADER,
} from './etcd-kv.ts'
import type {
  Compare,
  RequestOp,
  ResponseOp,
  TakenJob,
  TakeRequest,
  TakeResponse,
  TxnRequest,
  TxnResponse,
} from './etcd-types.ts'
import type { MessageCodec } from './protobuf-message.ts'
import {
  BIG_INT64,
  bigInt64Field,
  boolField,
  BYTES,
  bytesField,
  ENUM,
  enumField,
  customMessage,
  INT64,
  int64Field,
  message,
  optional,
  optionalUint64Field,
  messageField,
  repeatedField,
  STRING,
  stringField,
  unknownField,
  wrongType,
} from './protobuf-message.ts'
import { WIRE_TYPE, type ProtobufReader } from './protobuf-reader.ts'
import type { ProtobufWriter } from './protobuf-writer.ts'

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/** The codec of a transaction's Compare. Its operand is a protobuf oneof, so the last operand field wins. */
const COMPARE: MessageCodec<Compare> = customMessage<Compare>('Compare', {
  make: () => ({ result: 0, target: 0, key: EMPTY, rangeEnd: EMPTY, operand: undefined }),
  readFields(reader, compare: Mutable<Compare>) {
    while (reader.more() && reader.tag('Compare')) {
      switch (reader.fieldNumber) {
        case 1:
          if (typed(reader, 'Compare.result', ENUM.wireType)) compare.result = reader.int32('Compare.result')
          break
        case 2:
          if (typed(reader, 'Compare.target', ENUM.wireType)) compare.target = reader.int32('Compare.target')
          break
        case 3:
          if (typed(reader, 'Compare.key', BYTES.wireType)) compare.key = reader.bytes('Compare.key')
          break
        case 4:
        case 5:
        case 6: {
          const type = REVISION_OPERANDS[reader.fieldNumber - 4] as 'version' | 'create' | 'mod'
          if (!typed(reader, 'Compare.operand', INT64.wireType)) break
          compare.operand = { type, revision: reader.clampedInt64('Compare.operand') }
          break
        }
        case 7:
          if (!typed(reader, 'Compare.value', BYTES.wireType)) break
          compare.operand = { type: 'value', value: reader.bytes('Compare.value') }
          break
        case 8:
          if (!typed(reader, 'Compare.lease', BIG_INT64.wireType)) break
          compare.operand = { type: 'lease', lease: reader.bigInt64('Compare.lease') }
          break
        case 64:
          if (typed(reader, 'Compare.range_end', BYTES.wireType)) compare.rangeEnd = reader.bytes('Compare.range_end')
          break
        case BATCH_FIELD:
          // Never an error: older servers skipped this field, and their logs are replayed.
          if (reader.wireType === BYTES.wireType) compare.batch = text(reader.bytes('Compare.batch'))
          else reader.skip('Compare')
          break
        case INDEX_FIELD:
          if (reader.wireType === BYTES.wireType) compare.index = reader.bytes('Compare.index')
          else reader.skip('Compare')
          break
        case COUNT_FIELD:
          if (reader.wireType === INT64.wireType) compare.count = reader.clampedInt64('Compare.count')
          else reader.skip('Compare')
          break
        default:
          reader.skip('Compare')
      }
    }
  },
  writeFields(writer, compare) {
    COMPARE_RESULT_FIELD.write(writer, compare.result)
    COMPARE_TARGET_FIELD.write(writer, compare.target)
    COMPARE_KEY_FIELD.write(writer, compare.key)
    if (compare.operand !== undefined) writeOperand(writer, compare.operand)
    COMPARE_RANGE_END_FIELD.write(writer, compare.rangeEnd)
    if (compare.batch !== undefined) COMPARE_BATCH_FIELD.write(writer, compare.batch)
    if (compare.index !== undefined) COMPARE_INDEX_FIELD.write(writer, compare.index)
    if (compare.count !== undefined) COMPARE_COUNT_FIELD.write(writer, compare.count)
  },
})

const REVISION_OPERANDS = ['version', 'create', 'mod'] as const
const COMPARE_RESULT_FIELD = enumField(1)
const COMPARE_TARGET_FIELD = enumField(2)
const COMPARE_KEY_FIELD = bytesField(3)
const COMPARE_RANGE_END_FIELD = bytesField(64)
const BATCH_FIELD = 100
const COMPARE_BATCH_FIELD = stringField(BATCH_FIELD)
const INDEX_FIELD = 101
const COMPARE_INDEX_FIELD = bytesField(INDEX_FIELD)
const COUNT_FIELD = 102
const COMPARE_COUNT_FIELD = optionalUint64Field(COUNT_FIELD)

/** A field of a protobuf oneof is written even if it is zero, because its presence selects the Compare's operand. */
function writeOperand(writer: ProtobufWriter, operand: NonNullable<Compare['operand']>): void {
  switch (operand.type) {
    case 'version':
    case 'create':
    case 'mod':
      writer.tag(REVISION_OPERANDS.indexOf(operand.type) + 4, WIRE_TYPE.varint)
      writer.int64(operand.revision)
      return
    case 'value':
      writer.tag(7, WIRE_TYPE.bytes)
      writer.bytes(operand.value)
      return
    case 'lease':
      writer.tag(8, WIRE_TYPE.varint)
      writer.bigInt64(operand.lease)
      return
    default:
      operand satisfies never
  }
}

function typed(reader: ProtobufReader, where: string, wireType: number): boolean {
  if (reader.wireType === wireType) return true
  wrongType(reader, where, wireType)
  return false
}

const PARKED_CLAIMS: MessageCodec<NonNullable<TakeRequest['parked']>> = message(
  'ParkedClaims',
  { ids: repeatedField(1, STRING) },
  { refusesUnknown: true },
)

const TAKE_REQUEST: MessageCodec<TakeRequest> = message(
  'TakeRequest',
  {
    queue: bytesField(1),
    lease: bigInt64Field(2),
    mark: stringField(3),
    most: int64Field(4),
    ttl: int64Field(5),
    spare: int64Field(6),
    packs: optional(boolField(7)),
    appliesDefaults: optional(boolField(8)),
    parked: messageField(9, PARKED_CLAIMS),
    autoPacks: optional(boolField(10)),
  },
  // Reject unknown fields of a `take`: replicas that skipped them would diverge from those that know them.
  { refusesUnknown: true },
)

/** The protobuf field numbers of Skein's operations in RequestOp and ResponseOp. etcd's own use 1 to 4. */
export const TAKE_FIELD = 16
const ENQUEUE_FIELD = 17
const PACKED_FIELD = 18

const isExtension = (field: number): boolean => field >= TAKE_FIELD && field <= PACKED_FIELD

/**
 * RequestOp is a oneof: the last field wins, and repeats of one kind merge. With `withExtensions`, Skein's operations are
 * accepted and unknown ones rejected. Otherwise both are skipped, as in etcd.
 */
function requestOpCodec(withExtensions: boolean, txnCodec: () => MessageCodec<TxnRequest>): MessageCodec<RequestOp> {
  return customMessage<RequestOp>('RequestOp', {
    make: () => ({ type: 'none' }),
    readFields(reader, before) {
      let op = before
      while (reader.more() && reader.tag('RequestOp')) {
        if (reader.fieldNumber <= 4) {
          if (typed(reader, 'RequestOp.request', WIRE_TYPE.bytes)) op = readRequest(reader, op, txnCodec())
        } else if (!withExtensions) reader.skip('RequestOp')
        else if (!isExtension(reader.fieldNumber)) unknownField(reader, 'RequestOp')
        else if (typed(reader, 'RequestOp.request', WIRE_TYPE.bytes)) op = readRequest(reader, op, txnCodec())
      }
      return op
    },
    writeFields(writer, op) {
      switch (op.type) {
        case 'range':
          return messageField(1, RANGE_REQUEST).write(writer, op.range)
        case 'put':
          return messageField(2, PUT_REQUEST).write(writer, op.put)
        case 'deleteRange':
          return messageField(3, DELETE_RANGE_REQUEST).write(writer, op.deleteRange)
        case 'txn':
          return messageField(4, txnCodec()).write(writer, op.txn)
        case 'take':
          invariant(withExtensions, 'own-operation', 'etcd does not know this operation')
          return messageField(TAKE_FIELD, TAKE_REQUEST).write(writer, op.take)
        case 'enqueue':
          invariant(withExtensions, 'own-operation', 'etcd does not know this operation')
          return messageField(ENQUEUE_FIELD, ENQUEUE_REQUEST).write(writer, op.enqueue)
        case 'packed':
          invariant(withExtensions, 'own-operation', 'etcd does not know this operation')
          return messageField(PACKED_FIELD, PACKED_REQUEST).write(writer, op.packed)
        case 'none':
          return
        default:
          op satisfies never
      }
    },
  })
}

function readRequest(reader: ProtobufReader, before: RequestOp, txnCodec: MessageCodec<TxnRequest>): RequestOp {
  switch (reader.fieldNumber) {
    case 1: {
      const range = before.type === 'range' ? before.range : undefined
      return { type: 'range', range: RANGE_REQUEST.read(reader, 'RequestOp.request_range', range) }
    }
    case 2: {
      const put = before.type === 'put' ? before.put : undefined
      return { type: 'put', put: PUT_REQUEST.read(reader, 'RequestOp.request_put', put) }
    }
    case 3: {
      const deleteRange = before.type === 'deleteRange' ? before.deleteRange : undefined
      const where = 'RequestOp.request_delete_range'
      return { type: 'deleteRange', deleteRange: DELETE_RANGE_REQUEST.read(reader, where, deleteRange) }
    }
    case TAKE_FIELD: {
      const take = before.type === 'take' ? before.take : undefined
      return { type: 'take', take: TAKE_REQUEST.read(reader, 'RequestOp.request_take', take) }
    }
    case ENQUEUE_FIELD: {
      const enqueue = before.type === 'enqueue' ? before.enqueue : undefined
      return { type: 'enqueue', enqueue: ENQUEUE_REQUEST.read(reader, 'RequestOp.request_enqueue', enqueue) }
    }
    case PACKED_FIELD: {
      const packed = before.type === 'packed' ? before.packed : undefined
      return { type: 'packed', packed: PACKED_REQUEST.read(reader, 'RequestOp.request_packed', packed) }
    }
    default: {
      const txn = before.type === 'txn' ? before.txn : undefined
      return { type: 'txn', txn: txnCodec.read(reader, 'RequestOp.request_txn', txn) }
    }
  }
}

export const TAKEN_JOB: MessageCodec<TakenJob> = message('TakenJob', {
  job: messageField(1, KEY_VALUE),
  about: messageField(2, KEY_VALUE),
  isPacked: optional(boolField(3)),
  createdMs: optional(int64Field(4)),
})

export const TAKE_RESPONSE: MessageCodec<TakeResponse> = message('TakeResponse', {
  jobs: repeatedField(1, TAKEN_JOB),
  isPreparing: boolField(2),
  waiting: int64Field(3),
  nextDueMs: int64Field(4),
  timeMs: int64Field(5),
  settings: bytesField(6),
  isBatched: optional(boolField(7)),
  isControlled: optional(boolField(8)),
  knowsPacking: optional(boolField(9)),
})

/** A ResponseOp without a response is read as an empty range. etcd never sends one. */
const RESPONSE_OP: MessageCodec<ResponseOp> = customMessage<ResponseOp>('ResponseOp', {
  make: () => ({ type: 'range', range: { kvs: [], more: false, count: 0 } }),
  readFields(reader, before) {
    let op = before
    while (reader.more() && reader.tag('ResponseOp')) {
      if (reader.fieldNumber > 4 && !isExtension(reader.fieldNumber)) reader.skip('ResponseOp')
      else if (typed(reader, 'ResponseOp.response', WIRE_TYPE.bytes)) op = readResponse(reader, op)
    }
    return op
  },
  writeFields(writer, op) {
    switch (op.type) {
      case 'range':
        return messageField(1, RANGE_RESPONSE).write(writer, op.range)
      case 'put':
        return messageField(2, PUT_RESPONSE).write(writer, op.put)
      case 'deleteRange':
        return messageField(3, DELETE_RANGE_RESPONSE).write(writer, op.deleteRange)
      case 'txn':
        return messageField(4, TXN_RESPONSE).write(writer, op.txn)
      case 'take':
        return messageField(TAKE_FIELD, TAKE_RESPONSE).write(writer, op.take)
      case 'enqueue':
        return messageField(ENQUEUE_FIELD, ENQUEUE_RESPONSE).write(writer, op.enqueue)
      case 'packed':
        return messageField(PACKED_FIELD, PACKED_RESPONSE).write(writer, op.packed)
      default:
        op satisfies never
    }
  },
})

function readResponse(reader: ProtobufReader, before: ResponseOp): ResponseOp {
  switch (reader.fieldNumber) {
    case 1: {
      const range = before.type === 'range' ? before.range : undefined
      return { type: 'range', range: RANGE_RESPONSE.read(reader, 'ResponseOp.response_range', range) }
    }
    case 2: {
      const put = before.type === 'put' ? before.put : undefined
      return { type: 'put', put: PUT_RESPONSE.read(reader, 'ResponseOp.response_put', put) }
    }
    case 3: {
      const deleteRange = before.type === 'deleteRange' ? before.deleteRange : undefined
      const where = 'ResponseOp.response_delete_range'
      return { type: 'deleteRange', deleteRange: DELETE_RANGE_RESPONSE.read(reader, where, deleteRange) }
    }
    case TAKE_FIELD: {
      const take = before.type === 'take' ? before.take : undefined
      return { type: 'take', take: TAKE_RESPONSE.read(reader, 'ResponseOp.response_take', take) }
    }
    case ENQUEUE_FIELD:
      return { type: 'enqueue', enqueue: ENQUEUE_RESPONSE.read(reader, 'ResponseOp.response_enqueue', undefined) }
    case PACKED_FIELD:
      return { type: 'packed', packed: PACKED_RESPONSE.read(reader, 'ResponseOp.response_packed', undefined) }
    default: {
      const txn = before.type === 'txn' ? before.txn : undefined
      return { type: 'txn', txn: TXN_RESPONSE.read(reader, 'ResponseOp.response_txn', txn) }
    }
  }
}

function txnRequestCodec(withExtensions: boolean): MessageCodec<TxnRequest> {
  const ops = requestOpCodec(withExtensions, () => (withExtensions ? DO_REQUEST : TXN_REQUEST))
  return message<TxnRequest>(
    'TxnRequest',
    {
      compare: repeatedField(1, COMPARE),
      success: repeatedField(2, ops),
      failure: repeatedField(3, ops),
    },
    { empty: () => ({ compare: [], success: [], failure: [] }) },
  )
}

export const TXN_REQUEST: MessageCodec<TxnRequest> = txnRequestCodec(false)

/** A transaction that may have Skein's own operations: the request of the call `Do`. */
export const DO_REQUEST: MessageCodec<TxnRequest> = txnRequestCodec(true)

export const TXN_RESPONSE: MessageCodec<TxnResponse> = message(
  'TxnResponse',
  { header: messageField(1, RESPONSE_HEADER), succeeded: boolField(2), responses: repeatedField(3, RESPONSE_OP) },
  { empty: () => ({ succeeded: false, responses: [] }) },
)
