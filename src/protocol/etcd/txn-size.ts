/** etcd's limit on a transaction's size, beyond which Skein's clients use a call of their own. */
import type { RequestOp, TxnRequest } from './etcd-types.ts'

/**
 * The default of etcd's `--max-txn-ops`. It limits the conditions, the success operations and the failure operations of
 * a transaction separately. A nested transaction may use only what its parent has left.
 */
export const MAX_TXN_OPS: number = 128

/** Maximum compares and operations in a transaction, including all nested ones. etcd has no such limit. */
export const MAX_TOTAL_TXN_OPS: number = 2048

/** Whether it exceeds these limits, and so needs the feature `largeTransactions`. */
export const isLargeTxn = (request: TxnRequest): boolean => countItems(request, MAX_TXN_OPS) > MAX_TOTAL_TXN_OPS

/** Infinite if a list is longer than `maxOps`. */
function countItems({ compare, success, failure }: TxnRequest, maxOps: number): number {
  const longest = Math.max(compare.length, success.length, failure.length)
  if (longest > maxOps) return Infinity
  return compare.length + countOps(success, maxOps - longest) + countOps(failure, maxOps - longest)
}

function countOps(ops: readonly RequestOp[], maxOps: number): number {
  let count = ops.length
  for (const op of ops) if (op.type === 'txn') count += countItems(op.txn, maxOps)
  return count
}
