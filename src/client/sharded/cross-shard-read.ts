/**
 * Reads keys of several partition keys at one instant, without locks: it reads each partition key, and then has each
 * shard confirm that its keys are unchanged. They all had these values between the two rounds.
 */
import { latin1, SkeinError } from '../../platform/base/index.ts'
import { checkCrossPartitionKeys, partitionKeyOf } from '../../protocol/wire/index.ts'
import { SHARD_PATHS, SHARD_QUERY, VALIDATE_RESPONSE } from '../../protocol/wire/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import { expected } from '../keys/transaction.ts'
import type { CallOptions } from '../rpc/index.ts'
import { retryAcrossShards, unlessMoved, type ShardedCalls } from './cross-shard-calls.ts'

/** The distinct keys under one partition key. */
type Partition = readonly [Uint8Array, ...Uint8Array[]]
type PartitionRead = { readonly keys: Partition; readonly revision: number; readonly found: readonly KeyValue[] }

export async function readAcrossPartitions(
  context: ShardedCalls,
  keys: readonly Uint8Array[],
  options: CallOptions | undefined,
): Promise<readonly (KeyValue | undefined)[]> {
  const rejection = checkCrossPartitionKeys(keys)
  if (rejection !== undefined) throw new SkeinError(rejection)
  const partitions = partitionsOf(keys)
  const reads = await retryAcrossShards(context, 'read the keys', options, async (left) => {
    const first = await Promise.all(partitions.map(async (partition) => readPartition(context, partition, left())))
    if (first.length <= 1) return first
    const second = await Promise.all(first.map(async (read) => isUnchanged(context, read, left())))
    return second.every(Boolean) ? first : undefined
  })
  const byKey = new Map(reads.flatMap(({ found }) => found.map((kv) => [latin1(kv.key), kv] as const)))
  return keys.map((key) => byKey.get(latin1(key)))
}

function partitionsOf(keys: readonly Uint8Array[]): readonly Partition[] {
  const partitions = new Map<string, Partition>()
  for (const key of new Map(keys.map((one) => [latin1(one), one])).values()) {
    const partitionKey = latin1(partitionKeyOf(key))
    partitions.set(partitionKey, [key, ...(partitions.get(partitionKey) ?? [])])
  }
  return [...partitions.values()]
}

async function readPartition({ routing }: ShardedCalls, keys: Partition, options: CallOptions): Promise<PartitionRead> {
  const success = keys.map((key) => ({ type: 'range', range: { ...RANGE_DEFAULTS, key } }) as const)
  const { header, responses } = await routing.keys.txn({ compare: [], success, failure: [] }, options)
  const found = responses.flatMap((response) => expected(response, 'range').range.kvs)
  return { keys, revision: header?.revision ?? 0, found }
}

/** A second read would not do: a key that was created and deleted meanwhile would look unchanged. */
async function isUnchanged(
  context: ShardedCalls,
  { keys, revision }: PartitionRead,
  options: CallOptions,
): Promise<boolean> {
  const shard = await context.map.at(keys[0], options)
  const message = SHARD_QUERY.encode({ type: 'validate', keys, revision })
  const rpc = { path: SHARD_PATHS.query, message, writes: false, decode: VALIDATE_RESPONSE.decode }
  return (await unlessMoved(context, shard, context.routing.open(shard).calls.call(rpc, options))) === true
}
