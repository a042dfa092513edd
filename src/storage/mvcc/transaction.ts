/**
 * Runs a transaction in etcd's order. First all conditions are decided on the state before the transaction, including
 * those of nested transactions. Then everything that could be refused is checked in the branches that will run. Only
 * then these branches run. Reading ranges takes as many slices as it needs. Source: etcd 3.4 `applierV3backend.Txn` in
 * `etcdserver/apply.go`.
 */
import { err, failure, ok, type Failure, type Result } from '../../platform/base/index.ts'
import type {
  Compare,
  EncodedResponseOp,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../../protocol/etcd/index.ts'
import { encodeTxnBody, withHeader } from '../../protocol/etcd/index.ts'
import { holds, holdsForEmptyRange } from './compare.ts'
import type { RevisionView } from './range-cursor.ts'
import type { Leases } from './leases.ts'
import { revisionCompacted, revisionInFuture } from './revision-errors.ts'
import { storedKeyValue } from './version-encoding.ts'
import type { Work } from './time-slice.ts'
import { keyNotFound, type Write } from './write.ts'

type KnownLeases = Pick<Leases, 'has'>

/**
 * A transaction whose conditions are decided. `ops` is the branch that will run, and `nested` has the decisions of the
 * transactions among `ops`, in their order.
 */
type Decided = { readonly succeeded: boolean; readonly ops: readonly RequestOp[]; readonly nested: readonly Decided[] }

export type QueueOp = Extract<RequestOp, { readonly type: 'take' | 'enqueue' | 'packed' }>

/** Skein's extensions for queues. */
export type QueueOps = {
  run?(write: Write, op: QueueOp): Work<Result<Uint8Array>>
  /** Evaluates a compare on a packed job or its claim. Undefined if the key itself decides. */
  holds(write: Write, compare: Compare): boolean | undefined
  /** The error if a put that has run has created a foreign key in a queue. */
  checkPut?(write: Write, put: PutRequest): Failure | undefined
  /** Whether a logged compare's `count` decides. Older servers skip that field. */
  readonly withCounts?: boolean
  /** Whether its puts are checked against unique indexes. */
  readonly checksUnique?: boolean
  /** Whether its writes are checked against the guards of tables. */
  readonly checksTables?: boolean
}

/** Runs a transaction and returns the body of its response. After a failure the caller must call `write.undo`. */
export function* runTransaction(
  write: Write,
  request: TxnRequest,
  store: RevisionView,
  leases: KnownLeases,
  queues?: QueueOps,
): Work<Result<Uint8Array>> {
  const decided = yield* decide(write, request, queues)
  if (!decided.ok) return decided
  const problem =
    findProblem(decided.value, (op) => {
      if (op.type === 'put') return checkPut(write, op.put, leases)
      return op.type === 'take' ? checkLease(op.take, leases) : undefined
    }) ?? findProblem(decided.value, (op) => (op.type === 'range' ? checkRange(op.range, store) : undefined))
  if (problem !== undefined) return err(problem)
  const body = yield* run(write, decided.value, queues)
  if (!body.ok || queues === undefined) return body
  const intrusion = findProblem(decided.value, (op) =>
    op.type === 'put' ? queues.checkPut?.(write, op.put) : undefined,
  )
  if (intrusion !== undefined) return err(intrusion)
  const tables = queues.checksTables === true ? write.tableChecks() : undefined
  const forbidden = tables && findProblem(decided.value, (op) => tables.operation(op))
  if (forbidden !== undefined) return err(forbidden)
  if (queues.checksUnique !== true) return body
  const violation = yield* write.checkUnique(putsOf(decided.value))
  return violation === undefined ? body : err(violation)
}

const putsOf = ({ ops, nested }: Decided): readonly PutRequest[] => [
  ...ops.flatMap((op) => (op.type === 'put' ? op.put : [])),
  ...nested.flatMap(putsOf),
]

function* decide(write: Write, request: TxnRequest, queues: QueueOps | undefined): Work<Result<Decided>> {
  let succeeded = true
  for (const compare of request.compare) {
    const packed = queues?.holds(write, compare)
    const held = packed === undefined ? yield* compareHolds(write, compare, queues?.withCounts === true) : ok(packed)
    if (!held.ok) return held
    succeeded = held.value
    if (!succeeded) break
  }
  const ops = succeeded ? request.success : request.failure
  const nested: Decided[] = []
  for (const op of ops) {
    if (op.type !== 'txn') continue
    const inner = yield* decide(write, op.txn, queues)
    if (!inner.ok) return inner
    nested.push(inner.value)
  }
  return ok({ succeeded, ops, nested })
}

function* compareHolds(write: Write, compare: Compare, withCounts: boolean): Work<Result<boolean>> {
  if (compare.count !== undefined && (withCounts || !write.isLogged))
    return yield* hasCount(write, compare, compare.count)
  const indexed = compare.index && (yield* write.compareIndex(compare))
  if (indexed !== undefined) return indexed
  let found = false
  let all = true
  const problem = yield* write.visitEarlier(compare.key, compare.rangeEnd, (stored) => {
    found = true
    all = holds(compare, storedKeyValue(stored))
    return all
  })
  if (problem !== undefined) return err(problem)
  return ok(found ? all : holdsForEmptyRange(compare))
}

function* hasCount(write: Write, { key, rangeEnd }: Compare, expected: number): Work<Result<boolean>> {
  let count = 0
  const problem = yield* write.visitEarlier(key, rangeEnd, () => ++count <= expected)
  return problem === undefined ? ok(count === expected) : err(problem)
}

function findProblem(decided: Decided, check: (op: RequestOp) => Failure | undefined): Failure | undefined {
  let next = 0
  for (const op of decided.ops) {
    const problem = op.type === 'txn' ? findProblem(decided.nested[next++] as Decided, check) : check(op)
    if (problem !== undefined) return problem
  }
  return undefined
}

function checkPut(write: Write, request: PutRequest, leases: KnownLeases): Failure | undefined {
  if ((request.ignoreValue || request.ignoreLease) && write.earlier(request.key) === undefined) return keyNotFound()
  return checkLease(request, leases)
}

export function checkLease(request: Pick<PutRequest, 'lease'>, leases: KnownLeases): Failure | undefined {
  if (request.lease === 0n || leases.has(request.lease)) return undefined
  return failure('lease-not-found', `there is no lease ${request.lease}`, { etcd: 'ErrLeaseNotFound' })
}

/** Checks the revision of a range. As in etcd, a negative revision counts as a compacted one. */
function checkRange(request: RangeRequest, store: RevisionView): Failure | undefined {
  if (request.revision === 0) return undefined
  if (request.revision > store.revision) return revisionInFuture(request.revision, store.revision)
  if (request.revision >= store.compactedRevision) return undefined
  return revisionCompacted(request.revision, store.compactedRevision)
}

function* run(write: Write, decided: Decided, queues: QueueOps | undefined): Work<Result<Uint8Array>> {
  const responses: EncodedResponseOp[] = []
  let next = 0
  for (const op of decided.ops) {
    if (write.hasOverrun()) yield* write.pause()
    const body = yield* runOp(write, op, () => decided.nested[next++] as Decided, queues)
    if (!body.ok) return body
    if (op.type === 'none') continue
    if (op.type === 'take' || op.type === 'enqueue' || op.type === 'packed') {
      responses.push({ kind: op.type, response: body.value })
      continue
    }
    // Inside a transaction, etcd's headers hold only the revision, and the header of a nested transaction is empty.
    const revision = op.type === 'txn' ? 0 : write.revision
    const header = { clusterId: 0n, memberId: 0n, revision, raftTerm: 0 }
    responses.push({ kind: op.type, response: withHeader(header, body.value) })
  }
  return ok(encodeTxnBody(decided.succeeded, responses))
}

function* runOp(
  write: Write,
  op: RequestOp,
  nested: () => Decided,
  queues: QueueOps | undefined,
): Work<Result<Uint8Array>> {
  switch (op.type) {
    case 'range':
      return yield* write.range(op.range)
    case 'put':
      return write.put(op.put)
    case 'deleteRange':
      // Fast path: deleting a single key needs no time slicing.
      if (op.deleteRange.rangeEnd.length === 0) return write.deleteKey(op.deleteRange)
      return yield* write.deleteRange(op.deleteRange)
    case 'txn':
      return yield* run(write, nested(), queues)
    case 'take':
    case 'enqueue':
    case 'packed':
      // An etcd transaction never contains these: its decoder skips their fields.
      return queues?.run === undefined
        ? err(failure('internal', 'a plain transaction has no queues'))
        : yield* queues.run(write, op)
    case 'none':
      return err(
        failure('invalid-request', 'cannot run the transaction: one of its operations is empty', {
          etcd: 'ErrKeyNotFound',
        }),
      )
    default:
      return op satisfies never
  }
}
