/** Decides whether access keys may be restored: that would reactivate keys revoked since the backup. */
import type { Client } from '../../client/index.ts'
import { ACCESS_KEYS } from './saved-objects.ts'
import type { BackupContext } from './context.ts'
import { readListing } from './listing.ts'
import type { SavedObjects } from './manifest.ts'

/**
 * Resolves with true if the cluster's object storage is unused. An interrupted restore also qualifies: it leaves some
 * of the backup's keys but no visible bucket, because buckets open after the last key.
 */
export async function mayRestoreAccessKeys(
  context: BackupContext,
  { listings }: Pick<SavedObjects, 'listings'>,
  { buckets, accessKeys }: Pick<Client, 'buckets' | 'accessKeys'>,
): Promise<boolean> {
  if ((await buckets.list()).length > 0) return false
  const own = new Set((await accessKeys.list()).map(({ id }) => id))
  if (own.size === 0) return true
  // Ignore damage here: the restore itself reports it.
  for await (const { name } of readListing(context, listings[0] ?? [], ACCESS_KEYS, () => {}))
    own.delete(name.slice(ACCESS_KEYS.length))
  return own.size === 0
}
