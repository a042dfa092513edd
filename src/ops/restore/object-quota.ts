/**
 * Refuses to restore objects that cannot fit the object quota, such as those of a cluster with a larger one. The restore
 * would otherwise fail hours later, with its buckets closed.
 */
import type { Client } from '../../client/index.ts'
import type { Failure } from '../../platform/base/index.ts'
import { metadataBytesOf, type BackupContext, type RestoreOptions, type SavedObjects } from '../backup/index.ts'
import { formatSize } from '../health/index.ts'
import { refusal } from './plan.ts'

/** The rest of the quota is reserved for deletes. */
const USABLE_FRACTION = 15 / 16

/**
 * Ignores what the cluster holds now: that may be history that compaction frees, or these very objects, from an
 * interrupted restore.
 */
export async function checkObjectQuota(
  client: Pick<Client, 'buckets'>,
  { context, saved }: { readonly context: BackupContext; readonly saved: SavedObjects },
  options: RestoreOptions,
): Promise<Failure | undefined> {
  if (saved.listings.length === 0) return undefined
  const { quotaBytes, hasPacks = false } = await client.buckets.quota()
  if (quotaBytes === undefined) return undefined
  const neededBytes = await metadataBytesOf(context, saved, options, hasPacks)
  const usableBytes = quotaBytes * USABLE_FRACTION
  if (neededBytes <= usableBytes) return undefined
  const message = `the objects need at least ${formatSize(neededBytes)} of object metadata, but the quota allows ${formatSize(usableBytes)}`
  const hint = `Restart the servers with --object-quota-bytes ${2 * neededBytes}, or restore fewer objects with --bucket.`
  return refusal('quota-exceeded', message, hint)
}
