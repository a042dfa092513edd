/** What a restore of objects (`restore.ts`) would do, from the backup's listing and without any write. */
import type { ObjectBackupCalls } from '../../client/index.ts'
import {
  decodeBucket,
  decodeObjectHead,
  POINTER_BYTES,
  MIN_PACKED_BYTES,
  POLICIES,
  publicPrefixesIn,
  VERSIONING,
} from '../../objects/metadata/index.ts'
import { EMPTY, fromLatin1 } from '../../platform/base/index.ts'
import { BATCH_LIMITS } from '../../protocol/wire/index.ts'
import { forEach, type BackupContext } from './context.ts'
import type { SavedObjects } from './manifest.ts'
import { bucketOf, readPolicies } from './public-objects.ts'
import {
  isSelected,
  requireInBackup,
  savedValue,
  shownName,
  type RestoreOptions,
  type RestoreReport,
} from './restore.ts'
import { LOST_CONTENT, mergeBuckets, mergeObjects, type SavedObject } from './saved-objects.ts'

export type ObjectCounts = Pick<RestoreReport, 'files' | 'kept' | 'damaged' | 'wasDeleted'>

type PlannedBucket = {
  readonly name: string
  readonly isVersioned: boolean
  readonly publicPrefixes: readonly string[]
}

const MAX_CONCURRENT = 16
const MAX_EXAMPLES = 10

/** Rejects with `not-found` if the backup lacks the bucket, prefix or object. */
export async function bucketsToRestore(
  context: BackupContext,
  saved: SavedObjects,
  options: RestoreOptions,
): Promise<readonly PlannedBucket[]> {
  if (options.only !== undefined) return []
  await requireInBackup(context, saved, options)
  const [selectedBucket = ''] = options.start.split('/', 1)
  const policies = await readPolicies(context, saved)
  const buckets = []
  // The restore itself reports damage.
  for await (const { name, record, listing } of mergeBuckets(context, saved.listings, selectedBucket, () => {})) {
    if (selectedBucket !== '' && name !== selectedBucket) continue
    const bucket = decodeBucket(record)
    const isVersioned = bucket.ok && bucket.value.versions !== VERSIONING.never
    const savedPolicy = await savedValue(context, listing, POLICIES + name, () => {})
    const publicPrefixes = publicPrefixesIn(await policies.forNewBucket(name, savedPolicy))
    buckets.push({ name, isVersioned, publicPrefixes })
  }
  return buckets
}

/** Counts current objects, as a restore's report does. Without `calls`, the cluster has no objects. */
export async function countObjects(
  context: BackupContext,
  calls: ObjectBackupCalls | undefined,
  saved: SavedObjects,
  options: RestoreOptions,
): Promise<ObjectCounts> {
  const { start, isExactName = false, replaces = false, to } = options
  const kept: string[] = []
  const damaged = new Map<string, string>()
  let objectCount = 0
  let wasDeleted = false
  const objects = mergeObjects(context, saved, start, (names, reason) => void damaged.set(names, reason))
  await forEach(objects, MAX_CONCURRENT, async (object) => {
    if (!isSelected(options, object.name)) return
    wasDeleted ||= isExactName && object.isMarker && !object.isOld
    if (object.content === undefined) damaged.set(object.name, LOST_CONTENT)
    else if (object.isOld || object.isMarker) return
    else if (!replaces && calls !== undefined && (await exists(calls, object, to))) kept.push(shownName(object.name))
    else objectCount++
  })
  return {
    files: objectCount,
    kept,
    damaged: Array.from(damaged, ([name, reason]) => ({ name: shownName(name), reason })),
    wasDeleted,
  }
}

/** The least that the database stores for a key beside its name, which it stores twice, and its value. */
const KEY_OVERHEAD_BYTES = 40
/** The length of a blob record's key. */
const BLOB_KEY_BYTES = 37

/** A lower bound on the object metadata that the selected objects take once restored. */
export async function metadataBytesOf(
  context: BackupContext,
  saved: SavedObjects,
  { start, isExactName = false, only }: RestoreOptions,
  hasPacks: boolean,
): Promise<number> {
  const storedBytes = (keyBytes: number, valueBytes: number): number => KEY_OVERHEAD_BYTES + 2 * keyBytes + valueBytes
  let totalBytes = 0
  for await (const { name, head, isMarker, content } of mergeObjects(context, saved, start, () => {})) {
    if (isExactName && name !== start) break
    if (content === undefined || only?.has(name) === false) continue
    totalBytes += storedBytes(name.length, head.length)
    if (isMarker) continue
    const decoded = decodeObjectHead(head)
    const sizeBytes = decoded.ok ? decoded.value.sizeBytes : 0
    if (hasPacks && sizeBytes >= MIN_PACKED_BYTES && sizeBytes <= BATCH_LIMITS.objectBytes)
      totalBytes += storedBytes(name.length, POINTER_BYTES)
    else if ('list' in content)
      totalBytes += storedBytes(name.length, content.list.length) + storedBytes(BLOB_KEY_BYTES, 0)
    else totalBytes += storedBytes(name.length, sizeBytes)
  }
  return totalBytes
}

/** Finds the objects that were private in the backup, and that the restore would write under a public prefix. */
export async function findPublished(
  context: BackupContext,
  calls: ObjectBackupCalls,
  saved: SavedObjects,
  options: RestoreOptions,
): Promise<{ readonly total: number; readonly examples: readonly string[] }> {
  const { start, replaces = false, to, publicPrefixes } = options
  const found = { total: 0, examples: [] as string[] }
  if (publicPrefixes === undefined || publicPrefixes.size === 0) return found
  const policies = await readPolicies(context, saved)
  const objects = mergeObjects(context, saved, start, () => {})
  await forEach(objects, MAX_CONCURRENT, async (object) => {
    if (!isSelected(options, object.name)) return
    if (!policies.wouldPublish(object, publicPrefixes.get(to ?? bucketOf(object)))) return
    if (!replaces && (await exists(calls, object, to))) return
    if (found.total++ < MAX_EXAMPLES) found.examples.push(shownName(object.name))
  })
  return found
}

async function exists(calls: ObjectBackupCalls, { name, head }: SavedObject, to: string | undefined): Promise<boolean> {
  const slash = name.indexOf('/')
  const object = { bucket: to ?? name.slice(0, slash), key: fromLatin1(name.slice(slash + 1)), head }
  const probe = { hold: '', file: '', content: EMPTY, blobs: EMPTY, replaces: false, isOld: false, asks: true }
  return !(await calls.restoreFile({ ...object, ...probe })).isNew
}
