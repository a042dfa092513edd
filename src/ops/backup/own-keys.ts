/** Decides whether access keys may come back from a backup: keys that were revoked since then would open files again. */
import type { Client } from '../../client/index.ts'
import { ACCESS_KEYS } from './content.ts'
import type { BackupContext } from './context.ts'
import { readListing } from './listing.ts'
import type { SavedFiles } from './moment.ts'

/**
 * Resolves with true if nobody has used the cluster for files yet. An interrupted restore leaves some keys of the backup there, but no bucket
 * that can be used, because buckets open after the last key is back.
 */
export async function takesAccessKeys(
  context: BackupContext,
  { listings }: Pick<SavedFiles, 'listings'>,
  { buckets, accessKeys }: Pick<Client, 'buckets' | 'accessKeys'>,
): Promise<boolean> {
  if ((await buckets.list()).length > 0) return false
  const own = new Set((await accessKeys.list()).map(({ id }) => id))
  if (own.size === 0) return true
  // What is damaged is told by the restore itself.
  for await (const { name } of readListing(context, listings[0] ?? [], ACCESS_KEYS, () => {}))
    own.delete(name.slice(ACCESS_KEYS.length))
  return own.size === 0
}
