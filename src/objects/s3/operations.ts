/**
 * Routes a request to its S3 operation. Unsupported operations are rejected by name, so users learn what is missing.
 */
import type { Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { Ask } from './ask.ts'
import { objectAttributes } from './attributes.ts'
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
import { checkDecisions, decisionOf, isField } from './decisions.ts'
import { deleteObjects } from './deleting-many.ts'
import { listAll } from './listing-answers.ts'
import { copyObject } from './copying.ts'
import { deleteObject, getObject, putObject } from './objects.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import type { BodyOperation, Operation } from './service-types.ts'
import { completeUpload } from './uploads/completing.ts'
import { listUploads } from './uploads/listing.ts'
import { copyPart, listParts, uploadPart } from './uploads/parts.ts'
import { deleteRules, getRules, putRules } from './rules/settings.ts'
import { listAllVersions } from './versions/listing-answer.ts'
import { getVersioning, putVersioning } from './versions/settings.ts'
import { abortUpload, createUpload } from './uploads/uploads.ts'

/**
 * An operation and its kind of body: `text` (XML), `content` (an object), `part` (a multipart part), `parts` (a part
 * list; checksum headers then describe the final object) or `configuration` (CreateBucket).
 */
export type ChosenOperation =
  | { readonly body: 'none'; readonly run: Operation }
  | { readonly body: 'text' | 'parts' | 'configuration' | 'content' | 'part'; readonly run: BodyOperation }

const plain = (run: Operation): ChosenOperation => ({ body: 'none', run })
const withText = (run: BodyOperation): ChosenOperation => ({ body: 'text', run })
const withContent = (run: BodyOperation): ChosenOperation => ({ body: 'content', run })

/** The routing table, keyed by method, resource type and subresource parameters. */
const OPERATIONS: ReadonlyMap<string, ChosenOperation> = new Map([
  ['GET all', plain(listBuckets)],
  ['GET bucket', plain(listAll)],
  ['HEAD bucket', plain(headBucket)],
  ['PUT bucket', { body: 'configuration', run: createBucket }],
  ['DELETE bucket', plain(deleteBucket)],
  ['GET bucket location', plain(bucketLocation)],
  ['GET bucket versioning', plain(getVersioning)],
  ['PUT bucket versioning', withText(putVersioning)],
  ['GET bucket versions', plain(listAllVersions)],
  ['GET bucket acl', plain(accessControl)],
  ['GET bucket lifecycle', plain(getRules)],
  ['PUT bucket lifecycle', withText(putRules)],
  ['DELETE bucket lifecycle', plain(deleteRules)],
  ['GET bucket replication', plain(noReplication)],
  ['GET bucket encryption', plain(noEncryption)],
  ['GET bucket object-lock', plain(noLocks)],
  ['GET bucket tagging', plain(noTags)],
  ['POST bucket delete', withText(deleteObjects)],
  ['PUT object', withContent(putObject)],
  ['GET object', plain(getObject)],
  ['HEAD object', plain(getObject)],
  ['DELETE object', plain(deleteObject)],
  ['POST object uploads', plain(createUpload)],
  ['PUT object partNumber uploadId', { body: 'part', run: uploadPart }],
  ['GET object uploadId', plain(listParts)],
  ['POST object uploadId', { body: 'parts', run: completeUpload }],
  ['DELETE object uploadId', plain(abortUpload)],
  ['GET bucket uploads', plain(listUploads)],
  ['GET object acl', plain(accessControl)],
  ['GET object attributes', plain(objectAttributes)],
  ['GET object tagging', plain(objectTagging)],
])

/** Subresource parameters, which select an operation. */
const SELECTING: ReadonlySet<string> = new Set(
  Array.from(OPERATIONS.keys()).flatMap((asked) => asked.split(' ').slice(2)),
)

/** Object operations, as AWS SDKs name them in the `x-id` parameter. */
const ON_OBJECTS =
  /^(?:AbortMultipartUpload|CopyObject|DeleteObject|GetObject|ListParts|PutObject|UploadPart|UploadPartCopy)$/
/** Parameters that ListObjects has and ListBuckets does not. */
const OF_LISTINGS: readonly string[] = [
  'list-type',
  'delimiter',
  'marker',
  'max-keys',
  'start-after',
  'fetch-owner',
  'encoding-type',
]

export function operationOf(ask: Ask): Result<ChosenOperation, Problem> {
  const { method, bucket, key, parameters, fields } = ask
  const isRead = method === 'GET' || method === 'HEAD'
  const meant = Array.from(parameters.keys()).filter((name) =>
    SELECTING.has(name) ? name !== 'partNumber' || !isRead : !isField(name) && decisionOf(name) === undefined,
  )
  const about = bucket === '' ? 'all' : key === '' ? 'bucket' : 'object'
  const asked = [method, about, ...meant.sort()].join(' ')
  const found = OPERATIONS.get(asked)
  const needsBucket = found === undefined && OPERATIONS.has(asked.replace(' all', ' bucket'))
  if (about !== 'object' && isMisplaced(ask, needsBucket)) return NO_BUCKET_NAMED
  if (found === undefined) return problem('NotImplemented', `This operation is not served: ${asked}.`)
  const decided = checkDecisions(ask)
  if (!decided.ok) return decided
  if (!fields.has('x-amz-copy-source')) return ok(found)
  return ok(found.body === 'part' ? plain(copyPart) : asked === 'PUT object' ? plain(copyObject) : found)
}

/**
 * Detects a virtual-hosted-style request whose bucket was not recognized. Read as path-style, it would create or delete
 * a bucket named like the object, or return an empty listing.
 */
function isMisplaced({ bucket, parameters, isHostUnclear }: Ask, needsBucket: boolean): boolean {
  if (ON_OBJECTS.test(parameters.get('x-id') ?? '')) return true
  if (isHostUnclear !== true) return false
  return needsBucket || (bucket === '' && OF_LISTINGS.some((name) => parameters.has(name)))
}
