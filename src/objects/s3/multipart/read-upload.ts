/** Reads a multipart upload and its parts at one revision. */
import { ok, type Result } from '../../../platform/base/index.ts'
import type { Compare, RangeResponse } from '../../../protocol/etcd/index.ts'
import type { S3Request } from '../request.ts'
import { guardRanges, checkGuards } from '../guard.ts'
import { s3Error, type S3Error } from '../errors.ts'
import type { OperationContext } from '../context.ts'
import type { UploadedPart, UploadRecord } from './records.ts'
import {
  decodeUpload,
  decodeUploadedPart,
  isUploadId,
  numberIn,
  partsPrefix,
  uploadedPartKey,
  uploadKey,
} from './records.ts'
import { prefixNotModifiedSince, range, unchanged, prefixRange } from '../../metadata/index.ts'

export type NumberedPart = UploadedPart & { readonly number: number }

export type UploadState = {
  readonly id: string
  readonly upload: UploadRecord
  readonly modRevision: number
  readonly parts: readonly NumberedPart[]
  /** The highest mod revision of the upload's part records, or 0 if there are none. */
  readonly partsRevision: number
}

const NO_SUCH_UPLOAD: Result<never, S3Error> = s3Error(
  'NoSuchUpload',
  'There is no such upload: it was finished or aborted, or took more than seven days.',
)

/** Reads the upload named by `uploadId`, with all its parts or only part `only`. */
export function readUpload(
  { store }: Pick<OperationContext, 'store'>,
  req: S3Request,
  only: number | undefined,
  done: (seen: Result<UploadState, S3Error>) => void,
): void {
  const id = req.parameters.get('uploadId') ?? ''
  if (!isUploadId(id)) return done(NO_SUCH_UPLOAD)
  const parts = only === undefined ? prefixRange(partsPrefix(id)) : range(uploadedPartKey(id, only))
  const ranges = [...guardRanges(req), range(uploadKey(req.bucket, req.key, id)), parts]
  return store.read(ranges, req.untilMs, (responses) => {
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    done(rest.ok ? seenIn(id, rest.value) : rest)
  })
}

function seenIn(id: string, [found, listed]: readonly RangeResponse[]): Result<UploadState, S3Error> {
  const [stored] = found?.kvs ?? []
  if (stored === undefined) return NO_SUCH_UPLOAD
  const upload = decodeUpload(stored.value)
  if (!upload.ok) return unreadable(upload.error.message)
  const parts = partsIn(listed)
  return parts.ok ? ok({ id, upload: upload.value, modRevision: stored.modRevision, ...parts.value }) : parts
}

/** Decodes an upload's part records. */
export function partsIn(
  listed: RangeResponse | undefined,
): Result<Pick<UploadState, 'parts' | 'partsRevision'>, S3Error> {
  const parts: NumberedPart[] = []
  let partsRevision = 0
  for (const { key, value, modRevision } of listed?.kvs ?? []) {
    const part = decodeUploadedPart(value)
    if (!part.ok) return unreadable(part.error.message)
    parts.push({ ...part.value, number: numberIn(key) })
    partsRevision = Math.max(partsRevision, modRevision)
  }
  return ok({ parts, partsRevision })
}

function unreadable(reason: string): Result<never, S3Error> {
  return s3Error('InternalError', `The record of an upload cannot be read: ${reason}`)
}

/** Maps a completed upload to `NoSuchUpload`. */
export function stillOpen(seen: Result<UploadState, S3Error>): Result<UploadState, S3Error> {
  return seen.ok && seen.value.upload.etag !== '' ? NO_SUCH_UPLOAD : seen
}

/**
 * Transaction compares that hold if a multipart upload and its parts are unchanged. Parts are only deleted with their
 * upload.
 */
export const uploadUnchanged = (
  { bucket, key }: S3Request,
  { id, modRevision, partsRevision }: UploadState,
): readonly Compare[] => [
  unchanged(uploadKey(bucket, key, id), modRevision),
  prefixNotModifiedSince(partsPrefix(id), partsRevision),
]
