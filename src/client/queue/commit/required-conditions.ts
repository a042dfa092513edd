/**
 * A job completes only with its writes (QUEUE-22). Nothing reads the result of a handler's transaction, so one without an
 * `else` rolls the completion back if its condition fails. `missing()` and `exists()` guard idempotent writes, and may fail.
 */
import { failure, SkeinError } from '../../../platform/base/index.ts'
import type { Compare, RequestOp, TxnRequest } from '../../../protocol/etcd/index.ts'
import type { Operation } from '../../keys/transaction.ts'
import { changeIn } from '../producer/read-first.ts'
import { abortRequest, isAborted } from '../state/abort.ts'

export function withRequiredConditions(operation: Operation<unknown>): Operation<unknown> {
  const request = rewrite(operation.request)
  return request === operation.request ? operation : { ...operation, request, read: () => undefined }
}

/** Returns other errors as they are. */
export function explainFailedCondition(error: unknown): unknown {
  if (!isAborted(error, 'condition-failed')) return error
  const hint =
    'Use job.transact, which retries after a conflict. If the writes may be skipped, add .else() with a read.'
  const message = `the job was not completed, because the condition of its transaction failed. ${hint}`
  return new SkeinError({ ...failure('precondition-failed', message), hint })
}

const testsExistence = ({ operand }: Compare): boolean => operand?.type === 'version' && operand.revision === 0

/** An unchanged request keeps its identity, because the commit fills some in. */
function rewrite(request: RequestOp): RequestOp {
  if (request.type !== 'txn' || changeIn(request) !== undefined) return request
  const { txn } = request
  const success = txn.success.map(rewrite)
  const otherwise = txn.failure.length > 0 ? txn.failure.map(rewrite) : abortUnlessRepeated(txn)
  const isUnchanged =
    success.every((one, i) => one === txn.success[i]) && otherwise.every((one, i) => one === txn.failure[i])
  return isUnchanged ? request : { ...request, txn: { ...txn, success, failure: otherwise } }
}

function abortUnlessRepeated({ compare, success }: TxnRequest): readonly RequestOp[] {
  const required = compare.find((one) => !testsExistence(one))
  if (required === undefined || success.length === 0) return []
  const abort = abortRequest('condition-failed', required.key)
  const idempotent = compare.filter(testsExistence)
  return [
    idempotent.length === 0 ? abort : { type: 'txn', txn: { compare: idempotent, success: [abort], failure: [] } },
  ]
}
