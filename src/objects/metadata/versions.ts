/**
 * The key layout of versioned buckets. The current version has the same key as in an unversioned bucket, so listings
 * never scan noncurrent ones.
 *
 * - `b/BUCKET` plus a zero byte: the bucket. Enabling versioning deletes the key without the zero byte. Older servers
 *   require that key in every write, so they cannot overwrite a version.
 * - `z/BUCKET/KEY`: the current version if it is a delete marker. There is then no `o/BUCKET/KEY`.
 * - `v/BUCKET/KEY·ID`: the head of a noncurrent version or delete marker.
 * - `w/BUCKET/KEY·ID`: a version's inline content. `x/BUCKET/KEY·ID`: its blob list. Neither moves when the
 *   version becomes noncurrent.
 * - `d/BUCKET/KEY` and `l/BUCKET/KEY`: the same for S3's `null` version.
 * - `y/BUCKET/KEY`: the internal id of a noncurrent null version.
 *
 * The separator `·` is the bytes 0, 1, and a zero byte in an object key is escaped as 0, 255. So records sort by object
 * key, and all versions of an object are adjacent.
 */
import { fromLatin1 } from '../../platform/base/index.ts'
import { BLOB_LISTS, INLINE_CONTENT, type ObjectHead } from './records.ts'

export const NONCURRENT_VERSIONS = 'v/'
export const VERSION_CONTENT = 'w/'
export const VERSION_BLOB_LISTS = 'x/'
export const NONCURRENT_NULLS = 'y/'
export const DELETE_MARKERS = 'z/'

const SEPARATOR = '\0\u0001'
/** Escapes zero bytes, so that an object key plus version suffix sorts before the next object key. */
export const escapedName = (name: string): string => (name.includes('\0') ? name.replaceAll('\0', '\0\u00ff') : name)

const ID_DIGITS = 24
const NUMBER_DIGITS = 8
const LAST_NUMBER = 0xffff_ffff

/** Sorts after every version id. */
export const MAX_VERSION_ID: string = 'f'.repeat(ID_DIGITS)
/** The version id given to an object that predates versioning, once it becomes noncurrent. */
export const FIRST_VERSION_ID: string = 'f'.repeat(NUMBER_DIGITS).padEnd(ID_DIGITS, '0')

export const isVersionId = (text: string): boolean => /^[0-9a-f]{24}$/.test(text)

/**
 * Returns the object version id that follows `before`, which is empty if no earlier version has an id. Newer ids sort
 * first. Ids are never reused, even after all versions of an object are deleted.
 */
export function nextVersionId(before: string, random: string): string {
  const left = before === '' ? LAST_NUMBER : Number.parseInt(before.slice(0, NUMBER_DIGITS), 16)
  const countdown = Math.max(0, left - 1)
    .toString(16)
    .padStart(NUMBER_DIGITS, '0')
  return countdown + random.slice(0, ID_DIGITS - NUMBER_DIGITS)
}

type Version = Pick<ObjectHead, 'version' | 'isNull'>

/** Whether this is S3's `null` version. An object has at most one. */
export const isNullVersion = ({ version, isNull }: Version): boolean => isNull || version === ''

/** The two keys that can hold a version's content: inline, or as a blob list. */
export type ContentKeys = { readonly value: string; readonly list: string }

/**
 * Returns the metadata keys of an object version's content, current or not. `name` is `BUCKET/KEY`. Readers must not
 * build these keys themselves.
 */
export function contentKeys(name: string, head: Version): ContentKeys {
  if (isNullVersion(head)) return { value: INLINE_CONTENT + name, list: BLOB_LISTS + name }
  const sortKey = versionSortKey(name, head.version)
  return { value: VERSION_CONTENT + sortKey, list: VERSION_BLOB_LISTS + sortKey }
}

/** A version's sort key within its bucket: by object key, then newest first. */
export const versionSortKey = (name: string, id: string): string => escapedName(name) + SEPARATOR + id

export const noncurrentPrefix = (bucket: string): string => `${NONCURRENT_VERSIONS}${bucket}/`
/** The key prefix of an object's noncurrent versions. */
export const objectVersionsPrefix = (bucket: string, key: string): string =>
  noncurrentPrefix(bucket) + versionSortKey(key, '')
export const versionKey = (bucket: string, key: string, id: string): Uint8Array =>
  fromLatin1(objectVersionsPrefix(bucket, key) + id)
export const markerPrefix = (bucket: string): string => `${DELETE_MARKERS}${bucket}/`
export const markerKey = (bucket: string, key: string): Uint8Array => fromLatin1(markerPrefix(bucket) + key)
export const noncurrentNullKey = (bucket: string, key: string): Uint8Array =>
  fromLatin1(`${NONCURRENT_NULLS}${bucket}/${key}`)

/** Splits the key of a noncurrent version or its content, without its prefix, into name and version id. */
export function parseVersionKey(name: string): { readonly name: string; readonly id: string } {
  const end = name.length - ID_DIGITS
  return { name: name.slice(0, end - SEPARATOR.length).replaceAll('\0\u00ff', '\0'), id: name.slice(end) }
}
