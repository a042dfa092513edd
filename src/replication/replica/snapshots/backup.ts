/**
 * Makes a backup of a space, in parts. It reads from a snapshot of the engine, so the backup holds the state of one
 * moment, whatever is written meanwhile. Each part is made when the reader asks for it. Source: etcd 3.4
 * `Maintenance.Snapshot`.
 */
import type { Result, SpaceId } from '../../../platform/base/index.ts'
import { EMPTY, err, LEVELS, ok } from '../../../platform/base/index.ts'
import type { Engine, EngineReader } from '../../../storage/engine/index.ts'
import { revisionsOf } from '../../../storage/mvcc/index.ts'
import type { BackupPair, SpaceSettings } from '../../../protocol/wire/index.ts'
import { createBackupEncoder, encodeSpaceSettings } from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { readPosition, recordEnd, recordKey } from '../records.ts'
import type { ReplicaOptions } from '../types.ts'
import { backupSections, laterKey } from './later-records.ts'

const BLOCK_BYTES = 64 * 1024
/** The most pairs in a block, because many small pairs take longer than a few large ones. */
const BLOCK_PAIRS = 512

export interface Backup {
  /** Returns the next part, or undefined after the last one. */
  next(): { readonly bytes: Uint8Array; readonly isLast: boolean } | undefined
  /** Releases the snapshot. This must be called, even after the last part. */
  close(): void
}

/** The failure is `too-many-requests` if too many snapshots are open. */
export function openBackup(
  world: World,
  engine: Engine,
  options: Pick<ReplicaOptions, 'group' | 'space' | 'self'>,
  clusterId: bigint,
  settings?: SpaceSettings,
): Result<Backup> {
  const { group, space, self } = options
  const opened = engine.openSnapshot()
  if (!opened.ok) return err(opened.error)
  const snapshot = opened.value
  const { reader } = snapshot
  const encoder = createBackupEncoder(world)
  const sections = backupSections(space).map(({ start, end, isLater }) => ({
    isLater,
    cursor: reader.scan(start, end),
  }))
  let settingsRecord = settings && { key: recordKey(space, 'settings', EMPTY), value: encodeSpaceSettings([settings]) }
  let at = 0
  let began = false
  let ended = false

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
    for (; at < sections.length; at++) {
      const { cursor, isLater } = sections[at] as (typeof sections)[number]
      // Its key sorts right before the later records.
      if (isLater && settingsRecord !== undefined) {
        const record = settingsRecord
        settingsRecord = undefined
        return record
      }
      if (cursor.next()) return { key: isLater ? laterKey(space, cursor.key) : cursor.key, value: cursor.value }
    }
    return undefined
  }

  return ok({
    next() {
      if (ended) return undefined
      if (!began) {
        began = true
        return { bytes: header(), isLast: false }
      }
      const pairs: BackupPair[] = []
      let sizeBytes = 0
      while (sizeBytes < BLOCK_BYTES && pairs.length < BLOCK_PAIRS) {
        const pair = nextPair()
        if (pair === undefined) break
        pairs.push(pair)
        sizeBytes += pair.key.length + pair.value.length
      }
      if (pairs.length > 0) return { bytes: encoder.block(pairs), isLast: false }
      ended = true
      return { bytes: encoder.end(), isLast: true }
    },
    close() {
      for (const { cursor } of sections) cursor.close()
      snapshot.close()
    },
  })
}

/**
 * The level that a version must know to restore everything in the backup. That of the cluster would be too high:
 * programs of released versions check it, and could no longer take a backup of a newer cluster.
 */
function neededLevel(reader: EngineReader, space: SpaceId): number {
  const users = reader.scan(recordKey(space, 'auth', EMPTY), recordEnd(space, 'authRole'), { keysOnly: true })
  const hasUsers = users.next()
  users.close()
  return hasUsers ? LEVELS.auth : 0
}
