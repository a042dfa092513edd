/**
 * Converts a backup's records, in key order, into the initial state of a new cluster. Keys, history, leases, users and
 * roles are kept; members are replaced; deduplication windows, sessions and alarms are dropped.
 */
import type { MemberId, SpaceId, Term } from '../../../platform/base/index.ts'
import { compareBytes, equalBytes, MAX_SUPPORTED_LEVEL } from '../../../platform/base/index.ts'
import { recompacted, replicaPrefix, spaceInterval } from '../../../storage/mvcc/index.ts'
import type { Config } from '../../../raft/index.ts'
import type { BackupPair } from '../../../protocol/wire/index.ts'
import { firstFollow } from '../etcd-mirror.ts'
import { firstMembers } from '../members/members.ts'
import { encodePosition, isAuthRecord, levelInPosition, positionKey } from '../metadata-records.ts'
import { laterRecord } from './backup-compat.ts'
import { withLastTimestamp } from './undated-revisions.ts'

export type RestoreTarget = {
  readonly space: SpaceId
  /** The backup's revision. */
  readonly revision: number
  readonly term: Term
  readonly config: Config
  /** Ids and names of the new cluster's members. */
  readonly members: readonly { readonly id: MemberId; readonly name: string }[]
  /**
   * Revision at which the restored store is compacted. It exceeds every revision in the backup, so that no revision
   * number stands for two different states. If undefined, revisions stay as they are.
   */
  readonly compactedAt: number | undefined
  /** Whether the new cluster will mirror the etcd that this snapshot came from. */
  readonly follows?: boolean
}

/** Returns the interval of the engine's keys that a restored space uses. */
export function restoredInterval(space: SpaceId): { readonly start: Uint8Array; readonly end: Uint8Array } {
  return spaceInterval(space)
}

/**
 * The feature level of the backed-up cluster, if `pair` is the record with its Raft configuration. The backup's header
 * holds only the minimum level that its content needs.
 */
export function clusterLevelIn(space: SpaceId, { key, value }: BackupPair): number | undefined {
  return equalBytes(key, positionKey(space)) ? Math.min(MAX_SUPPORTED_LEVEL, levelInPosition(value)) : undefined
}

export interface Restored {
  /** Takes the backup's next record, in key order, and emits the records that the new cluster needs. */
  take(pair: BackupPair): void
  /** Emits the new cluster's metadata if still missing. Must be called after the backup's last record. */
  finish(): void
  /**
   * Whether the backup has records disguised for older versions. If so, after `finish`, feed all records again to
   * `takeLater`, in order.
   */
  readonly hasLater: boolean
  takeLater(pair: BackupPair): void
}

export function createRestored(target: RestoreTarget, emit: (pair: BackupPair) => void): Restored {
  const { space, compactedAt } = target
  const meta = recompacted(space, undefined, 0).key
  const replica = replicaPrefix(space)
  const dated = withLastTimestamp(space, target.revision)
  let hasMeta = false
  let hasPosition = false
  let hasLater = false

  const emitMeta = (copied: Uint8Array | undefined): void => {
    hasMeta = true
    if (compactedAt !== undefined) emit(recompacted(space, copied, compactedAt))
    else if (copied !== undefined) emit({ key: meta, value: copied })
  }
  const emitPosition = (): void => {
    hasPosition = true
    const value = encodePosition({ restored: false, term: target.term, config: target.config })
    emit({ key: positionKey(space), value })
    for (const pair of firstMembers(space, target.members)) emit(pair)
    if (target.follows === true) emit(firstFollow(space))
  }

  const emitMetadataBefore = (key: Uint8Array): void => {
    if (!hasMeta && compareBytes(key, meta) > 0) emitMeta(undefined)
    if (!hasPosition && compareBytes(key, replica) > 0) emitPosition()
  }

  return {
    take(pair) {
      if (!hasMeta && equalBytes(pair.key, meta)) return emitMeta(pair.value)
      emitMetadataBefore(pair.key)
      hasLater ||= laterRecord(space, pair) !== undefined
      if (!equalBytes(pair.key.subarray(0, replica.length), replica) || isAuthRecord(space, pair.key)) emit(pair)
    },
    finish() {
      if (!hasMeta) emitMeta(undefined)
      if (!hasPosition) emitPosition()
    },
    get hasLater() {
      return hasLater
    },
    takeLater(pair) {
      for (const record of dated(pair)) {
        const later = laterRecord(space, record)
        if (later !== undefined) emit(later)
      }
    },
  }
}
