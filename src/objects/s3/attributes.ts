/** GetObjectAttributes: returns the requested attributes of an object, including its multipart layout. */
import type { Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import { xmlAnswer } from './answer.ts'
import type { Ask } from './ask.ts'
import { checksumFields } from './checksum-names.ts'
import type { SeenObject } from './guard.ts'
import { piecesOf } from './object-parts.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import type { Operation } from './service-types.ts'
import { httpDate } from './times.ts'
import { checksumElements } from './uploads/checksums.ts'
import { versionFields, versionIn } from './versions/names.ts'
import { findObject } from './found-object.ts'
import type { Tree } from './xml.ts'
import type { ObjectHead } from '../metadata/index.ts'

const KNOWN = ['ETag', 'Checksum', 'ObjectParts', 'StorageClass', 'ObjectSize'] as const
const MOST_LISTED = 1000

export const objectAttributes: Operation = (context, ask, reply) => {
  const wanted = (ask.fields.get('x-amz-object-attributes') ?? '').split(',').map((name) => name.trim())
  if (!wanted.every((name) => KNOWN.some((known) => known === name)))
    return reply(problem('InvalidArgument', `x-amz-object-attributes must name some of ${KNOWN.join(', ')}.`))
  const page = pageOf(ask)
  if (!page.ok) return reply(page)
  return findObject(context, ask, { version: versionIn(ask), withBytes: false }, (found) => {
    if (!found.ok) return reply(found)
    const { head, seen, version } = found.value
    const tree: Tree = [
      ['ETag', head.etag],
      ['Checksum', orNothing(checksumElements(checksumFields(head.fields)))],
      ['ObjectParts', partsTree(head, seen, page.value)],
      ['StorageClass', 'STANDARD'],
      ['ObjectSize', head.sizeBytes],
    ]
    const answer = xmlAnswer(
      'GetObjectAttributesResponse',
      tree.filter(([name]) => wanted.includes(name)),
    )
    return reply(ok({ ...answer, fields: [['last-modified', httpDate(head.modifiedMs)], ...versionFields(version)] }))
  })
}

const orNothing = (tree: Tree): Tree | undefined => (tree.length === 0 ? undefined : tree)

type PartsPage = { readonly most: number; readonly after: number }

function pageOf({ fields }: Ask): Result<PartsPage, Problem> {
  const [most, after] = [
    fields.get('x-amz-max-parts') ?? String(MOST_LISTED),
    fields.get('x-amz-part-number-marker') ?? '0',
  ]
  if (!/^\d{1,9}$/.test(most) || !/^\d{1,9}$/.test(after))
    return problem('InvalidArgument', 'x-amz-max-parts and x-amz-part-number-marker must be numbers.')
  return ok({ most: Math.min(MOST_LISTED, Number(most)), after: Number(after) })
}

/** Returns undefined unless the object came from a multipart upload. */
function partsTree(head: ObjectHead, seen: SeenObject, { most, after }: PartsPage): Tree | undefined {
  const pieces = piecesOf(head, seen)
  if (pieces === undefined) return undefined
  const [checksum] = checksumFields(head.fields)
  const listed = pieces.slice(after, after + most)
  const last = after + listed.length
  return [
    ['PartsCount', pieces.length],
    ['PartNumberMarker', after],
    ['NextPartNumberMarker', last],
    ['MaxParts', most],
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
