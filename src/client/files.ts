/**
 * Buckets and access keys for S3's API, which every server offers on its port. Files themselves are read and written
 * with the AWS SDK and other programs for S3.
 */
import { EMPTY, failure, SkeinError, text, utf8 } from '../base/index.ts'
import type {
  BucketCounts,
  Expiration,
  FilesEntry,
  FilesRequest,
  FilesServer,
  KeepRequest,
  RuleFlaw,
  RuleSummary,
} from '../wire/index.ts'
import {
  decodeAddressResponse,
  decodeCheckFilesResponse,
  decodeFilesResponse,
  decodeKeepResponse,
  decodeListFilesResponse,
  decodeMeasureResponse,
  decodeUndeleteResponse,
  encodeAddressRequest,
  encodeCheckFilesRequest,
  encodeFilesRequest,
  encodeKeepRequest,
  encodeListFilesRequest,
  encodeMeasureRequest,
  encodeUndeleteRequest,
  FILES_PATHS,
  numberOfRight,
  rightOfNumber,
} from '../wire/index.ts'
import type { Call } from './calls/calls.ts'
import type { CallOptions } from './types.ts'

export type BucketInfo = {
  readonly name: string
  readonly createdMs: number
  /** What the bucket had last night. Left out if it was made since then. Markers do not count. */
  readonly counts?: BucketCounts
}
export type AccessKeyInfo = {
  readonly id: string
  readonly createdMs: number
  /** The user to whom the key belongs. It is left out if the key belongs to root, or if the cluster had no users when it was made. */
  readonly user?: string
}
export type BucketRight = 'read' | 'readwrite'
/** A user of `default`, and what this user may do with a bucket. */
export type BucketUser = { readonly name: string; readonly right: BucketRight }

/** A file that cannot be read whole, or could not be without some servers. */
export type LostFileInfo = {
  readonly bucket: string
  readonly key: string
  readonly sizeBytes: number
  /** How many of its bytes no server has. They are 0 if the servers that have them are only away, or imagined to be lost. */
  readonly lostBytes: number
  /** The id of the version that cannot be read. Left out if its bucket kept no versions when it was written. */
  readonly version?: string
}

export type FilesCheck = {
  readonly files: readonly LostFileInfo[]
  /** There are more such files than were asked for. */
  readonly hasMore: boolean
  /** What each server has of large files. `late` are parts of which it has no whole copy yet, and `unchecked` those that it has not looked at since it started. If it `isFull`, its disk takes no more files. */
  readonly servers: readonly FilesServer[]
  /** How many members have all names and the small files, and how many of them would be left. */
  readonly nameCopies: number
  readonly nameCopiesLeft: number
  /** How many copies no server makes yet: none has room for them, or the one that is to have them has not started. */
  readonly missing: number
}

export type FilesCheckOptions = CallOptions & {
  /** Names only files of this bucket. */
  readonly bucket?: string
  /** The ids of members that are imagined to be lost together with their disks. */
  readonly without?: readonly bigint[]
  /** The most files that are named. 10,000 if left out. */
  readonly limit?: number
}

export type BucketVersions = {
  /** With `off` a bucket still has the versions from before. */
  readonly state: 'never' | 'on' | 'off'
  /** After how many days the earliest lifecycle rule for the whole bucket expires them. Left out if there is none. */
  readonly days?: number
  /** The enabled lifecycle rules that expire objects or versions, besides that of `keepVersions`. Left out if there are none. */
  readonly rules?: readonly RuleSummary[]
  /** Rules that an older version has stored and that do not do what they say. Left out if there are none. */
  readonly flaws?: readonly RuleFlaw[]
}

export type UndeleteOptions = CallOptions & {
  /** Only files whose names begin with this. */
  readonly prefix?: string
  /** Only says which files would come back. */
  readonly dryRun?: boolean
  /** Also files that a rule of the bucket has deleted. */
  readonly expired?: boolean
  /** Called for each object that comes back and that a lifecycle rule will expire. */
  readonly onExpiration?: (expiration: Expiration) => void
}

/** A file, or a folder whose name ends with a slash. */
export type ListedFileInfo = {
  readonly key: string
  /** Left out for a folder, as `modifiedMs` is. */
  readonly sizeBytes?: number
  readonly modifiedMs?: number
}
export type FileList = {
  readonly entries: readonly ListedFileInfo[]
  /** Give this as `after` to get the next page. The last page has none. */
  readonly next?: string
}
export type ListFilesOptions = CallOptions & {
  /** Only names that begin with this, such as `2026/`. */
  readonly prefix?: string
  /** `next` of the page before. */
  readonly after?: string
  /** The most entries of a page. 1,000 if left out. */
  readonly limit?: number
}

export type BucketSize = {
  readonly files: number
  readonly sizeBytes: number
  /** There are more files than were counted. */
  readonly hasMore: boolean
}
export type BucketSizeOptions = CallOptions & {
  /** Only files whose names begin with this. */
  readonly prefix?: string
  /** Ends after a moment, also if there are more files. */
  readonly quick?: boolean
}

const MOST_FILES = 10_000

export interface FileCalls {
  readonly buckets: {
    /** Makes a bucket. If there is one of this name, nothing changes. */
    create(name: string, options?: CallOptions): Promise<void>
    /** Deletes a bucket. Rejects with `invalid-request` if it has objects. */
    delete(name: string, options?: CallOptions): Promise<void>
    /** Lists all buckets for root, and for other users those that they may read. */
    list(options?: CallOptions): Promise<readonly BucketInfo[]>
    /** Lists the users who may use a bucket, besides root. */
    users(name: string, options?: CallOptions): Promise<readonly BucketUser[]>
    /**
     * Gives a user of `default` a right to a bucket, in the place of an earlier one. It matters once authentication is
     * enabled. Rejects with `invalid-request` if there is no such user or bucket.
     */
    allow(name: string, user: string, right: BucketRight, options?: CallOptions): Promise<void>
    /** Takes the user's right back. Rejects with `invalid-request` if there is none. */
    disallow(name: string, user: string, options?: CallOptions): Promise<void>
    /** Says whether a bucket keeps what is replaced or deleted. */
    versions(name: string, options?: CallOptions): Promise<BucketVersions>
    /** Keeps old versions of files for some days after they were replaced or deleted, or keeps no new ones from now on. */
    keepVersions(
      name: string,
      change: { readonly days: number } | 'off',
      options?: CallOptions,
    ): Promise<BucketVersions>
    /** Puts back each file that existed so long ago and is deleted now, and resolves with their names. */
    undelete(name: string, withinMs: number, options?: UndeleteOptions): Promise<readonly string[]>
    /** Lists the files and folders directly behind a prefix, a page at a time. */
    files(name: string, options?: ListFilesOptions): Promise<FileList>
    /** Counts the files and their bytes, without old versions. A million files take some seconds. */
    size(name: string, options?: BucketSizeOptions): Promise<BucketSize>
    /**
     * Resolves with the path of a file behind `host`, such as `files.example.com`. Whoever asks there for it within a minute downloads the file,
     * as far as the caller may read it.
     */
    address(name: string, key: string, host: string, options?: CallOptions): Promise<string>
    /** Says which files cannot be read whole, and what servers still have to copy. */
    check(options?: FilesCheckOptions): Promise<FilesCheck>
  }
  readonly accessKeys: {
    /**
     * Makes an access key for the caller, who may do with it what the caller may do. Its secret is told only here. Root
     * can make keys for others, and names them in `user`.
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
    /** The key opens nothing any more once this is answered. */
    revoke(id: string, options?: CallOptions): Promise<void>
    /** Lists all keys for root, and for other users their own. */
    list(options?: CallOptions): Promise<readonly AccessKeyInfo[]>
  }
}

async function check(
  call: Call,
  { bucket = '', without = [], limit = MOST_FILES, ...options }: FilesCheckOptions,
): Promise<FilesCheck> {
  const files: LostFileInfo[] = []
  for (let after: Uint8Array = EMPTY; ;) {
    const message = encodeCheckFilesRequest({ bucket, without, after })
    const rpc = { path: FILES_PATHS.check, message, writes: false, decode: decodeCheckFilesResponse }
    const { files: found, next, ...rest } = await call(rpc, options)
    for (const { version, key, ...file } of found)
      files.push({ ...file, key: text(key), ...(version !== '' && { version }) })
    if (next.length === 0 || files.length >= limit)
      return { ...rest, files: files.slice(0, limit), hasMore: next.length > 0 || files.length > limit }
    after = next
  }
}

async function keep(call: Call, request: KeepRequest, options: CallOptions | undefined): Promise<BucketVersions> {
  if (!Number.isSafeInteger(request.days) || request.days < 0)
    throw new SkeinError(failure('invalid-request', `versions are kept for whole days, not ${request.days}`))
  const message = encodeKeepRequest(request)
  const rpc = { path: FILES_PATHS.keep, message, writes: request.act !== 'show', decode: decodeKeepResponse }
  const { state, days, rules, flaws } = await call(rpc, options)
  return {
    state: state === 'on' || state === 'off' ? state : 'never',
    ...(days > 0 && { days }),
    ...(rules.length > 0 && { rules }),
    ...(flaws.length > 0 && { flaws }),
  }
}

async function undelete(
  call: Call,
  bucket: string,
  withinMs: number,
  { prefix = '', dryRun = false, expired = false, onExpiration, ...options }: UndeleteOptions,
): Promise<readonly string[]> {
  if (!(withinMs >= 0 && withinMs <= Number.MAX_SAFE_INTEGER))
    throw new SkeinError(failure('invalid-request', `files come back from a number of milliseconds, not ${withinMs}`))
  const keys: string[] = []
  for (let after: Uint8Array = EMPTY; ;) {
    const request = {
      bucket,
      prefix: utf8(prefix),
      withinMs: Math.ceil(withinMs),
      isDryRun: dryRun,
      withExpired: expired,
      after,
    }
    const rpc = {
      path: FILES_PATHS.undelete,
      message: encodeUndeleteRequest(request),
      writes: !dryRun,
      decode: decodeUndeleteResponse,
    }
    const answer = await call(rpc, options)
    keys.push(...answer.keys.map(text))
    for (const expiration of answer.expirations) onExpiration?.(expiration)
    if (answer.next.length === 0) return keys
    after = answer.next
  }
}

async function listFiles(
  call: Call,
  bucket: string,
  { prefix = '', after = '', limit = 0, ...options }: ListFilesOptions,
): Promise<FileList> {
  const message = encodeListFilesRequest({ bucket, prefix: utf8(prefix), after: utf8(after), most: limit })
  const rpc = { path: FILES_PATHS.list, message, writes: false, decode: decodeListFilesResponse }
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
    const message = encodeMeasureRequest({ bucket, prefix: utf8(prefix), after })
    const rpc = { path: FILES_PATHS.measure, message, writes: false, decode: decodeMeasureResponse }
    const answer = await call(rpc, options)
    files += answer.files
    sizeBytes += answer.sizeBytes
    after = answer.next
    if (quick || after.length === 0) return { files, sizeBytes, hasMore: after.length > 0 }
  }
}

export function createFileCalls(call: Call): FileCalls {
  const ask = async (
    path: string,
    writes: boolean,
    asked: string | Partial<FilesRequest>,
    options: CallOptions | undefined,
  ): Promise<readonly FilesEntry[]> => {
    const request = { name: '', user: '', right: 0, ...(typeof asked === 'string' ? { name: asked } : asked) }
    const rpc = { path, message: encodeFilesRequest(request), writes, decode: decodeFilesResponse }
    return (await call(rpc, options)).entries
  }
  return {
    buckets: {
      async create(name, options) {
        await ask(FILES_PATHS.createBucket, true, name, options)
      },
      async delete(name, options) {
        await ask(FILES_PATHS.deleteBucket, true, name, options)
      },
      async list(options) {
        const entries = await ask(FILES_PATHS.listBuckets, false, '', options)
        return entries.map(infoOf)
      },
      async users(bucket, options) {
        const entries = await ask(FILES_PATHS.listUsers, false, bucket, options)
        return entries.map(({ name, right }) => ({
          name,
          right: rightOfNumber(right) === 'read' ? 'read' : 'readwrite',
        }))
      },
      async allow(name, user, right, options) {
        await ask(FILES_PATHS.allow, true, { name, user, right: numberOfRight(right) }, options)
      },
      async disallow(name, user, options) {
        await ask(FILES_PATHS.allow, true, { name, user, right: numberOfRight(undefined) }, options)
      },
      versions: (bucket, options) => keep(call, { bucket, act: 'show', days: 0 }, options),
      keepVersions: (bucket, change, options) =>
        keep(
          call,
          change === 'off' ? { bucket, act: 'off', days: 0 } : { bucket, act: 'on', days: change.days },
          options,
        ),
      undelete: (bucket, withinMs, options = {}) => undelete(call, bucket, withinMs, options),
      files: (bucket, options = {}) => listFiles(call, bucket, options),
      size: (bucket, options = {}) => measure(call, bucket, options),
      async address(bucket, key, host, options) {
        const message = encodeAddressRequest({ bucket, key: utf8(key), host })
        const rpc = { path: FILES_PATHS.address, message, writes: false, decode: decodeAddressResponse }
        return (await call(rpc, options)).path
      },
      check: (options = {}) => check(call, options),
    },
    accessKeys: {
      async create(options) {
        const [made] = await ask(FILES_PATHS.createKey, true, { user: options?.user ?? '' }, options)
        if (made === undefined) throw new SkeinError(failure('protocol-error', 'the answer has no access key'))
        return { ...keyOf(made), secret: made.secret }
      },
      async revoke(id, options) {
        await ask(FILES_PATHS.deleteKey, true, id, options)
      },
      async list(options) {
        const entries = await ask(FILES_PATHS.listKeys, false, '', options)
        return entries.map(keyOf)
      },
    },
  }
}

const infoOf = ({ name, createdMs, countedMs, objects, bytes, oldVersions, oldBytes }: FilesEntry): BucketInfo => ({
  name,
  createdMs,
  ...(countedMs > 0 && { counts: { countedMs, objects, bytes, oldVersions, oldBytes } }),
})

const keyOf = ({ name: id, createdMs, user }: FilesEntry): AccessKeyInfo => ({
  id,
  createdMs,
  ...(user !== '' && { user }),
})
