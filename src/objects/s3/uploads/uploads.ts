/** CreateMultipartUpload and AbortMultipartUpload. */
import type { Result } from '../../../platform/base/index.ts'
import { ok, toHex } from '../../../platform/base/index.ts'
import { emptyAnswer, storedFields, xmlAnswer } from '../answer.ts'
import type { Ask } from '../ask.ts'
import { nameOf } from '../ask.ts'
import { guardCompares, guardRanges, judgeGuards } from '../guard.ts'
import type { Problem } from '../problem.ts'
import { problem } from '../problem.ts'
import type { Context, Operation } from '../service-types.ts'
import { declaredFields, declaredIn } from './checksums.ts'
import { asSeen, readUpload, type SeenUpload, stillOpen } from './reading.ts'
import { encodeUpload, partsPrefix, uploadId, uploadKey } from './records.ts'
import { freeing } from '../writing.ts'
import { rangesOf, deleting, deletingUnder, putting, reading } from '../../metadata/index.ts'

const ID_BYTES = 16

export const createUpload: Operation = ({ store, clock, random }, ask, reply) => {
  const { bucket, key } = ask
  const fields = storedFields(ask)
  if (fields === undefined) return reply(problem('MetadataTooLarge', 'The metadata of an object has at most 8 KiB.'))
  const declared = declaredIn(ask)
  if (!declared.ok) return reply(declared)
  const id = uploadId(toHex(random.bytes(ID_BYTES)), declared.value.algorithm)
  const record = encodeUpload({
    createdMs: Math.floor(clock.wallMs()),
    fields,
    etag: '',
    version: '',
    ...declared.value,
  })
  const request = {
    compare: guardCompares(ask),
    success: [putting(uploadKey(bucket, key, id), record)],
    failure: guardRanges(ask).map(reading),
  }
  return store.commit(request, ask, (result) => {
    const rest = !result.ok ? result : result.value.succeeded ? ok([]) : judgeGuards(ask, rangesOf(result.value))
    if (!rest.ok) return reply(rest)
    const answer = xmlAnswer('InitiateMultipartUploadResult', [
      ['Bucket', bucket],
      ['Key', nameOf(key)],
      ['UploadId', id],
    ])
    return reply(ok({ ...answer, fields: declaredFields(declared.value) }))
  })
}

export const abortUpload: Operation = (context, ask, reply) =>
  readUpload(context, ask, undefined, (found) => {
    const seen = stillOpen(found)
    if (!seen.ok) return reply(seen)
    return removeUpload(context, ask, seen.value, (removed) => {
      if (!removed.ok) return reply(removed)
      // If a part arrived concurrently, retry.
      return removed.value ? reply(ok(emptyAnswer(204))) : abortUpload(context, ask, reply)
    })
  })

/** Deletes an upload and its parts. The result is false if it changed since it was read. */
export function removeUpload(
  { store }: Pick<Context, 'store'>,
  ask: Ask,
  seen: SeenUpload,
  done: (removed: Result<boolean, Problem>) => void,
): void {
  const request = {
    compare: [...guardCompares(ask), ...asSeen(ask, seen)],
    success: [
      deleting(uploadKey(ask.bucket, ask.key, seen.id)),
      deletingUnder(partsPrefix(seen.id)),
      ...freeing(seen.parts.flatMap(({ content }) => content)),
    ],
    failure: [],
  }
  store.commit(request, { ...ask, frees: true }, (result) => done(result.ok ? ok(result.value.succeeded) : result))
}
