/**
 * Partition keys of a sharded space. All keys with the same partition key stay in one shard, so a transaction can
 * update them atomically. A key's partition key is its prefix up to and including the first slash, ignoring a leading
 * slash. A key without a slash is its own partition: `a` is not in `a/`, because keys such as `a-b` sort between them.
 */
import type { Failure } from '../../platform/base/index.ts'
import { compareBytes, concatBytes, EMPTY, equalBytes, failure, text, utf8 } from '../../platform/base/index.ts'
import type { RequestOp, TxnRequest } from '../etcd/index.ts'

/** An etcd key range: an empty `rangeEnd` means a single key, and a zero byte all keys from `key` on. */
export type KeyInterval = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }

const SLASH = 0x2f

/** Returns a key's partition key, or the key itself if it has no such prefix. */
export function partitionKeyOf(key: Uint8Array): Uint8Array {
  const slash = key.indexOf(SLASH, 1)
  return slash < 0 ? key : key.subarray(0, slash + 1)
}

/** Whether a shard may start at this key, which must not be inside a partition. */
export const isValidSplitKey = (key: Uint8Array): boolean => key.length > 0 && partitionKeyOf(key).length === key.length

/** Whether the whole key range is inside the partition. */
function isInPartition(partitionKey: Uint8Array, key: Uint8Array, rangeEnd: Uint8Array): boolean {
  if (!equalBytes(partitionKeyOf(key), partitionKey)) return false
  if (rangeEnd.length === 0) return true
  return !(rangeEnd.length === 1 && rangeEnd[0] === 0) && compareBytes(rangeEnd, partitionEnd(partitionKey)) <= 0
}

/** The exclusive upper bound of a partition: a prefix with its final slash incremented, or a single key's successor. */
export function partitionEnd(partitionKey: Uint8Array): Uint8Array {
  const isPrefix = partitionKey.at(-1) === SLASH && partitionKey.length > 1
  if (!isPrefix) return concatBytes([partitionKey, Uint8Array.of(0)])
  // Copy explicitly: `slice` of a Buffer shares memory, so the increment would change the request's key.
  const end = new Uint8Array(partitionKey)
  end[end.length - 1] = SLASH + 1
  return end
}

/** Returns a failure if the request spans more than one partition key. */
export function rejectCrossPartition(keys: readonly KeyInterval[]): Failure | undefined {
  const [first] = keys
  if (first === undefined) return undefined
  const partitionKey = partitionKeyOf(first.key)
  const other = keys.find(({ key, rangeEnd }) => !isInPartition(partitionKey, key, rangeEnd))
  if (other === undefined) return undefined
  const isRange = equalBytes(partitionKeyOf(other.key), partitionKey)
  const which = isRange ? 'keys after it' : JSON.stringify(text(partitionKeyOf(other.key)))
  return failure(
    'folders-apart',
    `one request uses the partition key ${JSON.stringify(text(partitionKey))} and ${which}, but may use only one`,
  )
}

/** Returns the keys in all branches of a transaction, so that its validity does not depend on its outcome. */
export function keysOfTransaction({ compare, success, failure: otherwise }: TxnRequest): readonly KeyInterval[] {
  return [...compare, ...[...success, ...otherwise].flatMap(keysOfOperation)]
}

function keysOfOperation(op: RequestOp): readonly KeyInterval[] {
  switch (op.type) {
    case 'put':
      return [{ key: op.put.key, rangeEnd: EMPTY }]
    case 'range':
      return [op.range]
    case 'deleteRange':
      return [op.deleteRange]
    case 'txn':
      return keysOfTransaction(op.txn)
    case 'take':
      return [{ key: concatBytes([op.take.queue, utf8('/')]), rangeEnd: EMPTY }]
    case 'enqueue':
      return [{ key: concatBytes([op.enqueue.queue, utf8('/')]), rangeEnd: EMPTY }]
    case 'packed':
      return [{ key: concatBytes([op.packed.queue, utf8('/')]), rangeEnd: EMPTY }]
    case 'none':
      return []
    default:
      return op satisfies never
  }
}
