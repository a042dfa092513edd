/**
 * Routes a request to its S3 operation. Unsupported operations are rejected by name, so users learn what is missing.
 */
import { ok, type Result } from '../../platform/base/index.ts'
import type { S3Request } from './request.ts'
import { objectAttributes } from './get-object-attributes.ts'
import {
  accessControl,
  bucketLocation,
  createBucket,
  deleteBucket,
  headBucket,
  listBuckets,
  NO_BUCKET_NAMED,
  noEncryption,
  noLocks,
  noReplication,
  noTags,
  objectTagging,
} from './buckets.ts'
import { checkSupported, supportOf, isHeaderParameter } from './header-support.ts'
import { deleteObjects } from './delete-objects.ts'
import { listAll } from './list-objects.ts'
import { copyObject } from './copy-object.ts'
import { deleteObject, putObject } from './objects.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { BodyOperation, Operation } from './context.ts'
import { completeUpload } from './multipart/complete.ts'
import { listUploads } from './multipart/listing.ts'
import { copyPart, listParts, uploadPart } from './multipart/parts.ts'
import { deleteLifecycle, getLifecycle, putLifecycle } from './lifecycle/operations.ts'
import { deleteBucketPolicy, getBucketPolicy, putBucketPolicy } from './public/bucket-policy.ts'
import { getGrantedOrPublicObject } from './public/plain-read.ts'
import { listAllVersions } from './versioning/list-object-versions.ts'
import { getVersioning, putVersioning } from './versioning/bucket-versioning.ts'
import { abortUpload, createUpload } from './multipart/create-abort.ts'

/**
 * An operation and its kind of body: `text` (XML or JSON), `content` (an object), `part` (a multipart part), `parts` (a part
 * list; checksum headers then describe the final object) or `configuration` (CreateBucket).
 */
export type Route =
  | { readonly body: 'none'; readonly run: Operation }
  | { readonly body: 'text' | 'parts' | 'configuration' | 'content' | 'part'; readonly run: BodyOperation }

const withoutBody = (run: Operation): Route => ({ body: 'none', run })
const withText = (run: BodyOperation): Route => ({ body: 'text', run })
const withContent = (run: BodyOperation): Route => ({ body: 'content', run })

/** The routing table, keyed by method, resource type and subresource parameters. */
const OPERATIONS: ReadonlyMap<string, Route> = new Map([
  ['GET all', withoutBody(listBuckets)],
  ['GET bucket', withoutBody(listAll)],
  ['HEAD bucket', withoutBody(headBucket)],
  ['PUT bucket', { body: 'configuration', run: createBucket }],
  ['DELETE bucket', withoutBody(deleteBucket)],
  ['GET bucket location', withoutBody(bucketLocation)],
  ['GET bucket versioning', withoutBody(getVersioning)],
  ['PUT bucket versioning', withText(putVersioning)],
  ['GET bucket versions', withoutBody(listAllVersions)],
  ['GET bucket acl', withoutBody(accessControl)],
  ['GET bucket lifecycle', withoutBody(getLifecycle)],
  ['PUT bucket lifecycle', withText(putLifecycle)],
  ['DELETE bucket lifecycle', withoutBody(deleteLifecycle)],
  ['GET bucket policy', withoutBody(getBucketPolicy)],
  ['PUT bucket policy', withText(putBucketPolicy)],
  ['DELETE bucket policy', withoutBody(deleteBucketPolicy)],
  ['GET bucket replication', withoutBody(noReplication)],
  ['GET bucket encryption', withoutBody(noEncryption)],
  ['GET bucket object-lock', withoutBody(noLocks)],
  ['GET bucket tagging', withoutBody(noTags)],
  ['POST bucket delete', withText(deleteObjects)],
  ['PUT object', withContent(putObject)],
  ['GET object', withoutBody(getGrantedOrPublicObject)],
  ['HEAD object', withoutBody(getGrantedOrPublicObject)],
  ['DELETE object', withoutBody(deleteObject)],
  ['POST object uploads', withoutBody(createUpload)],
  ['PUT object partNumber uploadId', { body: 'part', run: uploadPart }],
  ['GET object uploadId', withoutBody(listParts)],
  ['POST object uploadId', { body: 'parts', run: completeUpload }],
  ['DELETE object uploadId', withoutBody(abortUpload)],
  ['GET bucket uploads', withoutBody(listUploads)],
  ['GET object acl', withoutBody(accessControl)],
  ['GET object attributes', withoutBody(objectAttributes)],
  ['GET object tagging', withoutBody(objectTagging)],
])

/** S3 subresources, such as `?versioning`: the query parameters that select an operation. */
const SUBRESOURCES: ReadonlySet<string> = new Set(
  Array.from(OPERATIONS.keys()).flatMap((description) => description.split(' ').slice(2)),
)

/** Object operations, as AWS SDKs name them in the `x-id` parameter. */
const OBJECT_OPERATIONS =
  /^(?:AbortMultipartUpload|CopyObject|DeleteObject|GetObject|ListParts|PutObject|UploadPart|UploadPartCopy)$/
/** Parameters that ListObjects has and ListBuckets does not. */
const LIST_OBJECTS_PARAMETERS: readonly string[] = [
  'list-type',
  'delimiter',
  'marker',
  'max-keys',
  'start-after',
  'fetch-owner',
  'encoding-type',
]

/** MinIO's operations whose selecting parameter has a value. Those of AWS have none. */
const MINIO_SUBRESOURCES: readonly string[] = ['events', 'lambdaArn', 'replication-metrics']

/** A write never ignores an unknown parameter: as the plain operation, it would overwrite or delete its target. */
function selectsOperation(name: string, value: string, isRead: boolean): boolean {
  if (SUBRESOURCES.has(name)) return name !== 'partNumber' || !isRead
  if (isHeaderParameter(name) || supportOf(name) !== undefined) return false
  return !isRead || value === '' || MINIO_SUBRESOURCES.includes(name)
}

export function routeRequest(req: S3Request): Result<Route, S3Error> {
  const { method, bucket, key, parameters, fields } = req
  const isRead = method === 'GET' || method === 'HEAD'
  const subresources = Array.from(parameters).flatMap(([name, value]) =>
    selectsOperation(name, value, isRead) ? [name] : [],
  )
  const resourceKind = bucket === '' ? 'all' : key === '' ? 'bucket' : 'object'
  const description = [method, resourceKind, ...subresources.sort()].join(' ')
  const found = OPERATIONS.get(description)
  const needsBucket = found === undefined && OPERATIONS.has(description.replace(' all', ' bucket'))
  if (resourceKind !== 'object' && isUnresolvedVirtualHost(req, needsBucket)) return NO_BUCKET_NAMED
  if (found === undefined) return s3Error('NotImplemented', `This operation is not supported: ${description}.`)
  const decided = checkSupported(req)
  if (!decided.ok) return decided
  if (!fields.has('x-amz-copy-source')) return ok(found)
  return ok(
    found.body === 'part' ? withoutBody(copyPart) : description === 'PUT object' ? withoutBody(copyObject) : found,
  )
}

/**
 * Detects a virtual-hosted-style request whose bucket was not recognized. Read as path-style, it would create or delete
 * a bucket named like the object, or return an empty listing.
 */
function isUnresolvedVirtualHost({ bucket, parameters, isHostUnclear }: S3Request, needsBucket: boolean): boolean {
  if (OBJECT_OPERATIONS.test(parameters.get('x-id') ?? '')) return true
  if (isHostUnclear !== true) return false
  return needsBucket || (bucket === '' && LIST_OBJECTS_PARAMETERS.some((name) => parameters.has(name)))
}
