/** CompleteMultipartUpload: assembles the listed parts into an object, in one transaction. */
import type { Result } from '../../../platform/base/index.ts'
import { concatBytes, fromHex, ok, toHex } from '../../../platform/base/index.ts'
import { type Fields, type Reply, xmlAnswer } from '../answer.ts'
import { type Ask, nameOf } from '../ask.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { changeObject } from '../changing.ts'
import { isConditional } from '../conditions.ts'
import { percentDecoded, percentEncoded } from '../percent.ts'
import { type Problem, problem } from '../problem.ts'
import type { BodyOperation, Context } from '../service-types.ts'
import { newVersionFields } from '../versions/names.ts'
import type { Written } from '../writing.ts'
import { freeing, invocationOf, OUTDATED } from '../writing.ts'
import { type Element, readXml } from '../xml.ts'
import { checksumElements, checksumsOf, valueOf } from './checksums.ts'
import { asSeen, type NumberedPart, readUpload, type SeenUpload } from './reading.ts'
import { MOST_PARTS } from './numbers.ts'
import type { UploadRecord } from './records.ts'
import { encodeUpload, partsPrefix, uploadKey } from './records.ts'
import { deletingUnder, putting } from '../../metadata/index.ts'

/** The minimum size of every part but the last, as in S3. */
const LEAST_BYTES = 5_242_880

/** A part as listed in the request. */
type NamedPart = {
  readonly number: number
  readonly etag: string
  readonly checksums: readonly (readonly [string, string])[]
}

export const completeUpload: BodyOperation = (context, ask, { bytes }, reply) => {
  const xml = readXml(bytes)
  if (!xml.ok) return reply(xml)
  const named = namedIn(xml.value)
  return named.ok ? complete(context, ask, named.value, reply) : reply(named)
}

function namedIn({ name, children }: Element): Result<readonly NamedPart[], Problem> {
  const named = children
    .filter((child) => child.name === 'Part')
    .map(({ children: fields }) => {
      const find = (field: string): string => fields.find((one) => one.name === field)?.text.trim() ?? ''
      const checksums = fields.flatMap(({ name: field, text }) =>
        field.startsWith('Checksum') ? [[`x-amz-checksum-${field.slice(8).toLowerCase()}`, text.trim()] as const] : [],
      )
      return { number: Number(find('PartNumber')), etag: find('ETag').replaceAll('"', ''), checksums }
    })
  const isRight = named.every(({ number }) => Number.isInteger(number) && number >= 1 && number <= MOST_PARTS)
  if (name !== 'CompleteMultipartUpload' || named.length === 0 || named.length > MOST_PARTS || !isRight)
    return problem('MalformedXML', `The body must be a CompleteMultipartUpload with 1 to ${MOST_PARTS} parts.`)
  if (named.some(({ number }, at) => at > 0 && number <= (named[at - 1]?.number ?? 0)))
    return problem('InvalidPartOrder', 'The parts must be named in the order of their numbers.')
  return ok(named)
}

function complete(context: Context, ask: Ask, named: readonly NamedPart[], reply: Reply): void {
  readUpload(context, ask, undefined, (seen) => {
    if (!seen.ok) return reply(seen)
    const { id, upload, parts } = seen.value
    // Already completed by an attempt whose response was lost.
    if (upload.etag !== '') return reply(answerOf(ask, upload))
    const chosen = chosenOf(parts, named)
    if (!chosen.ok) return reply(chosen)
    const sizeBytes = chosen.value.reduce((sum, one) => sum + one.sizeBytes, 0)
    const stated = ask.fields.get('x-amz-mp-object-size')
    if (stated !== undefined && Number(stated) !== sizeBytes)
      return reply(problem('InvalidRequest', `The object has ${sizeBytes} bytes instead of ${stated}.`))
    const checksums = checksumsOf(context.digests, ask, upload, chosen.value)
    if (!checksums.ok) return reply(checksums)
    const etag = etagOf(context, chosen.value)
    const head = {
      sizeBytes,
      etag,
      modifiedMs: Math.floor(context.clock.wallMs()),
      fields: [...upload.fields, ...checksums.value],
      invocation: invocationOf(ask),
    }
    const used = new Set(chosen.value.map(({ number }) => number))
    const unused = parts.filter(({ number }) => !used.has(number)).flatMap(({ content }) => content)
    // The completed upload's record keeps the result, so that retries get the same response.
    const finishedAs = ({ version = '' }: Written): UploadRecord => ({
      ...upload,
      createdMs: head.modifiedMs,
      fields: checksums.value,
      etag,
      version,
    })
    const besides = {
      compare: asSeen(ask, seen.value),
      success: [deletingUnder(partsPrefix(id)), ...freeing(unused)],
    }
    const notes = (written: Written): readonly RequestOp[] => [
      putting(uploadKey(ask.bucket, ask.key, id), encodeUpload(finishedAs(written))),
    ]
    const [first] = checksums.value
    const content = {
      blobs: chosen.value.flatMap((part) => part.content),
      checksums: first === undefined ? [] : chosen.value.map((part) => valueOf(part.checksums, first.name) ?? ''),
    }
    return changeObject(context, { ask, head, content, besides, notes, isDone: () => false }, (done) => {
      if (done.ok)
        return reply(answerOf(ask, finishedAs(done.value), context.rules.fieldsFor(ask, { ...head, ...done.value })))
      // The upload changed since it was read: another attempt completed it, or a part arrived.
      if (done === OUTDATED) return complete(context, ask, named, reply)
      if (!isConditional(ask)) return reply(done)
      // `if-none-match` may have failed because an earlier attempt of this request just created the object.
      return readUpload(context, ask, undefined, (now) =>
        reply(now.ok && now.value.upload.etag !== '' ? answerOf(ask, now.value.upload) : done),
      )
    })
  })
}

function chosenOf(parts: SeenUpload['parts'], named: readonly NamedPart[]): Result<readonly NumberedPart[], Problem> {
  const known = new Map(parts.map((part) => [part.number, part]))
  const chosen: NumberedPart[] = []
  for (const { number, etag, checksums } of named) {
    const part = known.get(number)
    const isOther = checksums.some(([name, value]) => valueOf(part?.checksums ?? [], name) !== value)
    if (part === undefined || part.etag !== etag || isOther)
      return problem('InvalidPart', `The upload has no part ${number} with this ETag and these checksums.`)
    chosen.push(part)
  }
  const small = chosen.slice(0, -1).find(({ sizeBytes }) => sizeBytes < LEAST_BYTES)
  if (small === undefined) return ok(chosen)
  return problem('EntityTooSmall', `Part ${small.number} has less than 5 MiB, which only the last part may have.`)
}

/** S3's multipart ETag: the MD5 of the parts' MD5s, plus the part count. */
function etagOf({ digests }: Context, parts: readonly NumberedPart[]): string {
  const hasher = digests.md5()
  hasher.update(concatBytes(parts.map(({ etag }) => fromHex(etag) ?? new Uint8Array())))
  return `${toHex(hasher.digest())}-${parts.length}`
}

function answerOf(
  { bucket, key, origin, path }: Ask,
  { etag, fields, version }: Pick<UploadRecord, 'etag' | 'fields' | 'version'>,
  expiration: Fields = [],
): Parameters<Reply>[0] {
  const answer = xmlAnswer('CompleteMultipartUploadResult', [
    // `Location` must be an absolute URL: clients store it as the object's address.
    ['Location', origin + percentEncoded(percentDecoded(path), true)],
    ['Bucket', bucket],
    ['Key', nameOf(key)],
    ['ETag', `"${etag}"`],
    ...checksumElements(fields),
  ])
  return ok({ ...answer, fields: [...newVersionFields({ version: version || undefined }), ...expiration] })
}
