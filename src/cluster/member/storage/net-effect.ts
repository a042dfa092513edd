/** Works out what a write would do to a full store, which still takes one that adds nothing or frees more than it adds. */
import { EMPTY } from '../../../platform/base/index.ts'
import { LEASE_REVOKE_REQUEST, TXN_RESPONSE } from '../../../protocol/etcd/index.ts'
import type {
  DeleteRangeRequest,
  PutRequest,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from '../../../protocol/etcd/index.ts'
import { INDEX_COMMAND, isDoKind, SHARD_STEP } from '../../../protocol/wire/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import type { Requests, Write } from '../requests.ts'
import { scanKeys, type DeletionTarget, type ScanHost } from './deletion-cost.ts'

/** `unknown` also stands for a write that adds data. */
export type NetEffect = 'adds-nothing' | 'shrinks' | 'unknown'

export type NetEffectHost = ScanHost &
  Pick<Requests, 'read'> & {
    readonly users: Pick<Requests['users'], 'refusalOfRead'>
    readonly findIndex: Replica['store']['findIndex']
  }

const txnOf = (operation: RequestOp): TxnRequest => ({ compare: [], success: [operation], failure: [] })

/** A write of keys, as a transaction. */
function asTransaction({ kind, decoded }: Write): TxnRequest | undefined {
  if (decoded === undefined) return undefined
  if (kind === 'put') return txnOf({ type: 'put', put: decoded.value as PutRequest })
  if (kind === 'deleteRange') return txnOf({ type: 'deleteRange', deleteRange: decoded.value as DeleteRangeRequest })
  return kind === 'txn' || isDoKind(kind) ? (decoded.value as TxnRequest) : undefined
}

const deletedBy = ({ success, failure }: TxnRequest): readonly DeletionTarget[] =>
  [...success, ...failure].flatMap((operation) => {
    if (operation.type === 'txn') return deletedBy(operation.txn)
    return operation.type === 'deleteRange' ? [operation.deleteRange] : []
  })

/** What a write may delete, in any branch. */
export function deletionTargetsOf(write: Write): readonly DeletionTarget[] {
  if (write.kind === 'leaseRevoke') {
    const request = LEASE_REVOKE_REQUEST.decode(write.bytes)
    return request.ok ? [{ lease: request.value.id }] : []
  }
  if (write.kind === 'crossShard') {
    const step = SHARD_STEP.decode(write.bytes)
    return step.ok && 'request' in step.value ? deletedBy(step.value.request) : []
  }
  const request = write.kind === 'put' ? undefined : asTransaction(write)
  return request === undefined ? [] : deletedBy(request)
}

/** Whether the caller lacks a permission for the write's keys, and so must learn nothing of them from a refusal. */
export function isForbidden(users: NetEffectHost['users'], write: Write): boolean {
  const request = asTransaction(write)
  return request !== undefined && users.refusalOfRead(write.caller, request) !== undefined
}

/** A transaction without its operations: a read that shows which branches would run. */
function conditionsOf({ compare, success, failure }: TxnRequest): TxnRequest {
  const nested = (operations: readonly RequestOp[]): readonly RequestOp[] =>
    operations.flatMap((operation) =>
      operation.type === 'txn' ? { type: 'txn', txn: conditionsOf(operation.txn) } : [],
    )
  return { compare, success: nested(success), failure: nested(failure) }
}

function chosenOperations(request: TxnRequest, { succeeded, responses }: TxnResponse): readonly RequestOp[] {
  let next = 0
  return (succeeded ? request.success : request.failure).flatMap((operation) => {
    if (operation.type !== 'txn') return operation
    const response = responses[next++]
    return response?.type === 'txn' ? chosenOperations(operation.txn, response.txn) : operation
  })
}

const hasConditions = ({ compare, success }: TxnRequest): boolean =>
  compare.length > 0 || success.some(({ type }) => type === 'txn')

/** Calls back with the operations that would run now, or with undefined if that cannot be read. */
function decide(
  host: NetEffectHost,
  { caller, deadlineMs }: Write,
  request: TxnRequest,
  done: (operations: readonly RequestOp[] | undefined) => void,
): void {
  if (!hasConditions(request)) return done(request.success)
  const client = { client: host, cancelled: () => false, hasRoom: () => true }
  return host.read({ caller, request: conditionsOf(request), serializable: false, deadlineMs, ...client }, (result) => {
    const response = result.ok ? TXN_RESPONSE.decode(result.value.body) : result
    done(response.ok ? chosenOperations(request, response.value) : undefined)
  })
}

function freedBy(operation: RequestOp): readonly DeletionTarget[] {
  if (operation.type === 'deleteRange') return [operation.deleteRange]
  return operation.type === 'put' && !operation.put.ignoreValue ? [{ key: operation.put.key, rangeEnd: EMPTY }] : []
}

function indexEffectOf(host: NetEffectHost, bytes: Uint8Array): NetEffect {
  const command = INDEX_COMMAND.decode(bytes)
  if (!command.ok) return 'unknown'
  if (command.value.type === 'guard') return 'adds-nothing'
  const { type, definition } = command.value
  if (type === 'constrain') return 'adds-nothing'
  const phase = host.findIndex(definition)?.phase.type
  const isDeclared = type === 'create' ? phase !== undefined : phase === 'ready' || phase === 'building'
  return isDeclared ? 'adds-nothing' : 'unknown'
}

/**
 * The answer is a forecast: the write still goes through the log, where a retry finds its first result. If another
 * branch runs there, the store overshoots by one write, as it can with any that is in flight.
 */
export function forecastNetEffect(host: NetEffectHost, write: Write, done: (effect: NetEffect) => void): void {
  if (write.kind === 'index') return done(indexEffectOf(host, write.bytes))
  const request = asTransaction(write)
  if (request === undefined || isForbidden(host.users, write)) return done('unknown')
  return decide(host, write, request, (operations) => {
    if (operations === undefined) return done('unknown')
    if (!operations.some(({ type }) => type === 'put' || type === 'enqueue' || type === 'txn'))
      return done('adds-nothing')
    let addedBytes = write.costBytes ?? 0
    const subtract = (key: Uint8Array, value: Uint8Array): boolean => (addedBytes -= key.length + value.length) > 0
    return scanKeys(host, operations.flatMap(freedBy), subtract, () => done(addedBytes <= 0 ? 'shrinks' : 'unknown'))
  })
}
