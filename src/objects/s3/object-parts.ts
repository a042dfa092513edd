/** Maps the parts of a multipart object to byte ranges, for parallel downloads by `partNumber`. */
import type { Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { Fields } from './answer.ts'
import type { Ask } from './ask.ts'
import { checksumFields, PREFIX } from './checksum-names.ts'
import type { Slice } from './conditions.ts'
import type { SeenObject } from './guard.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import { partNumberOf } from './uploads/numbers.ts'
import type { ObjectHead, StoredField } from '../metadata/index.ts'

/** `checksum` uses the algorithm of the object's first checksum. */
export type Piece = Slice & { readonly checksum: string | undefined }

/** Returns undefined unless the object came from a multipart upload. */
export function piecesOf(
  { etag }: Pick<ObjectHead, 'etag'>,
  { blobs, partChecksums }: Pick<SeenObject, 'blobs' | 'partChecksums'>,
): readonly Piece[] | undefined {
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

/** `head` describes the part as if it were an object. */
export type AskedPart = { readonly slice: Slice; readonly head: ObjectHead; readonly fields: Fields }

/** Returns the part that `partNumber` asks for, or undefined if the request does not name one. */
export function askedPart(ask: Ask, head: ObjectHead, seen: SeenObject): Result<AskedPart | undefined, Problem> {
  if (!ask.parameters.has('partNumber')) return ok(undefined)
  const number = partNumberOf(ask)
  if (!number.ok) return number
  if (ask.fields.has('range')) return problem('InvalidRequest', 'A request can name a range or a part, but not both.')
  const pieces = piecesOf(head, seen)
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
  return problem(
    'InvalidPartNumber',
    `The object has no part ${number.value}, because it has only ${pieces?.length ?? 1}.`,
  )
}

function fieldsOf({ fields }: ObjectHead, { checksum }: Piece): readonly StoredField[] {
  const [first, ...others] = checksumFields(fields)
  const own =
    first === undefined || checksum === undefined ? [] : [{ name: first.name, value: checksum }, ...others.slice(-1)]
  return [...fields.filter(({ name }) => !name.startsWith(PREFIX)), ...own]
}
