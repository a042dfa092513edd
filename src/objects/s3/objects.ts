/** PutObject, GetObject, HeadObject and DeleteObject. */
import { ok, type Result } from '../../platform/base/index.ts'
import type { S3Response, HeaderList, Reply } from './response.ts'
import { contentTypeOf, emptyResponse, objectHeaders, headersToStore } from './response.ts'
import type { S3Request } from './request.ts'
import { writeObject } from './write-object.ts'
import { CHECKSUM_PREFIX } from './checksum-headers.ts'
import { checkReadPreconditions, parseRange, wantsRange } from './preconditions.ts'
import { deleteOne } from './delete-object.ts'
import { contentOf, findObject, type FoundObject } from './find-object.ts'
import { requestedPart } from './object-parts.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { BodyOperation, OperationContext, Operation } from './context.ts'
import type { ReceivedBody } from './request-body.ts'
import { newVersionHeaders, versionHeaders, requestedVersion } from './versioning/version-ids.ts'
import { invocationOf, isOwnWrite } from './write-unversioned.ts'
import type { ObjectHead, UnversionedHead } from '../metadata/index.ts'

export const METADATA_TOO_LARGE: Result<never, S3Error> = s3Error(
  'MetadataTooLarge',
  'The metadata of the object exceeds the limit of 8 KiB.',
)

export const putObject: BodyOperation = (context, req, content, reply) => {
  const stored = headersToStore(req)
  if (stored === undefined) return reply(METADATA_TOO_LARGE)
  const { sizeBytes, etag, bytes, blob } = content
  const head: UnversionedHead = {
    sizeBytes,
    etag,
    modifiedMs: Math.floor(context.clock.wallMs()),
    fields: [...stored, ...content.checksums],
    invocation: invocationOf(req),
  }
  const fields = [['etag', `"${etag}"`] as const, ...checksumFields(content)]
  const storedContent = blob === undefined ? { bytes } : { written: blob }
  return writeObject(context, { request: req, head, isDone: isOwnWrite(head), content: storedContent }, (done) => {
    if (!done.ok) return reply(done)
    const expiration = context.rules.expirationHeaders(req, { ...head, ...done.value })
    return reply(ok(emptyResponse(200, [...fields, ...newVersionHeaders(done.value), ...expiration])))
  })
}

const checksumFields = ({ checksums }: Pick<ReceivedBody, 'checksums'>): HeaderList =>
  checksums.map(({ name, value }) => [name, value] as const)

export const getObject: Operation = (context, req, reply) => {
  const findOptions = { version: requestedVersion(req), withBytes: req.method !== 'HEAD' }
  return findObject(context, req, findOptions, (found) => {
    if (!found.ok) return reply(found)
    const { head, version } = found.value
    const checked = checkReadPreconditions(req, head)
    if (!checked.ok) return reply(checked)
    if (checked.value === 'not changed')
      return reply(ok(emptyResponse(304, [...objectHeaders(withoutChecksums(head), req), ...versionHeaders(version)])))
    return respondWithObject(context, req, found.value, reply)
  })
}

/** A 304 response must carry no checksum headers: boto3 fails on them. */
const withoutChecksums = (head: ObjectHead): ObjectHead => ({
  ...head,
  fields: head.fields.filter(({ name }) => !name.startsWith(CHECKSUM_PREFIX)),
})

function respondWithObject(context: OperationContext, req: S3Request, found: FoundObject, reply: Reply): void {
  const { head, seen, bytes, packed, version } = found
  const { sizeBytes } = head
  const isInBlobs = seen.blobs.length > 0 || packed !== undefined
  const blobBytes = packed?.length ?? seen.blobs.reduce((sum, blob) => sum + blob.sizeBytes, 0)
  const storedBytes = isInBlobs ? blobBytes : bytes.length
  if (req.method !== 'HEAD' && storedBytes !== sizeBytes)
    return reply(s3Error('InternalError', 'The length of the object’s content does not match its metadata.'))
  const requested = requestedPart(req, head, seen)
  if (!requested.ok) return reply(requested)
  const rangeHeader = wantsRange(req, head) ? req.fields.get('range') : undefined
  const slice = requested.value === undefined ? parseRange(rangeHeader, sizeBytes) : ok(requested.value.slice)
  if (!slice.ok) return reply(slice)
  const { from, to } = slice.value ?? { from: 0, to: sizeBytes }
  // `Content-Range` cannot express an empty range.
  const isPartial = slice.value !== undefined && to > from
  const objectName: HeaderList = isPartial ? [['content-range', `bytes ${from}-${to - 1}/${sizeBytes}`]] : []
  const response: S3Response = {
    status: isPartial ? 206 : 200,
    contentType: contentTypeOf(head, req),
    body: bytes.subarray(from, to),
    lengthBytes: to - from,
    fields: [
      ...objectHeaders(requested.value?.head ?? head, req),
      ...(requested.value?.fields ?? []),
      ...objectName,
      ...versionHeaders(version),
      ...(requestedVersion(req) === undefined ? context.rules.expirationHeaders(req, head) : []),
    ],
  }
  if (!isInBlobs || req.method === 'HEAD') return reply(ok(response))
  return reply(ok({ ...response, content: contentOf(context, found, { from, to }) }))
}

export const deleteObject: Operation = (context, req, reply) =>
  deleteOne(context, req, req.parameters.get('versionId'), (done) => {
    if (!done.ok) return reply(done)
    const { version, isMarker } = done.value
    const marked: HeaderList = isMarker === true ? [['x-amz-delete-marker', 'true']] : []
    return reply(ok(emptyResponse(204, [...versionHeaders(version), ...marked])))
  })
