/**
 * The log entries that restore a backup into a strong space with its revisions, and the record of their progress. They
 * are written to logs, snapshots and backups, so a change of their formats needs a new version number.
 */
import type { Result } from '../../platform/base/index.ts'
import type { BackupPair } from './backup-file.ts'
import { bytes, count, flag, format, list, oneOf, optional, ownBytes, record, text, u8, word } from './codec.ts'

/** The RPC that applies one `RestoreEntry` and returns the resulting `RestoreProgress`. */
export const RESTORE_PATH = '/skein.v1.Server/Restore'

/** Maximum backup records per restore log entry, which bounds the time that one entry takes to apply. */
export const MAX_RESTORE_RECORDS = 1_000

/**
 * A log entry of a restore. `backup` is the file's SHA-256. Record keys lack their space's prefix, and ascend as in the
 * file. `after` is the key of the last record before this entry, which makes entries idempotent and reveals a gap.
 */
export type RestoreEntry =
  /** Reserves a new space for a restore, as one of its first log entries. Clients cannot send it. */
  | { readonly type: 'reserve' }
  /** Starts the restore, or asks where to resume it. */
  | { readonly type: 'begin'; readonly backup: Uint8Array; readonly revision: number }
  /** Like `begin`, for the space `default` of an empty cluster. It is the first step of a restore of the whole cluster. */
  | ({ readonly type: 'beginCluster'; readonly backup: Uint8Array; readonly revision: number } & ClusterRestorePlan)
  /** Records the end of a step of the cluster's restore. Steps count from 0. */
  | { readonly type: 'step'; readonly backup: Uint8Array; readonly step: number; readonly isFailed: boolean }
  /** Records all remaining steps of the cluster's restore as failed. */
  | { readonly type: 'abandon' }
  /** Before a restore by value: a space that serves clients continues from `revision`, unless it has reached it. */
  | { readonly type: 'skip'; readonly revision: number }
  | {
      readonly type: 'records'
      readonly backup: Uint8Array
      readonly after: Uint8Array
      readonly records: readonly BackupPair[]
    }
  /**
   * Completes the restore and admits clients. A `compactedRevision` above the backup's revision bumps the space's
   * revision.
   */
  | {
      readonly type: 'finish'
      readonly backup: Uint8Array
      readonly after: Uint8Array
      readonly compactedRevision: number | undefined
    }

type ClusterRestorePlan = {
  /** The name of the backup's snapshot. Empty for a backup in plain files. */
  readonly snapshot: string
  readonly steps: number
  readonly bumpRevision: number
}

/** The progress of a restore of the whole cluster, which is unfinished while `done < steps`. */
export type ClusterRestore = ClusterRestorePlan & { readonly done: number; readonly failed: readonly number[] }

export type RestoreProgress = {
  /**
   * The restore's phase. `in-use`: the space already has revisions of its own, so a backup's cannot be restored into
   * it.
   */
  readonly phase: 'restoring' | 'restored' | 'in-use'
  /** The key of the last backup record restored so far, after which an interrupted restore resumes. */
  readonly last: Uint8Array
  readonly revision: number
  readonly cluster: ClusterRestore | undefined
}

export type RestoreRecord = {
  readonly phase: 'reserved' | 'restoring' | 'restored'
  readonly backup: Uint8Array
  /** The backup's revision; once the restore is complete, the revision at which the space began serving clients. */
  readonly revision: number
  readonly last: Uint8Array
  readonly keys: number
  readonly leases: number
  /** The backup's authentication state, which takes effect when the restore completes. */
  readonly hasAuth: boolean
  readonly authRevision: number
  /** Set only in the home group. */
  readonly cluster: ClusterRestore | undefined
}

/** The catalogue's settings for a space, or for the shard that begins at `start`. An empty zone means none. */
export type SpaceSettings = { readonly start: Uint8Array; readonly copies: number; readonly leadZone: string }

const VERSION = 1
const RECORDS = list(record<BackupPair>({ key: bytes, value: bytes }), 1, MAX_RESTORE_RECORDS)
const PLAN = { snapshot: text(64), steps: count, bumpRevision: count } as const
const CLUSTER = optional(record<ClusterRestore>({ ...PLAN, done: count, failed: list(count) }))

const ENTRY = format(
  'a restore entry',
  VERSION,
  oneOf<RestoreEntry>('restore entry', {
    reserve: [0, {}],
    begin: [1, { backup: ownBytes, revision: count }],
    records: [2, { backup: bytes, after: bytes, records: RECORDS }],
    finish: [3, { backup: bytes, after: bytes, compactedRevision: optional(count) }],
    beginCluster: [4, { backup: ownBytes, revision: count, ...PLAN }],
    step: [5, { backup: bytes, step: count, isFailed: flag }],
    abandon: [6, {}],
    skip: [7, { revision: count }],
  }),
)
const PROGRESS = format(
  'the progress of a restore',
  VERSION,
  record<RestoreProgress>({
    phase: word('restore phase', ['restoring', 'restored', 'in-use']),
    last: ownBytes,
    revision: count,
    cluster: CLUSTER,
  }),
)
const RECORD = format(
  'the record of a restore',
  VERSION,
  record<RestoreRecord>({
    phase: word('restore phase', ['reserved', 'restoring', 'restored']),
    backup: ownBytes,
    revision: count,
    last: ownBytes,
    keys: count,
    leases: count,
    hasAuth: flag,
    authRevision: count,
    cluster: CLUSTER,
  }),
)
const SETTINGS = format(
  'the settings of a space',
  VERSION,
  list(record<SpaceSettings>({ start: ownBytes, copies: u8, leadZone: text() })),
)

export const encodeRestoreEntry = (entry: RestoreEntry): Uint8Array => ENTRY.encode(entry)
/** Decodes a restore log entry. Its backup records are views of `encoded`. */
export const decodeRestoreEntry = (encoded: Uint8Array): Result<RestoreEntry> => ENTRY.decode(encoded)
export const encodeRestoreProgress = (progress: RestoreProgress): Uint8Array => PROGRESS.encode(progress)
export const decodeRestoreProgress = (encoded: Uint8Array): Result<RestoreProgress> => PROGRESS.decode(encoded)
export const encodeRestoreRecord = (restore: RestoreRecord): Uint8Array => RECORD.encode(restore)
export const decodeRestoreRecord = (encoded: Uint8Array): Result<RestoreRecord> => RECORD.decode(encoded)
export const encodeSpaceSettings = (settings: readonly SpaceSettings[]): Uint8Array => SETTINGS.encode(settings)
export const decodeSpaceSettings = (encoded: Uint8Array): Result<readonly SpaceSettings[]> => SETTINGS.decode(encoded)

/**
 * Why a space rejects an entry that skips records. Only this message tells a restore that has begun from none, and
 * released servers and commands rely on it, so it must never change.
 */
export const RESTORE_GAP_MESSAGE: string = 'the space lacks earlier records of the backup'

/** The key that a space holds during a restore by value. It has a slash because sharded spaces require a partition key. */
export const RESTORE_MARKER_KEY: string = 'skein/restoring'

/** A backup has only hashes of passwords, so a restore that enables authentication needs a user of its own. */
export const RESTORE_USER: string = 'skein-restore'
