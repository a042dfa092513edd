/**
 * Rejects the requests that etcd rejects before proposing, by the same rules in the same order; `details.etcd` names
 * etcd's error. Two limits are stricter: `MAX_KEY_BYTES` for a put, and `MAX_TOTAL_TXN_OPS` for a transaction with its
 * nested ones. Source: etcd 3.4 `etcdserver/api/v3rpc/key.go`.
 */
import {
  concatBytes,
  err,
  excerpt,
  failure,
  ok,
  utf8,
  type Failure,
  type Result,
  PHRASE,
} from '../../platform/base/index.ts'
import type {
  CompactionRequest,
  DeleteRangeRequest,
  EnqueueRequest,
  PackedRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TakeRequest,
  TxnRequest,
} from '../../protocol/etcd/index.ts'
import { JOB_LIST, PACKED_ACTION, type JobQuery, type JobRecords } from '../../protocol/etcd/index.ts'
import {
  isGroupName,
  isJobMetadata,
  isPinLeaseId,
  jsonObjectIn,
  locateJob,
  MAX_BATCH_JOBS,
  MAX_PACKED_JOB_BYTES,
  MAX_PARKED_JOBS,
  MAX_JOB_RECORD_BYTES,
  MAX_RECORDS,
  MAX_SEGMENT_BYTES,
  MAX_SEGMENT_JOBS,
  parseBatchName,
  placeIn,
} from '../../protocol/wire/index.ts'
import { checkIntervals } from './duplicate-keys.ts'
import { escapedLength, keyFits, MAX_KEY_BYTES } from './key-layout.ts'
import { MAX_TOTAL_TXN_OPS, MAX_TXN_OPS } from '../../protocol/etcd/index.ts'
import { MAX_LARGE_TXN_OPS, MAX_LEASE_TTL, MAX_LISTED, MAX_POSITION_BYTES, MAX_TAKEN } from './limits.ts'
import { MAX_TOTAL_LARGE_TXN_OPS } from './limits.ts'

export type TxnLimits = { readonly maxTxnOps: number; readonly maxTotalTxnOps: number }
const LIMITS: TxnLimits = { maxTxnOps: MAX_TXN_OPS, maxTotalTxnOps: MAX_TOTAL_TXN_OPS }

/** Validates a Range request. Failures: invalid-request (ErrEmptyKey). */
export function validateRange(request: RangeRequest): Result<void> {
  return result(checkKey(request.key))
}

/**
 * Validates a Put request. Failures: invalid-request (ErrEmptyKey, ErrValueProvided, ErrLeaseProvided, or a key that is
 * too long).
 */
export function validatePut(request: PutRequest): Result<void> {
  return result(checkPut(request))
}

/** Validates a DeleteRange request. Failures: invalid-request (ErrEmptyKey). */
export function validateDeleteRange(request: DeleteRangeRequest): Result<void> {
  return result(checkKey(request.key))
}

/** Accepts every Compact request, as etcd does. An invalid revision is rejected at apply time. */
export function validateCompact(_request: CompactionRequest): Result<void> {
  return ok()
}

/**
 * Validates a Txn request. Failures: invalid-request (those of its operations, ErrTooManyOps, ErrDuplicateKey,
 * ErrKeyNotFound for an empty operation).
 */
export function validateTxn(request: TxnRequest, limits: TxnLimits = LIMITS): Result<void> {
  const budget = { left: limits.maxTotalTxnOps }
  return result(checkTxn(request, limits.maxTxnOps, budget) ?? checkIntervals(request))
}

/** The same, with the limits for Skein's clients. */
export const validateLargeTxn = (request: TxnRequest): Result<void> =>
  validateTxn(request, { maxTxnOps: MAX_LARGE_TXN_OPS, maxTotalTxnOps: MAX_TOTAL_LARGE_TXN_OPS })

function result(problem: Failure | undefined): Result<void> {
  return problem === undefined ? ok() : err(problem)
}

function checkKey(key: Uint8Array): Failure | undefined {
  return key.length === 0 ? failure('invalid-request', 'the key is empty', { etcd: 'ErrEmptyKey' }) : undefined
}

function checkPut(request: PutRequest): Failure | undefined {
  if (request.key.length === 0) return checkKey(request.key)
  if (request.ignoreValue && request.value.length > 0) {
    return failure('invalid-request', 'ignore_value is set and a value is given', { etcd: 'ErrValueProvided' })
  }
  if (request.ignoreLease && request.lease !== 0n) {
    return failure('invalid-request', 'ignore_lease is set and a lease is given', { etcd: 'ErrLeaseProvided' })
  }
  return checkKeyLength(request.key)
}

export function checkKeyLength(key: Uint8Array): Failure | undefined {
  if (keyFits(key)) return undefined
  const text = `${PHRASE.keyTooLong} ${escapedLength(key)} bytes (zero bytes count twice), the limit is ${MAX_KEY_BYTES}`
  return failure('invalid-request', text, { limit: MAX_KEY_BYTES })
}

function checkTxn(request: TxnRequest, maxOps: number, budget: { left: number }): Failure | undefined {
  const ops = Math.max(request.compare.length, request.success.length, request.failure.length)
  budget.left -= request.compare.length + request.success.length + request.failure.length
  if (ops > maxOps || budget.left < 0) {
    const text =
      ops > maxOps
        ? `the transaction has ${ops} conditions or ${PHRASE.operationListTooLong}, and at most ${maxOps} are allowed: split it`
        : `the transaction and those nested in it have ${PHRASE.tooManyOperations}: split it`
    return failure('invalid-request', text, { etcd: 'ErrTooManyOps' })
  }
  for (const compare of request.compare) {
    if (compare.key.length === 0) return checkKey(compare.key)
  }
  for (const op of request.success) {
    const problem = checkOp(op, maxOps - ops, budget)
    if (problem !== undefined) return problem
  }
  for (const op of request.failure) {
    const problem = checkOp(op, maxOps - ops, budget)
    if (problem !== undefined) return problem
  }
  return undefined
}

function checkTake({ queue, lease, mark, most, spare, ttl, packs, parked }: TakeRequest): Failure | undefined {
  if (lease === 0n) return failure('invalid-request', 'taking jobs from a queue needs a lease, but none is given')
  const limit = packs === true ? MAX_BATCH_JOBS : MAX_TAKEN
  if (!(most >= 0 && spare >= 0 && most + spare <= limit))
    return failure('invalid-request', `at most ${limit} jobs can be taken at once, not ${most + spare}`)
  if (parked !== undefined && parked.ids.length > MAX_PARKED_JOBS)
    return failure('invalid-request', `at most ${MAX_PARKED_JOBS} claims can be parked, not ${parked.ids.length}`)
  if (!(ttl >= 0 && ttl <= MAX_LEASE_TTL))
    return failure('invalid-request', `the TTL of a worker’s lease must be 0 to ${MAX_LEASE_TTL} seconds, not ${ttl}`)
  // Other leases in that range could hide a pin or take its id.
  if (ttl > 0 && isPinLeaseId(lease))
    return failure('invalid-request', `the lease id ${lease.toString(16)} is reserved for history pins`)
  if (!/^[^\s]{1,256}$/u.test(mark))
    return failure(
      'invalid-request',
      `the mark that identifies a job claim must have 1 to 256 characters and no spaces, not ${excerpt(mark)}`,
    )
  return checkRoom(queue, CLAIMS)
}

/** Room after a queue's name for the longest key that a packed job can get, which is that of its retry. */
const JOB_KEY_ROOM = new Uint8Array(80).fill(1)

/** A later time would not fit a job's id. */
const MAX_PUSH_TIME_MS = 10 ** 15
/** Options that give a job a rank or a slot, or that clients look for under its own key. */
const KEYED_OPTIONS: readonly string[] = ['priority', 'front', 'slot', 'keepResult']

/** The kind of segment in which a job with this record may be. A delayed job of a group has its own keys. */
function kindOfRecord(record: Uint8Array): string | undefined {
  const fields = record.length <= MAX_JOB_RECORD_BYTES ? jsonObjectIn(record) : undefined
  if (!isJobMetadata(fields) || fields['writes'] !== 1 || KEYED_OPTIONS.some((name) => name in fields)) return undefined
  if ('group' in fields) return isGroupName(fields['group']) && !('atMs' in fields) ? 'grouped' : undefined
  if (!('atMs' in fields)) return 'ready'
  const { atMs } = placeIn(record)
  return atMs === undefined ? undefined : `due at ${atMs}`
}

const CLAIMS = utf8('/claims/')

/** Whether a queue's name leaves `room` for the rest of a key. */
const checkRoom = (queue: Uint8Array, room: Uint8Array): Failure | undefined =>
  escapedLength(queue) + room.length <= MAX_KEY_BYTES ? undefined : checkKeyLength(concatBytes([queue, room]))

function areValidRecords({ table, numbers }: JobRecords, jobCount: number): boolean {
  const isNumbered = numbers.length === jobCount && numbers.every((number) => number <= table.length)
  if (!isNumbered || table.length > MAX_RECORDS) return false
  const kinds = new Set(table.map(kindOfRecord))
  if (numbers.includes(0)) kinds.add('ready')
  return kinds.size === 1 && !kinds.has(undefined)
}

function checkEnqueue({ queue, jobs, records, timeMs = 0 }: EnqueueRequest): Failure | undefined {
  if (records !== undefined && !areValidRecords(records, jobs.length))
    return failure(
      'invalid-request',
      `cannot enqueue: a segment has at most ${MAX_RECORDS} records of retry options, and a number for each job; all its jobs have one due time, or a group each, or neither`,
    )
  if (!(timeMs >= 0 && timeMs < MAX_PUSH_TIME_MS))
    return failure('invalid-request', `cannot enqueue at the time ${timeMs}`)
  const sizeBytes = jobs.reduce((sum, job) => sum + job.length, 0)
  const isTooLarge = sizeBytes > MAX_SEGMENT_BYTES || jobs.some((job) => job.length > MAX_PACKED_JOB_BYTES)
  if (jobs.length === 0 || jobs.length > MAX_SEGMENT_JOBS || isTooLarge) {
    const sizes = `${MAX_PACKED_JOB_BYTES} bytes each and ${MAX_SEGMENT_BYTES} in total`
    return failure(
      'invalid-request',
      `cannot enqueue ${jobs.length} jobs: a segment has 1 to ${MAX_SEGMENT_JOBS} jobs, of at most ${sizes}`,
    )
  }
  return checkRoom(queue, JOB_KEY_ROOM)
}

function checkPacked({ queue, action, batch, ids, query }: PackedRequest): Failure | undefined {
  const { count, complete, unpack, release, cancel, extract } = PACKED_ACTION
  if (action < count || action > extract)
    return failure('invalid-request', `${PHRASE.unknownAction} ${action} on packed jobs`)
  if ((action === complete || action === unpack || action === release) && parseBatchName(batch) === undefined)
    return failure('invalid-request', `the name of a job batch must be LEASE/MARK, not ${excerpt(batch)}`)
  if (ids.length > MAX_SEGMENT_JOBS || ((action === cancel || action === extract) && ids.length !== 1))
    return failure(
      'invalid-request',
      `an operation on batched jobs takes at most ${MAX_SEGMENT_JOBS} job ids, and a cancellation exactly one, not ${ids.length}`,
    )
  if (ids.some((id) => locateJob(id) === undefined))
    return failure('invalid-request', 'an operation on batched jobs has a malformed job id')
  if (query !== undefined && !isValidQuery(query))
    return failure('invalid-request', `a page has at most ${MAX_LISTED} jobs, and starts where another has ended`)
  return checkRoom(queue, JOB_KEY_ROOM)
}

function isValidQuery({ list, after, limit, revisions, counters = [] }: JobQuery): boolean {
  const isKnown = list >= JOB_LIST.waiting && list <= JOB_LIST.lastParents
  const isBounded = limit >= 0 && limit <= MAX_LISTED && Math.max(revisions.length, counters.length) <= MAX_LISTED
  return isKnown && isBounded && [after, ...counters].every(({ length }) => length <= MAX_POSITION_BYTES)
}

function checkOp(op: RequestOp, maxOps: number, budget: { left: number }): Failure | undefined {
  switch (op.type) {
    case 'range':
      return checkKey(op.range.key)
    case 'put':
      return checkPut(op.put)
    case 'deleteRange':
      return checkKey(op.deleteRange.key)
    case 'txn':
      return checkTxn(op.txn, maxOps, budget)
    case 'take':
      return checkTake(op.take)
    case 'enqueue':
      return checkEnqueue(op.enqueue)
    case 'packed':
      return checkPacked(op.packed)
    case 'none':
      // etcd rejects an empty transaction operation with ErrKeyNotFound.
      return failure(
        'invalid-request',
        'an operation of the transaction is empty: it has no range, put, delete or txn',
        { etcd: 'ErrKeyNotFound' },
      )
    default:
      return op satisfies never
  }
}
