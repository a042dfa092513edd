/**
 * A space's settings (shard start, replication factor, leader zone) in backups: in its own, and in the catalogue that
 * `default` holds.
 */
import { EMPTY, type Result } from '../../../platform/base/index.ts'
import type { BackupPair, SpaceRecord, SpaceSettings } from '../../../protocol/wire/index.ts'
import { decodeSpaceRecord, decodeSpaceSettings } from '../../../protocol/wire/index.ts'
import { kindOfRecord } from '../metadata-records.ts'

export function settingsOf({ part, wanted, leadZone = '' }: SpaceRecord): SpaceSettings {
  return { start: part?.start ?? EMPTY, copies: wanted, leadZone }
}

/** Decodes a backup's space settings record; undefined for any other record. */
export function settingsIn({ key, value }: BackupPair): Result<readonly SpaceSettings[]> | undefined {
  return kindOfRecord(key) === 'settings' ? decodeSpaceSettings(value) : undefined
}

/** A strong space's saved permissions, as a `SPACE_USERS_RESPONSE`; undefined for any other record. */
export function sharedUsersIn({ key, value }: BackupPair): Uint8Array | undefined {
  return kindOfRecord(key) === 'sharedUsers' ? value : undefined
}

/** Decodes a space's catalogue record in a backup; undefined for any other record. */
export function catalogueRecordIn({ key, value }: BackupPair): Result<SpaceRecord> | undefined {
  return kindOfRecord(key) === 'space' ? decodeSpaceRecord(value) : undefined
}
