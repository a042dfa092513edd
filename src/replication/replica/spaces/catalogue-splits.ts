/** The catalogue's side of a shard split: validates it and maintains the child shard's record. */
import type { Failure, GroupId, Result } from '../../../platform/base/index.ts'
import { compareBytes, EMPTY, err, failure, groupId, ok, text } from '../../../platform/base/index.ts'
import type { EngineWriter } from '../../../storage/engine/index.ts'
import type { SpaceChange, SpaceRecord } from '../../../protocol/wire/index.ts'
import { covers, partitionKeyOf, isValidSplitKey, shardNameOf } from '../../../protocol/wire/index.ts'
import { keysOfShard, splittingShards, checkShardLimit, checkSpaceNumber, spaceNameOf } from './space-records.ts'

/** Maximum concurrent splits; more would slow each other and client writes. */
export const MAX_CONCURRENT_SPLITS = 8

type SplitChange = Extract<SpaceChange, { type: 'cut' }>
type Settle = Extract<SpaceChange, { type: 'settle' }>

/** The catalogue's records, with mutators that also update the engine. */
type Records = {
  readonly spaces: readonly SpaceRecord[]
  /** The highest number ever assigned to a space or shard. */
  readonly last: number
  /** The cluster feature level at this entry. */
  readonly level: number | undefined
  readonly add: (record: SpaceRecord, writer: EngineWriter) => Uint8Array
  readonly replace: (before: SpaceRecord, record: SpaceRecord, writer: EngineWriter) => Uint8Array
  readonly remove: (record: SpaceRecord, writer: EngineWriter) => void
}

/** Creates a child shard's record, or records the outcome of its split. */
export function applySplitChange(
  records: Records,
  change: SplitChange | Settle,
  writer: EngineWriter,
): Result<Uint8Array> {
  const { spaces, last } = records
  const record = spaces.find(({ number }) => number === change.number)
  if (change.type === 'settle') return ok(settle(records, record, change.isOpen, writer))
  if (record === undefined) return err(failure('space-unknown', `there is no shard with the number ${change.number}`))
  const rejection = checkSplit(records, record, change)
  if (rejection !== undefined) return err(rejection)
  // Bump the parent shard's record version, so that a duplicate split request is rejected.
  records.replace(record, { ...record, version: record.version + 1 }, writer)
  return ok(records.add(childRecordOf(spaces, record, change, groupId(last + 1)), writer))
}

/**
 * Records in the catalogue whether a shard split completed or was aborted. Idempotent, because it is retried if its
 * response is lost.
 */
function settle(records: Records, child: SpaceRecord | undefined, isOpen: boolean, writer: EngineWriter): Uint8Array {
  const { part } = child ?? {}
  if (child === undefined || part?.cutFrom === undefined || part.cutFrom.isOpen) return EMPTY
  if (isOpen)
    return records.replace(child, { ...child, part: { ...part, cutFrom: { ...part.cutFrom, isOpen } } }, writer)
  records.remove(child, writer)
  return EMPTY
}

function checkSplit(
  { spaces, last, level }: Records,
  parent: SpaceRecord,
  { at, copies, version }: SplitChange,
): Failure | undefined {
  const { name, part } = parent
  if (part === undefined) return failure('space-kind', `the space ${name} is not sharded, so it cannot be split`)
  if (version !== parent.version)
    return failure('config-change-refused', `cannot split the shard ${name}: it has changed meanwhile`)
  const splitting = splittingShards(spaces)
  if (splitting.has(parent.number))
    return failure('config-change-refused', `the shard ${name} is already being split: skein space list shows it`)
  if (splitting.size >= 2 * MAX_CONCURRENT_SPLITS)
    return failure(
      'config-change-refused',
      `${MAX_CONCURRENT_SPLITS} shards are being split, which is the limit: split this one later`,
    )
  const moving = parent.copies.find(({ state }) => state !== 'stays')
  // The child shard copies its keys from co-located parent replicas, so those must not be moving.
  if (moving !== undefined || !isOnSameServers(parent, copies))
    return failure('config-change-refused', `replicas of the shard ${name} are moving: split it afterwards`)
  return (
    checkSplitKey(at, keysOfShard(spaces, part), name) ??
    checkShardLimit(spaces, 1, level) ??
    checkSpaceNumber(last + 1)
  )
}

function checkSplitKey(splitKey: Uint8Array, keys: ReturnType<typeof keysOfShard>, name: string): Failure | undefined {
  const quotedKey = JSON.stringify(text(splitKey))
  if (!isValidSplitKey(splitKey)) {
    const partitionKey = JSON.stringify(text(partitionKeyOf(splitKey)))
    return failure(
      'invalid-request',
      `${quotedKey} is inside the partition key ${partitionKey}, which must stay in one shard`,
    )
  }
  if (compareBytes(splitKey, keys.start) === 0)
    return failure('invalid-request', `a shard begins at ${quotedKey} already`)
  return covers(keys, splitKey, EMPTY)
    ? undefined
    : failure('part-moved', `cannot split the shard ${name} at ${quotedKey}: that key is outside its range`)
}

function isOnSameServers({ copies }: SpaceRecord, others: SpaceRecord['copies']): boolean {
  return (
    copies.length === others.length && copies.every(({ server }) => others.some((other) => other.server === server))
  )
}

/** Builds the child shard's record, covering the parent's keys from `at` on. */
function childRecordOf(
  spaces: readonly SpaceRecord[],
  parent: SpaceRecord,
  { at, wanted, copies }: SplitChange,
  number: GroupId,
): SpaceRecord {
  const { first, ...keys } = parent.part as NonNullable<SpaceRecord['part']>
  const { end } = keysOfShard(spaces, { first, ...keys })
  return {
    number,
    name: shardNameOf(spaceNameOf(parent), number),
    part: { first, start: at, end, cutFrom: { parent: parent.number, isOpen: false } },
    wanted,
    version: 1,
    copies,
    founders: copies.map(({ id }) => id),
    ...(parent.leadZone !== undefined && { leadZone: parent.leadZone }),
  }
}
