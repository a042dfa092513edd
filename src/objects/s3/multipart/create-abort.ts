/** CreateMultipartUpload and AbortMultipartUpload. */
import { ok, toHex, type Result } from '../../../platform/base/index.ts'
import { emptyResponse, headersToStore, xmlResponse } from '../response.ts'
import { decodeKey, type S3Request } from '../request.ts'
import { guardCompares, guardRanges, checkGuards } from '../guard.ts'
import { s3Error, type S3Error } from '../errors.ts'
import type { OperationContext, Operation } from '../context.ts'
import { declaredHeaders, parseDeclaredChecksum } from './checksums.ts'
import { uploadUnchanged, readUpload, type UploadState, stillOpen } from './read-upload.ts'
import { encodeUpload, partsPrefix, uploadId, uploadKey } from './records.ts'
import { freeBlobsOps } from '../write-unversioned.ts'
import { rangesOf, deleteOp, deletePrefixOp, putOp, rangeOp } from '../../metadata/index.ts'

const ID_BYTES = 16

export const createUpload: Operation = ({ store, clock, random }, req, reply) => {
  const { bucket, key } = req
  const fields = headersToStore(req)
  if (fields === undefined)
    return reply(s3Error('MetadataTooLarge', 'The metadata of the object exceeds the limit of 8 KiB.'))
  const declared = parseDeclaredChecksum(req)
  if (!declared.ok) return reply(declared)
  const id = uploadId(toHex(random.bytes(ID_BYTES)), declared.value.algorithm)
  const record = encodeUpload({
    createdMs: Math.floor(clock.wallMs()),
    fields,
    etag: '',
    version: '',
    ...declared.value,
  })
  const request = {
    compare: guardCompares(req),
    success: [putOp(uploadKey(bucket, key, id), record)],
    failure: guardRanges(req).map(rangeOp),
  }
  return store.commit(request, req, (result) => {
    const rest = !result.ok ? result : result.value.succeeded ? ok([]) : checkGuards(req, rangesOf(result.value))
    if (!rest.ok) return reply(rest)
    const response = xmlResponse('InitiateMultipartUploadResult', [
      ['Bucket', bucket],
      ['Key', decodeKey(key)],
      ['UploadId', id],
    ])
    return reply(ok({ ...response, fields: declaredHeaders(declared.value) }))
  })
}

export const abortUpload: Operation = (context, req, reply) =>
  readUpload(context, req, undefined, (found) => {
    const seen = stillOpen(found)
    if (!seen.ok) return reply(seen)
    return removeUpload(context, req, seen.value, (removed) => {
      if (!removed.ok) return reply(removed)
      // Retry the abort if a part was uploaded concurrently.
      return removed.value ? reply(ok(emptyResponse(204))) : abortUpload(context, req, reply)
    })
  })

/** Deletes a multipart upload and its parts. Calls back with false if they changed since they were read. */
export function removeUpload(
  { store }: Pick<OperationContext, 'store'>,
  req: S3Request,
  seen: UploadState,
  done: (removed: Result<boolean, S3Error>) => void,
): void {
  const request = {
    compare: [...guardCompares(req), ...uploadUnchanged(req, seen)],
    success: [
      deleteOp(uploadKey(req.bucket, req.key, seen.id)),
      deletePrefixOp(partsPrefix(seen.id)),
      ...freeBlobsOps(seen.parts.flatMap(({ content }) => content)),
    ],
    failure: [],
  }
  store.commit(request, { ...req, frees: true }, (result) => done(result.ok ? ok(result.value.succeeded) : result))
}
