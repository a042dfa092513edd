/**
 * A restore by value writes key by key. The leader would remove a tenant's mark before its last records arrive, and those
 * would stay. So such a restore completes the deletion: it leaves out the records, and writes the tombstone for the mark.
 */
import { fromLatin1, latin1, utf8 } from '../../../platform/base/index.ts'
import { isDeletionMark, recordsOfTenant, tenantOfMark } from '../../../protocol/wire/index.ts'
import { tenantTombstoneOf, TOMBSTONE_VALUE } from '../../../protocol/wire/index.ts'
import type { SavedKey } from './missing-keys.ts'

function markedTenantOf({ key, value }: SavedKey): string | undefined {
  const tenant = tenantOfMark(latin1(key))
  return tenant !== undefined && isDeletionMark(value) ? tenant : undefined
}

/** Returns a test of whether a key is a record that awaits its deletion. It must be given all live keys, in ascending order. */
export function followTenantDeletions(): (saved: SavedKey) => boolean {
  let deletedEnd = ''
  return (saved) => {
    const tenant = markedTenantOf(saved)
    if (tenant !== undefined) deletedEnd = recordsOfTenant(tenant).to
    return tenant === undefined && latin1(saved.key) < deletedEnd
  }
}

/** Any key but a tenant's mark stays as it is. */
export function withTombstoneForMark<Saved extends SavedKey>(saved: Saved): Saved {
  const tenant = markedTenantOf(saved)
  if (tenant === undefined) return saved
  return { ...saved, key: fromLatin1(tenantTombstoneOf(tenant)), value: utf8(TOMBSTONE_VALUE) }
}
