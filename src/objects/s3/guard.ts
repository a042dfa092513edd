/**
 * Adds checks of the access key, bucket and grant to every metadata read and write. So revocation takes effect at once,
 * and no object can be created in a concurrently deleted bucket. For an anonymous read, the bucket's policy takes the
 * place of the access key.
 */
import { latin1, ok, PHRASE, utf8, type Result } from '../../platform/base/index.ts'
import type { Compare, KeyValue, RangeRequest, RangeResponse } from '../../protocol/etcd/index.ts'
import { isDownloadKeyId } from './access-keys.ts'
import { ANONYMOUS_ACCESS_KEY, INTERNAL_ACCESS_KEY, type S3Request } from './request.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { VersioningState, ObjectHead, BlobList, StoredBlob } from '../metadata/index.ts'
import {
  accessKeyKey,
  bucketExists,
  bucketRange,
  decodeObjectHead,
  decodeBlobList,
  grantKey,
  headKey,
  parseVersioning,
  listKey,
  policyKey,
  publicPrefixesIn,
  exists,
  range,
} from '../metadata/index.ts'

type Principal = Pick<S3Request, 'accessKey' | 'bucket' | 'user' | 'right'> & Partial<Pick<S3Request, 'key'>>

const hasRecord = ({ accessKey }: Principal): boolean =>
  accessKey !== INTERNAL_ACCESS_KEY && !isDownloadKeyId(accessKey)

/**
 * The reads of the access key, bucket and grant records that `checkGuards` verifies. They must come first in a request.
 */
export const guardRanges = (principal: Principal): readonly RangeRequest[] => {
  const { accessKey, bucket, user, right } = principal
  if (accessKey === ANONYMOUS_ACCESS_KEY) return [range(policyKey(bucket)), bucketRange(bucket)]
  return [
    hasRecord(principal) ? range(accessKeyKey(accessKey)) : bucketRange(bucket),
    bucketRange(bucket),
    ...(user === undefined ? [] : [range(grantKey(bucket, right, user))]),
  ]
}

export const guardCompares = (principal: Principal): readonly Compare[] => {
  const { accessKey, bucket, user, right } = principal
  return [
    ...(hasRecord(principal) ? [exists(accessKeyKey(accessKey))] : []),
    bucketExists(bucket),
    ...(user === undefined ? [] : [exists(grantKey(bucket, right, user))]),
  ]
}

/** Returns the bucket's versioning state from the responses to `guardRanges`, or undefined if never enabled. */
export const versioningOf = ([, bucket]: readonly RangeResponse[]): VersioningState | undefined =>
  parseVersioning(bucket)

/** Checks the access key, bucket and grant, and returns the remaining range responses. */
export function checkGuards(
  principal: Principal,
  responses: readonly RangeResponse[],
): Result<readonly RangeResponse[], S3Error> {
  const count = guardRanges(principal).length
  const [key, bucket, grant] = responses.slice(0, count)
  if (principal.accessKey === ANONYMOUS_ACCESS_KEY && !isPublic(principal, key)) return NOT_PUBLIC
  if (hasRecord(principal) && key?.kvs.length !== 1) return NO_KEY
  if (bucket === undefined || bucket.kvs.length === 0) return s3Error('NoSuchBucket', PHRASE.noBucket)
  if (principal.user !== undefined && grant?.kvs.length !== 1)
    return s3Error('AccessDenied', `${PHRASE.noGrant} ${principal.right} the bucket ${principal.bucket}.`)
  return ok(responses.slice(count))
}

function isPublic({ key, right }: Principal, policy: RangeResponse | undefined): boolean {
  if (key === undefined || right !== 'read') return false
  return publicPrefixesIn(policy?.kvs[0]?.value).some((prefix) => key.startsWith(latin1(utf8(prefix))))
}

const NOT_PUBLIC = s3Error('AccessDenied', 'The object is not public.')

export const NO_KEY: Result<never, S3Error> = s3Error(
  'InvalidAccessKeyId',
  'There is no such access key, or it was revoked.',
)

/** An object's metadata and blob list, as last read. `modRevision` is 0 if the object does not exist. */
export type ObjectState = {
  readonly head: ObjectHead | undefined
  readonly modRevision: number
  /** The blobs that hold the object's content; empty if it is stored inline. */
  readonly blobs: readonly StoredBlob[]
  readonly partChecksums: readonly string[]
  /** The mod revision of the object's blob list, or 0 if it has none. */
  readonly listRevision: number
}

/** The reads of an object's metadata and blob list, for `parseObjectState`. */
export const objectRanges = ({ bucket, key }: Pick<S3Request, 'bucket' | 'key'>): readonly RangeRequest[] => [
  range(headKey(bucket, key)),
  range(listKey(bucket, key)),
]

export function parseObjectState([head, list]: readonly RangeResponse[]): Result<ObjectState, S3Error> {
  const [stored] = head?.kvs ?? []
  const found = blobListOf(list)
  if (!found.ok) return found
  const { blobs, checksums: partChecksums } = found.value
  const listed = { blobs, partChecksums, listRevision: list?.kvs[0]?.modRevision ?? 0 }
  if (stored === undefined) return ok({ head: undefined, modRevision: 0, ...listed })
  const decoded = headOf(stored)
  return decoded.ok ? ok({ head: decoded.value, modRevision: stored.modRevision, ...listed }) : decoded
}

/** Decodes a blob list. A missing record is an empty list. */
export function blobListOf(list: RangeResponse | undefined): Result<BlobList, S3Error> {
  const [stored] = list?.kvs ?? []
  if (stored === undefined) return ok({ blobs: [], checksums: [] })
  const decoded = decodeBlobList(stored.value)
  if (decoded.ok) return decoded
  return s3Error('InternalError', `The parts of an object cannot be read: ${decoded.error.message}`)
}

export function headOf({ value }: Pick<KeyValue, 'value'>): Result<ObjectHead, S3Error> {
  const head = decodeObjectHead(value)
  return head.ok ? head : s3Error('InternalError', `The record of an object cannot be read: ${head.error.message}`)
}
