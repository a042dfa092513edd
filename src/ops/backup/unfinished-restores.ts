/** What snapshots have of the spaces and buckets that were being restored. */
import { bucketNameOf } from '../../objects/metadata/index.ts'
import { fromLatin1, type SpaceId } from '../../platform/base/index.ts'
import { intentOfLease, OBJECT_METADATA_SPACE, type BackupHeader, type BackupPair } from '../../protocol/wire/index.ts'
import { laterRecord } from '../../replication/replica/index.ts'
import { leaseHolderOf } from '../../storage/mvcc/index.ts'
import type { BackupContext } from './context.ts'
import { readListing, type Listing } from './listing.ts'
import type { ListedSnapshot, Manifest, SavedSpace, StaleSpace } from './manifest.ts'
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

/** The space or bucket that is incomplete, if this record of `default` is a restore intent. */
export function intendedRestoreIn(pair: BackupPair, header: BackupHeader): StaleSpace | undefined {
  const record = laterRecord(header.space as SpaceId, pair)
  const lease = record && leaseHolderOf(record.key, record.value)
  const intent = lease && intentOfLease(lease.id, lease.holder)
  if (lease === undefined || intent === undefined) return undefined
  const reason = `its restore is unfinished, as the lease ${lease.id.toString(16)} shows`
  const state = { from: 'partial-restore', reason, isRestoring: true } as const
  if (intent.kind === 'space') return { name: intent.name, ...state }
  const hasOtherSource = intent.kind === 'destination bucket'
  return { name: OBJECT_METADATA_SPACE, bucket: intent.name, ...state, ...(hasOtherSource && { hasOtherSource }) }
}

/** Adds the intended restores that the spaces and buckets have not shown themselves. */
export function withIntended(
  found: readonly StaleSpace[],
  intended: readonly StaleSpace[],
  spaces: readonly SavedSpace[],
): readonly StaleSpace[] {
  const keyOf = ({ name, bucket, isRestoring, hasOtherSource, isTorn }: StaleSpace): string =>
    JSON.stringify([name, bucket, isRestoring, hasOtherSource, isTorn])
  const saved = new Set(spaces.map(({ name }) => name))
  const all = new Map(found.map((stale) => [keyOf(stale), stale]))
  for (const stale of intended) {
    const isMissing = stale.bucket === undefined && !saved.has(stale.name)
    if (!all.has(keyOf(stale))) all.set(keyOf(stale), isMissing ? { ...stale, from: 'nowhere' } : stale)
  }
  return [...all.values()]
}

/** The names of the snapshots that were made while this space or bucket existed, and have it neither torn nor half restored. */
export async function snapshotsWithWhole(
  context: BackupContext,
  snapshots: readonly ListedSnapshot[],
  { name: space, bucket, hasOtherSource }: StaleSpace,
): Promise<readonly string[]> {
  const hasWhole = async ({ spaces, staleSpaces = [], files }: Manifest): Promise<boolean> => {
    const own = staleSpaces.filter((one) => one.name === space && one.bucket === bucket)
    if (own.some(({ isRestoring, isTorn }) => isRestoring === true || isTorn === true)) return false
    if (bucket === undefined) return spaces.some(({ name }) => name === space)
    // An intent has no room for the name of a second bucket, so any may be the source.
    if (hasOtherSource === true) return files !== undefined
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
