/** etcdserverpb.KV: Range, Put, DeleteRange, Txn, Compact. */
import { failure, type Failure, type Result } from '../../platform/base/index.ts'
import {
  validateCompact,
  validateDeleteRange,
  validateLargeTxn,
  validatePut,
  validateRange,
  validateTxn,
} from '../../storage/mvcc/index.ts'
import type { Call, UnaryHandler } from '../listener/index.ts'
import type { Answer, Requests, WriteKind } from '../../cluster/member/index.ts'
import type { CompactionRequest, MessageCodec, RangeRequest, TxnRequest } from '../../protocol/etcd/index.ts'
import {
  COMPACTION_REQUEST,
  DELETE_RANGE_REQUEST,
  DO_REQUEST,
  PUT_REQUEST,
  RANGE_REQUEST,
  TXN_REQUEST,
  isLargeTxn,
  isSerializable,
  isReadOnlyTxn,
} from '../../protocol/etcd/index.ts'
import { DO_PATH, LARGE_TXN_METADATA } from '../../protocol/wire/index.ts'
import { respondWith, rejectCall, sessionOf } from './call.ts'
import { costOfPut, costOfTxn, costsNothing } from './quota-cost.ts'
import { checkRequestSize } from './request-size.ts'
import { readOf, serveRange } from './range.ts'

/**
 * Backpressure: larger write responses wait until the client has read earlier ones, unless `MAX_HELD_BYTES` are already
 * waiting.
 */
const LARGE_RESPONSE_BYTES = 4096
const MAX_HELD_BYTES = 268_435_456
/** What a large transaction may add with its index entries. No other write of its space is applied meanwhile. */
const MAX_LARGE_TXN_COST_BYTES = 16_777_216

export function kvHandlers(requests: Requests): ReadonlyMap<string, UnaryHandler> {
  let heldBytes = 0

  /** The write is already applied, so its response may be delayed by backpressure but never replaced by an error. */
  const respondToWrite = (call: Call, result: Result<Answer>): void => {
    const sizeBytes = result.ok ? result.value.body.length : 0
    const mustLeave = sizeBytes <= LARGE_RESPONSE_BYTES || heldBytes + sizeBytes > MAX_HELD_BYTES
    const again = (): void => {
      heldBytes -= sizeBytes
      respondToWrite(call, result)
    }
    if (mustLeave || call.hasRoom(again)) respondWith(requests, call, result)
    else heldBytes += sizeBytes
  }

  const writing =
    <T extends object>(
      kind: WriteKind,
      cost: (request: T, space: Requests) => number = costsNothing,
      /** Optional hook that delays the response to an applied write until the hook calls `answer`. */
      settle?: (request: T, response: () => void) => void,
    ): Use<T> =>
    (request, bytes, call, codec) => {
      const refusal = checkRequestSize(bytes.length, request)
      if (refusal !== undefined) return rejectCall(call, refusal)
      const session = sessionOf(call)
      if (!session.ok) return rejectCall(call, session.error)
      const costBytes = cost(request, requests)
      const excess = costBytes > MAX_LARGE_TXN_COST_BYTES ? checkEntries(request, costBytes) : undefined
      if (excess !== undefined) return rejectCall(call, excess)
      const write = {
        kind,
        caller: call,
        bytes,
        decoded: { codec, value: request },
        session: session.value,
        costBytes,
        deadlineMs: call.deadlineMs,
      }
      return requests.write(write, (result) => {
        const respond = (): void => respondToWrite(call, result)
        if (result.ok && settle !== undefined) settle(request, respond)
        else respond()
      })
    }

  /** As in etcd, a physical compaction responds only after this server has removed the old versions. */
  const removed = ({ revision, physical }: CompactionRequest, response: () => void): void => {
    if (physical) requests.whenOldVersionsRemoved(revision, response)
    else response()
  }

  const range: Use<RangeRequest> = (request, _bytes, call) => serveRange(requests, request, call)

  const writeTxn = writing('txn', costOfTxn)
  const txn: Use<TxnRequest> = (request, bytes, call, codec) => {
    if (isReadOnlyTxn(request))
      requests.read(readOf(call, request, isSerializable(request)), (result) => respondWith(requests, call, result))
    else writeTxn(request, bytes, call, codec)
  }

  // The earlier kinds of `do` are only replayed.
  const writeDo = writing('doGuarded', costOfTxn)
  const doAll: Use<TxnRequest> = (request, bytes, call, codec) => {
    if (isReadOnlyTxn(request))
      requests.read(readOf(call, request, false), (result) => respondWith(requests, call, result))
    else writeDo(request, bytes, call, codec)
  }

  return new Map<string, UnaryHandler>([
    [DO_PATH, checkedTxn(DO_REQUEST, doAll)],
    ['/etcdserverpb.KV/Range', checked(RANGE_REQUEST, validateRange, range)],
    ['/etcdserverpb.KV/Put', checked(PUT_REQUEST, validatePut, writing('put', costOfPut))],
    ['/etcdserverpb.KV/DeleteRange', checked(DELETE_RANGE_REQUEST, validateDeleteRange, writing('deleteRange'))],
    ['/etcdserverpb.KV/Txn', checkedTxn(TXN_REQUEST, txn)],
    [
      '/etcdserverpb.KV/Compact',
      checked(COMPACTION_REQUEST, validateCompact, writing('compact', costsNothing, removed)),
    ],
  ])
}

/** A transaction within etcd's limits may have any number of index entries. */
function checkEntries(request: object, costBytes: number): Failure | undefined {
  if (!('success' in request) || !isLargeTxn(request as TxnRequest)) return undefined
  const what = `the transaction and its index entries take ${costBytes} bytes`
  return failure('request-too-large', `${what}, and the limit beyond 128 operations is ${MAX_LARGE_TXN_COST_BYTES}`)
}

/** Handles a validated KV request. `bytes` is the request's protobuf encoding as the client sent it. */
type Use<T> = (request: T, bytes: Uint8Array, call: Call, codec: MessageCodec<T>) => void

function checked<T>(codec: MessageCodec<T>, validate: (request: T) => Result<void>, use: Use<T>): UnaryHandler {
  return (bytes, call) => {
    const request = codec.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    const valid = validate(request.value)
    if (!valid.ok) return rejectCall(call, valid.error)
    return use(request.value, bytes, call, codec)
  }
}

/** A client that asks for it may exceed etcd's limit of operations. */
function checkedTxn(codec: MessageCodec<TxnRequest>, use: Use<TxnRequest>): UnaryHandler {
  const [ordinary, large] = [checked(codec, validateTxn, use), checked(codec, validateLargeTxn, use)]
  return (bytes, call) => (call.metadata.has(LARGE_TXN_METADATA) ? large : ordinary)(bytes, call)
}
