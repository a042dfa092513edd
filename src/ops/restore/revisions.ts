/** Restores a strong space by sending it the raw records of a backup, which preserves revisions and history. */
import { compareBytes, SkeinError, spaceId } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { recordToRestore, withLastTimestamp } from '../../replication/replica/index.ts'
import {
  MAX_RESTORE_RECORDS,
  RESTORE_GAP_MESSAGE,
  type BackupPair,
  type RestoreProgress,
} from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { hasAuthEnabled, isAccessDenied, requiresAuth } from './users.ts'
import { rejectIfReplaced, restorePairs, type OnProgress, type SpaceBackup } from './space-backup.ts'

/** The size limit of one batch of backup records. A larger record is sent alone, and still fits in one message. */
const BATCH_BYTES = 256 * 1024

/**
 * Starts a restore, which makes the space reject clients, unless it already has data. Resolves with where to resume.
 */
export function beginRestore(space: Client, { summary }: SpaceBackup): Promise<RestoreProgress> {
  return space.maintenance.restore({ type: 'begin', backup: summary.sha256, revision: summary.revision })
}

/** How a space relates to a backup. */
export type RestoreProbe =
  /**
   * `unsupported`: the server is etcd. `none`: no restore is under way, and this backup has not been restored. `other`:
   * that of another backup is.
   */
  | { readonly type: 'unsupported' | 'none' | 'other' | 'begun' }
  | { readonly type: 'restored'; readonly progress: RestoreProgress }

/** Greater than the key of any record, whose first byte is its kind. */
export const BEYOND_ALL_RECORDS: Uint8Array = Uint8Array.of(0xff, 0xff)

/**
 * Asks a space about a backup without beginning a restore: it sends an entry that cannot take effect, since it claims
 * to follow a record that no backup has.
 */
export async function probeRestore(space: Client, { summary }: SpaceBackup): Promise<RestoreProbe> {
  const entry = { backup: summary.sha256, after: BEYOND_ALL_RECORDS, compactedRevision: undefined }
  try {
    return { type: 'restored', progress: await space.maintenance.restore({ type: 'finish', ...entry }) }
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    if (error.code === 'unimplemented') return { type: 'unsupported' }
    if (error.code === 'already-exists') return { type: 'other' }
    if (error.code !== 'invalid-request') throw error
    return { type: error.message.includes(RESTORE_GAP_MESSAGE) ? 'begun' : 'none' }
  }
}

type Completion = {
  readonly begun: RestoreProgress
  readonly bumpRevision: number
  readonly onProgress: OnProgress | undefined
}

/**
 * Sends the backup's records after the key `begun.last`, lets the space serve clients again, and resolves with its
 * revision.
 */
export async function completeRestore(
  world: World,
  space: Client,
  file: SpaceBackup,
  { begun, bumpRevision, onProgress }: Completion,
): Promise<number> {
  const { summary } = file
  const backup = summary.sha256
  let after = begun.last
  let records: BackupPair[] = []
  let sizeBytes = 0
  const flush = async (): Promise<void> => {
    const last = records.at(-1)
    if (last === undefined) return
    await space.maintenance.restore({ type: 'records', backup, after, records })
    after = last.key
    records = []
    sizeBytes = 0
  }
  const dated = withLastTimestamp(spaceId(summary.space), summary.revision)
  const read = await restorePairs(world, file, onProgress, async (pairs) => {
    for (const pair of pairs.flatMap(dated)) {
      const record = recordToRestore(spaceId(summary.space), pair, begun.cluster !== undefined)
      if (record === undefined || compareBytes(record.key, begun.last) <= 0) continue
      const recordBytes = record.key.length + record.value.length
      if (records.length === MAX_RESTORE_RECORDS || sizeBytes + recordBytes > BATCH_BYTES) await flush()
      records.push(record)
      sizeBytes += recordBytes
    }
  })
  rejectIfReplaced(file, read)
  await flush()

  const revision = summary.revision + bumpRevision
  const compacted = bumpRevision > 0 ? revision : summary.compactedRevision
  const compactedRevision = compacted < 0 ? undefined : compacted
  const wasOpen = !(await requiresAuth(space))
  try {
    return (await space.maintenance.restore({ type: 'finish', backup, after, compactedRevision })).revision
  } catch (error) {
    // Access denied here means success: only the restore's `finish` step enables authentication, so this was its retry
    // after a lost response.
    if (isAccessDenied(error) && wasOpen && hasAuthEnabled(file.users)) return revision
    throw error
  }
}
