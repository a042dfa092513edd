/** Reads a multipart upload and its parts at one revision. */
import type { Result } from '../../../platform/base/index.ts'
import { ok } from '../../../platform/base/index.ts'
import type { Compare, RangeResponse } from '../../../protocol/etcd/index.ts'
import type { Ask } from '../ask.ts'
import { guardRanges, judgeGuards } from '../guard.ts'
import type { Problem } from '../problem.ts'
import { problem } from '../problem.ts'
import type { Context } from '../service-types.ts'
import type { UploadedPart, UploadRecord } from './records.ts'
import {
  decodeUpload,
  decodeUploadedPart,
  isUploadId,
  numberIn,
  partsPrefix,
  uploadedPartKey,
  uploadKey,
} from './records.ts'
import { notSinceUnder, range, unchanged, under } from '../../metadata/index.ts'

export type NumberedPart = UploadedPart & { readonly number: number }

export type SeenUpload = {
  readonly id: string
  readonly upload: UploadRecord
  readonly modRevision: number
  readonly parts: readonly NumberedPart[]
  /** The highest mod revision of these parts, or 0. */
  readonly partsRevision: number
}

const NO_SUCH_UPLOAD: Result<never, Problem> = problem(
  'NoSuchUpload',
  'There is no such upload: it was finished or aborted, or took more than seven days.',
)

/** Reads the upload named by `uploadId`, with all its parts or only part `only`. */
export function readUpload(
  { store }: Pick<Context, 'store'>,
  ask: Ask,
  only: number | undefined,
  done: (seen: Result<SeenUpload, Problem>) => void,
): void {
  const id = ask.parameters.get('uploadId') ?? ''
  if (!isUploadId(id)) return done(NO_SUCH_UPLOAD)
  const parts = only === undefined ? under(partsPrefix(id)) : range(uploadedPartKey(id, only))
  const ranges = [...guardRanges(ask), range(uploadKey(ask.bucket, ask.key, id)), parts]
  return store.read(ranges, ask.untilMs, (answers) => {
    const rest = answers.ok ? judgeGuards(ask, answers.value) : answers
    done(rest.ok ? seenIn(id, rest.value) : rest)
  })
}

function seenIn(id: string, [found, listed]: readonly RangeResponse[]): Result<SeenUpload, Problem> {
  const [stored] = found?.kvs ?? []
  if (stored === undefined) return NO_SUCH_UPLOAD
  const upload = decodeUpload(stored.value)
  if (!upload.ok) return unreadable(upload.error.message)
  const parts = partsIn(listed)
  return parts.ok ? ok({ id, upload: upload.value, modRevision: stored.modRevision, ...parts.value }) : parts
}

/** Decodes an upload's part records. */
export function partsIn(
  listed: RangeResponse | undefined,
): Result<Pick<SeenUpload, 'parts' | 'partsRevision'>, Problem> {
  const parts: NumberedPart[] = []
  let partsRevision = 0
  for (const { key, value, modRevision } of listed?.kvs ?? []) {
    const part = decodeUploadedPart(value)
    if (!part.ok) return unreadable(part.error.message)
    parts.push({ ...part.value, number: numberIn(key) })
    partsRevision = Math.max(partsRevision, modRevision)
  }
  return ok({ parts, partsRevision })
}

function unreadable(why: string): Result<never, Problem> {
  return problem('InternalError', `The record of an upload cannot be read: ${why}`)
}

/** Maps a completed upload to `NoSuchUpload`. */
export function stillOpen(seen: Result<SeenUpload, Problem>): Result<SeenUpload, Problem> {
  return seen.ok && seen.value.upload.etag !== '' ? NO_SUCH_UPLOAD : seen
}

/** Compares that hold if the upload and its parts are unchanged. Parts are only deleted with their upload. */
export const asSeen = ({ bucket, key }: Ask, { id, modRevision, partsRevision }: SeenUpload): readonly Compare[] => [
  unchanged(uploadKey(bucket, key, id), modRevision),
  notSinceUnder(partsPrefix(id), partsRevision),
]
