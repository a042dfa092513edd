/** Test shorthands for building MVCC requests and reading responses. */
import { EMPTY, spaceId, text, utf8, type Result } from '../../src/platform/base/index.ts'
import type { EngineWriter } from '../../src/storage/engine/index.ts'
import type { ApplyResponse, MvccOperation, MvccStore, StoreOptions } from '../../src/storage/mvcc/index.ts'
import {
  openStore,
  validateCompact,
  validateDeleteRange,
  validatePut,
  validateRange,
  validateTxn,
} from '../../src/storage/mvcc/index.ts'
import {
  DELETE_RANGE_RESPONSE,
  PUT_RESPONSE,
  RANGE_RESPONSE,
  TXN_RESPONSE,
  PUT_DEFAULTS,
  RANGE_DEFAULTS,
  type Compare,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  type PutRequest,
  type PutResponse,
  type RangeRequest,
  type RangeResponse,
  type RequestOp,
  type TxnRequest,
  type TxnResponse,
} from '../../src/protocol/etcd/index.ts'
import type { Operation } from './mvcc-operations.testkit.ts'
import { createSortedEngine, type SortedEngine } from './sorted-engine.ts'

export type Bytes = string | Uint8Array
export const bytes = (value: Bytes): Uint8Array => (typeof value === 'string' ? utf8(value) : value)

export function putRequest(key: Bytes, value: Bytes, options: Partial<PutRequest> = {}): PutRequest {
  return {
    ...PUT_DEFAULTS,
    key: bytes(key),
    value: bytes(value),
    ...options,
  }
}

export function rangeRequest(key: Bytes, rangeEnd: Bytes = EMPTY, options: Partial<RangeRequest> = {}): RangeRequest {
  return {
    ...RANGE_DEFAULTS,
    key: bytes(key),
    rangeEnd: bytes(rangeEnd),
    ...options,
  }
}

export function deleteRequest(key: Bytes, rangeEnd: Bytes = EMPTY, prevKv: boolean = false): DeleteRangeRequest {
  return { key: bytes(key), rangeEnd: bytes(rangeEnd), prevKv }
}

export const putOp = (...args: Parameters<typeof putRequest>): RequestOp => ({ type: 'put', put: putRequest(...args) })
export const rangeOp = (...args: Parameters<typeof rangeRequest>): RequestOp => ({
  type: 'range',
  range: rangeRequest(...args),
})
export const deleteOp = (...args: Parameters<typeof deleteRequest>): RequestOp => ({
  type: 'deleteRange',
  deleteRange: deleteRequest(...args),
})
export const txnOp = (txn: TxnRequest): RequestOp => ({ type: 'txn', txn })

export function txnRequest(
  compare: readonly Compare[],
  success: readonly RequestOp[],
  failure: readonly RequestOp[] = [],
): TxnRequest {
  return { compare, success, failure }
}

/**
 * A store over a sorted array, with one method for each request. A failure is returned as the name of etcd's error, or
 * else as its code.
 */
export type TestStore = {
  readonly engine: SortedEngine
  readonly store: MvccStore
  readonly put: (...args: Parameters<typeof putRequest>) => PutResponse | string
  readonly range: (...args: Parameters<typeof rangeRequest>) => RangeResponse | string
  readonly deleteRange: (...args: Parameters<typeof deleteRequest>) => DeleteRangeResponse | string
  readonly txn: (...args: Parameters<typeof txnRequest>) => TxnResponse | string
  /** Returns the response's revision. */
  readonly compact: (revision: number) => number | string
  readonly removeOldVersions: (maxVersions: number) => number
}

export function testStore(
  engine: SortedEngine = createSortedEngine(),
  leases: readonly bigint[] = [],
  options: StoreOptions = {},
): TestStore {
  const store = openStore(engine, spaceId(0), options)
  for (const id of leases) store.apply({ type: 'leaseGrant', request: { id, ttl: 60n } }, engine.writer)
  const told = <T>(
    result: Result<{ readonly body: Uint8Array }>,
    decode: (body: Uint8Array) => Result<T>,
  ): T | string => {
    if (!result.ok) return nameOf(result)
    const decoded = decode(result.value.body)
    if (!decoded.ok) throw new Error(decoded.error.message)
    return decoded.value
  }
  const apply = (operation: MvccOperation): ReturnType<MvccStore['apply']> => store.apply(operation, engine.writer)
  return {
    engine,
    store,
    put: (...args) => told(apply({ type: 'put', request: putRequest(...args) }), PUT_RESPONSE.decode),
    range: (...args) => told(readRange(store, rangeRequest(...args)), RANGE_RESPONSE.decode),
    deleteRange: (...args) =>
      told(apply({ type: 'deleteRange', request: deleteRequest(...args) }), DELETE_RANGE_RESPONSE.decode),
    txn: (...args) => told(apply({ type: 'txn', request: txnRequest(...args) }), TXN_RESPONSE.decode),
    compact(revision) {
      const result = apply({ type: 'compact', request: { revision, physical: false } })
      return result.ok ? result.value.revision : nameOf(result)
    },
    removeOldVersions(maxVersions) {
      let steps = 1
      while (!store.removeOldVersions(maxVersions, engine.writer)) steps++
      return steps
    },
  }
}

/** Runs `write` with a writer, as the engine's applyBatch does. */
export type Batch = <T>(write: (writer: EngineWriter) => T) => T

/** Handles a decoded request as a server does: validates it, then applies or reads. */
export function execute(
  store: MvccStore,
  apply: (write: MvccOperation) => Result<ApplyResponse>,
  operation: Operation,
  slice: number = 3,
): Result<ApplyResponse> {
  const valid = validated(operation)
  if (!valid.ok) return valid
  if (operation.type === 'range') return readRange(store, operation.request, slice)
  return apply(operation)
}

function validated(operation: Operation): Result<void> {
  switch (operation.type) {
    case 'range':
      return validateRange(operation.request)
    case 'put':
      return validatePut(operation.request)
    case 'deleteRange':
      return validateDeleteRange(operation.request)
    case 'txn':
      return validateTxn(operation.request)
    case 'compact':
      return validateCompact(operation.request)
    case 'leaseGrant':
    case 'leaseRevoke':
      return { ok: true, value: undefined }
    default:
      return operation satisfies never
  }
}

export function readRange(
  store: MvccStore,
  request: RangeRequest | TxnRequest,
  slice: number = 3,
): ReturnType<ReturnType<MvccStore['read']>['result']> {
  const cursor = store.read(request)
  while (!cursor.step(slice));
  return cursor.result()
}

export function nameOf(result: Result<unknown>): string {
  if (result.ok) return 'ok'
  const named = result.error.details?.['etcd']
  return typeof named === 'string' ? named : result.error.code
}

/** Returns `key=value` for each pair. */
export function shown(response: RangeResponse | string): string[] {
  if (typeof response === 'string') return [response]
  return response.kvs.map((kv) => `${text(kv.key)}=${text(kv.value)}`)
}
