/** PutObject, GetObject, HeadObject and DeleteObject. */
import { ok } from '../../platform/base/index.ts'
import type { Answer, Fields, Reply } from './answer.ts'
import { contentTypeOf, emptyAnswer, objectFields, storedFields } from './answer.ts'
import type { Ask } from './ask.ts'
import { changeObject } from './changing.ts'
import { PREFIX } from './checksum-names.ts'
import { judgeRead, sliceOf, wantsRange } from './conditions.ts'
import { deleteOne } from './deleting.ts'
import type { FoundObject } from './found-object.ts'
import { contentOf, findObject } from './found-object.ts'
import { askedPart } from './object-parts.ts'
import { problem } from './problem.ts'
import type { BodyOperation, Context, Operation } from './service-types.ts'
import type { Content } from './upload.ts'
import { newVersionFields, versionFields, versionIn } from './versions/names.ts'
import { invocationOf, isOwn } from './writing.ts'
import type { ObjectHead, PlainHead } from '../metadata/index.ts'

const TOO_MUCH_METADATA = problem('MetadataTooLarge', 'The metadata of an object has at most 8 KiB.')

export const putObject: BodyOperation = (context, ask, content, reply) => {
  const stored = storedFields(ask)
  if (stored === undefined) return reply(TOO_MUCH_METADATA)
  const { sizeBytes, etag, bytes, blob } = content
  const head: PlainHead = {
    sizeBytes,
    etag,
    modifiedMs: Math.floor(context.clock.wallMs()),
    fields: [...stored, ...content.checksums],
    invocation: invocationOf(ask),
  }
  const fields = [['etag', `"${etag}"`] as const, ...checksumFields(content)]
  const kept = blob === undefined ? { bytes } : { written: blob }
  return changeObject(context, { ask, head, isDone: isOwn(head), content: kept }, (done) => {
    if (!done.ok) return reply(done)
    const ending = context.rules.fieldsFor(ask, { ...head, ...done.value })
    return reply(ok(emptyAnswer(200, [...fields, ...newVersionFields(done.value), ...ending])))
  })
}

const checksumFields = ({ checksums }: Pick<Content, 'checksums'>): Fields =>
  checksums.map(({ name, value }) => [name, value] as const)

export const getObject: Operation = (context, ask, reply) => {
  const wanted = { version: versionIn(ask), withBytes: ask.method !== 'HEAD' }
  return findObject(context, ask, wanted, (found) => {
    if (!found.ok) return reply(found)
    const { head, version } = found.value
    const judged = judgeRead(ask, head)
    if (!judged.ok) return reply(judged)
    if (judged.value === 'not changed')
      return reply(ok(emptyAnswer(304, [...objectFields(withoutChecksums(head), ask), ...versionFields(version)])))
    return answerObject(context, ask, found.value, reply)
  })
}

/** A 304 response must carry no checksum headers: boto3 fails on them. */
const withoutChecksums = (head: ObjectHead): ObjectHead => ({
  ...head,
  fields: head.fields.filter(({ name }) => !name.startsWith(PREFIX)),
})

function answerObject(context: Context, ask: Ask, found: FoundObject, reply: Reply): void {
  const { head, seen, bytes, version } = found
  const { sizeBytes } = head
  const isInBlobs = seen.blobs.length > 0
  const storedBytes = isInBlobs ? seen.blobs.reduce((sum, blob) => sum + blob.sizeBytes, 0) : bytes.length
  if (ask.method !== 'HEAD' && storedBytes !== sizeBytes)
    return reply(problem('InternalError', 'The content of the object has another length than its head says.'))
  const asked = askedPart(ask, head, seen)
  if (!asked.ok) return reply(asked)
  const wanted = wantsRange(ask, head) ? ask.fields.get('range') : undefined
  const slice = asked.value === undefined ? sliceOf(wanted, sizeBytes) : ok(asked.value.slice)
  if (!slice.ok) return reply(slice)
  const { from, to } = slice.value ?? { from: 0, to: sizeBytes }
  // `Content-Range` cannot express an empty range.
  const isPartial = slice.value !== undefined && to > from
  const place: Fields = isPartial ? [['content-range', `bytes ${from}-${to - 1}/${sizeBytes}`]] : []
  const answer: Answer = {
    status: isPartial ? 206 : 200,
    contentType: contentTypeOf(head, ask),
    body: bytes.subarray(from, to),
    lengthBytes: to - from,
    fields: [
      ...objectFields(asked.value?.head ?? head, ask),
      ...(asked.value?.fields ?? []),
      ...place,
      ...versionFields(version),
      ...(versionIn(ask) === undefined ? context.rules.fieldsFor(ask, head) : []),
    ],
  }
  if (!isInBlobs || ask.method === 'HEAD') return reply(ok(answer))
  return reply(ok({ ...answer, content: contentOf(context, found, { from, to }) }))
}

export const deleteObject: Operation = (context, ask, reply) =>
  deleteOne(context, ask, ask.parameters.get('versionId'), (done) => {
    if (!done.ok) return reply(done)
    const { version, isMarker } = done.value
    const marked: Fields = isMarker === true ? [['x-amz-delete-marker', 'true']] : []
    return reply(ok(emptyAnswer(204, [...versionFields(version), ...marked])))
  })
