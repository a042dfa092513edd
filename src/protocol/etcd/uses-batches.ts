/** Detects transactions that use batched queues, which need their own call and feature level. */
import type { RequestOp, TxnRequest } from './etcd-types.ts'

export function usesBatches({ compare, success, failure }: TxnRequest): boolean {
  return compare.some(({ batch }) => batch !== undefined) || success.some(isBatchOp) || failure.some(isBatchOp)
}

function isBatchOp(op: RequestOp): boolean {
  if (op.type === 'txn') return usesBatches(op.txn)
  return op.type === 'enqueue' || op.type === 'packed' || (op.type === 'take' && op.take.packs === true)
}
