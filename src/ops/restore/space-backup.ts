/** Reads the backup of one space, and collects what a restore needs before its first write. */
import { equalBytes, refuse, SkeinError, type Result } from '../../platform/base/index.ts'
import type { SpaceInfo } from '../../client/index.ts'
import { liveRecordOf } from '../../storage/mvcc/index.ts'
import type { ClusterSize, UserOrRole } from '../../replication/replica/index.ts'
import {
  catalogueRecordIn,
  settingsIn,
  settingsOf,
  sharedUsersIn,
  spaceNameOf,
  UNKNOWN_SIZE,
  userOrRoleOf,
  withSizeIn,
} from '../../replication/replica/index.ts'
import { isBackupOfDefault, readBackup, type BackupSummary } from '../../cluster/member/index.ts'
import type { BackupHeader, BackupPair, ShardBounds, SpaceSettings } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { SavedShards } from '../backup/formats/index.ts'
import {
  gapIn,
  isShardedKey,
  tearIn,
  shardsIn,
  isAvailableBackup,
  isShardedBackup,
  settingsInAvailable,
  settingsInSharded,
  usersInAvailable,
  usersInSharded,
  wasProtected,
} from '../backup/formats/index.ts'
import { hasMarkerAfter } from '../backup/index.ts'
import { createQueueCensus, type FoundQueue } from './queue-census.ts'
import { restrictedQueueOf, type RestrictedQueue } from './queues.ts'

/** The replication factor and leader zone of each space's shards, by space name. */
export type Catalogue = ReadonlyMap<string, readonly SpaceSettings[]>

export type SpaceBackup = {
  readonly path: string
  readonly summary: BackupSummary
  readonly kind: SpaceInfo['kind']
  readonly isOfDefault: boolean
  /** Whether the space was saved during an unfinished restore. */
  readonly isPartial: boolean
  /** Why a sharded space may have half of a transaction across shards. */
  readonly tear: string | undefined
  /** The key ranges of the shards that a rescue backup lacks. */
  readonly gaps: readonly ShardBounds[]
  /** The number of keys in the backup. 0 for an available space. */
  readonly keys: number
  /** Set for a sharded space. */
  readonly shards: SavedShards | undefined
  /** Collected only for a strong space. */
  readonly users: readonly UserOrRole[]
  /** The record with the permissions that users of `default` had on the space, if any. */
  readonly sharedUsers: Uint8Array | undefined
  /** Whether the users of `default` protected the space, so that it is open in a cluster without users. */
  readonly needsSharedUsers: boolean
  readonly queues: readonly RestrictedQueue[]
  /** All queues, with the work that is due now. */
  readonly backlog: readonly FoundQueue[]
  /**
   * The space's replication factor and leader zone. Undefined for the space `default`, and in backups from before
   * 0.5.0.
   */
  readonly settings: readonly SpaceSettings[] | undefined
  /** The settings of all other spaces, which only the backup of the space `default` contains. Otherwise empty. */
  readonly catalogue: Catalogue
  /** Meaningful only for the space `default`. */
  readonly size: ClusterSize
}

const SETTINGS_IN = { strong: settingsIn, available: settingsInAvailable, sharded: settingsInSharded } as const
const USERS_IN = { strong: sharedUsersIn, available: usersInAvailable, sharded: usersInSharded } as const

const kindOf = (header: BackupHeader): SpaceInfo['kind'] =>
  isShardedBackup(header) ? 'sharded' : isAvailableBackup(header) ? 'available' : 'strong'

/** Reads and verifies a space's whole backup file, and collects its kind, key count, users and settings. */
export async function describeBackup(world: World, path: string): Promise<SpaceBackup> {
  const users: UserOrRole[] = []
  const queues: RestrictedQueue[] = []
  const census = createQueueCensus(world.clock.wallMs())
  const gaps: ShardBounds[] = []
  const catalogue = new Map<string, SpaceSettings[]>()
  let settings: SpaceBackup['settings']
  let shards: SavedShards | undefined
  let sharedUsers: Uint8Array | undefined
  let keys = 0
  let isPartial = false
  let tear: string | undefined
  let size = UNKNOWN_SIZE
  const summary = await readPairs(world, path, (pairs, header) => {
    const kind = kindOf(header)
    isPartial = hasMarkerAfter(header, pairs, isPartial)
    tear ??= tearIn(header, pairs)
    for (const pair of pairs) {
      settings = unwrap(SETTINGS_IN[kind](pair)) ?? settings
      sharedUsers ??= USERS_IN[kind](pair)?.slice()
      if (kind === 'sharded') shards ??= shardsIn(pair)
      if (kind === 'sharded' && isShardedKey(pair)) keys++
      const gap = kind === 'sharded' ? gapIn(pair) : undefined
      if (gap !== undefined) gaps.push(gap)
      if (kind !== 'strong') continue
      const live = liveRecordOf(pair.key, pair.value)
      if (live?.type === 'pair') keys++
      if (live?.type === 'pair') census.add(live.pair.key, live.pair.value)
      const queue = live?.type === 'pair' ? restrictedQueueOf(live.pair) : undefined
      if (queue !== undefined) queues.push(queue)
      size = withSizeIn(size, pair)
      const user = userOrRoleOf(pair.key, pair.value)
      if (user !== undefined) users.push(user)
      const space = unwrap(catalogueRecordIn(pair))
      if (space !== undefined)
        catalogue.set(spaceNameOf(space), [...(catalogue.get(spaceNameOf(space)) ?? []), settingsOf(space)])
    }
  })
  return {
    path,
    summary,
    kind: kindOf(summary),
    isOfDefault: isBackupOfDefault(summary),
    isPartial,
    tear,
    gaps,
    keys,
    shards,
    users,
    sharedUsers,
    needsSharedUsers: sharedUsers !== undefined && wasProtected(sharedUsers),
    queues,
    backlog: census.finish(),
    settings,
    catalogue,
    size,
  }
}

function unwrap<T>(result: Result<T> | undefined): T | undefined {
  if (result?.ok === false) throw new SkeinError(result.error)
  return result?.value
}

/** Reports how far the current action has come, in any unit. */
export type OnProgress = (action: 'reading' | 'restoring', done: number, total: number) => void

/** Like `readPairs`, for a file that was described before, with progress reports. */
export function restorePairs(
  world: World,
  { path, summary }: SpaceBackup,
  onProgress: OnProgress | undefined,
  take: (pairs: readonly BackupPair[]) => Promise<void>,
): Promise<BackupSummary> {
  let done = 0
  return readPairs(world, path, async (pairs) => {
    await take(pairs)
    for (const { key, value } of pairs) done += key.length + value.length
    onProgress?.('restoring', done, summary.sizeBytes)
  })
}

/** Rejects unless a later read of the file has found what was described. */
export function rejectIfReplaced({ path, summary }: SpaceBackup, read: BackupSummary): void {
  if (!equalBytes(read.sha256, summary.sha256))
    refuse(
      'backup-damaged',
      `${path} was replaced during the restore`,
      'The space may have parts of both files. Restore it again under another name.',
    )
}

/**
 * Streams a backup file's records to `take` in batches. If `take` throws, the rest is read and discarded, then the
 * error rethrown.
 */
export async function readPairs(
  world: World,
  path: string,
  take: (pairs: readonly BackupPair[], header: BackupHeader) => Promise<void> | void,
): Promise<BackupSummary> {
  let problem: unknown
  let header: BackupHeader | undefined
  const read = await new Promise<Result<BackupSummary>>((done) =>
    readBackup(
      world,
      path,
      {
        onHeader: (found) => void (header = found),
        onPairs(pairs, room) {
          const known = header
          if (problem !== undefined || known === undefined) return room()
          Promise.resolve()
            .then(async () => take(pairs, known))
            .catch((error: unknown) => (problem = error))
            .finally(room)
        },
      },
      done,
    ),
  )
  if (!read.ok) throw new SkeinError(read.error)
  if (problem !== undefined) throw problem
  return read.value
}
