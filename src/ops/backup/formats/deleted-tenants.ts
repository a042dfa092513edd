/**
 * A restore by value writes key by key. The leader would remove a tenant's mark before its last records arrive, and those
 * would stay. So such a restore, or the backup for it, leaves out the mark and the records, which completes the deletion.
 */
import { latin1 } from '../../../platform/base/index.ts'
import { isDeletionMark, recordsOfTenant, tenantOfMark } from '../../../protocol/wire/index.ts'
import type { SavedKey } from './missing-keys.ts'

/** Returns a test of whether a key belongs to a tenant's deletion. It must be given all live keys, in ascending order. */
export function followTenantDeletions(): (saved: SavedKey) => boolean {
  let deletedEnd = ''
  return ({ key, value }) => {
    const name = latin1(key)
    const tenant = tenantOfMark(name)
    if (tenant !== undefined && isDeletionMark(value)) deletedEnd = recordsOfTenant(tenant).to
    return name < deletedEnd
  }
}
