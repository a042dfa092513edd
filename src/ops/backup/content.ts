/**
 * Says what the records of the space for files mean to a backup. It finds the content of a version by `contentNames`, as everybody does.
 */
import { EMPTY, fromLatin1 } from '../../platform/base/index.ts'
import {
  bucketIn,
  contentNames,
  decodeBlobList,
  decodeObjectHead,
  escapedName,
  FIRST_ID,
  isNullVersion,
  LISTS,
  MARKERS,
  NAMED_LISTS,
  NAMED_VALUES,
  NO_VERSION,
  OLD_VERSIONS,
  VALUES,
  versionIn,
  versionPlace,
} from '../../objects/metadata/index.ts'
import type { StoredBlob } from '../../objects/metadata/index.ts'
import { RULES } from '../../objects/s3/index.ts'
import type { BackupContext } from './context.ts'
import type { Listing, OnDamage, Saved } from './listing.ts'
import { readListing } from './listing.ts'

const HEADS = 'o/'
const BUCKETS = 'b/'
/** Buckets that were being restored when the backup was made. */
const CLOSED = 'e/'
export const RIGHTS = 'a/'
export const ACCESS_KEYS = 'k/'

/** Uploads that are under way, and everything about single servers and disks, mean nothing to another cluster. */
const SAVED: readonly string[] = [
  RIGHTS,
  RULES,
  BUCKETS,
  CLOSED,
  ACCESS_KEYS,
  HEADS,
  MARKERS,
  OLD_VERSIONS,
  VALUES,
  LISTS,
  NAMED_VALUES,
  NAMED_LISTS,
]

export const isSaved = (name: string): boolean => SAVED.some((prefix) => name.startsWith(prefix))

/** Returns the size of a file if this is its head. Old versions do not count as files. */
export function sizeIn({ name, value }: Saved): number | undefined {
  if (!name.startsWith(HEADS)) return undefined
  const head = decodeObjectHead(value)
  return head.ok ? head.value.sizeBytes : 0
}

/** Returns all blobs that have content of files. */
export async function* blobsIn(
  context: BackupContext,
  listing: Listing,
  onDamage?: OnDamage,
): AsyncGenerator<StoredBlob> {
  for (const lists of [LISTS, NAMED_LISTS])
    for await (const { value } of readListing(context, listing, lists, onDamage)) yield* blobsOf(value)
}

export function blobsOf(list: Uint8Array): readonly StoredBlob[] {
  const decoded = decodeBlobList(list)
  if (!decoded.ok) throw new Error(decoded.error.message)
  return decoded.value.blobs
}

/** A list that cannot be read is one of a file that has blobs, which whoever needs them will tell. */
function namesBlobs(list: Uint8Array): boolean {
  const decoded = decodeBlobList(list)
  return !decoded.ok || decoded.value.blobs.length > 0
}

/** A version of a file, or a delete marker, which has no content. */
export type SavedFile = {
  /** `BUCKET/KEY`. */
  readonly name: string
  /** Whether there was a newer version. */
  readonly isOld: boolean
  readonly isMarker: boolean
  /** The record with its size, ETag, date and header fields. */
  readonly head: Uint8Array
  /** The content of a small file, or the list of the blobs that have it. Undefined if the backup has lost it. */
  readonly content: { readonly value: Uint8Array } | { readonly list: Uint8Array } | undefined
}

/** Why a file cannot be restored of which the backup has only the head. */
export const LOST_CONTENT = 'its content is missing'

/** The place of a version in the order of all, and its head. */
type SavedHead = { readonly name: string; readonly path: string; readonly head: Uint8Array; readonly isOld: boolean }

/** Reads the versions of the files whose names begin with a text, such as `photos/2026/`: the files in their order, each with its newest version first. */
async function* filesIn(
  context: BackupContext,
  listing: Listing,
  start: string,
  onDamage?: OnDamage,
): AsyncGenerator<SavedFile & { readonly place: string; readonly isNull: boolean }> {
  const read = (prefix: string, begin: string): AsyncGenerator<Saved> =>
    readListing(context, listing, prefix + begin, onDamage)
  const ofNull = { value: aligned(read(VALUES, start)), list: aligned(read(LISTS, start)) }
  const own = escapedName(start)
  const ofOthers = { value: aligned(read(NAMED_VALUES, own)), list: aligned(read(NAMED_LISTS, own)) }
  const heads = [headsIn(read(HEADS, start)), headsIn(read(MARKERS, start)), oldHeadsIn(read(OLD_VERSIONS, own))]
  for await (const { one } of joined(heads)) {
    const { name: place, path: name, isOld } = one
    const head = decodeObjectHead(one.head)
    const { sizeBytes, isMarker, ...version } = head.ok ? head.value : { sizeBytes: 0, ...NO_VERSION }
    const names = contentNames(name, version)
    const isNull = isNullVersion(version)
    const content = isNull ? ofNull : ofOthers
    const list = isMarker ? undefined : await content.list(names.list)
    const value = (isMarker ? undefined : await content.value(names.value)) ?? EMPTY
    // The list of an upload whose only part was empty stays when a small file replaces it.
    const isListed = list !== undefined && namesBlobs(list)
    const found = isListed ? { list } : value.length === sizeBytes ? { value } : undefined
    yield { place, name, isOld, isMarker, isNull, head: one.head, content: found }
  }
}

async function* headsIn(records: AsyncGenerator<Saved>): AsyncGenerator<SavedHead, void> {
  for await (const { name, value } of records) {
    const path = name.slice(HEADS.length)
    const head = decodeObjectHead(value)
    yield { name: versionPlace(path, (head.ok && head.value.version) || FIRST_ID), path, head: value, isOld: false }
  }
}

async function* oldHeadsIn(records: AsyncGenerator<Saved>): AsyncGenerator<SavedHead, void> {
  for await (const { name, value } of records) {
    const place = name.slice(OLD_VERSIONS.length)
    yield { name: place, path: versionIn(place).name, head: value, isOld: true }
  }
}

/** Returns a function that finds the value of a name. The names must be asked for in their order. */
function aligned(records: AsyncGenerator<Saved>): (name: string) => Promise<Uint8Array | undefined> {
  let current: IteratorResult<Saved, void> | undefined
  return async (name) => {
    current ??= await records.next()
    while (current.done !== true && current.value.name < name) current = await records.next()
    return current.done !== true && current.value.name === name ? current.value.value : undefined
  }
}

/** What is known of a name while its versions are read from several listings. */
type Told = {
  readonly name: string
  /** Whether the file was there at the beginning or at the end. Then what was saved in between can need it, and markers above it do not count. */
  readonly isThere: boolean
  /** Whether a marker above it was left out. */
  isRevived: boolean
  /** Whether no version has been told yet. */
  isFirst: boolean
  hasNull: boolean
}

/**
 * Reads the files of several listings, each with its newest version first. One that was deleted during the backup is only in a later listing, or
 * its marker is only in the first one.
 */
export async function* filesOf(
  context: BackupContext,
  listings: readonly Listing[],
  start: string,
  onDamage?: OnDamage,
): AsyncGenerator<SavedFile> {
  const sources = listings.map((listing) => filesIn(context, listing, start, onDamage))
  let told: Told = { name: '', isThere: false, isRevived: false, isFirst: true, hasNull: false }
  for await (const { one, heads } of joined(sources, ({ place }) => place)) {
    if (one.name !== told.name) {
      const newest = heads.flatMap((head) => (head.done !== true && head.value.name === one.name ? [head.value] : []))
      const isThere = newest.some(({ isOld, isMarker }) => !isOld && !isMarker)
      told = { name: one.name, isThere, isRevived: false, isFirst: true, hasNull: false }
    }
    const { isThere, isFirst, isRevived, hasNull } = told
    if (isFirst && isThere && one.isMarker) {
      told.isRevived = true
      continue
    }
    // A name has one such version at most, and the newest one has replaced the others.
    if (one.isNull && hasNull) continue
    // Each listing has a current version of its own.
    yield { ...one, isOld: isFirst ? one.isOld && !isRevived : true }
    told.isFirst = false
    told.hasNull ||= one.isNull
  }
}

/** A bucket, and the listing that has the rights to it as well. */
export type SavedBucket = { readonly name: string; readonly record: Uint8Array; readonly listing: Listing }

/** Reads the buckets of several listings: files of one that was deleted during the backup need it. */
export async function* bucketsOf(
  context: BackupContext,
  listings: readonly Listing[],
  start: string,
  onDamage?: OnDamage,
): AsyncGenerator<SavedBucket> {
  const places = listings.flatMap((listing) => [BUCKETS, CLOSED].map((prefix) => ({ listing, prefix })))
  const sources = places.map(({ listing, prefix }) => readListing(context, listing, prefix + start, onDamage))
  // A bucket has another key once it keeps versions, which can have happened during the backup.
  for await (const { one, at } of joined(sources, ({ name }) => bucketIn(fromLatin1(name))))
    yield { name: bucketIn(fromLatin1(one.name)), record: one.value, listing: places[at]?.listing ?? [] }
}

/** Joins what is in the order of its names. A name that several sources have counts as the first of them has it. `heads` is what comes next in each. */
async function* joined<T extends { readonly name: string }>(
  sources: readonly AsyncGenerator<T, void>[],
  nameOf: (one: T) => string = ({ name }) => name,
): AsyncGenerator<{ readonly one: T; readonly at: number; readonly heads: readonly IteratorResult<T, void>[] }> {
  const heads = await Promise.all(sources.map((source) => source.next()))
  for (;;) {
    let least: { readonly one: T; readonly at: number } | undefined
    for (const [at, head] of heads.entries())
      if (head.done !== true && (least === undefined || nameOf(head.value) < nameOf(least.one)))
        least = { one: head.value, at }
    if (least === undefined) return
    const name = nameOf(least.one)
    yield { ...least, heads }
    for (const [at, head] of heads.entries())
      if (head.done !== true && nameOf(head.value) === name) heads[at] = (await sources[at]?.next()) ?? head
  }
}
