/** Detects transactions that use batched queues or flow control, which need their own call and feature levels. */
import { JOB_LIST, PACKED_ACTION } from './batched-queue-ops.ts'
import type { RequestOp, TxnRequest } from './etcd-types.ts'

export function usesBatches({ compare, success, failure }: TxnRequest): boolean {
  return compare.some(({ batch }) => batch !== undefined) || success.some(isBatchOp) || failure.some(isBatchOp)
}

function isBatchOp(op: RequestOp): boolean {
  if (op.type === 'txn') return usesBatches(op.txn)
  return op.type === 'enqueue' || op.type === 'packed' || (op.type === 'take' && op.take.packs === true)
}

export function usesFlowControl({ success, failure }: TxnRequest): boolean {
  return success.some(isFlowOp) || failure.some(isFlowOp)
}

function isFlowOp(op: RequestOp): boolean {
  if (op.type === 'txn') return usesFlowControl(op.txn)
  if (op.type === 'take') return op.take.appliesDefaults === true
  return op.type === 'packed' && op.packed.action >= PACKED_ACTION.control
}

export function usesJobOrder({ success, failure }: TxnRequest): boolean {
  return success.some(isJobOrderOp) || failure.some(isJobOrderOp)
}

function isJobOrderOp(op: RequestOp): boolean {
  if (op.type === 'txn') return usesJobOrder(op.txn)
  return op.type === 'packed' && (op.packed.action >= PACKED_ACTION.index || op.packed.query !== undefined)
}

export function usesParkedClaims({ success, failure }: TxnRequest): boolean {
  return success.some(hasParkedClaims) || failure.some(hasParkedClaims)
}

function hasParkedClaims(op: RequestOp): boolean {
  return op.type === 'txn' ? usesParkedClaims(op.txn) : op.type === 'take' && op.take.parked !== undefined
}

export function usesJobPacking({ success, failure }: TxnRequest): boolean {
  return success.some(isPackingOp) || failure.some(isPackingOp)
}

function isPackingOp(op: RequestOp): boolean {
  if (op.type === 'txn') return usesJobPacking(op.txn)
  if (op.type === 'take') return op.take.autoPacks === true
  if (op.type === 'enqueue') return (op.enqueue.records ?? op.enqueue.timeMs) !== undefined
  if (op.type !== 'packed') return false
  const { action, query } = op.packed
  return action >= PACKED_ACTION.summary || (query?.list ?? 0) >= JOB_LIST.claims || (query?.counters?.length ?? 0) > 0
}

export function usesCounts({ compare, success, failure }: TxnRequest): boolean {
  return compare.some(({ count }) => count !== undefined) || success.some(hasCounts) || failure.some(hasCounts)
}

const hasCounts = (op: RequestOp): boolean => op.type === 'txn' && usesCounts(op.txn)
