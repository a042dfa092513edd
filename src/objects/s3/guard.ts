/**
 * Adds checks of the access key, bucket and grant to every metadata read and write. So revocation takes effect at once,
 * and no object can be created in a concurrently deleted bucket.
 */
import type { Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { Compare, KeyValue, RangeRequest, RangeResponse } from '../../protocol/etcd/index.ts'
import { isOfAddress } from './access-keys.ts'
import type { Ask } from './ask.ts'
import { BY_SERVER } from './ask.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import type { Keeping, ObjectHead, BlobList, StoredBlob } from '../metadata/index.ts'
import {
  accessKeyKey,
  bucketExists,
  bucketRange,
  decodeObjectHead,
  decodeBlobList,
  grantKey,
  headKey,
  keepingIn,
  listKey,
  exists,
  range,
} from '../metadata/index.ts'

type Who = Pick<Ask, 'accessKey' | 'bucket' | 'user' | 'right'>

const hasRecord = ({ accessKey }: Who): boolean => accessKey !== BY_SERVER && !isOfAddress(accessKey)

/** Returns the ranges to put first in a read, for `judgeGuards`. */
export const guardRanges = (who: Who): readonly RangeRequest[] => {
  const { accessKey, bucket, user, right } = who
  return [
    hasRecord(who) ? range(accessKeyKey(accessKey)) : bucketRange(bucket),
    bucketRange(bucket),
    ...(user === undefined ? [] : [range(grantKey(bucket, right, user))]),
  ]
}

export const guardCompares = (who: Who): readonly Compare[] => {
  const { accessKey, bucket, user, right } = who
  return [
    ...(hasRecord(who) ? [exists(accessKeyKey(accessKey))] : []),
    bucketExists(bucket),
    ...(user === undefined ? [] : [exists(grantKey(bucket, right, user))]),
  ]
}

/** Returns the bucket's versioning state from the responses to `guardRanges`, or undefined if never enabled. */
export const keepingOf = ([, bucket]: readonly RangeResponse[]): Keeping | undefined => keepingIn(bucket)

/** Checks the access key, bucket and grant, and returns the remaining range responses. */
export function judgeGuards(who: Who, answers: readonly RangeResponse[]): Result<readonly RangeResponse[], Problem> {
  const count = guardRanges(who).length
  const [key, bucket, grant] = answers.slice(0, count)
  if (hasRecord(who) && key?.kvs.length !== 1) return NO_KEY
  if (bucket === undefined || bucket.kvs.length === 0) return problem('NoSuchBucket', 'The bucket does not exist.')
  if (who.user !== undefined && grant?.kvs.length !== 1)
    return problem('AccessDenied', `The user of this access key may not ${who.right} the bucket ${who.bucket}.`)
  return ok(answers.slice(count))
}

export const NO_KEY: Result<never, Problem> = problem(
  'InvalidAccessKeyId',
  'There is no such access key, or it was revoked.',
)

/** An object as it was read. `modRevision` is 0 if it does not exist. */
export type SeenObject = {
  readonly head: ObjectHead | undefined
  readonly modRevision: number
  /** Empty for an inline object. */
  readonly blobs: readonly StoredBlob[]
  readonly partChecksums: readonly string[]
  /** The mod revision of the blob list, or 0. */
  readonly listRevision: number
}

/** The ranges whose responses `seenIn` parses. */
export const objectRanges = ({ bucket, key }: Pick<Ask, 'bucket' | 'key'>): readonly RangeRequest[] => [
  range(headKey(bucket, key)),
  range(listKey(bucket, key)),
]

export function seenIn([head, list]: readonly RangeResponse[]): Result<SeenObject, Problem> {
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
export function blobListOf(list: RangeResponse | undefined): Result<BlobList, Problem> {
  const [stored] = list?.kvs ?? []
  if (stored === undefined) return ok({ blobs: [], checksums: [] })
  const decoded = decodeBlobList(stored.value)
  if (decoded.ok) return decoded
  return problem('InternalError', `The parts of an object cannot be read: ${decoded.error.message}`)
}

export function headOf({ value }: Pick<KeyValue, 'value'>): Result<ObjectHead, Problem> {
  const head = decodeObjectHead(value)
  return head.ok ? head : problem('InternalError', `The record of an object cannot be read: ${head.error.message}`)
}
