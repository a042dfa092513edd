/** Bucket-level S3 operations. */
import type { Done, Result } from '../../platform/base/index.ts'
import { EMPTY, fromBase64, fromLatin1, latin1, ok, toBase64 } from '../../platform/base/index.ts'
import { emptyResponse, xmlResponse } from './response.ts'
import { isBucketName, type S3Request } from './request.ts'
import { NO_BUCKET, readableBy } from './grants.ts'
import { guardRanges, checkGuards, NO_KEY } from './guard.ts'
import { OWNER } from './list-objects.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { BodyOperation, OperationContext, Operation } from './context.ts'
import { isoDate } from '../../protocol/http/index.ts'
import { countsKey } from './lifecycle/bucket-usage.ts'
import { dayKey, rulesKey } from './lifecycle/keys.ts'
import { removeUploads } from './multipart/cleanup.ts'
import { uploadPrefix } from './multipart/records.ts'
import { readXml, type Tree } from './xml.ts'
import type { Store } from './store.ts'
import {
  accessKeyKey,
  bucketNameOf,
  bucketIsMissing,
  bucketKey,
  BUCKETS,
  decodeBucket,
  encodeBucket,
  restoringBucketIsMissing,
  grantPrefix,
  headPrefix,
  versionedBucketKey,
  markerPrefix,
  noncurrentPrefix,
  deleteOp,
  deletePrefixOp,
  exists,
  isEmpty,
  policyKey,
  putOp,
  range,
  prefixRange,
} from '../metadata/index.ts'
import { parseCount } from './scalars.ts'

export type Bucket = { readonly name: string; readonly createdMs: number }

/** Calls back with all buckets. If `accessKey` is given, it must exist. */
export function readBuckets(
  store: Store,
  { accessKey, untilMs }: { readonly accessKey?: string; readonly untilMs: number },
  done: Done<readonly Bucket[], S3Error>,
): void {
  const guards = accessKey === undefined ? [] : [range(accessKeyKey(accessKey))]
  store.read([prefixRange(BUCKETS), ...guards], untilMs, (responses) => {
    if (!responses.ok) return done(responses)
    const [buckets, key] = responses.value
    if (accessKey !== undefined && key?.kvs.length !== 1) return done(NO_KEY)
    return done(
      ok(
        // Deduplicate: a delayed request from an older server may have recreated a versioned bucket under its old key.
        Array.from(
          new Map((buckets?.kvs ?? []).map((stored) => [bucketNameOf(stored.key), stored.value])),
          ([name, value]) => {
            const decoded = decodeBucket(value)
            return { name, createdMs: decoded.ok ? decoded.value.createdMs : 0 }
          },
        ),
      ),
    )
  })
}

/** Creates a bucket. Idempotent. */
export function addBucket(
  { store, clock }: Pick<OperationContext, 'store' | 'clock'>,
  { bucket, accessKey, untilMs }: Pick<S3Request, 'bucket' | 'untilMs'> & { readonly accessKey?: string },
  done: Done<void, S3Error>,
): void {
  if (!isBucketName(bucket)) {
    const requirements =
      '3 to 63 lower-case letters, digits, dots and hyphens, with a letter or digit at both ends of each label'
    return done(
      s3Error('InvalidBucketName', `${JSON.stringify(bucket)} is not a valid bucket name: it needs ${requirements}.`),
    )
  }
  const guards = accessKey === undefined ? [] : [exists(accessKeyKey(accessKey))]
  const request = {
    // A bucket under restore counts as existing.
    compare: [...guards, bucketIsMissing(bucket), restoringBucketIsMissing(bucket)],
    success: [putOp(bucketKey(bucket), encodeBucket({ createdMs: Math.floor(clock.wallMs()), versions: 0 }))],
    failure: [],
  }
  return store.commit(request, { untilMs }, (result) => {
    if (!result.ok) return done(result)
    if (result.value.succeeded) return done(ok())
    return readBuckets(store, { ...(accessKey !== undefined && { accessKey }), untilMs }, (buckets) =>
      done(buckets.ok ? ok() : buckets),
    )
  })
}

/** Deletes a bucket that has no objects or versions, aborts its multipart uploads and removes its grants and policy. */
export function removeBucket(
  { store }: Pick<OperationContext, 'store'>,
  { bucket, untilMs }: Pick<S3Request, 'bucket' | 'untilMs'>,
  done: Done<void, S3Error>,
): void {
  // A bucket name with a slash would match another bucket's key prefix, and delete its uploads or grants.
  if (bucket.includes('/')) return done(NO_BUCKET)
  const prefixes = [headPrefix(bucket), markerPrefix(bucket), noncurrentPrefix(bucket)]
  // Check first that the bucket is empty: the transaction's range compares would scan every key of a non-empty bucket.
  const first = prefixes.map((prefix) => prefixRange(prefix, 1))
  store.read(first, untilMs, (responses) => {
    if (!responses.ok) return done(responses)
    const [objects, ...others] = responses.value.map(({ kvs }) => kvs.length)
    if (objects !== 0) return done(notEmpty(bucket))
    if (others.some((count) => count > 0)) return done(hasVersions(bucket))
    const uploads = uploadPrefix(bucket)
    return removeUploads(store, { prefix: uploads, isOver: () => true, untilMs: () => untilMs }, (ended) => {
      if (!ended.ok) return done(ended)
      const compare = [...prefixes, uploads].map(isEmpty)
      const bucketKeys = [bucketKey, versionedBucketKey, policyKey, rulesKey, dayKey, countsKey].map((keyOf) =>
        deleteOp(keyOf(bucket)),
      )
      const success = [...bucketKeys, deletePrefixOp(grantPrefix(bucket))]
      return store.commit({ compare, success, failure: [] }, { untilMs }, (result) => {
        if (!result.ok) done(result)
        else done(result.value.succeeded ? ok() : notEmpty(bucket))
      })
    })
  })
}

const notEmpty = (bucket: string): Result<never, S3Error> =>
  s3Error(
    'BucketNotEmpty',
    `The bucket has objects: delete them first, for example with aws s3 rm --recursive s3://${bucket}`,
  )

const hasVersions = (bucket: string): Result<never, S3Error> =>
  s3Error(
    'BucketNotEmpty',
    `The bucket has old versions or delete markers: delete them first, for example with rclone purge REMOTE:${bucket}`,
  )

/** The default and maximum page size of a paginated ListBuckets. */
const MAX_BUCKETS_LISTED = 10_000

export const listBuckets: Operation = ({ store }, { accessKey, user, untilMs, parameters }, reply) => {
  const maxBuckets = parseCount(parameters.get('max-buckets'), MAX_BUCKETS_LISTED)
  if (maxBuckets === undefined || maxBuckets < 1 || maxBuckets > MAX_BUCKETS_LISTED)
    return reply(s3Error('InvalidArgument', `max-buckets must be a number from 1 to ${MAX_BUCKETS_LISTED}.`))
  const token = parameters.get('continuation-token')
  const before = token === undefined ? EMPTY : fromBase64(token)
  if (before === undefined)
    return reply(s3Error('InvalidArgument', 'The continuation token was not issued by this server.'))
  const prefix = parameters.get('prefix')
  const isPaged = ['max-buckets', 'continuation-token', 'prefix', 'bucket-region'].some((name) => parameters.has(name))
  const response = (buckets: Result<readonly Bucket[], S3Error>): void => {
    if (!buckets.ok) return reply(buckets)
    const left = buckets.value.filter(({ name }) => name > latin1(before) && name.startsWith(prefix ?? ''))
    const page = isPaged ? left.slice(0, maxBuckets) : left
    const last = page.length < left.length ? page.at(-1) : undefined
    const list = page.map(({ name, createdMs }): Tree[number] => [
      'Bucket',
      [
        ['Name', name],
        ['CreationDate', isoDate(createdMs)],
      ],
    ])
    const tree: Tree = [
      ['Owner', OWNER],
      ['Buckets', list],
      ['ContinuationToken', last === undefined ? undefined : toBase64(fromLatin1(last.name))],
      ['Prefix', prefix],
    ]
    return reply(ok(xmlResponse('ListAllMyBucketsResult', tree)))
  }
  readBuckets(store, { accessKey, untilMs }, (buckets) => {
    if (!buckets.ok || user === undefined) return response(buckets)
    return readableBy(store, { user, buckets: buckets.value, untilMs }, response)
  })
}

const ONLY_ROOT = s3Error('AccessDenied', 'Only root may create and delete buckets.')

/** The error for a request whose bucket is neither in the path nor in a recognized host name. */
export const NO_BUCKET_NAMED: Result<never, S3Error> = s3Error(
  'NoSuchBucket',
  'The request names no bucket that exists. If your program puts the bucket into the host name, set it to path style, or start the servers with --http-host and the domain that follows the bucket.',
)

/** Matches headers that only object requests have. */
const OBJECT_HEADERS = /^x-amz-(?:checksum-|copy-source$|meta-)/

/**
 * Distinguishes CreateBucket from a virtual-hosted-style PutObject to an unrecognized host. The body of a real
 * CreateBucket only names a region, which is ignored.
 */
function isCreateBucket({ fields, isHostUnclear }: S3Request, body: Uint8Array): boolean {
  if (isHostUnclear !== true) return true
  if (body.length === 0) return !Array.from(fields.keys()).some((name) => OBJECT_HEADERS.test(name))
  const xml = readXml(body)
  return xml.ok && xml.value.name === 'CreateBucketConfiguration'
}

export const createBucket: BodyOperation = (context, req, { bytes }, reply) => {
  if (!isCreateBucket(req, bytes)) return reply(NO_BUCKET_NAMED)
  const response = (decoded: Result<unknown, S3Error>): void =>
    reply(decoded.ok ? ok(emptyResponse(200, [['location', `/${req.bucket}`]])) : decoded)
  if (req.user === undefined) return addBucket(context, req, response)
  // Many clients call CreateBucket before each use, so it succeeds for non-root users if the bucket exists.
  return headBucket(context, { ...req, right: 'read' }, (supported) =>
    response(!supported.ok && supported.error.code === 'NoSuchBucket' ? ONLY_ROOT : supported),
  )
}

/**
 * Builds an S3 operation that checks only that the bucket exists and the caller may access it, then sends a fixed
 * response.
 */
function fixedResponse(response: Parameters<Parameters<Operation>[2]>[0]): Operation {
  return ({ store }, req, reply) =>
    store.read(guardRanges(req), req.untilMs, (responses) => {
      const rest = responses.ok ? checkGuards(req, responses.value) : responses
      reply(rest.ok ? response : rest)
    })
}

export const headBucket: Operation = fixedResponse(ok(emptyResponse(200)))

export const deleteBucket: Operation = (context, req, reply) =>
  headBucket(context, req, (supported) => {
    if (!supported.ok || req.user !== undefined) return reply(supported.ok ? ONLY_ROOT : supported)
    return removeBucket(context, req, (removed) => reply(removed.ok ? ok(emptyResponse(204)) : removed))
  })

/** An empty location means us-east-1, a region for which every client can sign. */
export const bucketLocation: Operation = fixedResponse(ok(xmlResponse('LocationConstraint', [])))

/**
 * Clients probe replication, encryption, object lock and tagging before using a bucket, and read these error codes as
 * "not configured".
 */
export const noReplication: Operation = fixedResponse(
  s3Error('ReplicationConfigurationNotFoundError', 'The bucket has no replication configuration.'),
)
export const noEncryption: Operation = fixedResponse(
  s3Error('ServerSideEncryptionConfigurationNotFoundError', 'Servers do not encrypt objects.'),
)
export const noLocks: Operation = fixedResponse(
  s3Error('ObjectLockConfigurationNotFoundError', 'Objects of the bucket cannot be locked.'),
)
export const noTags: Operation = fixedResponse(s3Error('NoSuchTagSet', 'Buckets have no tags.'))

const ACL: Readonly<Tree> = [
  ['Owner', OWNER],
  [
    'AccessControlList',
    [
      [
        'Grant',
        [
          // s3cmd fails if an ACL's `Grantee` lacks `xsi:type`.
          ['Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser"', OWNER],
          ['Permission', 'FULL_CONTROL'],
        ],
      ],
    ],
  ],
]
export const accessControl: Operation = fixedResponse(ok(xmlResponse('AccessControlPolicy', ACL)))
export const objectTagging: Operation = fixedResponse(ok(xmlResponse('Tagging', [['TagSet', []]])))
