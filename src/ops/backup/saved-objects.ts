/** Interprets the object metadata records in a backup: buckets, object versions and their content. */
import { EMPTY, fromLatin1 } from '../../platform/base/index.ts'
import {
  bucketNameOf,
  contentKeys,
  decodeBlobList,
  decodeObjectHead,
  escapedName,
  FIRST_VERSION_ID,
  isNullVersion,
  BLOB_LISTS,
  DELETE_MARKERS,
  VERSION_BLOB_LISTS,
  VERSION_CONTENT,
  NO_VERSION,
  NONCURRENT_VERSIONS,
  INLINE_CONTENT,
  PACKS,
  parseVersionKey,
  pointerIn,
  POLICIES,
  versionSortKey,
} from '../../objects/metadata/index.ts'
import type { PackPointer, StoredBlob } from '../../objects/metadata/index.ts'
import { RULES } from '../../objects/s3/index.ts'
import type { BackupContext } from './context.ts'
import { readListing, type Listing, type OnDamage, type SavedRecord } from './listing.ts'

const HEADS = 'o/'
const BUCKETS = 'b/'
/** The metadata key prefix of buckets that were being restored when the backup was made. */
export const RESTORING = 'e/'
export const GRANTS = 'a/'
export const ACCESS_KEYS = 'k/'

/**
 * The key prefixes of the object metadata that is backed up. Incomplete uploads and blob placement are useless
 * elsewhere.
 */
const SAVED: readonly string[] = [
  GRANTS,
  POLICIES,
  RULES,
  BUCKETS,
  RESTORING,
  ACCESS_KEYS,
  HEADS,
  DELETE_MARKERS,
  NONCURRENT_VERSIONS,
  INLINE_CONTENT,
  BLOB_LISTS,
  VERSION_CONTENT,
  VERSION_BLOB_LISTS,
  PACKS,
]

export const isSaved = (name: string): boolean => SAVED.some((prefix) => name.startsWith(prefix))

/** Returns the object's size if the metadata record describes a current object version, else undefined. */
export function sizeIn({ name, value }: SavedRecord): number | undefined {
  if (!name.startsWith(HEADS)) return undefined
  const head = decodeObjectHead(value)
  return head.ok ? head.value.sizeBytes : 0
}

export type SavedBlob = StoredBlob & { readonly isPack: boolean }

/** Yields every blob (stored object content, packs included) that a backup's metadata listing references. */
export async function* blobsIn(
  context: BackupContext,
  listing: Listing,
  onDamage?: OnDamage,
): AsyncGenerator<SavedBlob> {
  for (const lists of [PACKS, BLOB_LISTS, VERSION_BLOB_LISTS])
    for await (const { value } of readListing(context, listing, lists, onDamage))
      for (const blob of blobsOf(value)) yield { ...blob, isPack: lists === PACKS }
}

export async function hasPacks(context: BackupContext, listings: readonly Listing[]): Promise<boolean> {
  for (const listing of listings) if ((await readListing(context, listing, PACKS).next()).done !== true) return true
  return false
}

export function blobsOf(list: Uint8Array): readonly StoredBlob[] {
  const decoded = decodeBlobList(list)
  if (!decoded.ok) throw new Error(decoded.error.message)
  return decoded.value.blobs
}

/** Whether a blob list is non-empty. An undecodable list counts as non-empty, so that its reader reports the damage. */
function hasBlobs(list: Uint8Array): boolean {
  const decoded = decodeBlobList(list)
  return !decoded.ok || decoded.value.blobs.length > 0
}

/** An object version or delete marker in a backup. */
export type SavedObject = {
  /** The object's name, as `BUCKET/KEY`. */
  readonly name: string
  /** Whether the version is noncurrent. */
  readonly isOld: boolean
  readonly isMarker: boolean
  /** The listings whose policies tell who could read this version: the one in which it is current, or else all. */
  readonly policiesFrom: readonly Listing[]
  /** The version's encoded metadata: size, ETag, date and HTTP headers. */
  readonly head: Uint8Array
  /** For a noncurrent version that is being restored: the `head` of the object's current version or delete marker. */
  readonly currentHead?: Uint8Array
  /** Inline content, an encoded blob list or a pointer. Undefined if it is missing from the backup. */
  readonly content:
    | { readonly value: Uint8Array }
    | { readonly list: Uint8Array }
    | { readonly packed: PackPointer }
    | undefined
}

/** The reason reported for an object whose metadata is in the backup but whose content is not. */
export const LOST_CONTENT = 'its content is missing'

/** An object version's encoded metadata (`head`). `name` is its sort key, and `path` is `BUCKET/KEY`. */
type SavedHead = { readonly name: string; readonly path: string; readonly head: Uint8Array; readonly isOld: boolean }

/** Yields the object versions under a prefix such as `photos/2026/`, by key and then newest first. */
async function* objectsIn(
  context: BackupContext,
  listing: Listing,
  start: string,
  onDamage?: OnDamage,
): AsyncGenerator<Omit<SavedObject, 'policiesFrom'> & { readonly sortKey: string; readonly isNull: boolean }> {
  const read = (prefix: string, begin: string): AsyncGenerator<SavedRecord> =>
    readListing(context, listing, prefix + begin, onDamage)
  const nullVersions = { value: sortedLookup(read(INLINE_CONTENT, start)), list: sortedLookup(read(BLOB_LISTS, start)) }
  const escapedStart = escapedName(start)
  const otherVersions = {
    value: sortedLookup(read(VERSION_CONTENT, escapedStart)),
    list: sortedLookup(read(VERSION_BLOB_LISTS, escapedStart)),
  }
  const heads = [
    headsIn(read(HEADS, start)),
    headsIn(read(DELETE_MARKERS, start)),
    noncurrentHeadsIn(read(NONCURRENT_VERSIONS, escapedStart)),
  ]
  for await (const { item } of mergeSorted(heads)) {
    const { name: sortKey, path: name, isOld } = item
    const head = decodeObjectHead(item.head)
    const { sizeBytes, isMarker, ...version } = head.ok ? head.value : { sizeBytes: 0, ...NO_VERSION }
    const names = contentKeys(name, version)
    const isNull = isNullVersion(version)
    const content = isNull ? nullVersions : otherVersions
    const list = isMarker ? undefined : await content.list(names.list)
    const value = (isMarker ? undefined : await content.value(names.value)) ?? EMPTY
    // Ignore an empty blob list: an empty multipart upload leaves one behind, even after the object is overwritten
    // inline.
    const isListed = list !== undefined && hasBlobs(list)
    const packed = pointerIn(value, sizeBytes)
    const source = isListed ? { list } : value.length === sizeBytes ? { value } : packed && { packed }
    yield { sortKey, name, isOld, isMarker, isNull, head: item.head, content: source }
  }
}

async function* headsIn(records: AsyncGenerator<SavedRecord>): AsyncGenerator<SavedHead, void> {
  for await (const { name, value } of records) {
    const path = name.slice(HEADS.length)
    const head = decodeObjectHead(value)
    yield {
      name: versionSortKey(path, (head.ok && head.value.version) || FIRST_VERSION_ID),
      path,
      head: value,
      isOld: false,
    }
  }
}

async function* noncurrentHeadsIn(records: AsyncGenerator<SavedRecord>): AsyncGenerator<SavedHead, void> {
  for await (const { name, value } of records) {
    const sortKey = name.slice(NONCURRENT_VERSIONS.length)
    yield { name: sortKey, path: parseVersionKey(sortKey).name, head: value, isOld: true }
  }
}

/** Returns a lookup function over sorted records, for a merge join. Names must be requested in ascending order. */
function sortedLookup(records: AsyncGenerator<SavedRecord>): (name: string) => Promise<Uint8Array | undefined> {
  let current: IteratorResult<SavedRecord, void> | undefined
  return async (name) => {
    current ??= await records.next()
    while (current.done !== true && current.value.name < name) current = await records.next()
    return current.done !== true && current.value.name === name ? current.value.value : undefined
  }
}

/** Merge state for one object, while its versions are read from several listings. */
type MergeState = {
  readonly name: string
  /**
   * Whether the object existed at the backup's start or end. Saved keys may then refer to it, so newer delete markers
   * are dropped.
   */
  readonly exists: boolean
  /** Whether the object is as it was at the backup's instant, so that a later listing adds nothing to it. */
  readonly isFixed: boolean
  /** Whether the object's latest delete marker was dropped, so that the version below it becomes current again. */
  isRevived: boolean
  /** True until the first version of this object has been yielded. */
  isFirst: boolean
  hasNull: boolean
}

export type SavedListings = { readonly listings: readonly Listing[]; readonly isAtInstant?: boolean }

/**
 * Merges the object versions of several listings, by key and then newest first. An object deleted during the backup is
 * kept, from the listing taken at its start. After the backup's instant, only an object that was created counts.
 */
export async function* mergeObjects(
  context: BackupContext,
  { listings, isAtInstant = false }: SavedListings,
  start: string,
  onDamage?: OnDamage,
): AsyncGenerator<SavedObject> {
  const sources = listings.map((listing) => objectsIn(context, listing, start, onDamage))
  let merge: MergeState = { name: '', exists: false, isFixed: false, isRevived: false, isFirst: true, hasNull: false }
  for await (const { item, heads, sourceIndex } of mergeSorted(sources, ({ sortKey }) => sortKey)) {
    if (item.name !== merge.name) {
      const existsIn = heads.map(
        ({ done, value }) => done !== true && value.name === item.name && !value.isOld && !value.isMarker,
      )
      const exists = existsIn.includes(true)
      const isCreatedLater = exists && existsIn[0] !== true
      const isFixed = isAtInstant && !isCreatedLater
      merge = { name: item.name, exists, isFixed, isRevived: false, isFirst: true, hasNull: false }
    }
    if (merge.isFixed && sourceIndex > 0) continue
    const { exists, isFirst, isRevived, hasNull } = merge
    if (isFirst && exists && item.isMarker) {
      merge.isRevived = true
      continue
    }
    // S3 allows one version with the id `null` per object. If the merged listings have several, keep the newest.
    if (item.isNull && hasNull) continue
    // The listings from the backup's start and end may each have a current version of the object: only the newest stays
    // current.
    const policiesFrom = item.isOld ? listings : listings.slice(sourceIndex, sourceIndex + 1)
    yield { policiesFrom, ...item, isOld: isFirst ? item.isOld && !isRevived : true }
    merge.isFirst = false
    merge.hasNull ||= item.isNull
  }
}

/** A saved bucket's metadata, and the backup's metadata listing that holds its permissions. */
export type SavedBucket = { readonly name: string; readonly record: Uint8Array; readonly listing: Listing }

/** Merges the buckets of several listings, so that objects of a bucket deleted during the backup can be restored. */
export async function* mergeBuckets(
  context: BackupContext,
  listings: readonly Listing[],
  start: string,
  onDamage?: OnDamage,
): AsyncGenerator<SavedBucket> {
  const prefixes = listings.flatMap((listing) => [BUCKETS, RESTORING].map((prefix) => ({ listing, prefix })))
  const sources = prefixes.map(({ listing, prefix }) => readListing(context, listing, prefix + start, onDamage))
  // Merge by bucket name, not by metadata key: a bucket's key changes if versioning is enabled during the backup.
  for await (const { item, sourceIndex } of mergeSorted(sources, ({ name }) => bucketNameOf(fromLatin1(name))))
    yield {
      name: bucketNameOf(fromLatin1(item.name)),
      record: item.value,
      listing: prefixes[sourceIndex]?.listing ?? [],
    }
}

/** A k-way merge of sorted sources. On equal names the first source wins. `heads` holds each source's next item. */
async function* mergeSorted<T extends { readonly name: string }>(
  sources: readonly AsyncGenerator<T, void>[],
  nameOf: (item: T) => string = ({ name }) => name,
): AsyncGenerator<{
  readonly item: T
  readonly sourceIndex: number
  readonly heads: readonly IteratorResult<T, void>[]
}> {
  const heads = await Promise.all(sources.map((source) => source.next()))
  for (;;) {
    let smallest: { readonly item: T; readonly sourceIndex: number } | undefined
    for (const [sourceIndex, head] of heads.entries())
      if (head.done !== true && (smallest === undefined || nameOf(head.value) < nameOf(smallest.item)))
        smallest = { item: head.value, sourceIndex }
    if (smallest === undefined) return
    const name = nameOf(smallest.item)
    yield { ...smallest, heads }
    for (const [sourceIndex, head] of heads.entries())
      if (head.done !== true && nameOf(head.value) === name)
        heads[sourceIndex] = (await sources[sourceIndex]?.next()) ?? head
  }
}
