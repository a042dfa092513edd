/** `touch`: refreshes a key's TTL without rewriting its value. */
import { EMPTY, equalBytes } from '../../platform/base/index.ts'
import type { KeyValue, RequestOp } from '../../protocol/etcd/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, PUT_DEFAULTS, RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import type { Lease } from '../base/lease-types.ts'
import type { ForeignLeases } from '../leases/foreign-leases.ts'
import type { TtlLeases } from '../leases/ttl-leases.ts'
import type { CallOptions } from '../rpc/index.ts'
import type { KeyCalls, TouchOptions } from './key-types.ts'
import { merged } from './coalescing.ts'
import type { DeadlineHost } from './deadline.ts'
import { grantLimitsOf } from './grant-wait.ts'
import { expected, spaceOfTransactions, type Operation } from './transaction.ts'

/** The lease caches behind keys with a TTL. */
export type LeaseCaches = { readonly ttlLeases: TtlLeases; readonly foreignLeases: ForeignLeases }

/** Attaches the key to the current lease for this TTL, unless its lease lasts as long. False if the key is missing. */
export async function touch(
  client: KeyCalls,
  { ttlLeases, foreignLeases, host }: LeaseCaches & { readonly host: DeadlineHost | undefined },
  key: Uint8Array,
  ttlSeconds: number,
  options?: TouchOptions,
): Promise<boolean> {
  const { wait, limit } = grantLimitsOf(host, options)
  const known = options?.known
  const isKnown = ArrayBuffer.isView(known?.keyBytes) && equalBytes(known.keyBytes, key)
  const found = isKnown ? known : await find(client, key, options)
  if (found === undefined) return false
  const attach = async (lease: Lease): Promise<boolean> => {
    if (found.lease === lease.id || (await foreignLeases.coversTtl(found.lease, lease, ttlSeconds))) return true
    const put = { ...PUT_DEFAULTS, key, ignoreValue: true, lease: lease.id }
    const exists = { result: COMPARE_RESULT.greater, target: COMPARE_TARGET.version, key, rangeEnd: EMPTY }
    const operand = { type: 'version', revision: 0 } as const
    const request = { compare: [{ ...exists, operand }], success: [{ type: 'put', put }] as const, failure: [] }
    return (await client.txn(request, limit(options))).succeeded
  }
  return ttlLeases.withLease(ttlSeconds, attach, wait)
}

async function find(
  client: KeyCalls,
  key: Uint8Array,
  options: CallOptions | undefined,
): Promise<KeyValue | undefined> {
  if (options !== undefined) return (await client.range({ key, keysOnly: true }, options)).kvs[0]
  const request: RequestOp = { type: 'range', range: { ...RANGE_DEFAULTS, key, keysOnly: true } }
  const reading: Operation<KeyValue | undefined> = {
    space: spaceOfTransactions(client),
    request,
    read: (response) => expected(response, 'range').range.kvs[0],
  }
  return (await merged(client).read(reading)).result
}
