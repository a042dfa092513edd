/** Administers buckets and access keys for the S3 API. `objects/` reads and writes the objects. */
import { EMPTY, isWellFormedText, refuse, text, unknownOption, utf8 } from '../platform/base/index.ts'
import {
  CHECK_OBJECTS_RESPONSE,
  OBJECT_ADMIN_RESPONSE,
  VERSIONING_RESPONSE,
  LIST_OBJECTS_RESPONSE,
  MEASURE_RESPONSE,
  UNDELETE_RESPONSE,
  CHECK_OBJECTS_REQUEST,
  OBJECT_ADMIN_REQUEST,
  VERSIONING_REQUEST,
  LIST_OBJECTS_REQUEST,
  MEASURE_REQUEST,
  UNDELETE_REQUEST,
  OBJECT_PATHS,
  OBJECT_QUOTA_RESPONSE,
  permissionToNumber,
  permissionFromNumber,
  PUBLIC_ACCESS_REQUEST,
  PUBLIC_ACCESS_RESPONSE,
  type BucketCounts,
  type Expiration,
  type ObjectAdminEntry,
  type ObjectAdminRequest,
  type ServerBlobStats,
  type VersioningRequest,
  type RuleFlaw,
  type RuleSummary,
} from '../protocol/wire/index.ts'
import type { Call, CallOptions } from './rpc/index.ts'
import { createSingleObjectCalls, type SingleObjectCalls } from './objects/single-objects.ts'

/** A bucket, as `buckets.list` reports it. */
export type BucketInfo = {
  /** The bucket's name. */
  readonly name: string
  /** When the bucket was created, in Unix milliseconds. */
  readonly createdMs: number
  /** The bucket's usage at the last nightly count, without delete markers. Absent if it was created since. */
  readonly counts?: BucketCounts
  /** The key prefixes that anonymous clients may read; `''` is the whole bucket. Absent if the bucket is private. */
  readonly publicPrefixes?: readonly string[]
}
/** An S3 access key, without its secret. */
export type AccessKeyInfo = {
  /** The access key id. */
  readonly id: string
  /** When the key was created, in Unix milliseconds. */
  readonly createdMs: number
  /** The key's owner. Absent for root's keys, and for keys created before the cluster had users. */
  readonly user?: string
}
/** What a user may do with a bucket's objects. */
export type BucketPermission = 'read' | 'readwrite'
/** A user of the `default` space, and their permission on a bucket. */
export type BucketUser = {
  /** The user's name. */
  readonly name: string
  /** The user's permission. */
  readonly right: BucketPermission
}

/** An object that is not fully readable, or would not be after the simulated loss of some servers. */
export type UnreadableObject = {
  /** The object's bucket. */
  readonly bucket: string
  /** The object's key. */
  readonly key: string
  /** The object's size. */
  readonly sizeBytes: number
  /** The object's bytes that no server has. 0 if their servers are only unreachable, or their loss is simulated. */
  readonly lostBytes: number
  /** The unreadable version's id. Absent if the object was written without versioning. */
  readonly version?: string
}

/** The result of `buckets.check`. */
export type BucketCheck = {
  /** The unreadable objects. */
  readonly files: readonly UnreadableObject[]
  /** True if the list of unreadable objects was truncated at `limit`. */
  readonly hasMore: boolean
  /**
   * Each server's blob status. `late` counts blobs of which it has no complete replica yet, and `unchecked` those not
   * checked since it started. `isFull` means that its disk accepts no more.
   */
  readonly servers: readonly ServerBlobStats[]
  /** The replica count of the object metadata (which includes small objects): now, and after the simulated loss. */
  readonly nameCopies: number
  /** The replica count of the object metadata after the simulated loss. */
  readonly nameCopiesLeft: number
  /** Blob replicas that no server is creating yet, for lack of disk space or because the target has not started. */
  readonly missing: number
}

/** The options of `buckets.check`. */
export type BucketCheckOptions = CallOptions & {
  /** Reports only objects in this bucket. */
  readonly bucket?: string
  /** Simulates the loss of these members and their disks. */
  readonly without?: readonly bigint[]
  /** The maximum number of objects to report. Default: 10,000. */
  readonly limit?: number
}

/** A bucket's versioning state and lifecycle rules. */
export type BucketVersions = {
  /** The versioning state. `off` (suspended) keeps the existing versions. */
  readonly state: 'never' | 'on' | 'off'
  /** Days until the earliest bucket-wide lifecycle rule expires noncurrent versions, if there is one. */
  readonly days?: number
  /** The enabled lifecycle rules that expire objects or versions, besides that of `keepVersions`. Left out if there are none. */
  readonly rules?: readonly RuleSummary[]
  /** Rules stored by an older release that do not work as written. Absent if there are none. */
  readonly flaws?: readonly RuleFlaw[]
}

/** The options of `buckets.undelete`. */
export type UndeleteOptions = CallOptions & {
  /** Restores only objects whose keys have this prefix. */
  readonly prefix?: string
  /** Restores only this object. It excludes `prefix`. */
  readonly key?: string
  /** Only reports which objects would be restored. */
  readonly dryRun?: boolean
  /** Also restores objects that a lifecycle rule deleted. */
  readonly expired?: boolean
  /**
   * Also restores objects under a public prefix that were deleted before the bucket's policy last changed. Without it
   * the call rejects with `invalid-request` if there are any.
   */
  readonly allowPublic?: boolean
  /** Called for each restored object that a lifecycle rule will expire again. */
  readonly onExpiration?: (expiration: Expiration) => void
}

/** An object, or a folder (common prefix) whose key ends with a slash. */
export type ListedObject = {
  /** The object's whole key, or the common prefix. */
  readonly key: string
  /** The object's size. Absent for a folder, as is `modifiedMs`. */
  readonly sizeBytes?: number
  /** When the object was last written, in Unix milliseconds. */
  readonly modifiedMs?: number
}
/** One page of `buckets.listObjects`. */
export type ObjectList = {
  /** The page's objects and folders. */
  readonly entries: readonly ListedObject[]
  /** The pagination cursor: pass it as `after` to get the next page. Absent on the last page. */
  readonly next?: string
}
/** The options of `buckets.listObjects`. */
export type ListObjectsOptions = CallOptions & {
  /** Lists only keys with this prefix, such as `2026/`. */
  readonly prefix?: string
  /** The pagination cursor, from the previous page's `next`. */
  readonly after?: string
  /** The maximum entries per page. Default: 1,000. */
  readonly limit?: number
}

/** The result of `buckets.size`. */
export type BucketSize = {
  /** The number of objects. */
  readonly files: number
  /** Their total size. */
  readonly sizeBytes: number
  /** True if counting stopped early, so the bucket has more objects than reported. */
  readonly hasMore: boolean
}
/** The options of `buckets.size`. */
export type BucketSizeOptions = CallOptions & {
  /** Counts only objects whose keys have this prefix. */
  readonly prefix?: string
  /** Stops counting objects after one request, even if the count is incomplete. */
  readonly quick?: boolean
}

/** The result of `buckets.quota`. */
export type BucketQuota = {
  /** The size of the metadata of all buckets, with inline objects and history. Absent until it is measured. */
  readonly sizeBytes?: number
  /** Its quota on the server that responded. Absent if there is none. */
  readonly quotaBytes?: number
  /** The size up to which a new object is stored inline, and so counts towards the quota until it is packed. */
  readonly inlineBytes: number
  /** True if the servers pack small objects. */
  readonly hasPacks?: boolean
}

/** Options of `buckets.makePublic` and `buckets.makePrivate`. */
export type PublicAccessOptions = CallOptions & {
  /** The key prefix, such as `avatars/`. Default: the whole bucket. */
  readonly prefix?: string
}

const MAX_REPORTED_OBJECTS = 10_000

/** The client's administration of object storage. `bucket`, or any S3 client, reads and writes the objects. */
export interface BucketCalls {
  /** Manages buckets, their permissions and their versioning. */
  readonly buckets: SingleObjectCalls & {
    /** Creates a bucket. Does nothing if it exists. */
    create(name: string, options?: CallOptions): Promise<void>
    /** Deletes a bucket. Rejects with `invalid-request` if it has objects. */
    delete(name: string, options?: CallOptions): Promise<void>
    /** Lists all buckets for root, and for other users those that they may read. */
    list(options?: CallOptions): Promise<readonly BucketInfo[]>
    /** Lists the buckets that reject clients until their restore completes, which `list` omits. Needs root. */
    restoring(options?: CallOptions): Promise<readonly string[]>
    /** Lists the users, besides root, who have access to a bucket. */
    users(name: string, options?: CallOptions): Promise<readonly BucketUser[]>
    /**
     * Sets the bucket permission of a user of the `default` space; it applies once authentication is enabled. Rejects
     * with `invalid-request` if the user or bucket does not exist.
     */
    allow(name: string, user: string, permission: BucketPermission, options?: CallOptions): Promise<void>
    /** Revokes a user's permission on a bucket. Rejects with `invalid-request` if there is none. */
    disallow(name: string, user: string, options?: CallOptions): Promise<void>
    /**
     * Lets anyone read the objects with a prefix at their plain URLs, and resolves with the bucket's public prefixes.
     * Needs root.
     *
     * ```ts
     * await client.buckets.makePublic('photos', { prefix: 'avatars/' })
     * const avatar = await fetch('http://127.0.0.1:7701/photos/avatars/ann.png')
     * ```
     */
    makePublic(name: string, options?: PublicAccessOptions): Promise<readonly string[]>
    /**
     * Makes the objects with a prefix private on every server, and resolves with the prefixes that stay public. Rejects
     * with `invalid-request` if a shorter prefix is public. Needs root.
     */
    makePrivate(name: string, options?: PublicAccessOptions): Promise<readonly string[]>
    /** Resolves with a bucket's versioning state and lifecycle rules. */
    versions(name: string, options?: CallOptions): Promise<BucketVersions>
    /** Enables versioning and keeps noncurrent versions for `days`, or suspends it with `off`. */
    keepVersions(
      name: string,
      change: { readonly days: number } | 'off',
      options?: CallOptions,
    ): Promise<BucketVersions>
    /** Restores the deleted objects that existed `withinMs` ago, and resolves with their keys. */
    undelete(name: string, withinMs: number, options?: UndeleteOptions): Promise<readonly string[]>
    /** Lists one page of the objects and folders directly under a prefix. To list objects, use `bucket(name).list`. */
    listObjects(name: string, options?: ListObjectsOptions): Promise<ObjectList>
    /** Counts the objects and their bytes, without noncurrent versions. A million objects take a few seconds. */
    size(name: string, options?: BucketSizeOptions): Promise<BucketSize>
    /** Resolves with the size and the quota of the object metadata, which all buckets share. */
    quota(options?: CallOptions): Promise<BucketQuota>
    /** Reports unreadable objects and the servers' replication backlog. */
    check(options?: BucketCheckOptions): Promise<BucketCheck>
  }
  /** Manages the access keys with which S3 clients sign requests. */
  readonly accessKeys: {
    /**
     * Creates an access key with the caller's permissions; root can create one for another `user`. The secret is
     * returned only here.
     *
     * ```ts
     * const { id, secret } = await client.accessKeys.create()
     * const s3 = new S3Client({
     *   endpoint: 'http://127.0.0.1:7701', region: 'us-east-1', forcePathStyle: true,
     *   credentials: { accessKeyId: id, secretAccessKey: secret },
     * })
     * ```
     */
    create(options?: CallOptions & { readonly user?: string }): Promise<AccessKeyInfo & { readonly secret: string }>
    /** Revokes an access key. It stops working by the time this resolves. */
    revoke(id: string, options?: CallOptions): Promise<void>
    /** Lists access keys: all of them for root, and for other users their own. */
    list(options?: CallOptions): Promise<readonly AccessKeyInfo[]>
  }
}

async function check(
  call: Call,
  { bucket = '', without = [], limit = MAX_REPORTED_OBJECTS, ...options }: BucketCheckOptions,
): Promise<BucketCheck> {
  const files: UnreadableObject[] = []
  for (let after: Uint8Array = EMPTY; ;) {
    const message = CHECK_OBJECTS_REQUEST.encode({ bucket, without, after })
    const rpc = { path: OBJECT_PATHS.check, message, writes: false, decode: CHECK_OBJECTS_RESPONSE.decode }
    const { files: found, next, ...rest } = await call(rpc, options)
    for (const { version, key, ...file } of found)
      files.push({ ...file, key: text(key), ...(version !== '' && { version }) })
    if (next.length === 0 || files.length >= limit)
      return { ...rest, files: files.slice(0, limit), hasMore: next.length > 0 || files.length > limit }
    after = next
  }
}

async function keep(call: Call, request: VersioningRequest, options: CallOptions | undefined): Promise<BucketVersions> {
  if (!Number.isSafeInteger(request.days) || request.days < 0)
    refuse('invalid-request', `days must be a non-negative integer, not ${request.days}`)
  const message = VERSIONING_REQUEST.encode(request)
  const rpc = { path: OBJECT_PATHS.keep, message, writes: request.act !== 'show', decode: VERSIONING_RESPONSE.decode }
  const { state, days, rules, flaws } = await call(rpc, options)
  return {
    state: state === 'on' || state === 'off' ? state : 'never',
    ...(days > 0 && { days }),
    ...(rules.length > 0 && { rules }),
    ...(flaws.length > 0 && { flaws }),
  }
}

async function changePublicAccess(
  call: Call,
  method: 'makePublic' | 'makePrivate',
  bucket: string,
  given: PublicAccessOptions = {},
): Promise<readonly string[]> {
  // Elsewhere a mistaken option only causes a warning. Here it would apply the call to the whole bucket.
  const isObject = typeof given === 'object' && given !== null && !Array.isArray(given)
  const prefix: unknown = isObject && !('prefix' in given) ? '' : given?.prefix
  if (typeof prefix !== 'string' || !isWellFormedText(prefix))
    refuse('invalid-request', `buckets.${method} takes its prefix as { prefix: 'avatars/' }`)
  const unknown = unknownOption(`buckets.${method}`, given, ['prefix', 'timeoutMs', 'signal'])
  if (unknown !== undefined) refuse('invalid-request', unknown)
  const message = PUBLIC_ACCESS_REQUEST.encode({ bucket, prefix })
  const rpc = { path: OBJECT_PATHS[method], message, writes: true, decode: PUBLIC_ACCESS_RESPONSE.decode }
  return (await call(rpc, given)).prefixes
}

async function undelete(
  call: Call,
  bucket: string,
  withinMs: number,
  {
    key,
    prefix = key ?? '',
    dryRun = false,
    expired = false,
    allowPublic = false,
    onExpiration,
    ...options
  }: UndeleteOptions,
): Promise<readonly string[]> {
  if (!(withinMs >= 0 && withinMs <= Number.MAX_SAFE_INTEGER))
    refuse('invalid-request', `the time to undelete from must be a number of milliseconds, not ${withinMs}`)
  if (key !== undefined && prefix !== key) refuse('invalid-request', 'undelete takes either a key or a prefix')
  const keys: string[] = []
  const withheld: string[] = []
  for (let after: Uint8Array = EMPTY; ;) {
    const request = {
      bucket,
      prefix: utf8(prefix),
      withinMs: Math.ceil(withinMs),
      isDryRun: dryRun,
      withExpired: expired,
      keepsPrivate: !allowPublic,
      isExact: key !== undefined,
      after,
    }
    const rpc = {
      path: OBJECT_PATHS.undelete,
      message: UNDELETE_REQUEST.encode(request),
      writes: !dryRun,
      decode: UNDELETE_RESPONSE.decode,
    }
    const response = await call(rpc, options)
    keys.push(...response.keys.map(text))
    for (const expiration of response.expirations) onExpiration?.(expiration)
    withheld.push(...response.withheld.map(text))
    if (response.next.length === 0) break
    after = response.next
  }
  if (withheld.length === 0) return keys
  const counts = `${withheld.length} of ${withheld.length + keys.length} objects`
  return refuse(
    'invalid-request',
    `${counts} ${dryRun ? 'cannot be' : 'were not'} undeleted, such as ${JSON.stringify(withheld[0])}: they would be public, and may never have been`,
    'Make their prefix private first, or publish them: --allow-public, or allowPublic: true.',
  )
}

async function listObjects(
  call: Call,
  bucket: string,
  { prefix = '', after = '', limit = 0, ...options }: ListObjectsOptions,
): Promise<ObjectList> {
  const message = LIST_OBJECTS_REQUEST.encode({ bucket, prefix: utf8(prefix), after: utf8(after), most: limit })
  const rpc = { path: OBJECT_PATHS.list, message, writes: false, decode: LIST_OBJECTS_RESPONSE.decode }
  const { entries, next } = await call(rpc, options)
  const infos = entries.map(({ name, sizeBytes, modifiedMs }) =>
    modifiedMs === 0 ? { key: text(name) } : { key: text(name), sizeBytes, modifiedMs },
  )
  return { entries: infos, ...(next.length > 0 && { next: text(next) }) }
}

async function measure(
  call: Call,
  bucket: string,
  { prefix = '', quick = false, ...options }: BucketSizeOptions,
): Promise<BucketSize> {
  let [files, sizeBytes] = [0, 0]
  for (let after: Uint8Array = EMPTY; ;) {
    const message = MEASURE_REQUEST.encode({ bucket, prefix: utf8(prefix), after })
    const rpc = { path: OBJECT_PATHS.measure, message, writes: false, decode: MEASURE_RESPONSE.decode }
    const response = await call(rpc, options)
    files += response.files
    sizeBytes += response.sizeBytes
    after = response.next
    if (quick || after.length === 0) return { files, sizeBytes, hasMore: after.length > 0 }
  }
}

async function quotaOf(call: Call, options: CallOptions | undefined): Promise<BucketQuota> {
  const rpc = { path: OBJECT_PATHS.quota, message: EMPTY, writes: false, decode: OBJECT_QUOTA_RESPONSE.decode }
  const { sizeBytes, quotaBytes, inlineBytes, hasPacks } = await call(rpc, options)
  return {
    ...(sizeBytes > 0 && { sizeBytes }),
    ...(quotaBytes > 0 && { quotaBytes }),
    inlineBytes,
    ...(hasPacks && { hasPacks }),
  }
}

export function createBucketCalls(call: Call): BucketCalls {
  const invoke = async (
    path: string,
    writes: boolean,
    fields: string | Partial<ObjectAdminRequest>,
    options: CallOptions | undefined,
  ): Promise<readonly ObjectAdminEntry[]> => {
    const request = { name: '', user: '', right: 0, ...(typeof fields === 'string' ? { name: fields } : fields) }
    const rpc = { path, message: OBJECT_ADMIN_REQUEST.encode(request), writes, decode: OBJECT_ADMIN_RESPONSE.decode }
    return (await call(rpc, options)).entries
  }
  return {
    buckets: {
      async create(name, options) {
        await invoke(OBJECT_PATHS.createBucket, true, name, options)
      },
      async delete(name, options) {
        await invoke(OBJECT_PATHS.deleteBucket, true, name, options)
      },
      async list(options) {
        const entries = await invoke(OBJECT_PATHS.listBuckets, false, '', options)
        return entries.map(infoOf)
      },
      async restoring(options) {
        return (await invoke(OBJECT_PATHS.listRestoring, false, '', options)).map(({ name }) => name)
      },
      async users(bucket, options) {
        const entries = await invoke(OBJECT_PATHS.listUsers, false, bucket, options)
        return entries.map(({ name, right: permission }) => ({
          name,
          right: permissionFromNumber(permission) === 'read' ? 'read' : 'readwrite',
        }))
      },
      async allow(name, user, permission, options) {
        await invoke(OBJECT_PATHS.allow, true, { name, user, right: permissionToNumber(permission) }, options)
      },
      async disallow(name, user, options) {
        await invoke(OBJECT_PATHS.allow, true, { name, user, right: permissionToNumber(undefined) }, options)
      },
      makePublic: (bucket, options) => changePublicAccess(call, 'makePublic', bucket, options),
      makePrivate: (bucket, options) => changePublicAccess(call, 'makePrivate', bucket, options),
      versions: (bucket, options) => keep(call, { bucket, act: 'show', days: 0 }, options),
      keepVersions: (bucket, change, options) =>
        keep(
          call,
          change === 'off' ? { bucket, act: 'off', days: 0 } : { bucket, act: 'on', days: change.days },
          options,
        ),
      async undelete(bucket, withinMs, options = {}) {
        // A dry pass lets a refusal come before the first change. Only one key or a public bucket needs it.
        if (options.dryRun !== true && options.key !== undefined)
          await undelete(call, bucket, withinMs, { ...options, dryRun: true, onExpiration() {} })
        else if (options.dryRun !== true && options.allowPublic !== true) {
          const buckets = await invoke(OBJECT_PATHS.listBuckets, false, '', options)
          if (buckets.some(({ name, publicPrefixes }) => name === bucket && publicPrefixes.length > 0))
            await undelete(call, bucket, withinMs, { ...options, dryRun: true, onExpiration() {} })
        }
        return undelete(call, bucket, withinMs, options)
      },
      listObjects: (bucket, options = {}) => listObjects(call, bucket, options),
      size: (bucket, options = {}) => measure(call, bucket, options),
      quota: (options) => quotaOf(call, options),
      ...createSingleObjectCalls(call),
      check: (options = {}) => check(call, options),
    },
    accessKeys: {
      async create(options) {
        const [accessKey] = await invoke(OBJECT_PATHS.createKey, true, { user: options?.user ?? '' }, options)
        if (accessKey === undefined) refuse('protocol-error', 'the response to creating an access key contains no key')
        return { ...keyOf(accessKey), secret: accessKey.secret }
      },
      async revoke(id, options) {
        await invoke(OBJECT_PATHS.deleteKey, true, id, options)
      },
      async list(options) {
        const entries = await invoke(OBJECT_PATHS.listKeys, false, '', options)
        return entries.map(keyOf)
      },
    },
  }
}

const infoOf = ({
  name,
  createdMs,
  countedMs,
  objects,
  bytes,
  oldVersions,
  oldBytes,
  publicPrefixes,
}: ObjectAdminEntry): BucketInfo => ({
  name,
  createdMs,
  ...(countedMs > 0 && { counts: { countedMs, objects, bytes, oldVersions, oldBytes } }),
  ...(publicPrefixes.length > 0 && { publicPrefixes }),
})

const keyOf = ({ name: id, createdMs, user }: ObjectAdminEntry): AccessKeyInfo => ({
  id,
  createdMs,
  ...(user !== '' && { user }),
})
