/**
 * Backups of sharded spaces. One file holds all shards in key order: separate files could miss keys that a concurrent
 * split moves. The first record holds the split keys. The first byte of each record's key is its type (`RECORD`).
 */
import type { Result } from '../../../platform/base/index.ts'
import { compareBytes, concatBytes, EMPTY, equalBytes, SkeinError, text, utf8 } from '../../../platform/base/index.ts'
import { codecs, type Client, type Entry, type SpaceInfo, type ShardedSpace } from '../../../client/index.ts'
import type { CallOptions, InstantSource, ShardedSnapshot } from '../../../client/index.ts'
import type {
  BackupHeader,
  BackupPair,
  HashFunctions,
  ShardBounds,
  SpaceSettings,
} from '../../../protocol/wire/index.ts'
import {
  createBackupEncoder,
  CREATE_SHARDED_REQUEST,
  decodeSpaceSettings,
  encodeSpaceSettings,
  SPACE_USERS_RESPONSE,
  MAX_INITIAL_SHARDS,
  partitionKeyOf,
  RESTORE_MARKER_KEY,
} from '../../../protocol/wire/index.ts'
import { restorePermissions, settingsOfInfo, usersToSave } from './available-space.ts'
import { followTenantDeletions, withTombstoneForMark } from './deleted-tenants.ts'
import { putMissing } from './missing-keys.ts'
import { restoreIndexes, saveIndexes } from './sharded-indexes.ts'

/** The space and group ids that mark a backup of a sharded space. No Raft group has both. */
const SPACE = 0xffff
const GROUP = 1
/** The feature level in the header, which came with sharded spaces. */
const LEVEL = 10

const MARKER = utf8(RESTORE_MARKER_KEY)
const RECORD = { parts: 0, key: 1, users: 2, settings: 3, tear: 4, gap: 5, indexes: 6 } as const

/** Keys are gathered into blocks of at least this size in the backup file, to amortise block headers. */
const BLOCK_BYTES = 262_144
/** Limits of one restore transaction. etcd's default limit is 128 operations. */
const MAX_PUTS = 100
const MAX_BYTES = 1_000_000
const MAX_CONCURRENT_TXNS = 32

export const isShardedBackup = ({ space, group }: { readonly space: number; readonly group: number }): boolean =>
  space === SPACE && group === GROUP

export function settingsInSharded({ key, value }: BackupPair): Result<readonly SpaceSettings[]> | undefined {
  return key[0] === RECORD.settings ? decodeSpaceSettings(value) : undefined
}

/** Why the backup may hold half of a transaction across shards, if one of these records says so. */
export function tearIn(header: BackupHeader, pairs: readonly BackupPair[]): string | undefined {
  const found = isShardedBackup(header) ? pairs.find(({ key }) => key[0] === RECORD.tear) : undefined
  return found && text(found.value)
}

/** A key range that a rescue backup lacks. Such a backup also has a tear. */
export function gapIn({ key, value }: BackupPair): ShardBounds | undefined {
  return key[0] === RECORD.gap ? { start: key.slice(1), end: value.slice() } : undefined
}

export type ShardedSpaceInfo = { readonly name: string; readonly shards: readonly SpaceInfo[] }

export function saveShardedSpace(
  checksums: HashFunctions,
  client: Client,
  name: string,
  shards: readonly SpaceInfo[],
  warn: (message: string) => void,
): AsyncGenerator<Uint8Array> {
  const open = async (): Promise<ShardedSnapshot<Uint8Array>> => bytesOf(client, name).snapshot()
  return save(checksums, client, { name, shards }, open, (cause) => warn(withoutSnapshot(name, cause)))
}

const withoutSnapshot = (name: string, { message }: SkeinError): string =>
  `the backup of ${name} is consistent only within each partition key, because it has no snapshot: ${message}`

/** The space's part in the instant of a cluster's backup. */
export function shardedCapture(
  checksums: HashFunctions,
  client: Client,
  space: ShardedSpaceInfo,
  warn: (message: string) => void,
): {
  prepare(options: CallOptions): Promise<readonly InstantSource[] | undefined>
  chunks(onLater: (cause: SkeinError) => void): AsyncIterable<Uint8Array>
  close(): Promise<void>
} {
  const pending = bytesOf(client, space.name).beginSnapshot()
  const open = async (onLater: (cause: SkeinError) => void): Promise<ShardedSnapshot<Uint8Array>> => {
    const snapshot = pending.open()
    try {
      // A busy shard may have compacted the instant while the other spaces were saved.
      for (const { shard } of space.shards) await snapshot.get(shard?.from ?? Uint8Array.of(0))
      return snapshot
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'compacted') throw error
      await pending.close()
      onLater(error)
      return bytesOf(client, space.name).snapshot()
    }
  }
  return {
    async prepare(options) {
      const shards = await pending.prepare(() => options)
      // A shard that was pinned in an earlier attempt may have lost its quorum since.
      await Promise.all((shards ?? []).map(async (shard) => shard.read(options)))
      return shards
    },
    chunks: (onLater) =>
      save(
        checksums,
        client,
        space,
        async () => open(onLater),
        (cause) => {
          warn(withoutSnapshot(space.name, cause))
          onLater(cause)
        },
      ),
    close: async () => pending.close(),
  }
}

function save(
  checksums: HashFunctions,
  client: Client,
  info: ShardedSpaceInfo,
  openSnapshot: () => Promise<ShardedSnapshot<Uint8Array>>,
  reportNoSnapshot: (cause: SkeinError) => void,
): AsyncGenerator<Uint8Array> {
  let tear: string | undefined
  const onNoSnapshot = (cause: SkeinError): void => {
    tear = cause.message
    reportNoSnapshot(cause)
  }
  const space = bytesOf(client, info.name)
  const pairs = withMarker(space, entriesOf(space, openSnapshot, onNoSnapshot))
  return encodeShardedSpace(checksums, client, info, {
    pairs,
    tear: () => tear,
    gaps: [],
    indexes: async () => saveIndexes(space),
  })
}

/** A scan without a snapshot could miss the marker of a restore that completes or begins meanwhile. */
async function* withMarker(
  space: ShardedSpace<Uint8Array>,
  entries: AsyncIterable<Entry<Uint8Array>>,
): AsyncGenerator<BackupPair> {
  const markerAtStart = await space.get(RESTORE_MARKER_KEY)
  const missedMarker = async (): Promise<readonly BackupPair[]> => {
    const marker = markerAtStart ?? (await space.get(RESTORE_MARKER_KEY))
    return marker === undefined ? [] : [{ key: MARKER, value: marker.bytes }]
  }
  let isPastMarker = false
  for await (const { keyBytes, bytes } of entries) {
    // A backup's keys must ascend.
    if (!isPastMarker && compareBytes(keyBytes, MARKER) >= 0) {
      isPastMarker = true
      if (!equalBytes(keyBytes, MARKER)) yield* await missedMarker()
    }
    yield { key: keyBytes, value: bytes }
  }
  if (!isPastMarker) yield* await missedMarker()
}

/** `pairs` and `gaps` ascend. `tear` is called after the last pair. */
type ShardedContent = {
  readonly pairs: AsyncIterable<BackupPair>
  readonly tear: () => string | undefined
  readonly gaps: readonly ShardBounds[]
  readonly indexes: () => Promise<Uint8Array | undefined>
}

export async function* encodeShardedSpace(
  checksums: HashFunctions,
  client: Client,
  { name, shards }: ShardedSpaceInfo,
  content: ShardedContent,
): AsyncGenerator<Uint8Array> {
  const encoder = createBackupEncoder(checksums)
  const record = (kind: number, key: Uint8Array, value: Uint8Array): BackupPair => ({
    key: concatBytes([Uint8Array.of(kind), key]),
    value,
  })
  const position = { index: 0, term: 0, revision: 0, compactedRevision: -1, level: LEVEL }
  yield encoder.header({ clusterId: shards[0]?.clusterId ?? 0n, memberId: 0n, group: GROUP, space: SPACE, ...position })
  const splitKeys = shards.flatMap(({ shard }) => shard?.from ?? [])
  const createRequest = CREATE_SHARDED_REQUEST.encode({ name, copies: shards[0]?.wanted ?? 0, cuts: splitKeys })
  yield encoder.block([record(RECORD.parts, EMPTY, createRequest)])
  let block: BackupPair[] = []
  let sizeBytes = 0
  const isBeingDeleted = followTenantDeletions()
  for await (const { key, value } of content.pairs) {
    if (isBeingDeleted({ key, value })) continue
    block.push(record(RECORD.key, key, value))
    sizeBytes += key.length + value.length
    if (sizeBytes < BLOCK_BYTES) continue
    yield encoder.block(block)
    block = []
    sizeBytes = 0
  }
  if (block.length > 0) yield encoder.block(block)
  const users = await usersToSave(client, name)
  if (users.length > 0) yield encoder.block([record(RECORD.users, EMPTY, SPACE_USERS_RESPONSE.encode({ users }))])
  yield encoder.block([record(RECORD.settings, EMPTY, encodeSpaceSettings(shards.map(settingsOfInfo)))])
  const tear = content.tear()
  if (tear !== undefined) yield encoder.block([record(RECORD.tear, EMPTY, utf8(tear))])
  for (const { start, end } of content.gaps) yield encoder.block([record(RECORD.gap, start, end)])
  const indexes = await content.indexes()
  if (indexes !== undefined) yield encoder.block([record(RECORD.indexes, EMPTY, indexes)])
  yield encoder.end()
}

/** Reads from a snapshot. If there is none, or a full shard compacts it, the rest is read one partition key at a time. */
async function* entriesOf(
  space: ShardedSpace<Uint8Array>,
  openSnapshot: () => Promise<ShardedSnapshot<Uint8Array>>,
  onNoSnapshot: (cause: SkeinError) => void,
): AsyncGenerator<Entry<Uint8Array>> {
  const options = { wholePartitions: true }
  let lastKey: Uint8Array | undefined
  let cause: SkeinError
  let snapshot: ShardedSnapshot<Uint8Array> | undefined
  try {
    snapshot = await openSnapshot()
    for await (const entry of snapshot.scan(options)) {
      yield entry
      lastKey = entry.keyBytes
    }
    return
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    const mayContinue = error.code === 'compacted' && error.details['isInsidePartition'] !== true
    if (snapshot !== undefined && !mayContinue) throw error
    cause = error
  } finally {
    await snapshot?.close()
  }
  const lastPartition = lastKey && partitionKeyOf(lastKey)
  for await (const entry of space.scan({ ...options, from: lastKey ?? EMPTY })) {
    // The last partition key is complete, and its newer keys would tear it.
    if (lastPartition === undefined || !equalBytes(partitionKeyOf(entry.keyBytes), lastPartition)) yield entry
  }
  onNoSnapshot(cause)
}

const bytesOf = (client: Client, name: string): ShardedSpace<Uint8Array> =>
  client.space(name, { kind: 'sharded' }).with({ codec: codecs.bytes })

export const isShardedKey = ({ key }: BackupPair): boolean => key[0] === RECORD.key

/** How a sharded space is created for its backup. */
export type SavedShards = { readonly replicas: number; readonly splits: readonly Uint8Array[] }

export function shardsIn({ key, value }: BackupPair): SavedShards | undefined {
  if (key[0] !== RECORD.parts) return undefined
  const createRequest = CREATE_SHARDED_REQUEST.decode(value)
  if (!createRequest.ok) throw new SkeinError(createRequest.error)
  return {
    replicas: createRequest.value.copies,
    splits: initialSplitKeys(createRequest.value.cuts).map((split) => split.slice()),
  }
}

/**
 * Restores the missing keys, the indexes and the permissions among these records. Returns saved users that this cluster lacks.
 * It skips a key that a unique index rejects, and adds the reason to `duplicates`.
 */
export async function restoreShardedPairs(
  client: Client,
  name: string,
  pairs: readonly BackupPair[],
  duplicates: string[],
): Promise<readonly string[]> {
  const space = bytesOf(client, name)
  const keys = pairs.filter(isShardedKey).map(({ key, value }) => withTombstoneForMark({ key: key.subarray(1), value }))
  const txns = groupIntoTxns(keys)
  const write = async (txn: readonly BackupPair[]): Promise<void> => {
    try {
      await putMissing(space, txn, async (operations) =>
        space
          .txn()
          .do(...operations)
          .commit(),
      )
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'unique-violation') throw error
      if (txn.length === 1) duplicates.push(error.message)
      else for (const pair of txn) await write([pair])
    }
  }
  const worker = async (): Promise<void> => {
    for (let txn = txns.shift(); txn !== undefined; txn = txns.shift()) await write(txn)
  }
  await Promise.all(Array.from({ length: MAX_CONCURRENT_TXNS }, worker))
  const indexes = pairs.find(({ key }) => key[0] === RECORD.indexes)
  if (indexes !== undefined) await restoreIndexes(client.space(name, { kind: 'sharded' }), indexes.value)
  const users = pairs.find(({ key }) => key[0] === RECORD.users)
  return users === undefined ? [] : restorePermissions(client, name, users.value)
}

/** Sorts a backup's split keys, and drops some evenly if they make more shards than a new space may start with. */
export function initialSplitKeys(splitKeys: readonly Uint8Array[]): readonly Uint8Array[] {
  const maxSplits = Math.min(splitKeys.length, MAX_INITIAL_SHARDS - 1)
  const shardAt = (index: number): number => Math.floor((index * maxSplits) / splitKeys.length)
  return splitKeys.toSorted(compareBytes).filter((_, index) => shardAt(index + 1) > shardAt(index))
}

/** Groups adjacent pairs with the same partition key into transactions of bounded size. */
function groupIntoTxns(pairs: readonly BackupPair[]): BackupPair[][] {
  const groups: BackupPair[][] = []
  let sizeBytes = 0
  for (const pair of pairs) {
    const last = groups.at(-1)
    const first = last?.[0]
    const isSame = first !== undefined && equalBytes(partitionKeyOf(first.key), partitionKeyOf(pair.key))
    sizeBytes += pair.key.length + pair.value.length
    if (last !== undefined && isSame && last.length < MAX_PUTS && sizeBytes < MAX_BYTES) last.push(pair)
    else {
      groups.push([pair])
      sizeBytes = pair.key.length + pair.value.length
    }
  }
  return groups
}

/** Groups shards by the name of their sharded space. */
export function shardedSpacesIn(spaces: readonly SpaceInfo[]): ReadonlyMap<string, readonly SpaceInfo[]> {
  const shardsBySpace = new Map<string, readonly SpaceInfo[]>()
  for (const space of spaces)
    if (space.shard !== undefined)
      shardsBySpace.set(space.shard.of, [...(shardsBySpace.get(space.shard.of) ?? []), space])
  return shardsBySpace
}

export const usersInSharded = ({ key, value }: BackupPair): Uint8Array | undefined =>
  key[0] === RECORD.users ? value : undefined
