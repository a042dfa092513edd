/** Lists the objects in a bucket's folder and an object's versions, and gets an object's URLs. */
import { utf8 } from '../../src/platform/base/index.ts'
import type { AdminClient, ListedObject, ObjectVersion } from '../../src/client/index.ts'
import { type Cluster, HOME } from './cluster.ts'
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

const PROBE_MS = 3_000

/** `root` is the URL to which an object's path is appended. */
type ObjectServer = { readonly host: string; readonly root: string }

/** Relative to the page, because a reverse proxy may mount the server under a path prefix. */
const ownServer = (): ObjectServer => ({ host: location.host, root: new URL('..', location.href).href.slice(0, -1) })

/** Objects travel beside the client's connections, so they need a failover of their own. */
async function respondingServer(cluster: Cluster): Promise<ObjectServer> {
  const responds = async (address: string): Promise<string> =>
    cluster
      .client(HOME)
      .status(address, { timeoutMs: PROBE_MS })
      .then(() => address)
  const others = cluster.servers.map(({ address }) => address).filter((address) => address !== cluster.own)
  if (others.length === 0) return ownServer()
  const host = await responds(cluster.own)
    .catch(async () => Promise.any(others.map(responds)))
    .catch(() => cluster.own)
  return host === cluster.own ? ownServer() : { host, root: `${location.protocol}//${host}` }
}

function urlOf({ bucket, key }: ObjectName, { root }: ObjectServer, path: string): string {
  if (!DOT_SEGMENT.test(key)) return new URL(root + path).href
  const words = ['object', 'get']
  const command = commandOf({ words, keys: [utf8(`${bucket}/${key}`)], takesHex: false, rest: ['FILE'] })
  throw new Error(`type ${command ?? 'skein object get'} instead, because browsers change a path with . or .. in it`)
}

export const publicUrl = (object: ObjectName): string =>
  urlOf(object, ownServer(), `/${object.bucket}/${object.key.split('/').map(encodeURIComponent).join('/')}`)

export async function downloadUrl(
  cluster: Cluster,
  object: ObjectName,
  options: Parameters<AdminClient['buckets']['presign']>[3],
): Promise<string> {
  const server = await respondingServer(cluster)
  return urlOf(
    object,
    server,
    await cluster.client(HOME).buckets.presign(object.bucket, object.key, server.host, options),
  )
}

/** Makes the browser save an object, by default its current version. */
export async function download(cluster: Cluster, object: ObjectName, version?: string): Promise<void> {
  const url = await downloadUrl(cluster, object, version === undefined ? {} : { version })
  // The browser does not tell the page that a download has failed, so its start is tried first.
  const response = await fetch(url, { cache: 'no-store' }).catch(() => undefined)
  await response?.body?.cancel()
  if (response?.ok !== true)
    throw new Error(
      `the download failed: ${response ? `HTTP status ${response.status}` : 'the server does not answer'}`,
    )
  const link = document.createElement('a')
  link.href = url
  link.download = ''
  link.click()
}

/** Returns the URL to which this page, and no other origin, can upload an object. */
export async function uploadUrl(cluster: Cluster, bucket: string, key: string): Promise<string> {
  if (DOT_SEGMENT.test(key))
    throw new Error('use skein object put instead, because browsers change a path with . or .. in it')
  const { host, root } = await respondingServer(cluster)
  return root + (await cluster.client(HOME).buckets.presign(bucket, key, host, { uploadOrigin: location.origin }))
}
