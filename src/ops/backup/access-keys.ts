/** Decides whether S3 access keys may be restored from a backup, which would reactivate any key revoked since. */
import type { Client } from '../../client/index.ts'
import { ACCESS_KEYS } from './saved-objects.ts'
import type { BackupContext } from './context.ts'
import { readListing } from './listing.ts'
import type { SavedObjects } from './manifest.ts'

/**
 * Resolves with true if the cluster has no buckets, and no access keys except the backup's. An interrupted restore
 * qualifies too, because buckets become visible only after the last access key is restored.
 */
export async function mayRestoreAccessKeys(
  context: BackupContext,
  { listings }: Pick<SavedObjects, 'listings'>,
  { buckets, accessKeys }: Pick<Client, 'buckets' | 'accessKeys'>,
): Promise<boolean> {
  if ((await buckets.list()).length > 0) return false
  const existingIds = new Set((await accessKeys.list()).map(({ id }) => id))
  if (existingIds.size === 0) return true
  // Ignore a damaged part of the backup's access key listing: the restore itself reports it.
  for await (const { name } of readListing(context, listings[0] ?? [], ACCESS_KEYS, () => {}))
    existingIds.delete(name.slice(ACCESS_KEYS.length))
  return existingIds.size === 0
}
