/** Tells whether a write would grow the stored keys and values. A full shard still accepts writes that do not. */
import type { Replica } from '../../../replication/replica/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { DO_REQUEST, KEY_VALUE, PUT_REQUEST, TXN_REQUEST } from '../../../protocol/etcd/index.ts'
import { isDoKind, SHARD_STEP } from '../../../protocol/wire/index.ts'
import type { Write } from '../requests.ts'

type Store = Pick<Replica['store'], 'valueAt' | 'revision'>

export function makesLarger(store: Store, { kind, bytes }: Pick<Write, 'kind' | 'bytes'>): boolean {
  if (kind === 'put') {
    const put = PUT_REQUEST.decode(bytes)
    return !put.ok || growthOf(store, [{ type: 'put', put: put.value }]) > 0
  }
  if (kind === 'crossShard') {
    const step = SHARD_STEP.decode(bytes)
    return !step.ok || ('request' in step.value && growthOf(store, step.value.request.success) > 0)
  }
  if (kind !== 'txn' && !isDoKind(kind)) return true
  const request = kind === 'txn' ? TXN_REQUEST.decode(bytes) : DO_REQUEST.decode(bytes)
  return !request.ok || growthOf(store, [{ type: 'txn', txn: request.value }]) > 0
}

/**
 * An upper bound on the bytes that these operations add to the store. Range deletes are not subtracted, as that would
 * require a scan.
 */
function growthOf(store: Store, operations: readonly RequestOp[]): number {
  return operations.reduce((sum, operation) => {
    if (operation.type === 'txn') {
      const { success, failure } = operation.txn
      return sum + Math.max(growthOf(store, success), growthOf(store, failure))
    }
    if (operation.type === 'put') {
      const { key, value, ignoreValue } = operation.put
      return ignoreValue ? sum : sum + key.length + value.length - sizeOf(store, key)
    }
    if (operation.type === 'enqueue') {
      const { jobs, records } = operation.enqueue
      return [...jobs, ...(records?.table ?? [])].reduce((total, part) => total + part.length + 1, sum)
    }
    const isOneKey = operation.type === 'deleteRange' && operation.deleteRange.rangeEnd.length === 0
    return isOneKey ? sum - sizeOf(store, operation.deleteRange.key) : sum
  }, 0)
}

function sizeOf(store: Store, key: Uint8Array): number {
  const stored = store.valueAt(key, store.revision)
  const decoded = stored && KEY_VALUE.decode(stored)
  return decoded?.ok === true ? key.length + decoded.value.value.length : 0
}
