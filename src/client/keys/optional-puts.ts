/**
 * Puts that a transaction does without if the user's role denies them. An operation can so write a new key without breaking
 * a program whose role was cut to fit an earlier release. The mark is a symbol's property of the put's message, so it
 * survives nesting, coalescing and the write buffer of a transaction function.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { RequestOp, TxnRequest } from '../../protocol/etcd/index.ts'
import type { Operation, TxnCall } from './transaction.ts'

const IS_OPTIONAL: unique symbol = Symbol.for('skein.isOptional')

/** It has no response if it is left out, so it belongs in a branch whose results are not read. */
export function optionalPut(operation: Operation<unknown>): Operation<unknown> {
  const { request } = operation
  if (request.type === 'put') Object.assign(request.put, { [IS_OPTIONAL]: true })
  return operation
}

/** A denied transaction has had no effect, so it is safe to send again. */
export const withOptionalPuts =
  (send: TxnCall): TxnCall =>
  (request, options) =>
    send(request, options).catch((error: unknown) => {
      const isDenied = error instanceof SkeinError && error.code === 'permission-denied'
      if (!isDenied || !hasOptional(request)) throw error
      return send(withoutOptional(request), options)
    })

const isOptional = (operation: RequestOp): boolean => operation.type === 'put' && IS_OPTIONAL in operation.put

/** JavaScript callers of `txn(request)` may leave out a branch. */
const hasOptional = ({ success = [], failure = [] }: Partial<TxnRequest>): boolean =>
  [...success, ...failure].some((one) => (one.type === 'txn' ? hasOptional(one.txn) : isOptional(one)))

function withoutOptional(txn: TxnRequest): TxnRequest {
  const prune = (branch: readonly RequestOp[] = []): readonly RequestOp[] =>
    branch
      .filter((one) => !isOptional(one))
      .map((one) => (one.type === 'txn' ? { type: 'txn', txn: withoutOptional(one.txn) } : one))
  return { ...txn, success: prune(txn.success), failure: prune(txn.failure) }
}
