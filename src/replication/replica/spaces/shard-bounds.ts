/**
 * A shard's key range, and the checks that reject requests outside it. The range comes from the shard's own log and is
 * authoritative, because clients and other servers may have a stale catalogue.
 */
import { EMPTY, failure, invariant, text, type Failure, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { ReadRequest } from '../../../storage/mvcc/index.ts'
import type { Command, KeyInterval, ShardBounds, ShardSplits } from '../../../protocol/wire/index.ts'
import {
  covers,
  decodeShardBounds,
  encodeShardBounds,
  isLeaderCommand,
  keysOfTransaction,
  rejectCrossPartition,
  intersectBounds,
} from '../../../protocol/wire/index.ts'
import { operationOf, type Operation } from '../apply/operations.ts'
import { recordKey } from '../metadata-records.ts'

/** A shard's current key range and its split history. */
export type ShardKeys = { readonly bounds: ShardBounds; readonly splits: ShardSplits }

/** Loads a shard's key range from the engine; undefined if the Raft group is not a shard. */
export function loadBounds(engine: EngineReader, space: SpaceId): ShardBounds | undefined {
  const stored = engine.get(recordKey(space, 'bounds', EMPTY))
  if (stored === undefined) return undefined
  const bounds = decodeShardBounds(stored)
  invariant(bounds.ok, 'bounds-record', () => (bounds.ok ? '' : bounds.error.message))
  return bounds.value
}

export function writeBounds(writer: EngineWriter, space: SpaceId, bounds: ShardBounds): void {
  writer.put(recordKey(space, 'bounds', EMPTY), encodeShardBounds(bounds))
}

/** The error if this shard cannot accept the write, otherwise undefined. */
export function checkWriteInShard(shard: ShardKeys, operation: Operation): Failure | undefined {
  const { type } = operation
  if (type === 'index') {
    // A child builds what it has inherited while it is still receiving keys.
    return isLeaderCommand(operation.request) ? undefined : checkShardOpen(shard.splits)
  }
  if (type === 'crossShard')
    return checkOwnsKeys(shard, 'request' in operation.request ? keysOfTransaction(operation.request.request) : [])
  const rejection = CLIENT_OPERATIONS.has(type) ? checkShardOpen(shard.splits) : undefined
  if (rejection !== undefined) return rejection
  if (type === 'put') return checkKeysInShard(shard, [{ key: operation.request.key, rangeEnd: EMPTY }])
  if (type === 'deleteRange') return checkKeysInShard(shard, [operation.request])
  // Besides puts and deletes, only transactions name keys that could lie outside the shard.
  return type === 'txn' || type === 'do' ? checkKeysInShard(shard, keysOfTransaction(operation.request)) : undefined
}

/** Whether this shard would reject a write not yet proposed, as far as this server knows. */
export function isMisplacedWrite(
  { bounds, splits }: { readonly bounds: ShardBounds | undefined; readonly splits: ShardSplits },
  { kind, bytes }: Pick<Command, 'kind'> & { readonly bytes: Uint8Array },
): boolean {
  if (bounds === undefined) return false
  const operation = operationOf({ kind, body: bytes })
  return operation.ok && checkWriteInShard({ bounds, splits }, operation.value) !== undefined
}

/** Client operations, which a new child shard rejects until it has received all its keys from its parent. */
const CLIENT_OPERATIONS: ReadonlySet<Operation['type']> = new Set([
  'put',
  'deleteRange',
  'txn',
  'do',
  'compact',
  'leaseGrant',
])

/** The error if this is a child shard that is still receiving its keys, otherwise undefined. */
export function checkShardOpen(splits: ShardSplits | undefined): Failure | undefined {
  if (splits?.receiving === undefined) return undefined
  return failure('transfer-in-progress', 'this shard is being created, and is receiving its keys from its parent')
}

/** The error if this shard cannot serve the read. A range may span partition keys; a transaction may not. */
export function checkReadInShard(shard: ShardKeys, request: ReadRequest): Failure | undefined {
  const rejection = checkShardOpen(shard.splits)
  if (rejection !== undefined) return rejection
  if ('compare' in request) return checkKeysInShard(shard, keysOfTransaction(request))
  // Index entries have no history, and those of moved keys are trimmed at once.
  const bounds =
    'nowMs' in request || 'indexCall' in request || request.revision <= 0
      ? shard.bounds
      : boundsAt(shard, request.revision)
  return covers(bounds, request.key, request.rangeEnd) ? undefined : shardMovedError(shard, request)
}

/** The keys that the shard owned at a revision. A child has no history, so snapshots keep reading from its parent. */
function boundsAt({ bounds, splits }: ShardKeys, revision: number): ShardBounds {
  const nextHandoff = splits.handoffs.find((handoff) => handoff.revision >= revision)
  return nextHandoff === undefined ? bounds : { start: bounds.start, end: nextHandoff.end }
}

/** The error unless this is an open shard that owns all these keys, whatever their partition keys. */
export function checkOwnsKeys(
  { bounds, splits }: { readonly bounds: ShardBounds | undefined; readonly splits: ShardSplits },
  keys: readonly KeyInterval[],
): Failure | undefined {
  if (bounds === undefined) return failure('transfer-in-progress', 'this shard is being created')
  const foreign = keys.find(({ key, rangeEnd }) => !covers(bounds, key, rangeEnd))
  return checkShardOpen(splits) ?? (foreign && shardMovedError({ bounds, splits }, foreign))
}

function checkKeysInShard(shard: ShardKeys, keys: readonly KeyInterval[]): Failure | undefined {
  const [first] = keys
  if (first === undefined) return undefined
  return (
    rejectCrossPartition(keys) ?? (covers(shard.bounds, first.key, EMPTY) ? undefined : shardMovedError(shard, first))
  )
}

/** Builds a `part-moved` error. Its details name the child shard that took the keys, if any. */
function shardMovedError({ splits }: ShardKeys, keys: KeyInterval): Failure {
  const message = `the requested shard does not have the key ${JSON.stringify(text(keys.key))}`
  const handoff = splits.handoffs.find((handoff) => intersectBounds(handoff, keys) !== undefined)
  return failure('part-moved', message, handoff && { child: handoff.child, revision: handoff.revision })
}
