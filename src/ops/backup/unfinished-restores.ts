/** What snapshots have of the spaces and buckets that were being restored. */
import { bucketNameOf } from '../../objects/metadata/index.ts'
import { fromLatin1 } from '../../platform/base/index.ts'
import { OBJECT_METADATA_SPACE } from '../../protocol/wire/index.ts'
import type { BackupContext } from './context.ts'
import { readListing, type Listing } from './listing.ts'
import type { ListedSnapshot, Manifest, StaleSpace } from './manifest.ts'
import { mergeBuckets, RESTORING } from './saved-objects.ts'

/** The buckets that a restore has not opened yet. They are listed with the spaces, which an older prune respects too. */
export async function partialBucketsIn(context: BackupContext, listing: Listing): Promise<readonly StaleSpace[]> {
  const partial: StaleSpace[] = []
  for await (const { name } of readListing(context, listing, RESTORING))
    partial.push({
      name: OBJECT_METADATA_SPACE,
      bucket: bucketNameOf(fromLatin1(name)),
      from: 'partial-restore',
      reason: 'its restore is unfinished',
      isRestoring: true,
    })
  return partial
}

/** The names of the snapshots that were made while this space or bucket existed and was not being restored. */
export async function snapshotsWithWhole(
  context: BackupContext,
  snapshots: readonly ListedSnapshot[],
  { name: space, bucket }: StaleSpace,
): Promise<readonly string[]> {
  const hasWhole = async ({ spaces, staleSpaces = [], files }: Manifest): Promise<boolean> => {
    if (staleSpaces.some((one) => one.name === space && one.bucket === bucket && one.isRestoring === true)) return false
    if (bucket === undefined) return spaces.some(({ name }) => name === space)
    for await (const { name } of mergeBuckets(context, files?.listings ?? [], bucket, () => {}))
      if (name === bucket) return true
    return false
  }
  const names: string[] = []
  for (const { name, manifest } of snapshots) if (manifest !== undefined && (await hasWhole(manifest))) names.push(name)
  return names
}

/**
 * For each restore that the newest snapshot found unfinished, the snapshots from which it may have begun. It resumes only
 * from the same one. No more of them are added while it lasts.
 */
export async function sourcesOfUnfinished(
  context: BackupContext,
  snapshots: readonly ListedSnapshot[],
): Promise<readonly (readonly string[])[]> {
  const newest = snapshots.findLast(({ manifest }) => manifest !== undefined)?.manifest
  const sources: (readonly string[])[] = []
  for (const stale of newest?.staleSpaces ?? [])
    if (stale.isRestoring === true) sources.push(await snapshotsWithWhole(context, snapshots, stale))
  return sources
}
