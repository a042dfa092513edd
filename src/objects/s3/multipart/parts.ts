/** UploadPart, UploadPartCopy and ListParts. */
import { excerpt, ok, toBase64, toHex, type Result } from '../../../platform/base/index.ts'
import type { WrittenBlob } from '../../../storage/blobs/index.ts'
import { emptyResponse, type HeaderList, type Reply, xmlResponse } from '../response.ts'
import { type S3Request, withFreshDeadline } from '../request.ts'
import { CHECKSUM_PREFIX } from '../checksum-headers.ts'
import { parseRange } from '../preconditions.ts'
import { readSource, copySourceHeaders } from '../copy-object.ts'
import { contentOf } from '../find-object.ts'
import { guardCompares } from '../guard.ts'
import { OWNER, keyFormatter } from '../list-objects.ts'
import { copyContent } from '../object-reader.ts'
import { type S3Error, s3Error } from '../errors.ts'
import type { BodyOperation, OperationContext, Operation } from '../context.ts'
import { isoDate } from '../../../protocol/http/index.ts'
import { freeBlobsOps, commitBlobOps } from '../write-unversioned.ts'
import { checksumElements } from './checksums.ts'
import { partNumberOf } from './part-numbers.ts'
import { readUpload, stillOpen } from './read-upload.ts'
import { checksumIn, encodeUploadedPart, type UploadedPart, uploadedPartKey, uploadKey } from './records.ts'
import { putOp, unchanged } from '../../metadata/index.ts'
import { parseCount } from '../scalars.ts'

/** An uploaded part not yet committed to its multipart upload. `written` is its blob, undefined for an empty part. */
type NewPart = {
  readonly number: number
  readonly part: Omit<UploadedPart, 'content'>
  readonly written: WrittenBlob | undefined
}

export const uploadPart: BodyOperation = (context, req, content, reply) => {
  const number = partNumberOf(req)
  if (!number.ok) return reply(number)
  const { etag, sizeBytes, checksums, blob: written } = content
  const part = { modifiedMs: Math.floor(context.clock.wallMs()), etag, sizeBytes, checksums }
  return addPart(context, req, { number: number.value, part, written }, (added) =>
    reply(
      added.ok
        ? ok(emptyResponse(200, [['etag', `"${etag}"`], ...checksums.map(({ name, value }) => [name, value] as const)]))
        : added,
    ),
  )
}

/** Commits a part to its upload, replacing any earlier part with that number. */
function addPart(
  context: OperationContext,
  req: S3Request,
  newPart: NewPart,
  done: (added: Result<void, S3Error>) => void,
): void {
  const { number, part, written } = newPart
  const fail = (reason: Result<never, S3Error>): void => {
    if (written !== undefined) context.blobs.abandon(written)
    done(reason)
  }
  readUpload(context, req, number, (found) => {
    const seen = stillOpen(found)
    if (!seen.ok) return fail(seen)
    const { id, modRevision, parts, partsRevision } = seen.value
    const blobCommit = written === undefined ? undefined : commitBlobOps(written)
    const key = uploadedPartKey(id, number)
    const content = written === undefined ? [] : [written]
    const request = {
      compare: [
        ...guardCompares(req),
        unchanged(uploadKey(req.bucket, req.key, id), modRevision),
        unchanged(key, partsRevision),
        ...(blobCommit?.compare ?? []),
      ],
      success: [
        putOp(key, encodeUploadedPart({ ...part, content })),
        ...freeBlobsOps(parts.flatMap((replaced) => replaced.content)),
        ...(blobCommit?.success ?? []),
      ],
      failure: [],
    }
    return context.store.commit(request, req, (result) => {
      if (!result.ok) return fail(result)
      if (result.value.succeeded) return done(ok())
      // If the upload or this part changed concurrently, retry. Otherwise the commit failed because the part's blob
      // expired or its placement group moved.
      return readUpload(context, req, number, (now) => {
        const isSame = now.ok && now.value.modRevision === modRevision && now.value.partsRevision === partsRevision
        if (!isSame) return addPart(context, req, newPart, done)
        if (written === undefined || req.isCancelled?.() === true) return fail(TOO_LATE)
        // The blob's placement group may have moved during the upload: re-replicate the blob and retry.
        return context.blobs.ensureReplicated(written, (again) =>
          again === undefined
            ? done(TOO_LATE)
            : addPart(context, withFreshDeadline(context, req), { ...newPart, written: again }, done),
        )
      })
    })
  })
}

const TOO_LATE = s3Error('SlowDown', 'The part was abandoned before it was complete: send it again.')

export const copyPart: Operation = (context, req, reply) => {
  const number = partNumberOf(req)
  if (!number.ok) return reply(number)
  return readSource(context, req, (source) => {
    if (!source.ok) return reply(source)
    const { head } = source.value
    const range = req.fields.get('x-amz-copy-source-range')
    const slice = parseRange(range, head.sizeBytes)
    if (!slice.ok) return reply(slice)
    if (range !== undefined && slice.value === undefined)
      return reply(
        s3Error('InvalidArgument', `x-amz-copy-source-range must be bytes=FIRST-LAST, not ${excerpt(range)}.`),
      )
    if (range !== undefined && Number(range.split('-')[1]) >= head.sizeBytes)
      return reply(
        s3Error('InvalidRange', `The range ${range} does not lie within the ${head.sizeBytes} bytes of the source.`),
      )
    const needed = checksumIn(req)
    const [md5, checksum] = [context.digests.md5(), needed === undefined ? undefined : context.digests[needed]()]
    const add = (sizeBytes: number, written: WrittenBlob | undefined): void => {
      const part = {
        modifiedMs: Math.floor(context.clock.wallMs()),
        etag: toHex(md5.digest()),
        sizeBytes,
        checksums:
          checksum === undefined ? [] : [{ name: `${CHECKSUM_PREFIX}${needed}`, value: toBase64(checksum.digest()) }],
      }
      addPart(context, withFreshDeadline(context, req), { number: number.value, part, written }, (added) =>
        respondToCopy(added, part, copySourceHeaders(source.value), reply),
      )
    }
    if (head.sizeBytes === 0) return add(0, undefined)
    const reading = contentOf(context, source.value, slice.value)
    return copyContent(
      context,
      reading,
      (copy) => (copy.ok ? add(copy.value.sizeBytes, copy.value) : reply(copy)),
      (bytes) => {
        md5.update(bytes)
        checksum?.update(bytes)
      },
    )
  })
}

function respondToCopy(added: Result<void, S3Error>, part: NewPart['part'], fields: HeaderList, reply: Reply): void {
  if (!added.ok) return reply(added)
  const response = xmlResponse('CopyPartResult', [
    ['LastModified', isoDate(part.modifiedMs)],
    ['ETag', `"${part.etag}"`],
    ...checksumElements(part.checksums),
  ])
  return reply(ok({ ...response, fields }))
}

const MAX_PARTS_LISTED = 1000

export const listParts: Operation = (context, req, reply) => {
  const { parameters, bucket, key } = req
  const [maxParts, after] = [
    parseCount(parameters.get('max-parts'), MAX_PARTS_LISTED),
    parseCount(parameters.get('part-number-marker'), 0),
  ]
  if (maxParts === undefined || after === undefined)
    return reply(s3Error('InvalidArgument', 'max-parts and part-number-marker must be numbers.'))
  return readUpload(context, req, undefined, (found) => {
    const seen = stillOpen(found)
    if (!seen.ok) return reply(seen)
    const { id, parts } = seen.value
    const limit = Math.min(MAX_PARTS_LISTED, maxParts)
    const left = parts.filter(({ number }) => number > after)
    const listed = left.slice(0, limit)
    return reply(
      ok(
        xmlResponse('ListPartsResult', [
          ['Bucket', bucket],
          ['Key', keyFormatter(req)(key)],
          ['EncodingType', parameters.get('encoding-type')],
          ['UploadId', id],
          ['Initiator', OWNER],
          ['Owner', OWNER],
          ['StorageClass', 'STANDARD'],
          ['PartNumberMarker', after],
          ['NextPartNumberMarker', listed.at(-1)?.number ?? after],
          ['MaxParts', limit],
          ['IsTruncated', listed.length < left.length],
          ...listed.map(
            ({ number, modifiedMs, etag, sizeBytes, checksums }) =>
              [
                'Part',
                [
                  ['PartNumber', number],
                  ['LastModified', isoDate(modifiedMs)],
                  ['ETag', `"${etag}"`],
                  ['Size', sizeBytes],
                  ...checksumElements(checksums),
                ],
              ] as const,
          ),
        ]),
      ),
    )
  })
}
