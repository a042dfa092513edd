/**
 * Puts in transactions that set or keep a TTL. An operation is built synchronously, but a TTL needs a lease, so the put
 * carries its `ttlSeconds` until the transaction is committed.
 */
import { EMPTY } from '../../platform/base/index.ts'
import type { PutRequest, PutResponse, RequestOp, TxnRequest, TxnResponse } from '../../protocol/etcd/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET } from '../../protocol/etcd/index.ts'
import type { Lease } from '../base/lease-types.ts'
import type { TtlLeases } from '../leases/ttl-leases.ts'
import type { CallOptions } from '../rpc/index.ts'
import type { DeadlineHost } from './deadline.ts'
import { grantLimitsOf } from './grant-wait.ts'
import { expected } from './transaction.ts'

export type ExpiringPut = PutRequest & { readonly ttlSeconds?: number }

/** A transaction that keeps the lease of an existing key, and otherwise creates the key as `put` says. */
export function keepingTtl(put: ExpiringPut): TxnRequest {
  const { ttlSeconds: _, ...plain } = put
  const operand = { type: 'version', revision: 0 } as const
  return {
    compare: [
      { result: COMPARE_RESULT.greater, target: COMPARE_TARGET.version, key: put.key, rangeEnd: EMPTY, operand },
    ],
    success: [{ type: 'put', put: { ...plain, lease: 0n, ignoreLease: true } }],
    failure: [{ type: 'put', put }],
  }
}

/** The put's response in the response to a `keepingTtl` transaction. */
export function putResponseIn({ responses }: TxnResponse): PutResponse {
  return expected(responses[0], 'put').put
}

/** Calls `commit` with the transaction, in which each `ttlSeconds` is replaced by a lease. */
export function commitWithLeases<T>(
  leases: TtlLeases,
  host: DeadlineHost | undefined,
  request: TxnRequest,
  options: CallOptions | undefined,
  commit: (request: TxnRequest, options: CallOptions | undefined) => Promise<T>,
): Promise<T> {
  const ttls = new Set<number>()
  collectTtls(request, ttls)
  if (ttls.size === 0) return commit(request, options)
  const { wait, limit } = grantLimitsOf(host, options)
  return leases.withLeases([...ttls], async (byTtl) => commit(attachLeases(request, byTtl), limit(options)), wait)
}

/** JavaScript callers of `txn(request)` may leave out a branch. */
function collectTtls({ success = [], failure = [] }: Partial<TxnRequest>, ttls: Set<number>): void {
  for (const operation of [...success, ...failure]) {
    if (operation.type === 'txn') collectTtls(operation.txn, ttls)
    const ttlSeconds = operation.type === 'put' ? (operation.put as ExpiringPut).ttlSeconds : undefined
    if (ttlSeconds !== undefined) ttls.add(ttlSeconds)
  }
}

function attachLeases(request: TxnRequest, byTtl: ReadonlyMap<number, Lease>): TxnRequest {
  const attach = (operation: RequestOp): RequestOp => {
    if (operation.type === 'txn') return { type: 'txn', txn: attachLeases(operation.txn, byTtl) }
    if (operation.type !== 'put') return operation
    const { ttlSeconds, ...put }: ExpiringPut = operation.put
    const lease = ttlSeconds === undefined ? undefined : byTtl.get(ttlSeconds)
    return lease === undefined ? operation : { type: 'put', put: { ...put, lease: lease.id } }
  }
  const attachAll = (branch: readonly RequestOp[] = []): readonly RequestOp[] => branch.map(attach)
  return { ...request, success: attachAll(request.success), failure: attachAll(request.failure) }
}
