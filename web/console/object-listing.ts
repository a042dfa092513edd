/** Lists the objects in a bucket's folder and an object's versions, and gets an object's URLs. */
import { utf8 } from '../../src/platform/base/index.ts'
import type { AdminClient, ListedObject, ObjectVersion } from '../../src/client/index.ts'
import { commandOf } from './command.tsx'

/** `folder` is empty for the bucket's root, and otherwise ends with a slash. */
export type FolderPlace = { readonly bucket: string; readonly folder: string }

export type ObjectName = { readonly bucket: string; readonly key: string }

/** Paginates until there are `most` entries, because servers cap the page size. */
export async function listObjects(
  buckets: Pick<AdminClient['buckets'], 'listObjects'>,
  { bucket, folder }: FolderPlace,
  most: number,
  signal: AbortSignal,
): ReturnType<AdminClient['buckets']['listObjects']> {
  const entries: ListedObject[] = []
  for (let after = ''; ;) {
    const page = await buckets.listObjects(bucket, { prefix: folder, after, limit: most - entries.length, signal })
    entries.push(...page.entries)
    if (page.next === undefined || entries.length >= most) return { ...page, entries }
    after = page.next
  }
}

export async function listVersions(
  buckets: Pick<AdminClient['buckets'], 'objectVersions'>,
  { bucket, key }: ObjectName,
  most: number,
  signal: AbortSignal,
): ReturnType<AdminClient['buckets']['objectVersions']> {
  const versions: ObjectVersion[] = []
  for (let after = ''; ;) {
    const page = await buckets.objectVersions(bucket, key, { after, limit: most - versions.length, signal })
    versions.push(...page.versions)
    if (page.next === undefined || versions.length >= most) return { ...page, versions }
    after = page.next
  }
}

/** Browsers normalise `.` and `..` path segments, even escaped ones, and would address another object. */
const DOT_SEGMENT = /(^|\/)\.\.?(\/|$)/

/** Resolves the path against the page's URL, because a reverse proxy may mount the server under a path prefix. */
function urlOf({ bucket, key }: ObjectName, path: string): string {
  if (!DOT_SEGMENT.test(key)) return new URL(`..${path}`, location.href).href
  const words = ['object', 'get']
  const command = commandOf({ words, keys: [utf8(`${bucket}/${key}`)], takesHex: false, rest: ['FILE'] })
  throw new Error(`type ${command ?? 'skein object get'} instead, because browsers change a path with . or .. in it`)
}

export const publicUrl = (object: ObjectName): string =>
  urlOf(object, `/${object.bucket}/${object.key.split('/').map(encodeURIComponent).join('/')}`)

export async function downloadUrl(
  buckets: Pick<AdminClient['buckets'], 'presign'>,
  object: ObjectName,
  options: Parameters<AdminClient['buckets']['presign']>[3],
): Promise<string> {
  return urlOf(object, await buckets.presign(object.bucket, object.key, location.host, options))
}

/** Makes the browser save an object, by default its current version. */
export async function download(
  buckets: Pick<AdminClient['buckets'], 'presign'>,
  object: ObjectName,
  version?: string,
): Promise<void> {
  const link = document.createElement('a')
  link.href = await downloadUrl(buckets, object, version === undefined ? {} : { version })
  link.download = ''
  link.click()
}

/** Returns the URL path to which this page, and no other origin, can upload an object. */
export async function uploadPath(
  buckets: Pick<AdminClient['buckets'], 'presign'>,
  bucket: string,
  key: string,
): Promise<string> {
  if (DOT_SEGMENT.test(key))
    throw new Error('use skein object put instead, because browsers change a path with . or .. in it')
  return buckets.presign(bucket, key, location.host, { uploadOrigin: location.origin })
}
