/** Calls on one object that need no S3 access key: its versions, deletion, and presigned URLs. */
import { decodeHeader, latin1, ok, refuse, utf8 } from '../../platform/base/index.ts'
import {
  OBJECT_VERSIONS_RESPONSE,
  PRESIGN_RESPONSE,
  DELETE_OBJECT_REQUEST,
  DELETE_OBJECTS_REQUEST,
  OBJECT_VERSIONS_REQUEST,
  PRESIGN_REQUEST,
  OBJECT_PATHS,
} from '../../protocol/wire/index.ts'
import type { Call, CallOptions } from '../rpc/index.ts'

/** One version of an object, or a delete marker. */
export type ObjectVersion = {
  /** The S3 version id: the string `null` if the version was written without versioning. */
  readonly version: string
  /** Whether this is the current version. */
  readonly isLatest: boolean
  /** Whether this is a delete marker. */
  readonly isDeleteMarker: boolean
  /** The version's size. */
  readonly sizeBytes: number
  /** When the version was written, in Unix milliseconds. */
  readonly modifiedMs: number
  /** The version's ETag. */
  readonly etag: string
  /** The stored headers, such as `content-type` and `x-amz-meta-*`, by lower-case name. */
  readonly headers: Readonly<Record<string, string>>
}
/** One page of `buckets.objectVersions`. */
export type ObjectVersionList = {
  /** The page's versions, newest first. */
  readonly versions: readonly ObjectVersion[]
  /** The pagination cursor: pass it as `after` to get the next page. Absent on the last page. */
  readonly next?: string
}
/** The options of `buckets.objectVersions`. */
export type ObjectVersionsOptions = CallOptions & {
  /** The pagination cursor, from the previous page's `next`. */
  readonly after?: string
  /** The maximum versions per page. Default and maximum: 100. */
  readonly limit?: number
}

/** The options of `bucket.delete`. */
export type DeleteObjectOptions = CallOptions & {
  /** Deletes the object only if it has this ETag, and otherwise rejects with `invalid-request`. */
  readonly ifMatch?: string
}

/** The options of `buckets.presign`. */
export type PresignOptions = CallOptions & {
  /** Presigns an upload (PUT) instead, which only a web page of this origin can make. */
  readonly uploadOrigin?: string
  /** How long a download is valid, up to seven days. Default: 60. */
  readonly validSeconds?: number
  /** The id of the version to download. Default: the version that is current at the time of the download. */
  readonly version?: string
  /** Serves the object with its stored content type, instead of as an attachment. */
  readonly inline?: boolean
}

/** The calls of `buckets` on one object. */
export interface SingleObjectCalls {
  /** Lists one page of an object's versions with their metadata, newest first. It is empty if there is no object. */
  objectVersions(name: string, key: string, options?: ObjectVersionsOptions): Promise<ObjectVersionList>
  /** Deletes up to 1,000 objects. If it rejects, some may be deleted. Used by `skein object delete`. @internal */
  deleteObjects(name: string, keys: readonly string[], options?: CallOptions): Promise<void>
  /** Resolves with a presigned download path for an object on `host`. It has the caller's permissions. */
  presign(name: string, key: string, host: string, options?: PresignOptions): Promise<string>
}

const reject = (why: string): never => {
  refuse('invalid-request', why)
}

export async function deleteObject(call: Call, bucket: string, key: string, given: DeleteObjectOptions): Promise<void> {
  // A version id in place of the options would delete the current version.
  if (typeof given !== 'object' || given === null) reject('bucket.delete takes its options as an object')
  const { ifMatch, ...options } = given
  // Usually an unset variable. Sent as it is, it would make the deletion unconditional.
  if (ifMatch === '') reject('ifMatch must not be empty')
  if (ifMatch !== undefined && typeof ifMatch !== 'string') reject('ifMatch must be an ETag')
  const message = DELETE_OBJECT_REQUEST.encode({ bucket, key: utf8(key), ifMatch: ifMatch ?? '' })
  await call({ path: OBJECT_PATHS.deleteObject, message, writes: true, decode: () => ok(true) }, options)
}

export function createSingleObjectCalls(call: Call): SingleObjectCalls {
  const presign: SingleObjectCalls['presign'] = async (bucket, key, host, given = {}) => {
    const { uploadOrigin = '', validSeconds, version, inline = false, ...options } = given
    if (validSeconds !== undefined && !(Number.isSafeInteger(validSeconds) && validSeconds > 0))
      reject(`validSeconds must be a positive whole number, not ${validSeconds}`)
    if (version === '') reject('a version id must not be empty')
    const download = {
      ...(validSeconds !== undefined && { validSeconds }),
      ...(version !== undefined && { version }),
      ...(inline && { isInline: true }),
    }
    const message = PRESIGN_REQUEST.encode({ bucket, key: utf8(key), host, uploadOrigin, ...download })
    const rpc = { path: OBJECT_PATHS.address, message, writes: false, decode: PRESIGN_RESPONSE.decode }
    return (await call(rpc, options)).path
  }
  return {
    async objectVersions(bucket, key, { after = '', limit = 0, ...options } = {}) {
      const message = OBJECT_VERSIONS_REQUEST.encode({ bucket, key: utf8(key), after, most: limit })
      const rpc = { path: OBJECT_PATHS.objectVersions, message, writes: false, decode: OBJECT_VERSIONS_RESPONSE.decode }
      const page = await call(rpc, options)
      const versions = page.versions.map(({ headers, ...rest }) =>
        Object.assign(rest, {
          headers: Object.fromEntries(headers.map(({ name, value }) => [name, decodeHeader(name, latin1(value))])),
        }),
      )
      return { versions, ...(page.next !== '' && { next: page.next }) }
    },
    async deleteObjects(bucket, keys, options) {
      const message = DELETE_OBJECTS_REQUEST.encode({ bucket, keys })
      await call({ path: OBJECT_PATHS.deleteObjects, message, writes: true, decode: () => ok(true) }, options)
    },
    presign,
  }
}
