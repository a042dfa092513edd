/**
 * Streams a point-in-time backup of a space from an engine snapshot. Each chunk is produced on demand. Source: etcd 3.4
 * `Maintenance.Snapshot`.
 */
import { EMPTY, err, ok, type Result, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import { isLiveVersion, revisionsOf } from '../../../storage/mvcc/index.ts'
import type { BackupPair, SpaceSettings, SpaceUserView } from '../../../protocol/wire/index.ts'
import {
  SPACE_USERS_RESPONSE,
  USERS_LEVEL,
  createBackupEncoder,
  encodeSpaceSettings,
} from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { readPosition, recordEnd, recordKey } from '../metadata-records.ts'
import type { ReplicaOptions, WholeState } from '../types.ts'
import { backupSections, laterPair } from './backup-compat.ts'

const BLOCK_BYTES = 64 * 1024
/** Maximum key-value pairs per backup block: many small pairs cost more CPU time than a few large ones. */
const BLOCK_PAIRS = 512

export interface Backup {
  /** Returns the backup's next chunk, which may be empty, or undefined after the last. */
  next(): { readonly bytes: Uint8Array; readonly isLast: boolean } | undefined
  /** Releases the engine snapshot. Must be called, even after the backup's last chunk. */
  close(): void
}

/**
 * Opens a backup stream of a space. Fails with `too-many-requests` if too many engine snapshots are open. With
 * `isLiveOnly` it has the current keys without history or indexes: it can be listed, but not restored as a space.
 */
export function openBackup(
  world: World,
  whole: WholeState,
  options: Pick<ReplicaOptions, 'group' | 'space' | 'self'> & { readonly isLiveOnly?: boolean },
  clusterId: bigint,
  { settings, users }: { readonly settings: SpaceSettings | undefined; readonly users: readonly SpaceUserView[] },
): Result<Backup> {
  const { group, space, self, isLiveOnly = false } = options
  const opened = whole.openSnapshot()
  if (!opened.ok) return err(opened.error)
  const snapshot = opened.value
  const { reader } = snapshot
  const encoder = createBackupEncoder(world)
  const sections = backupSections(space, isLiveOnly).map(({ start, end, isLater }) => ({
    isLater,
    cursor: reader.scan(start, end),
  }))
  const fromCatalogue: BackupPair[] = []
  if (users.length > 0)
    fromCatalogue.push({ key: recordKey(space, 'sharedUsers', EMPTY), value: SPACE_USERS_RESPONSE.encode({ users }) })
  if (settings !== undefined)
    fromCatalogue.push({ key: recordKey(space, 'settings', EMPTY), value: encodeSpaceSettings([settings]) })
  let sectionIndex = 0
  let hasHeader = false
  let isFinished = false

  const header = (): Uint8Array => {
    const position = readPosition(reader, space)
    return encoder.header({
      clusterId,
      memberId: self,
      group,
      space,
      index: snapshot.appliedIndex(group),
      term: position?.term ?? 0,
      level: neededLevel(reader, space),
      ...revisionsOf(reader, space),
    })
  }
  const nextPair = (): BackupPair | undefined => {
    for (; sectionIndex < sections.length; sectionIndex++) {
      const { cursor, isLater } = sections[sectionIndex] as (typeof sections)[number]
      // In key order, the catalogue's records come right before those wrapped by `laterKey`.
      if (isLater && fromCatalogue.length > 0) return fromCatalogue.shift()
      if (cursor.next()) return isLater ? laterPair(space, cursor) : { key: cursor.key, value: cursor.value }
    }
    return undefined
  }

  return ok({
    next() {
      if (isFinished) return undefined
      if (!hasHeader) {
        hasHeader = true
        return { bytes: header(), isLast: false }
      }
      const pairs: BackupPair[] = []
      let sizeBytes = 0
      let readPairs = 0
      for (; sizeBytes < BLOCK_BYTES && readPairs < BLOCK_PAIRS; readPairs++) {
        const pair = nextPair()
        if (pair === undefined) break
        sizeBytes += pair.key.length + pair.value.length
        if (!isLiveOnly || isLiveVersion(pair.key, pair.value)) pairs.push(pair)
      }
      if (readPairs > 0) return { bytes: pairs.length > 0 ? encoder.block(pairs) : EMPTY, isLast: false }
      isFinished = true
      return { bytes: encoder.end(), isLast: true }
    },
    close() {
      for (const { cursor } of sections) cursor.close()
      snapshot.close()
    },
  })
}

/**
 * The lowest feature level that can restore this backup. Not the cluster's level: released versions check it and would
 * reject backups of newer clusters.
 */
function neededLevel(reader: EngineReader, space: SpaceId): number {
  const users = reader.scan(recordKey(space, 'auth', EMPTY), recordEnd(space, 'authRole'), { keysOnly: true })
  const hasUsers = users.next()
  users.close()
  return hasUsers ? USERS_LEVEL : 0
}
