/** CompleteMultipartUpload: assembles the listed parts into an object, in one transaction. */
import { concatBytes, fromHex, ok, toHex, type Result } from '../../../platform/base/index.ts'
import { type HeaderList, type Reply, xmlResponse } from '../response.ts'
import { type S3Request, decodeKey } from '../request.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { writeObject } from '../write-object.ts'
import { isConditional } from '../preconditions.ts'
import { percentDecoded, percentEncoded } from '../percent-encoding.ts'
import { type S3Error, s3Error } from '../errors.ts'
import type { BodyOperation, OperationContext } from '../context.ts'
import { newVersionHeaders } from '../versioning/version-ids.ts'
import { freeBlobsOps, invocationOf, OUTDATED, type WriteResult } from '../write-unversioned.ts'
import { type Element, readXml } from '../xml.ts'
import { checksumElements, checksumsOf, valueOf } from './checksums.ts'
import { uploadUnchanged, type NumberedPart, readUpload, type UploadState } from './read-upload.ts'
import { MAX_PARTS } from './part-numbers.ts'
import { encodeUpload, partsPrefix, uploadKey, type UploadRecord } from './records.ts'
import { deletePrefixOp, putOp } from '../../metadata/index.ts'

/** The minimum size of every part but the last, as in S3. */
const MIN_PART_BYTES = 5_242_880

/** A part as listed in the CompleteMultipartUpload request. */
type ListedPart = {
  readonly number: number
  readonly etag: string
  readonly checksums: readonly (readonly [string, string])[]
}

export const completeUpload: BodyOperation = (context, req, { bytes }, reply) => {
  const xml = readXml(bytes)
  if (!xml.ok) return reply(xml)
  const named = parsePartList(xml.value)
  return named.ok ? complete(context, req, named.value, reply) : reply(named)
}

function parsePartList({ name, children }: Element): Result<readonly ListedPart[], S3Error> {
  const named = children
    .filter((child) => child.name === 'Part')
    .map(({ children: fields }) => {
      const find = (field: string): string => fields.find((element) => element.name === field)?.text.trim() ?? ''
      const checksums = fields.flatMap(({ name: field, text }) =>
        field.startsWith('Checksum') ? [[`x-amz-checksum-${field.slice(8).toLowerCase()}`, text.trim()] as const] : [],
      )
      return { number: Number(find('PartNumber')), etag: find('ETag').replaceAll('"', ''), checksums }
    })
  const isAscending = named.every(({ number }) => Number.isInteger(number) && number >= 1 && number <= MAX_PARTS)
  if (name !== 'CompleteMultipartUpload' || named.length === 0 || named.length > MAX_PARTS || !isAscending)
    return s3Error('MalformedXML', `The body must be a CompleteMultipartUpload with 1 to ${MAX_PARTS} parts.`)
  if (named.some(({ number }, at) => at > 0 && number <= (named[at - 1]?.number ?? 0)))
    return s3Error('InvalidPartOrder', 'The parts must be listed in ascending order of their part numbers.')
  return ok(named)
}

function complete(context: OperationContext, req: S3Request, named: readonly ListedPart[], reply: Reply): void {
  readUpload(context, req, undefined, (seen) => {
    if (!seen.ok) return reply(seen)
    const { id, upload, parts } = seen.value
    // An earlier attempt, whose response was lost, already completed the upload: repeat that response.
    if (upload.etag !== '') return reply(responseOf(req, upload))
    const chosen = chosenOf(parts, named)
    if (!chosen.ok) return reply(chosen)
    const sizeBytes = chosen.value.reduce((sum, chosenPart) => sum + chosenPart.sizeBytes, 0)
    const stated = req.fields.get('x-amz-mp-object-size')
    if (stated !== undefined && Number(stated) !== sizeBytes)
      return reply(s3Error('InvalidRequest', `The object has ${sizeBytes} bytes instead of ${stated}.`))
    const checksums = checksumsOf(context.digests, req, upload, chosen.value)
    if (!checksums.ok) return reply(checksums)
    const etag = etagOf(context, chosen.value)
    const head = {
      sizeBytes,
      etag,
      modifiedMs: Math.floor(context.clock.wallMs()),
      fields: [...upload.fields, ...checksums.value],
      invocation: invocationOf(req),
    }
    const used = new Set(chosen.value.map(({ number }) => number))
    const unused = parts.filter(({ number }) => !used.has(number)).flatMap(({ content }) => content)
    // The completed upload's record keeps the result, so that retries get the same response.
    const finishedAs = ({ version = '' }: WriteResult): UploadRecord => ({
      ...upload,
      createdMs: head.modifiedMs,
      fields: checksums.value,
      etag,
      version,
    })
    const extras = {
      compare: uploadUnchanged(req, seen.value),
      success: [deletePrefixOp(partsPrefix(id)), ...freeBlobsOps(unused)],
    }
    const notes = (written: WriteResult): readonly RequestOp[] => [
      putOp(uploadKey(req.bucket, req.key, id), encodeUpload(finishedAs(written))),
    ]
    const [first] = checksums.value
    const content = {
      blobs: chosen.value.flatMap((part) => part.content),
      checksums: first === undefined ? [] : chosen.value.map((part) => valueOf(part.checksums, first.name) ?? ''),
    }
    return writeObject(context, { request: req, head, content, extras, notes, isDone: () => false }, (done) => {
      if (done.ok)
        return reply(
          responseOf(req, finishedAs(done.value), context.rules.expirationHeaders(req, { ...head, ...done.value })),
        )
      // The upload changed since it was read: another attempt completed it, or a part arrived.
      if (done === OUTDATED) return complete(context, req, named, reply)
      if (!isConditional(req)) return reply(done)
      // `if-none-match` may have failed because an earlier attempt of this request just created the object.
      return readUpload(context, req, undefined, (now) =>
        reply(now.ok && now.value.upload.etag !== '' ? responseOf(req, now.value.upload) : done),
      )
    })
  })
}

function chosenOf(parts: UploadState['parts'], named: readonly ListedPart[]): Result<readonly NumberedPart[], S3Error> {
  const uploaded = new Map(parts.map((part) => [part.number, part]))
  const chosen: NumberedPart[] = []
  for (const { number, etag, checksums } of named) {
    const part = uploaded.get(number)
    const isOther = checksums.some(([name, value]) => valueOf(part?.checksums ?? [], name) !== value)
    if (part === undefined || part.etag !== etag || isOther)
      return s3Error('InvalidPart', `The upload has no part ${number} with this ETag and these checksums.`)
    chosen.push(part)
  }
  const small = chosen.slice(0, -1).find(({ sizeBytes }) => sizeBytes < MIN_PART_BYTES)
  if (small === undefined) return ok(chosen)
  return s3Error('EntityTooSmall', `Part ${small.number} has less than 5 MiB, which only the last part may have.`)
}

/** S3's multipart ETag: the MD5 of the parts' MD5s, plus the part count. */
function etagOf({ digests }: OperationContext, parts: readonly NumberedPart[]): string {
  const hasher = digests.md5()
  hasher.update(concatBytes(parts.map(({ etag }) => fromHex(etag) ?? new Uint8Array())))
  return `${toHex(hasher.digest())}-${parts.length}`
}

function responseOf(
  { bucket, key, origin, path }: S3Request,
  { etag, fields, version }: Pick<UploadRecord, 'etag' | 'fields' | 'version'>,
  expiration: HeaderList = [],
): Parameters<Reply>[0] {
  const response = xmlResponse('CompleteMultipartUploadResult', [
    // `Location` must be an absolute URL: clients store it as the object's address.
    ['Location', origin + percentEncoded(percentDecoded(path), true)],
    ['Bucket', bucket],
    ['Key', decodeKey(key)],
    ['ETag', `"${etag}"`],
    ...checksumElements(fields),
  ])
  return ok({ ...response, fields: [...newVersionHeaders({ version: version || undefined }), ...expiration] })
}
