/**
 * Estimates a write's size for the storage quota. As in etcd: keys and values plus a per-pair overhead, and the
 * costlier branch of a transaction. Unlike in etcd, nested transactions and index entries count.
 * Source: etcd 3.4 `etcdserver/quota.go`.
 */
import type { Requests } from '../../cluster/member/index.ts'
import type { EnqueueRequest, PutRequest, RequestOp, TxnRequest } from '../../protocol/etcd/index.ts'

type Space = Pick<Requests, 'sizeOfEntries'>

const PAIR_OVERHEAD_BYTES = 256
const PACKED_OVERHEAD_BYTES = 4
/** Bytes that one lease counts against the storage quota. */
export const LEASE_BYTES = 64

export function costsNothing(): number {
  return 0
}

export function costOfPut({ key, value }: PutRequest, space: Space): number {
  return PAIR_OVERHEAD_BYTES + key.length + value.length + space.sizeOfEntries(key, value)
}

export function costOfTxn({ success, failure }: TxnRequest, space: Space): number {
  return Math.max(costOfOps(success, space), costOfOps(failure, space))
}

function costOfOps(ops: readonly RequestOp[], space: Space): number {
  let bytes = 0
  for (const op of ops) {
    if (op.type === 'put') bytes += costOfPut(op.put, space)
    else if (op.type === 'txn') bytes += costOfTxn(op.txn, space)
    else if (op.type === 'enqueue') bytes += costOfSegment(op.enqueue)
  }
  return bytes
}

function costOfSegment({ jobs, records }: EnqueueRequest): number {
  const parts = [...jobs, ...(records?.table ?? [])]
  return parts.reduce((sum, part) => sum + PACKED_OVERHEAD_BYTES + part.length, PAIR_OVERHEAD_BYTES)
}
