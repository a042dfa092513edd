/** UploadPart, UploadPartCopy and ListParts. */
import type { Result } from '../../../platform/base/index.ts'
import { ok, toBase64, toHex } from '../../../platform/base/index.ts'
import type { WrittenBlob } from '../../../storage/blobs/index.ts'
import { emptyAnswer, type Fields, type Reply, xmlAnswer } from '../answer.ts'
import { type Ask, renewed } from '../ask.ts'
import { PREFIX } from '../checksum-names.ts'
import { sliceOf } from '../conditions.ts'
import { readSource, sourceFields } from '../copying.ts'
import { contentOf } from '../found-object.ts'
import { guardCompares } from '../guard.ts'
import { OWNER, writerOf } from '../listing-answers.ts'
import { copyContent } from '../object-reading.ts'
import { type Problem, problem } from '../problem.ts'
import type { BodyOperation, Context, Operation } from '../service-types.ts'
import { isoDate } from '../times.ts'
import { freeing, keepingBlob } from '../writing.ts'
import { checksumElements } from './checksums.ts'
import { partNumberOf } from './numbers.ts'
import { readUpload, stillOpen } from './reading.ts'
import { checksumIn, encodeUploadedPart, type UploadedPart, uploadedPartKey, uploadKey } from './records.ts'
import { putting, unchanged } from '../../metadata/index.ts'

/** A part that is written but not yet committed to its upload. `written` is undefined if it is empty. */
type NewPart = {
  readonly number: number
  readonly part: Omit<UploadedPart, 'content'>
  readonly written: WrittenBlob | undefined
}

export const uploadPart: BodyOperation = (context, ask, content, reply) => {
  const number = partNumberOf(ask)
  if (!number.ok) return reply(number)
  const { etag, sizeBytes, checksums, blob: written } = content
  const part = { modifiedMs: Math.floor(context.clock.wallMs()), etag, sizeBytes, checksums }
  return addPart(context, ask, { number: number.value, part, written }, (added) =>
    reply(
      added.ok
        ? ok(emptyAnswer(200, [['etag', `"${etag}"`], ...checksums.map(({ name, value }) => [name, value] as const)]))
        : added,
    ),
  )
}

/** Commits a part to its upload, replacing any earlier part with that number. */
function addPart(context: Context, ask: Ask, given: NewPart, done: (added: Result<void, Problem>) => void): void {
  const { number, part, written } = given
  const fail = (why: Result<never, Problem>): void => {
    if (written !== undefined) context.blobs.giveUp(written)
    done(why)
  }
  readUpload(context, ask, number, (found) => {
    const seen = stillOpen(found)
    if (!seen.ok) return fail(seen)
    const { id, modRevision, parts, partsRevision } = seen.value
    const kept = written === undefined ? undefined : keepingBlob(written)
    const key = uploadedPartKey(id, number)
    const content = written === undefined ? [] : [written]
    const request = {
      compare: [
        ...guardCompares(ask),
        unchanged(uploadKey(ask.bucket, ask.key, id), modRevision),
        unchanged(key, partsRevision),
        ...(kept?.compare ?? []),
      ],
      success: [
        putting(key, encodeUploadedPart({ ...part, content })),
        ...freeing(parts.flatMap((replaced) => replaced.content)),
        ...(kept?.success ?? []),
      ],
      failure: [],
    }
    return context.store.commit(request, ask, (result) => {
      if (!result.ok) return fail(result)
      if (result.value.succeeded) return done(ok())
      // If the upload or this part changed concurrently, retry. Otherwise it was the compare on the blob that failed.
      return readUpload(context, ask, number, (now) => {
        const isSame = now.ok && now.value.modRevision === modRevision && now.value.partsRevision === partsRevision
        if (!isSame) return addPart(context, ask, given, done)
        if (written === undefined || ask.isGone?.() === true) return fail(TOO_LATE)
        // The blob's placement group may have moved.
        return context.blobs.secure(written, (again) =>
          again === undefined
            ? done(TOO_LATE)
            : addPart(context, renewed(context, ask), { ...given, written: again }, done),
        )
      })
    })
  })
}

const TOO_LATE = problem('SlowDown', 'The part was given up before it was complete: send it again.')

export const copyPart: Operation = (context, ask, reply) => {
  const number = partNumberOf(ask)
  if (!number.ok) return reply(number)
  return readSource(context, ask, (source) => {
    if (!source.ok) return reply(source)
    const { head } = source.value
    const range = ask.fields.get('x-amz-copy-source-range')
    const slice = sliceOf(range, head.sizeBytes)
    if (!slice.ok) return reply(slice)
    if (range !== undefined && slice.value === undefined)
      return reply(problem('InvalidArgument', 'x-amz-copy-source-range must be bytes=FIRST-LAST.'))
    if (range !== undefined && Number(range.split('-')[1]) >= head.sizeBytes)
      return reply(
        problem('InvalidRange', `The range ${range} does not lie within the ${head.sizeBytes} bytes of the source.`),
      )
    const needed = checksumIn(ask)
    const [md5, checksum] = [context.digests.md5(), needed === undefined ? undefined : context.digests[needed]()]
    const add = (sizeBytes: number, written: WrittenBlob | undefined): void => {
      const part = {
        modifiedMs: Math.floor(context.clock.wallMs()),
        etag: toHex(md5.digest()),
        sizeBytes,
        checksums: checksum === undefined ? [] : [{ name: `${PREFIX}${needed}`, value: toBase64(checksum.digest()) }],
      }
      addPart(context, renewed(context, ask), { number: number.value, part, written }, (added) =>
        answerCopy(added, part, sourceFields(source.value), reply),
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

function answerCopy(added: Result<void, Problem>, part: NewPart['part'], fields: Fields, reply: Reply): void {
  if (!added.ok) return reply(added)
  const answer = xmlAnswer('CopyPartResult', [
    ['LastModified', isoDate(part.modifiedMs)],
    ['ETag', `"${part.etag}"`],
    ...checksumElements(part.checksums),
  ])
  return reply(ok({ ...answer, fields }))
}

const MOST_LISTED = 1000

export const listParts: Operation = (context, ask, reply) => {
  const { parameters, bucket, key } = ask
  const [most, after] = [
    parameters.get('max-parts') ?? String(MOST_LISTED),
    parameters.get('part-number-marker') ?? '0',
  ]
  if (!/^\d{1,9}$/.test(most) || !/^\d{1,9}$/.test(after))
    return reply(problem('InvalidArgument', 'max-parts and part-number-marker must be numbers.'))
  return readUpload(context, ask, undefined, (found) => {
    const seen = stillOpen(found)
    if (!seen.ok) return reply(seen)
    const { id, parts } = seen.value
    const limit = Math.min(MOST_LISTED, Number(most))
    const left = parts.filter(({ number }) => number > Number(after))
    const listed = left.slice(0, limit)
    return reply(
      ok(
        xmlAnswer('ListPartsResult', [
          ['Bucket', bucket],
          ['Key', writerOf(ask)(key)],
          ['EncodingType', parameters.get('encoding-type')],
          ['UploadId', id],
          ['Initiator', OWNER],
          ['Owner', OWNER],
          ['StorageClass', 'STANDARD'],
          ['PartNumberMarker', Number(after)],
          ['NextPartNumberMarker', listed.at(-1)?.number ?? Number(after)],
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
