/** GetObjectAttributes: returns the requested attributes of an object, including its multipart layout. */
import { ok, type Result } from '../../platform/base/index.ts'
import { xmlResponse } from './response.ts'
import type { S3Request } from './request.ts'
import { checksumHeaders } from './checksum-headers.ts'
import type { ObjectState } from './guard.ts'
import { partRangesOf } from './object-parts.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { Operation } from './context.ts'
import { httpDate } from '../../protocol/http/index.ts'
import { checksumElements } from './multipart/checksums.ts'
import { versionHeaders, requestedVersion } from './versioning/version-ids.ts'
import { findObject } from './find-object.ts'
import type { Tree } from './xml.ts'
import type { ObjectHead } from '../metadata/index.ts'
import { parseCount } from './scalars.ts'

const KNOWN = ['ETag', 'Checksum', 'ObjectParts', 'StorageClass', 'ObjectSize'] as const
const MAX_PARTS_LISTED = 1000

export const objectAttributes: Operation = (context, req, reply) => {
  const attributes = (req.fields.get('x-amz-object-attributes') ?? '').split(',').map((name) => name.trim())
  if (!attributes.every((name) => KNOWN.some((supported) => supported === name)))
    return reply(s3Error('InvalidArgument', `x-amz-object-attributes must name some of ${KNOWN.join(', ')}.`))
  const page = pageOf(req)
  if (!page.ok) return reply(page)
  return findObject(context, req, { version: requestedVersion(req), withBytes: false }, (found) => {
    if (!found.ok) return reply(found)
    const { head, seen, version } = found.value
    const tree: Tree = [
      ['ETag', head.etag],
      ['Checksum', orNothing(checksumElements(checksumHeaders(head.fields)))],
      ['ObjectParts', partsTree(head, seen, page.value)],
      ['StorageClass', 'STANDARD'],
      ['ObjectSize', head.sizeBytes],
    ]
    const response = xmlResponse(
      'GetObjectAttributesResponse',
      tree.filter(([name]) => attributes.includes(name)),
    )
    return reply(
      ok({ ...response, fields: [['last-modified', httpDate(head.modifiedMs)], ...versionHeaders(version)] }),
    )
  })
}

const orNothing = (tree: Tree): Tree | undefined => (tree.length === 0 ? undefined : tree)

type PartsPage = { readonly maxParts: number; readonly after: number }

function pageOf({ fields }: S3Request): Result<PartsPage, S3Error> {
  const [maxParts, after] = [
    parseCount(fields.get('x-amz-max-parts'), MAX_PARTS_LISTED),
    parseCount(fields.get('x-amz-part-number-marker'), 0),
  ]
  if (maxParts === undefined || after === undefined)
    return s3Error('InvalidArgument', 'x-amz-max-parts and x-amz-part-number-marker must be numbers.')
  return ok({ maxParts: Math.min(MAX_PARTS_LISTED, maxParts), after })
}

/** Builds the `ObjectParts` element. Undefined unless the object came from a multipart upload. */
function partsTree(head: ObjectHead, seen: ObjectState, { maxParts, after }: PartsPage): Tree | undefined {
  const pieces = partRangesOf(head, seen)
  if (pieces === undefined) return undefined
  const [checksum] = checksumHeaders(head.fields)
  const listed = pieces.slice(after, after + maxParts)
  const last = after + listed.length
  return [
    ['PartsCount', pieces.length],
    ['PartNumberMarker', after],
    ['NextPartNumberMarker', last],
    ['MaxParts', maxParts],
    ['IsTruncated', last < pieces.length],
    ...listed.map(({ from, to, checksum: value }, i): Tree[number] => [
      'Part',
      [
        ['PartNumber', after + i + 1],
        ['Size', to - from],
        ...(checksum === undefined || value === undefined ? [] : checksumElements([{ name: checksum.name, value }])),
      ],
    ]),
  ]
}
