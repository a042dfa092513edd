/** Maps the parts of a multipart object to byte ranges, for parallel downloads by `partNumber`. */
import { ok, type Result } from '../../platform/base/index.ts'
import type { HeaderList } from './response.ts'
import type { S3Request } from './request.ts'
import { checksumHeaders, CHECKSUM_PREFIX } from './checksum-headers.ts'
import type { ByteRange } from './preconditions.ts'
import type { ObjectState } from './guard.ts'
import { s3Error, type S3Error } from './errors.ts'
import { partNumberOf } from './multipart/part-numbers.ts'
import type { ObjectHead, StoredHeader } from '../metadata/index.ts'

/** A part's byte range and checksum. The algorithm is that of the first checksum stored with the object. */
export type PartRange = ByteRange & { readonly checksum: string | undefined }

/** Returns undefined unless the object came from a multipart upload. */
export function partRangesOf(
  { etag }: Pick<ObjectHead, 'etag'>,
  { blobs, partChecksums }: Pick<ObjectState, 'blobs' | 'partChecksums'>,
): readonly PartRange[] | undefined {
  const [, count] = /-(\d+)$/.exec(etag) ?? []
  if (count === undefined) return undefined
  let at = 0
  // Only the last part can be empty, and an empty part has no blob.
  return Array.from({ length: Number(count) }, (_, i) => {
    const from = at
    at += blobs[i]?.sizeBytes ?? 0
    return { from, to: at, checksum: partChecksums[i] }
  })
}

/** The part that a `partNumber` read selects. `head` is the object's metadata with that part's checksum. */
export type RequestedPart = { readonly slice: ByteRange; readonly head: ObjectHead; readonly fields: HeaderList }

/** Returns the part that `partNumber` asks for, or undefined if the request does not name one. */
export function requestedPart(
  req: S3Request,
  head: ObjectHead,
  seen: ObjectState,
): Result<RequestedPart | undefined, S3Error> {
  if (!req.parameters.has('partNumber')) return ok(undefined)
  const number = partNumberOf(req)
  if (!number.ok) return number
  if (req.fields.has('range')) return s3Error('InvalidRequest', 'A request can name a range or a part, but not both.')
  const pieces = partRangesOf(head, seen)
  const piece = pieces?.[number.value - 1]
  if (piece !== undefined)
    return ok({
      slice: piece,
      head: { ...head, fields: fieldsOf(head, piece) },
      fields: [['x-amz-mp-parts-count', String(pieces?.length)]],
    })
  // A single-part object is its own part 1.
  if (pieces === undefined && number.value === 1)
    return ok({ slice: { from: 0, to: head.sizeBytes }, head, fields: [] })
  return s3Error(
    'InvalidPartNumber',
    `The object has no part ${number.value}, because it has only ${pieces?.length ?? 1}.`,
  )
}

function fieldsOf({ fields }: ObjectHead, { checksum }: PartRange): readonly StoredHeader[] {
  const [first, ...others] = checksumHeaders(fields)
  const partFields =
    first === undefined || checksum === undefined ? [] : [{ name: first.name, value: checksum }, ...others.slice(-1)]
  return [...fields.filter(({ name }) => !name.startsWith(CHECKSUM_PREFIX)), ...partFields]
}
