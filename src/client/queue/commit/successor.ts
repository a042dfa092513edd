/**
 * Lets a completion push a job with its own id. As `op.push` builds it, that push would be deduplicated against the very
 * job that the transaction removes, and a transaction cannot delete and recreate a key. So the successor is written as a
 * delayed job, which joins the back when it is due, and its metadata replaces the old.
 */
import { equalBytes } from '../../../platform/base/index.ts'
import type { PutRequest, RequestOp, TxnRequest } from '../../../protocol/etcd/index.ts'
import { DEFAULT_NAMES, jsonObjectIn } from '../../../protocol/wire/index.ts'
import type { Operation } from '../../keys/transaction.ts'
import type { Claim } from '../claims.ts'
import { DEFAULT_METADATA, type JobMetadata } from '../job-metadata.ts'
import { keyIn } from '../key-layout.ts'
import { changeIn } from '../producer/read-first.ts'
import type { Session } from '../session.ts'
import { addSuccessor, releaseMetadata } from '../state/claimed.ts'

/** Returns the rewritten operations, or undefined if they push no successor. */
export function withSuccessor(
  session: Session,
  claim: Claim,
  operations: readonly Operation<unknown>[],
): readonly Operation<unknown>[] | undefined {
  const requests = operations.map(({ request }) => request)
  const rewritten = rewriteBranch(session, claim, requests)
  // Each keeps its space, for the commit to check.
  const rebuild = (request: RequestOp, i: number): Operation<unknown> => ({
    ...(operations[i] as Operation<unknown>),
    request,
    read: () => undefined,
  })
  return rewritten?.map(rebuild)
}

/** Every path through the returned branch replaces or deletes the job's metadata. */
function rewriteBranch(session: Session, claim: Claim, branch: readonly RequestOp[]): readonly RequestOp[] | undefined {
  const rewritten = branch.map((request) => {
    const change = changeIn(request)
    const plain = change?.type === 'replace' ? change.addition : request
    return plain.type === 'txn' ? rewriteTxn(session, claim, plain.txn) : undefined
  })
  if (rewritten.every((txn) => txn === undefined)) return undefined
  return rewritten.map((txn, i) => (txn === undefined ? (branch[i] as RequestOp) : { type: 'txn', txn }))
}

function rewriteTxn(session: Session, claim: Claim, txn: TxnRequest): TxnRequest | undefined {
  const successor = successorIn(session, claim, txn)
  if (successor !== undefined) return { compare: [], success: successor, failure: [] }
  const success = rewriteBranch(session, claim, txn.success)
  const failure = rewriteBranch(session, claim, txn.failure)
  if (success === undefined && failure === undefined) return undefined
  const removal = releaseMetadata(session.records, claim, session.world.clock.wallMs()).map(({ request }) => request)
  return { ...txn, success: success ?? [...txn.success, ...removal], failure: failure ?? [...txn.failure, ...removal] }
}

/** Recognises the push by its keys (state/unclaimed.ts), so it may come from any client or queue handle. */
function successorIn(
  session: Session,
  claim: Claim,
  { compare: [first], success }: TxnRequest,
): readonly RequestOp[] | undefined {
  const { records, world } = session
  const { job } = claim
  if (first === undefined || !equalBytes(first.key, job.keyBytes)) return undefined
  const puts = success.flatMap((request) => (request.type === 'put' ? request.put : []))
  const putOf = (key: Uint8Array): PutRequest | undefined => puts.find((put) => equalBytes(put.key, key))
  const pushed = putOf(job.keyBytes) ?? putOf(keyIn(records.later, job.key))
  if (pushed === undefined) return undefined
  const options = putOf(keyIn(records.about, job.key))
  const given = options && (jsonObjectIn(options.value) as JobMetadata | undefined)
  const metadata = given ?? { ...DEFAULT_METADATA, fromDefaults: DEFAULT_NAMES }
  const added = addSuccessor(records, claim, { value: pushed.value, metadata }, Math.floor(world.clock.wallMs()))
  const control = success.filter(({ type }) => type === 'packed')
  return [...control, ...added.map(({ request }) => request)]
}
